/*
 * store/check_tree: inodes, names and contents are spoilt in turn; that is
 * found and named, and nothing else.
 */
#include <endian.h>
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "store/state/store_i.h"
#include "tests/lib/fixtures/damage.h"

enum { ROOT = STORE_ROOT_INO };

/* ---- Inodes ---------------------------------------------------------- */

static void an_inode_that_cannot_be_read(void **state)
{
	struct damage *d = *state;
	struct damage_record record = {.len = 3};
	struct key key;

	key_inode(&key, d->dir);
	damage_cut(d, FAMILY_INODE, &key,
		   damage_text("inode %llu: damaged\n", U(d->dir)));
	key.bytes[8] = 0;
	key.len = 9;
	damage_replace(
		d, FAMILY_INODE, &key, &record,
		damage_text("inode key 00000000000000%02x00: damaged key\n",
			    (unsigned)d->dir));
}

static void an_inode_that_is_missing(void **state)
{
	struct damage *d = *state;
	struct key key;

	key_inode(&key, d->small);
	damage_remove(
		d, FAMILY_INODE, &key,
		damage_text("dentry 1/\"small\": there is no inode %llu\n"
			    "meta \"state\": says %d bytes, the files have %d\n"
			    "meta \"state\": says 7 inodes, there are 6\n",
			    U(d->small), DAMAGE_LARGE + 3, DAMAGE_LARGE));
	key_inode(&key, d->inner);
	damage_remove(
		d, FAMILY_INODE, &key,
		damage_text("dentry %llu/\"inner\": there is no inode %llu\n"
			    "meta \"state\": says 7 inodes, there are 6\n",
			    U(d->sub), U(d->inner)));
	key_inode(&key, d->sub);
	damage_remove(
		d, FAMILY_INODE, &key,
		damage_text(
			"dentry %llu/\"sub\": there is no inode %llu\n"
			"dentry %llu/\"inner\": there is no inode %llu for the "
			"directory\n"
			"meta \"state\": says 7 inodes, there are 6\n",
			U(d->dir), U(d->sub), U(d->sub), U(d->sub)));
	key_inode(&key, ROOT);
	damage_remove(
		d, FAMILY_INODE, &key,
		damage_text(
			"dentry 1/\"dir\": there is no inode 1 for the directory\n"
			"dentry 1/\"large\": there is no inode 1 for the "
			"directory\n"
			"dentry 1/\"own\": there is no inode 1 for the directory\n"
			"dentry 1/\"small\": there is no inode 1 for the "
			"directory\n"
			"inode 1: there is no root directory\n"
			"meta \"state\": says 7 inodes, there are 6\n"));
}

static void wrong_numbers_of_links_and_names(void **state)
{
	struct damage *d = *state;
	struct damage_record record;
	struct record_inode inode = damage_inode(d, d->small, &record);

	inode.attr.nlink = 2;
	damage_replace_inode(
		d, &inode,
		damage_text("inode %llu: 2 links, but 1 names\n", U(d->small)));
	inode = damage_inode(d, d->dir, &record);
	inode.attr.nlink = 2;
	damage_replace_inode(
		d, &inode,
		damage_text("inode %llu: 2 links, but 1 directories in it\n",
			    U(d->dir)));
	inode = damage_inode(d, d->dir, &record);
	inode.names = 4;
	damage_replace_inode(
		d, &inode,
		damage_text("inode %llu: says 4 names, has 1\n", U(d->dir)));
	inode = damage_inode(d, ROOT, &record);
	inode.attr.parent = d->dir;
	damage_replace_inode(
		d, &inode,
		damage_text("inode 1: the root has the parent %llu\n",
			    U(d->dir)));
	inode = damage_inode(d, d->dir, &record);
	inode.attr.parent = d->inner;
	damage_replace_inode(
		d, &inode,
		damage_text("dentry 1/\"dir\": inode %llu has the parent %llu\n"
			    "inode %llu: is below itself\n",
			    U(d->dir), U(d->inner), U(d->dir)));
}

static void wrong_attributes(void **state)
{
	struct damage *d = *state;
	struct damage_record record;
	struct record_inode inode = damage_inode(d, d->small, &record);

	inode.attr.mode |= 1U << 20;
	damage_replace_inode(
		d, &inode,
		damage_text("inode %llu: mode 4100644\n", U(d->small)));
	inode = damage_inode(d, d->small, &record);
	inode.attr.change = d->f->index + 1;
	damage_replace_inode(
		d, &inode,
		damage_text("inode %llu: changed by entry %llu, which was not "
			    "applied\n",
			    U(d->small), U(d->f->index + 1)));
	inode = damage_inode(d, d->sub, &record);
	inode.attr.size = 5;
	damage_replace_inode(
		d, &inode,
		damage_text(
			"inode %llu: a directory of 5 bytes\n"
			"meta \"state\": says %d bytes, the files have %d\n",
			U(d->sub), DAMAGE_LARGE + 3, DAMAGE_LARGE + 8));
	inode = damage_inode(d, d->large, &record);
	inode.attr.size = STORE_VALUE_BYTES_LIMIT + 1;
	damage_replace_inode(
		d, &inode,
		damage_text(
			"inode %llu: %llu bytes\n"
			"meta \"state\": says %d bytes, the files have %llu\n",
			U(d->large), U(STORE_VALUE_BYTES_LIMIT + 1),
			DAMAGE_LARGE + 3, U(STORE_VALUE_BYTES_LIMIT + 4)));
}

