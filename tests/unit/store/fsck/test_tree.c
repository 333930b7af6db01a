/*
 * Corrupts inodes, directory entries and data blocks one at a time, and tests
 * that the integrity check reports exactly the expected findings.
 */
#include <endian.h>
#include <sys/stat.h>

#include "store/state/store_i.h"
#include "tests/lib/fixtures/corruption.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO };

/* ---- Inodes ---------------------------------------------------------- */

TEST(a_corrupt_inode_is_found, CORRUPTION_FIXTURE)
{
	struct raw_record record = {.len = 3};
	struct key key;

	key_inode(&key, c->dir);
	corruption_truncate(
		c, FAMILY_INODE, &key,
		corruption_text("inode %llu: corrupt\n", U(c->dir)));
	key.bytes[8] = 0;
	key.len = 9;
	corruption_replace(
		c, FAMILY_INODE, &key, &record,
		corruption_text("inode key 00000000000000%02x00: corrupt key\n",
				(unsigned)c->dir));
}

TEST(a_missing_inode_is_found, CORRUPTION_FIXTURE)
{
	struct key key;

	key_inode(&key, c->small);
	corruption_remove(
		c, FAMILY_INODE, &key,
		corruption_text(
			"dentry 1/\"small\": there is no inode %llu\n"
			"meta \"state\": says %d bytes, the files have %d\n"
			"meta \"state\": says 7 inodes, there are 6\n",
			U(c->small), LARGE_FILE_BYTES + 3, LARGE_FILE_BYTES));
	key_inode(&key, c->inner);
	corruption_remove(
		c, FAMILY_INODE, &key,
		corruption_text(
			"dentry %llu/\"inner\": there is no inode %llu\n"
			"meta \"state\": says 7 inodes, there are 6\n",
			U(c->sub), U(c->inner)));
	key_inode(&key, c->sub);
	corruption_remove(
		c, FAMILY_INODE, &key,
		corruption_text(
			"dentry %llu/\"sub\": there is no inode %llu\n"
			"dentry %llu/\"inner\": there is no inode %llu for the "
			"directory\n"
			"meta \"state\": says 7 inodes, there are 6\n",
			U(c->dir), U(c->sub), U(c->sub), U(c->sub)));
	key_inode(&key, ROOT);
	corruption_remove(
		c, FAMILY_INODE, &key,
		corruption_text(
			"dentry 1/\"dir\": there is no inode 1 for the "
			"directory\n"
			"dentry 1/\"large\": there is no inode 1 for the "
			"directory\n"
			"dentry 1/\"own\": there is no inode 1 for the "
			"directory\n"
			"dentry 1/\"small\": there is no inode 1 for the "
			"directory\n"
			"inode 1: there is no root directory\n"
			"meta \"state\": says 7 inodes, there are 6\n"));
}

TEST(a_root_that_is_no_directory_is_found, CORRUPTION_FIXTURE)
{
	struct raw_record record;
	struct record_inode root = corruption_get_inode(c, ROOT, &record);

	root.attr.mode = S_IFREG | 0644;
	root.attr.size = 0;
	corruption_replace_inode(
		c, &root,
		"dentry 1/\"dir\": inode 1 is not a directory\n"
		"dentry 1/\"large\": inode 1 is not a directory\n"
		"dentry 1/\"own\": inode 1 is not a directory\n"
		"dentry 1/\"small\": inode 1 is not a directory\n"
		"inode 1: there is no root directory\n"
		"inode 1: 3 links, but 0 names\n");
}

