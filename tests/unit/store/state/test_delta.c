/*
 * Tests that a delta reads its own writes and commits atomically.
 */
#include <sys/stat.h>

#include "store/state/delta.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { INO = 100, OTHER_INO = 101, MANY = 200, INDEX = 77 };

struct fixture {
	struct store_fixture *store;
	struct delta delta;
};

/* How many of the next writes fail, and with which error. */
static unsigned failures_left;
static int write_error;

/* Replaces the real function through the linker's --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_db_write(struct db *db, const struct db_batch *batch,
		    struct err *err);
int __real_db_write(struct db *db, const struct db_batch *batch,
		    struct err *err);

int __wrap_db_write(struct db *db, const struct db_batch *batch,
		    struct err *err)
{
	if (failures_left == 0) {
		return __real_db_write(db, batch, err);
	}
	failures_left--;
	err_set(err, ERR_EXIT_FAILURE, "refused");
	return write_error;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static struct fixture *begin_fixture(void)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	f->store = fixture_new();
	return f;
}

static int set_up(void **state)
{
	*state = begin_fixture();
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	fixture_free(f->store);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static void begin(struct fixture *f)
{
	delta_begin(&f->delta, f->store->store, INDEX);
}

static void commit(struct fixture *f)
{
	assert_int_equal(delta_commit(&f->delta), 0);
	delta_end(&f->delta);
}

static struct key ended_key(uint64_t id)
{
	struct key key;

	key_of(&key, KEY_ENDED, id);
	return key;
}

static struct key block_key(uint64_t ino, uint32_t block)
{
	struct key key;

	key_block(&key, ino, block);
	return key;
}

/* A NULL `value` asserts that the record does not exist. */
static void assert_value(struct fixture *f, enum family family, struct key key,
			 const char *value)
{
	const uint8_t *bytes;
	size_t len;
	int rv = delta_get(&f->delta, family, &key, &bytes, &len);

	if (value == NULL) {
		assert_int_equal(rv, -ENOENT);
		return;
	}
	assert_int_equal(rv, 0);
	assert_int_equal(len, strlen(value));
	assert_memory_equal(bytes, value, len);
}

static void put(struct fixture *f, enum family family, struct key key,
		const char *value)
{
	delta_put(&f->delta, family, &key, value, strlen(value));
}

TEST(a_delta_sees_its_own_changes, FIXTURE)
{
	struct key key = ended_key(1);

	begin(f);
	assert_value(f, FAMILY_SESSION, key, NULL);
	put(f, FAMILY_SESSION, key, "one");
	assert_value(f, FAMILY_SESSION, key, "one");
	put(f, FAMILY_SESSION, key, "two, longer");
	assert_value(f, FAMILY_SESSION, key, "two, longer");
	assert_value(f, FAMILY_META, key, NULL); /* Same key, other family. */
	delta_delete(&f->delta, FAMILY_SESSION, &key);
	assert_value(f, FAMILY_SESSION, key, NULL);
	put(f, FAMILY_SESSION, key, "");
	assert_value(f, FAMILY_SESSION, key, "");
	delta_end(&f->delta);
}

TEST(without_a_commit_nothing_is_written, FIXTURE)
{
	struct key key = ended_key(1);
	char *before = fixture_dump(f->store->store);
	char *after;

	begin(f);
	put(f, FAMILY_SESSION, key, "lost");
	delta_drop_blocks(&f->delta, INO, 0, MANY);
	delta_end(&f->delta);
	after = fixture_dump(f->store->store);
	assert_string_equal(before, after);
	free(before);
	free(after);
}

TEST(a_commit_writes_all_families, FIXTURE)
{
	struct key key = ended_key(1);

	begin(f);
	put(f, FAMILY_SESSION, key, "a");
	put(f, FAMILY_DATA, block_key(INO, 0), "b");
	put(f, FAMILY_DENTRY, key, "c");
	f->delta.state.bytes = 12345;
	commit(f);
	fixture_close(f->store);
	fixture_open(f->store);
	begin(f);
	assert_value(f, FAMILY_SESSION, key, "a");
	assert_value(f, FAMILY_DATA, block_key(INO, 0), "b");
	assert_value(f, FAMILY_DENTRY, key, "c");
	assert_int_equal(f->delta.state.bytes, 12345);
	delta_delete(&f->delta, FAMILY_SESSION, &key);
	commit(f);
	begin(f);
	assert_value(f, FAMILY_SESSION, key, NULL);
	delta_end(&f->delta);
}