static void numbers_that_nobody_gave(void **state)
{
	struct damage *d = *state;
	struct damage_record record;
	struct record_inode inode;
	uint64_t next = d->f->store->state.next_ino;
	struct key key;

	key_inode(&key, d->range + 1);
	inode = damage_inode(d, d->small, &record);
	inode.attr.ino = d->range + 1;
	damage_replace_inode(
		d, &inode,
		damage_text("inode %llu: its number was reserved, and is not "
			    "marked\n"
			    "inode %llu: 1 links, but 0 names\n"
			    "meta \"state\": says %d bytes, the files have %d\n"
			    "meta \"state\": says 7 inodes, there are 8\n",
			    U(d->range + 1), U(d->range + 1), DAMAGE_LARGE + 3,
			    DAMAGE_LARGE + 6));
	inode.attr.ino = next;
	inode.attr.nlink = 0;
	damage_replace_inode(
		d, &inode,
		damage_text("inode %llu: the next number is %llu\n"
			    "inode %llu: has no name\n"
			    "meta \"state\": says %d bytes, the files have %d\n"
			    "meta \"state\": says 7 inodes, there are 8\n",
			    U(next), U(next), U(next), DAMAGE_LARGE + 3,
			    DAMAGE_LARGE + 6));
}

/* They are this node's own: only that they can be read is looked at. */
static void inodes_without_a_name(void **state)
{
	struct damage *d = *state;
	struct damage_record record;
	struct key key;

	key_inode(&key, d->gone);
	damage_cut(d, FAMILY_NAMELESS, &key,
		   damage_text("nameless %llu: damaged\n", U(d->gone)));
	damage_remove(d, FAMILY_NAMELESS, &key, "");
	key_inode(&key, d->small);
	record = damage_get(d, FAMILY_INODE, &key);
	damage_replace(
		d, FAMILY_NAMELESS, &key, &record,
		damage_text("nameless %llu: it has a name\n", U(d->small)));
}

/* ---- Names ----------------------------------------------------------- */

static struct damage_record dentry(uint64_t ino, uint32_t type)
{
	const struct record_dentry to = {.ino = ino, .type = type};
	struct damage_record record = {.len = RECORD_DENTRY_LEN};

	record_dentry_encode(&to, record.bytes);
	return record;
}

static void names_that_lead_astray(void **state)
{
	struct damage *d = *state;
	struct damage_record record = dentry(d->small, S_IFREG);
	struct key key;

	key_dentry(&key, ROOT, "small", 5);
	damage_remove(d, FAMILY_DENTRY, &key,
		      damage_text("inode 1: says 4 names, has 3\n"
				  "inode %llu: 1 links, but 0 names\n",
				  U(d->small)));
	damage_cut(d, FAMILY_DENTRY, &key,
		   damage_text("dentry 1/\"small\": damaged\n"
			       "inode 1: says 4 names, has 3\n"
			       "inode %llu: 1 links, but 0 names\n",
			       U(d->small)));
	record = dentry(d->small, S_IFDIR);
	damage_replace(
		d, FAMILY_DENTRY, &key, &record,
		damage_text(
			"dentry 1/\"small\": type 40000, but inode %llu has type "
			"100000\n"
			"inode 1: 3 links, but 2 directories in it\n",
			U(d->small)));
	record = dentry(d->small, S_IFREG);
	key_dentry(&key, d->large, "x", 1);
	damage_replace(
		d, FAMILY_DENTRY, &key, &record,
		damage_text("dentry %llu/\"x\": inode %llu is not a directory\n"
			    "inode %llu: 1 links, but 2 names\n",
			    U(d->large), U(d->large), U(d->small)));
	record = dentry(d->inner, S_IFDIR);
	key_dentry(&key, ROOT, "again", 5);
	damage_replace(
		d, FAMILY_DENTRY, &key, &record,
		damage_text(
			"dentry 1/\"again\": inode %llu has the parent %llu\n"
			"inode 1: says 4 names, has 5\n"
			"inode 1: 3 links, but 2 directories in it\n"
			"inode %llu: a directory with 2 names\n",
			U(d->inner), U(d->sub), U(d->inner)));
}