TEST(wrong_counts_and_parents_are_found, CORRUPTION_FIXTURE)
{
	struct raw_record record;
	struct record_inode inode = corruption_get_inode(c, c->small, &record);

	inode.attr.nlink = 2;
	corruption_replace_inode(
		c, &inode,
		corruption_text("inode %llu: 2 links, but 1 names\n",
				U(c->small)));
	inode = corruption_get_inode(c, c->dir, &record);
	inode.attr.nlink = 2;
	corruption_replace_inode(
		c, &inode,
		corruption_text(
			"inode %llu: 2 links, but 1 directories in it\n",
			U(c->dir)));
	inode = corruption_get_inode(c, c->dir, &record);
	inode.names = 4;
	corruption_replace_inode(
		c, &inode,
		corruption_text("inode %llu: says 4 names, has 1\n",
				U(c->dir)));
	inode = corruption_get_inode(c, ROOT, &record);
	inode.attr.parent = c->dir;
	corruption_replace_inode(
		c, &inode,
		corruption_text("inode 1: the root has the parent %llu\n",
				U(c->dir)));
	inode = corruption_get_inode(c, c->dir, &record);
	inode.attr.parent = c->inner;
	corruption_replace_inode(
		c, &inode,
		corruption_text(
			"dentry 1/\"dir\": inode %llu has the parent %llu\n"
			"inode %llu: is its own ancestor\n",
			U(c->dir), U(c->inner), U(c->dir)));
}

TEST(invalid_attributes_are_found, CORRUPTION_FIXTURE)
{
	struct raw_record record;
	struct record_inode inode = corruption_get_inode(c, c->small, &record);

	inode.attr.mode |= 1U << 20;
	corruption_replace_inode(
		c, &inode,
		corruption_text("inode %llu: mode 4100644\n", U(c->small)));
	inode = corruption_get_inode(c, c->small, &record);
	inode.attr.change = c->f->index + 1;
	corruption_replace_inode(
		c, &inode,
		corruption_text(
			"inode %llu: changed by entry %llu, which was not "
			"applied\n",
			U(c->small), U(c->f->index + 1)));
	inode = corruption_get_inode(c, c->sub, &record);
	inode.attr.size = 5;
	corruption_replace_inode(
		c, &inode,
		corruption_text(
			"inode %llu: a directory of 5 bytes\n"
			"meta \"state\": says %d bytes, the files have %d\n",
			U(c->sub), LARGE_FILE_BYTES + 3, LARGE_FILE_BYTES + 8));
	inode = corruption_get_inode(c, c->large, &record);
	inode.attr.size = STORE_VALUE_BYTES_LIMIT + 1;
	corruption_replace_inode(
		c, &inode,
		corruption_text(
			"inode %llu: %llu bytes\n"
			"meta \"state\": says %d bytes, the files have %llu\n",
			U(c->large), U(STORE_VALUE_BYTES_LIMIT + 1),
			LARGE_FILE_BYTES + 3, U(STORE_VALUE_BYTES_LIMIT + 4)));
}

TEST(unallocated_inode_numbers_are_found, CORRUPTION_FIXTURE)
{
	struct raw_record record;
	struct record_inode inode;
	uint64_t next = c->f->store->state.next_ino;
	struct key key;

	key_inode(&key, c->range + 1);
	inode = corruption_get_inode(c, c->small, &record);
	inode.attr.ino = inode.attr.revision = c->range + 1;
	corruption_replace_inode(
		c, &inode,
		corruption_text(
			"inode %llu: reserved, but not marked as used\n"
			"inode %llu: 1 links, but 0 names\n"
			"meta \"state\": says %d bytes, the files have %d\n"
			"meta \"state\": says 7 inodes, there are 8\n",
			U(c->range + 1), U(c->range + 1), LARGE_FILE_BYTES + 3,
			LARGE_FILE_BYTES + 6));
	inode.attr.ino = inode.attr.revision = next;
	inode.attr.nlink = 0;
	corruption_replace_inode(
		c, &inode,
		corruption_text(
			"inode %llu: the next free inode number is %llu\n"
			"inode %llu: has no name\n"
			"meta \"state\": says %d bytes, the files have %d\n"
			"meta \"state\": says 7 inodes, there are 8\n",
			U(next), U(next), U(next), LARGE_FILE_BYTES + 3,
			LARGE_FILE_BYTES + 6));
}