TEST(a_borrowed_value_is_not_copied_until_it_is_changed, FIXTURE)
{
	struct key key = block_key(INO, 0);
	uint8_t mine[] = {'a', 'b', 'c'};
	const uint8_t *bytes;
	uint8_t *edited;
	size_t len;

	begin(f);
	delta_put_borrowed(&f->delta, FAMILY_DATA, &key, mine, sizeof(mine));
	assert_int_equal(delta_get(&f->delta, FAMILY_DATA, &key, &bytes, &len),
			 0);
	assert_ptr_equal(bytes, mine);
	assert_int_equal(delta_edit(&f->delta, FAMILY_DATA, &key, 4, &edited),
			 0);
	assert_ptr_not_equal(edited, mine);
	edited[0] = 'A';
	assert_memory_equal(edited, "Abc\0", 4);
	assert_int_equal(mine[0], 'a');
	commit(f);
	begin(f);
	assert_int_equal(delta_get(&f->delta, FAMILY_DATA, &key, &bytes, &len),
			 0);
	assert_int_equal(len, 4);
	assert_memory_equal(bytes, "Abc\0", 4);
	delta_end(&f->delta);
}

/* Truncated bytes must not reappear. */
TEST(an_edit_truncates_and_pads_with_zeros, FIXTURE)
{
	struct key key = block_key(INO, 0);
	uint8_t *edited;

	begin(f);
	assert_int_equal(delta_edit(&f->delta, FAMILY_DATA, &key, 2, &edited),
			 0);
	assert_memory_equal(edited, "\0\0", 2); /* The record was missing. */
	put(f, FAMILY_DATA, key, "abcdef");
	commit(f);
	begin(f);
	assert_int_equal(delta_edit(&f->delta, FAMILY_DATA, &key, 3, &edited),
			 0);
	assert_memory_equal(edited, "abc", 3);
	assert_int_equal(delta_edit(&f->delta, FAMILY_DATA, &key, 6, &edited),
			 0);
	assert_memory_equal(edited, "abc\0\0\0", 6);
	delta_delete(&f->delta, FAMILY_DATA, &key);
	assert_int_equal(delta_edit(&f->delta, FAMILY_DATA, &key, 6, &edited),
			 0);
	assert_memory_equal(edited, "\0\0\0\0\0\0", 6);
	assert_int_equal(
		delta_edit(&f->delta, FAMILY_DATA, &key, BLOCK_SIZE, &edited),
		0);
	assert_int_equal(edited[BLOCK_SIZE - 1], 0);
	delta_end(&f->delta);
}

/* Commits blocks 0 to n - 1. */
static void commit_blocks(struct fixture *f, uint64_t ino, uint32_t n)
{
	begin(f);
	for (uint32_t i = 0; i < n; i++) {
		put(f, FAMILY_DATA, block_key(ino, i), "old");
	}
	commit(f);
}

/* Drops n blocks. The result must not depend on the deletion method. */
static void drop(struct fixture *f, uint32_t n)
{
	commit_blocks(f, INO, n + 2);
	commit_blocks(f, OTHER_INO, n + 2);
	begin(f);
	put(f, FAMILY_DATA, block_key(INO, 2), "written before");
	delta_drop_blocks(&f->delta, INO, 1, n + 1);
	assert_value(f, FAMILY_DATA, block_key(INO, 0), "old");
	assert_value(f, FAMILY_DATA, block_key(INO, 1), NULL);
	assert_value(f, FAMILY_DATA, block_key(INO, 2), NULL);
	assert_value(f, FAMILY_DATA, block_key(INO, n + 1), "old");
	put(f, FAMILY_DATA, block_key(INO, 3), "written after");
	delta_drop_blocks(&f->delta, INO, n, n); /* An empty range. */
	commit(f);
	begin(f);
	for (uint32_t i = 0; i < n + 2; i++) {
		assert_value(f, FAMILY_DATA, block_key(INO, i),
			     i == 3                 ? "written after"
			     : i == 0 || i == n + 1 ? "old"
						    : NULL);
		assert_value(f, FAMILY_DATA, block_key(OTHER_INO, i), "old");
	}
	delta_drop_blocks(&f->delta, INO, 0, UINT32_MAX);
	commit(f);
}

TEST(small_and_large_block_ranges_are_dropped, FIXTURE)
{
	drop(f, 5);
	drop(f, 64);
	drop(f, 65);
	drop(f, MANY);
}

TEST(two_dropped_ranges_are_merged, FIXTURE)
{
	commit_blocks(f, INO, 10);
	begin(f);
	delta_drop_blocks(&f->delta, INO, 5, 10);
	put(f, FAMILY_DATA, block_key(INO, 7), "new");
	delta_drop_blocks(&f->delta, INO, 2, 5);
	assert_value(f, FAMILY_DATA, block_key(INO, 1), "old");
	assert_value(f, FAMILY_DATA, block_key(INO, 2), NULL);
	assert_value(f, FAMILY_DATA, block_key(INO, 7), "new");
	assert_value(f, FAMILY_DATA, block_key(INO, 9), NULL);
	commit(f);
	begin(f);
	assert_value(f, FAMILY_DATA, block_key(INO, 1), "old");
	assert_value(f, FAMILY_DATA, block_key(INO, 4), NULL);
	assert_value(f, FAMILY_DATA, block_key(INO, 7), "new");
	assert_value(f, FAMILY_DATA, block_key(INO, 9), NULL);
	delta_end(&f->delta);
}