static void names_that_are_none(void **state)
{
	static const struct {
		const char *name;
		size_t len;
		const char *shown;
	} names[] = {
		{"", 0, ""},       {".", 1, "."},          {"..", 2, ".."},
		{"a/b", 3, "a/b"}, {"a\0b", 3, "a\\x00b"}, {"\"\xff", 2, NULL},
	};
	struct damage *d = *state;
	struct damage_record record = dentry(d->small, S_IFREG);
	struct key key;
	size_t i;

	for (i = 0; names[i].shown != NULL; i++) {
		key_dentry(&key, ROOT, names[i].name, names[i].len);
		damage_replace(d, FAMILY_DENTRY, &key, &record,
			       damage_text("dentry 1/\"%s\": damaged key\n",
					   names[i].shown));
	}
	/* This one may be. */
	key_dentry(&key, ROOT, names[i].name, names[i].len);
	record = dentry(d->f->store->state.next_ino, S_IFREG);
	damage_replace(
		d, FAMILY_DENTRY, &key, &record,
		damage_text("dentry 1/\"\\x22\\xff\": there is no inode %llu\n"
			    "inode 1: says 4 names, has 5\n",
			    U(d->f->store->state.next_ino)));
	key.len = 3;
	damage_replace(d, FAMILY_DENTRY, &key, &record,
		       "dentry key 000000: damaged key\n");
}

/* Two directories that are in each other. */
static void a_circle_of_directories(void **state)
{
	struct damage *d = *state;
	struct damage_record record;
	struct record_inode inode = damage_inode(d, d->sub, &record);
	struct key sub;
	struct key inner;
	struct key back;

	key_inode(&sub, d->sub);
	key_dentry(&inner, d->dir, "sub", 3);
	key_dentry(&back, d->inner, "sub", 3);
	inode.attr.parent = d->inner;
	record.len = record_inode_encode(&inode, record.bytes);
	damage_put(d, FAMILY_INODE, &sub, record.bytes, record.len);
	damage_delete(d, FAMILY_DENTRY, &inner);
	record = dentry(d->sub, S_IFDIR);
	damage_put(d, FAMILY_DENTRY, &back, record.bytes, record.len);
	inode = damage_inode(d, d->dir, &record);
	inode.names = 0;
	inode.attr.nlink = 2;
	record.len = record_inode_encode(&inode, record.bytes);
	key_inode(&sub, d->dir);
	damage_put(d, FAMILY_INODE, &sub, record.bytes, record.len);
	inode = damage_inode(d, d->inner, &record);
	inode.names = 1;
	inode.attr.nlink = 3;
	record.len = record_inode_encode(&inode, record.bytes);
	key_inode(&sub, d->inner);
	damage_put(d, FAMILY_INODE, &sub, record.bytes, record.len);
	damage_finds(d,
		     damage_text("inode %llu: is below itself\n", U(d->sub)));
}

/* ---- Contents -------------------------------------------------------- */

static void blocks_that_belong_nowhere(void **state)
{
	struct damage *d = *state;
	struct damage_record record = {.len = 101};
	struct key key;

	key_block(&key, d->large, 2);
	damage_replace(
		d, FAMILY_DATA, &key, &record,
		damage_text("data %llu block 2: ends at %d, the file at %d\n",
			    U(d->large), DAMAGE_LARGE + 1, DAMAGE_LARGE));
	record.len = 0;
	damage_replace(d, FAMILY_DATA, &key, &record,
		       damage_text("data %llu block 2: damaged: 0 bytes\n",
				   U(d->large)));
	record.len = 1;
	key_block(&key, d->large, 3);
	damage_replace(
		d, FAMILY_DATA, &key, &record,
		damage_text("data %llu block 3: ends at %d, the file at %d\n",
			    U(d->large), 3 * BLOCK_SIZE + 1, DAMAGE_LARGE));
	key_block(&key, d->small, 0);
	damage_replace(
		d, FAMILY_DATA, &key, &record,
		damage_text("data %llu block 0: the inode holds all 3 bytes\n",
			    U(d->small)));
	key_block(&key, d->dir, 0);
	damage_replace(
		d, FAMILY_DATA, &key, &record,
		damage_text("data %llu block 0: inode %llu is not a file\n",
			    U(d->dir), U(d->dir)));
	key_block(&key, 999, 7);
	damage_replace(d, FAMILY_DATA, &key, &record,
		       "data 999 block 7: there is no inode 999\n");
	key.len = 11;
	damage_replace(d, FAMILY_DATA, &key, &record,
		       "data key 00000000000003e7000000: damaged key\n");
}

/* A hole is none of these. */
static void a_block_that_is_missing_is_a_hole(void **state)
{
	struct damage *d = *state;
	struct key key;

	key_block(&key, d->large, 1);
	damage_delete(d, FAMILY_DATA, &key);
	damage_finds(d, "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		DAMAGE_TEST(an_inode_that_cannot_be_read),
		DAMAGE_TEST(an_inode_that_is_missing),
		DAMAGE_TEST(wrong_numbers_of_links_and_names),
		DAMAGE_TEST(wrong_attributes),
		DAMAGE_TEST(numbers_that_nobody_gave),
		DAMAGE_TEST(inodes_without_a_name),
		DAMAGE_TEST(names_that_lead_astray),
		DAMAGE_TEST(names_that_are_none),
		DAMAGE_TEST(a_circle_of_directories),
		DAMAGE_TEST(blocks_that_belong_nowhere),
		DAMAGE_TEST(a_block_that_is_missing_is_a_hole),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