/* Orphans are local to the node, so each is checked only on its own. */
TEST(invalid_orphans_are_found, CORRUPTION_FIXTURE)
{
	struct raw_record record;
	struct key key;

	key_inode(&key, c->gone);
	corruption_truncate(
		c, FAMILY_ORPHAN, &key,
		corruption_text("nameless %llu: corrupt\n", U(c->gone)));
	corruption_remove(c, FAMILY_ORPHAN, &key, "");
	key_inode(&key, c->small);
	record = corruption_get(c, FAMILY_INODE, &key);
	corruption_replace(
		c, FAMILY_ORPHAN, &key, &record,
		corruption_text("nameless %llu: the inode still has links\n",
				U(c->small)));
}

/* ---- Directory entries ----------------------------------------------- */

static struct raw_record dentry(uint64_t ino, uint32_t type)
{
	const struct record_dentry to = {.ino = ino, .type = type};
	struct raw_record record = {.len = RECORD_DENTRY_LEN};

	record_dentry_encode(&to, record.bytes);
	return record;
}

TEST(inconsistent_dentries_are_found, CORRUPTION_FIXTURE)
{
	struct raw_record record = dentry(c->small, S_IFREG);
	struct key key;

	key_dentry(&key, ROOT, "small", 5);
	corruption_remove(c, FAMILY_DENTRY, &key,
			  corruption_text("inode 1: says 4 names, has 3\n"
					  "inode %llu: 1 links, but 0 names\n",
					  U(c->small)));
	corruption_truncate(
		c, FAMILY_DENTRY, &key,
		corruption_text("dentry 1/\"small\": corrupt\n"
				"inode 1: says 4 names, has 3\n"
				"inode %llu: 1 links, but 0 names\n",
				U(c->small)));
	record = dentry(c->small, S_IFDIR);
	corruption_replace(
		c, FAMILY_DENTRY, &key, &record,
		corruption_text(
			"dentry 1/\"small\": type 40000, but inode %llu has "
			"type "
			"100000\n"
			"inode 1: 3 links, but 2 directories in it\n",
			U(c->small)));
	record = dentry(c->small, S_IFREG);
	key_dentry(&key, c->large, "x", 1);
	corruption_replace(
		c, FAMILY_DENTRY, &key, &record,
		corruption_text(
			"dentry %llu/\"x\": inode %llu is not a directory\n"
			"inode %llu: 1 links, but 2 names\n",
			U(c->large), U(c->large), U(c->small)));
	record = dentry(c->inner, S_IFDIR);
	key_dentry(&key, ROOT, "again", 5);
	corruption_replace(
		c, FAMILY_DENTRY, &key, &record,
		corruption_text(
			"dentry 1/\"again\": inode %llu has the parent %llu\n"
			"inode 1: says 4 names, has 5\n"
			"inode 1: 3 links, but 2 directories in it\n"
			"inode %llu: a directory with 2 names\n",
			U(c->inner), U(c->sub), U(c->inner)));
}

TEST(invalid_names_are_found, CORRUPTION_FIXTURE)
{
	static const struct {
		const char *name;
		size_t len;
		const char *shown;
	} names[] = {
		{"", 0, ""},       {".", 1, "."},          {"..", 2, ".."},
		{"a/b", 3, "a/b"}, {"a\0b", 3, "a\\x00b"}, {"\"\xff", 2, NULL},
	};
	struct raw_record record = dentry(c->small, S_IFREG);
	struct key key;
	size_t i;

	for (i = 0; names[i].shown != NULL; i++) {
		key_dentry(&key, ROOT, names[i].name, names[i].len);
		corruption_replace(
			c, FAMILY_DENTRY, &key, &record,
			corruption_text("dentry 1/\"%s\": corrupt key\n",
					names[i].shown));
	}
	/* The last name is valid. */
	key_dentry(&key, ROOT, names[i].name, names[i].len);
	record = dentry(c->f->store->state.next_ino, S_IFREG);
	corruption_replace(
		c, FAMILY_DENTRY, &key, &record,
		corruption_text(
			"dentry 1/\"\\x22\\xff\": there is no inode %llu\n"
			"inode 1: says 4 names, has 5\n",
			U(c->f->store->state.next_ino)));
	key.len = 3;
	corruption_replace(c, FAMILY_DENTRY, &key, &record,
			   "dentry key 000000: corrupt key\n");
}

