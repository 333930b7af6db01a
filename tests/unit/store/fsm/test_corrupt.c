/*
 * Tests that a rule fails when it meets a corrupt record. Any result would make
 * this replica differ from the others.
 */
#include "store/format/version.h"
#include "tests/lib/fixtures/corruption.h"
#include "tests/lib/test.h"

static const struct command unlink_small = {.type = COMMAND_UNLINK,
					    .parent = STORE_ROOT_INO,
					    .name = "small",
					    .name_len = 5};

static void assert_fails_unapplied(struct corruption *c, struct command cmd)
{
	char *before = fixture_dump(c->f->store);
	char *after;

	assert_int_equal(fixture_apply(c->f, fixture_entry(c->f, &cmd, 1)),
			 -EBADMSG);
	after = fixture_dump(c->f->store);
	assert_string_equal(before, after);
	free(before);
	free(after);
}

TEST(a_corrupt_directory_entry_is_a_fault, CORRUPTION_FIXTURE)
{
	struct key key;

	key_dentry(&key, STORE_ROOT_INO, "small", 5);
	corruption_put(c, FAMILY_DENTRY, &key, "x", 1);
	assert_fails_unapplied(c, unlink_small);
}

TEST(a_name_without_an_inode_is_a_fault, CORRUPTION_FIXTURE)
{
	struct key key;

	key_inode(&key, c->small);
	corruption_delete(c, FAMILY_INODE, &key);
	assert_fails_unapplied(c, unlink_small);
}

TEST(a_missing_primary_name_is_a_fault, CORRUPTION_FIXTURE)
{
	struct key key;

	fixture_raise_version(c->f, CLUSTER_VERSION_NEWEST);
	assert_int_equal(fixture_link(c->f, c->small, c->dir, "link"), 0);
	key_inode(&key, c->small);
	corruption_delete(c, FAMILY_NAME, &key);
	assert_fails_unapplied(c, unlink_small);
}

TEST(an_oversized_block_is_a_fault, CORRUPTION_FIXTURE)
{
	static const uint8_t data[BLOCK_SIZE + 1];
	const struct command cmd = {.type = COMMAND_WRITE,
				    .ino = c->large,
				    .data = data,
				    .data_len = 1};
	struct key key;

	key_block(&key, c->large, 0);
	corruption_put(c, FAMILY_DATA, &key, data, sizeof(data));
	assert_fails_unapplied(c, cmd);
}

TEST(corrupt_totals_of_attributes_are_a_fault, CORRUPTION_FIXTURE)
{
	const struct command cmd = {.type = COMMAND_SETXATTR,
				    .ino = c->small,
				    .name = "user.a",
				    .name_len = 6};
	struct key key;

	key_xattr(&key, c->small, NULL, 0);
	corruption_put(c, FAMILY_XATTR, &key, "x", 1);
	assert_fails_unapplied(c, cmd);
}

TEST(corrupt_locks_are_a_fault, CORRUPTION_FIXTURE)
{
	const struct command cmd = {
		.type = COMMAND_LOCK,
		.ino = c->small,
		.lock = {.kind = LOCK_KIND_POSIX, .type = LOCK_TYPE_EXCLUSIVE}};
	struct key key;

	key_inode(&key, c->small);
	corruption_put(c, FAMILY_LOCK, &key, "x", 1);
	assert_fails_unapplied(c, cmd);
}

TEST(a_corrupt_count_of_locks_is_a_fault, CORRUPTION_FIXTURE)
{
	const struct command cmd = {
		.type = COMMAND_LOCK,
		.ino = c->small,
		.lock = {.kind = LOCK_KIND_POSIX, .type = LOCK_TYPE_EXCLUSIVE}};
	struct key key;

	key_locks(&key);
	corruption_put(c, FAMILY_META, &key, "", 0);
	assert_fails_unapplied(c, cmd);
}

TEST(a_corrupt_bitmap_of_inode_numbers_is_a_fault, CORRUPTION_FIXTURE)
{
	const struct command cmd = {.type = COMMAND_CREATE,
				    .parent = STORE_ROOT_INO,
				    .ino = c->range,
				    .name = "new",
				    .name_len = 3};
	struct key key;

	key_ino_bitmap(&key, c->range, 0);
	corruption_put(c, FAMILY_SESSION, &key, "", 1);
	assert_fails_unapplied(c, cmd);
}