TEST(a_list_merges_database_and_delta_in_order, FIXTURE)
{
	struct key prefix;
	struct key key;
	uint64_t *ids;
	size_t n;

	key_kind(&prefix, KEY_ENDED);
	begin(f);
	assert_int_equal(delta_list(&f->delta, &prefix, &ids, &n), 0);
	assert_int_equal(n, 0);
	free(ids);
	put(f, FAMILY_SESSION, ended_key(300), "");
	put(f, FAMILY_SESSION, ended_key(20), "");
	put(f, FAMILY_SESSION, ended_key(UINT64_MAX), "");
	commit(f);
	begin(f);
	key = ended_key(20);
	delta_delete(&f->delta, FAMILY_SESSION, &key);
	put(f, FAMILY_SESSION, ended_key(300), "again");
	put(f, FAMILY_SESSION, ended_key(4), "");
	key_of(&key, KEY_SESSION, 5); /* A different prefix. */
	put(f, FAMILY_SESSION, key, "");
	assert_int_equal(delta_list(&f->delta, &prefix, &ids, &n), 0);
	assert_int_equal(n, 3);
	assert_true(ids[0] == 4 && ids[1] == 300 && ids[2] == UINT64_MAX);
	free(ids);
	delta_end(&f->delta);
}

TEST(a_key_of_the_wrong_length_is_corruption, FIXTURE)
{
	struct key key = ended_key(300);
	struct key prefix;
	struct err err;
	uint64_t *ids;
	size_t n;

	key_kind(&prefix, KEY_ENDED);
	key.len--;
	begin(f);
	put(f, FAMILY_SESSION, key, "");
	commit(f);
	begin(f);
	assert_int_equal(delta_list(&f->delta, &prefix, &ids, &n), -EBADMSG);
	delta_end(&f->delta);
	store_fault(f->store->store, &err);
	assert_int_equal(err.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(err.text, "session"));
}

TEST(writing_an_inode_sets_its_change_index, FIXTURE)
{
	struct record_inode inode = {
		.attr = {.ino = INO,
			 .mode = S_IFREG | 0644,
			 .nlink = 1,
			 .size = 3,
			 .revision = INO},
		.data = (const uint8_t *)"abc",
	};
	struct record_inode got;

	begin(f);
	assert_int_equal(delta_get_inode(&f->delta, INO, &got), -ENOENT);
	delta_put_inode(&f->delta, &inode);
	assert_int_equal(inode.attr.change, INDEX);
	commit(f);
	begin(f);
	assert_int_equal(delta_get_inode(&f->delta, INO, &got), 0);
	assert_int_equal(got.attr.change, INDEX);
	assert_int_equal(got.attr.size, 3);
	assert_memory_equal(got.data, "abc", 3);
	delta_end(&f->delta);
}

TEST(a_corrupt_inode_is_reported, FIXTURE)
{
	struct record_inode got;
	struct err err;
	struct key key;

	key_inode(&key, INO);
	begin(f);
	put(f, FAMILY_INODE, key, "short");
	commit(f);
	begin(f);
	assert_int_equal(delta_get_inode(&f->delta, INO, &got), -EBADMSG);
	delta_end(&f->delta);
	store_fault(f->store->store, &err);
	assert_int_equal(err.exit_status, ERR_EXIT_CORRUPT);
}

/* Begins a delta whose first two writes fail with `why`. */
static void begin_with_failing_writes(struct fixture *f, int why)
{
	struct key key;

	key_inode(&key, INO);
	begin(f);
	put(f, FAMILY_INODE, key, "short");
	write_error = why;
	failures_left = 2;
}

/* RocksDB notices free space only after a delay. */
TEST(a_commit_waits_for_free_space, FIXTURE)
{
	struct record_inode got;

	begin_with_failing_writes(f, -ENOSPC);
	commit(f);
	assert_int_equal(failures_left, 0);
	begin(f);
	assert_int_equal(delta_get_inode(&f->delta, INO, &got), -EBADMSG);
	delta_end(&f->delta);
}

TEST(stop_waiting_cancels_a_commit_on_a_full_disk, FIXTURE)
{
	begin_with_failing_writes(f, -ENOSPC);
	store_stop_waiting(f->store->store);
	assert_int_equal(delta_commit(&f->delta), -ECANCELED);
	assert_int_equal(failures_left, 1);
	failures_left = 0;
	delta_end(&f->delta);
}

TEST(other_write_errors_are_not_retried, FIXTURE)
{
	begin_with_failing_writes(f, -EIO);
	assert_int_equal(delta_commit(&f->delta), -EIO);
	assert_int_equal(failures_left, 1);
	failures_left = 0;
	delta_end(&f->delta);
}