/* Two directories that contain each other. */
TEST(a_directory_cycle_is_found, CORRUPTION_FIXTURE)
{
	struct raw_record record;
	struct record_inode inode = corruption_get_inode(c, c->sub, &record);
	struct key sub;
	struct key inner;
	struct key back;

	key_inode(&sub, c->sub);
	key_dentry(&inner, c->dir, "sub", 3);
	key_dentry(&back, c->inner, "sub", 3);
	inode.attr.parent = c->inner;
	record.len = record_inode_encode(&inode, record.bytes);
	corruption_put(c, FAMILY_INODE, &sub, record.bytes, record.len);
	corruption_delete(c, FAMILY_DENTRY, &inner);
	record = dentry(c->sub, S_IFDIR);
	corruption_put(c, FAMILY_DENTRY, &back, record.bytes, record.len);
	inode = corruption_get_inode(c, c->dir, &record);
	inode.names = 0;
	inode.attr.nlink = 2;
	record.len = record_inode_encode(&inode, record.bytes);
	key_inode(&sub, c->dir);
	corruption_put(c, FAMILY_INODE, &sub, record.bytes, record.len);
	inode = corruption_get_inode(c, c->inner, &record);
	inode.names = 1;
	inode.attr.nlink = 3;
	record.len = record_inode_encode(&inode, record.bytes);
	key_inode(&sub, c->inner);
	corruption_put(c, FAMILY_INODE, &sub, record.bytes, record.len);
	corruption_expect(c,
			  corruption_text("inode %llu: is its own ancestor\n",
					  U(c->sub)));
}

/* ---- Contents -------------------------------------------------------- */

TEST(stray_blocks_are_found, CORRUPTION_FIXTURE)
{
	struct raw_record record = {.len = 101};
	struct key key;

	key_block(&key, c->large, 2);
	corruption_replace(
		c, FAMILY_DATA, &key, &record,
		corruption_text(
			"data %llu block 2: ends at %d, the file at %d\n",
			U(c->large), LARGE_FILE_BYTES + 1, LARGE_FILE_BYTES));
	record.len = 0;
	corruption_replace(
		c, FAMILY_DATA, &key, &record,
		corruption_text("data %llu block 2: corrupt: 0 bytes\n",
				U(c->large)));
	record.len = 1;
	key_block(&key, c->large, 3);
	corruption_replace(
		c, FAMILY_DATA, &key, &record,
		corruption_text(
			"data %llu block 3: ends at %d, the file at %d\n",
			U(c->large), 3 * BLOCK_SIZE + 1, LARGE_FILE_BYTES));
	key_block(&key, c->small, 0);
	corruption_replace(
		c, FAMILY_DATA, &key, &record,
		corruption_text(
			"data %llu block 0: the inode holds all 3 bytes\n",
			U(c->small)));
	key_block(&key, c->dir, 0);
	corruption_replace(
		c, FAMILY_DATA, &key, &record,
		corruption_text("data %llu block 0: inode %llu is not a file\n",
				U(c->dir), U(c->dir)));
	key_block(&key, 999, 7);
	corruption_replace(c, FAMILY_DATA, &key, &record,
			   "data 999 block 7: there is no inode 999\n");
	key.len = 11;
	corruption_replace(c, FAMILY_DATA, &key, &record,
			   "data key 00000000000003e7000000: corrupt key\n");
}

TEST(a_missing_block_is_a_valid_hole, CORRUPTION_FIXTURE)
{
	struct key key;

	key_block(&key, c->large, 1);
	corruption_delete(c, FAMILY_DATA, &key);
	corruption_expect(c, "");
}
