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

#include "store/base/check.h"
#include "store/db.h"
#include "tests/lib/db_contract.h"
#include "tests/lib/tempdir.h"

enum { BUFFER_BYTES = 1 << 20, MANY = 2000 };

struct fixture {
	char dir[TEMPDIR_MAX];
	char path[TEMPDIR_MAX + 16];
	struct db *db;
};

static int open_as(struct fixture *f, const char *dir, enum db_use use,
		   struct err *err)
{
	const struct db_config config = {
		.dir = dir,
		.use = use,
		.cache_bytes = BUFFER_BYTES,
		.buffer_bytes = BUFFER_BYTES,
	};

	return db_open(&f->db, &config, err);
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	tempdir_create(f->dir);
	(void)snprintf(f->path, sizeof(f->path), "%s/db", f->dir);
	assert_int_equal(open_as(f, f->path, DB_CHANGE, NULL), 0);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	db_close(f->db);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

static void write_batch(struct fixture *f, struct db_batch *batch)
{
	assert_int_equal(db_write(f->db, batch, NULL), 0);
	db_batch_free(batch);
}

/* `value` NULL deletes it. */
static void put(struct fixture *f, const char *key, const char *value)
{
	struct db_batch *batch = db_batch_new();

	if (value == NULL) {
		db_batch_delete(batch, key, strlen(key));
	} else {
		db_batch_put(batch, key, strlen(key), value, strlen(value));
	}
	write_batch(f, batch);
}

static void assert_value(struct fixture *f, const struct db_snapshot *at,
			 const char *key, const char *value)
{
	struct db_value found;
	int rv = db_get(f->db, at, key, strlen(key), &found, NULL);

	if (value == NULL) {
		assert_int_equal(rv, -ENOENT);
		return;
	}
	assert_int_equal(rv, 0);
	assert_int_equal(found.len, strlen(value));
	assert_memory_equal(found.bytes, value, found.len);
	db_value_free(&found);
}

/* The rest of a walk, as "key=value " each. */
static void assert_rest(struct db_iter *iter, const char *want)
{
	char got[256] = "";
	struct db_record r;
	size_t used = 0;
	int rv;

	while ((rv = db_iter_next(iter, &r, NULL)) > 0) {
		used += (size_t)snprintf(got + used, sizeof(got) - used,
					 "%.*s=%.*s ", (int)r.key_len, r.key,
					 (int)r.len, r.value);
	}
	assert_int_equal(rv, 0);
	assert_string_equal(got, want);
	assert_int_equal(db_iter_next(iter, &r, NULL), 0);
}

static void assert_walk(struct fixture *f, const struct db_snapshot *at,
			const char *prefix, const char *want)
{
	struct db_iter *iter = db_iter_open(f->db, at, prefix, strlen(prefix));

	assert_rest(iter, want);
	db_iter_close(iter);
}

/* ---- Tests ---------------------------------------------------------- */

static void what_is_written_is_read(void **state)
{
	struct fixture *f = *state;

	assert_value(f, NULL, "a", NULL);
	put(f, "a", "1");
	put(f, "ab", "");
	assert_value(f, NULL, "a", "1");
	assert_value(f, NULL, "ab", "");
	put(f, "a", "2, longer");
	assert_value(f, NULL, "a", "2, longer");
	put(f, "a", NULL);
	put(f, "never", NULL);
	assert_value(f, NULL, "a", NULL);
	assert_value(f, NULL, "ab", "");
}

static void a_batch_is_in_order(void **state)
{
	struct fixture *f = *state;
	struct db_batch *batch = db_batch_new();

	put(f, "k2", "old");
	db_batch_put(batch, "k1", 2, "1", 1);
	db_batch_delete_range(batch, "k1", "k4", 2);
	db_batch_put(batch, "k3", 2, "3", 1);
	db_batch_put(batch, "k4", 2, "4", 1);
	db_batch_put(batch, "k5", 2, "5", 1);
	db_batch_delete(batch, "k5", 2);
	write_batch(f, batch);
	assert_walk(f, NULL, "", "k3=3 k4=4 ");
}

static void a_walk_keeps_to_its_prefix(void **state)
{
	struct fixture *f = *state;
	struct db_iter *iter;

	put(f, "a", "0");
	put(f, "b", "1");
	put(f, "bb", "2");
	put(f, "b\xff", "3");
	put(f, "b\xff\xff", "4");
	put(f, "c", "5");
	assert_walk(f, NULL, "b", "b=1 bb=2 b\xff=3 b\xff\xff=4 ");
	assert_walk(f, NULL, "b\xff", "b\xff=3 b\xff\xff=4 ");
	assert_walk(f, NULL, "", "a=0 b=1 bb=2 b\xff=3 b\xff\xff=4 c=5 ");
	assert_walk(f, NULL, "d", "");
	iter = db_iter_open(f->db, NULL, "b", 1);
	db_iter_seek(iter, "ba", 2);
	assert_rest(iter, "bb=2 b\xff=3 b\xff\xff=4 ");
	db_iter_seek(iter, "b", 1);
	assert_rest(iter, "b=1 bb=2 b\xff=3 b\xff\xff=4 ");
	db_iter_close(iter);
}

static void numbers_are_in_order(void **state)
{
	struct fixture *f = *state;
	struct db_iter *iter;
	struct db_record r;
	uint8_t key[2];
	unsigned i;

	for (i = 0; i < MANY; i++) {
		struct db_batch *batch = db_batch_new();
		unsigned n = i * 7919 % MANY; /* Each once, in disorder. */

		key[0] = (uint8_t)(n >> 8);
		key[1] = (uint8_t)n;
		db_batch_put(batch, key, 2, &n, sizeof(n));
		write_batch(f, batch);
	}
	iter = db_iter_open(f->db, NULL, NULL, 0);
	for (i = 0; i < MANY; i++) {
		assert_int_equal(db_iter_next(iter, &r, NULL), 1);
		assert_int_equal(r.key[0] << 8 | r.key[1], i);
		assert_memory_equal(r.value, &i, sizeof(i));
	}
	assert_int_equal(db_iter_next(iter, &r, NULL), 0);
	db_iter_close(iter);
}

static void a_snapshot_and_a_walk_see_one_state(void **state)
{
	struct fixture *f = *state;
	struct db_snapshot *at;
	struct db_iter *iter;

	put(f, "a", "1");
	put(f, "b", "1");
	put(f, "c", "1");
	at = db_snapshot_open(f->db);
	iter = db_iter_open(f->db, NULL, "", 0);
	put(f, "a", "2");
	put(f, "b", NULL);
	put(f, "d", "2");
	assert_rest(iter, "a=1 b=1 c=1 ");
	db_iter_close(iter);
	assert_value(f, at, "a", "1");
	assert_value(f, at, "b", "1");
	assert_value(f, at, "d", NULL);
	assert_walk(f, at, "", "a=1 b=1 c=1 ");
	assert_walk(f, NULL, "", "a=2 c=1 d=2 ");
	db_snapshot_close(f->db, at);
}

static void a_value_stays_until_it_is_freed(void **state)
{
	struct fixture *f = *state;
	struct db_value value;

	put(f, "a", "1");
	assert_int_equal(db_get(f->db, NULL, "a", 1, &value, NULL), 0);
	put(f, "a", "2");
	put(f, "a", NULL);
	assert_int_equal(db_flush(f->db, NULL), 0);
	assert_int_equal(value.len, 1);
	assert_memory_equal(value.bytes, "1", 1);
	db_value_free(&value);
}

static void what_was_flushed_is_there_again(void **state)
{
	struct fixture *f = *state;

	put(f, "a", "1");
	put(f, "b", "1");
	assert_int_equal(db_flush(f->db, NULL), 0);
	put(f, "a", "2");
	put(f, "b", NULL);
	assert_int_equal(db_flush(f->db, NULL), 0);
	assert_true(db_disk_bytes(f->db) > 0);
	assert_true(db_disk_bytes_of(f->db, 'a') <= db_disk_bytes(f->db));
	db_close(f->db);
	assert_int_equal(open_as(f, f->path, DB_LOOK, NULL), 0);
	assert_walk(f, NULL, "", "a=2 ");
	db_close(f->db);
	assert_int_equal(open_as(f, f->path, DB_VERIFY, NULL), 0);
	assert_walk(f, NULL, "", "a=2 ");
}

static void a_checkpoint_is_a_database(void **state)
{
	struct fixture *f = *state;
	char copy[TEMPDIR_MAX + 16];
	struct stat st;

	(void)snprintf(copy, sizeof(copy), "%s/copy", f->dir);
	put(f, "a", "1");
	assert_int_equal(db_checkpoint(f->db, copy, NULL), 0);
	put(f, "a", "2");
	put(f, "b", "2");
	db_close(f->db);
	assert_int_equal(open_as(f, copy, DB_CHANGE, NULL), 0);
	assert_walk(f, NULL, "", "a=1 ");
	put(f, "c", "3");
	assert_walk(f, NULL, "", "a=1 c=3 ");
	db_close(f->db);
	assert_int_equal(db_remove(copy), 0);
	assert_int_equal(stat(copy, &st), -1);
	assert_int_equal(db_remove(copy), 0);
	assert_int_equal(open_as(f, f->path, DB_CHANGE, NULL), 0);
}

static void what_does_not_exist_cannot_be_looked_at(void **state)
{
	struct fixture *f = *state;
	struct db *open = f->db;
	char other[TEMPDIR_MAX + 16];
	struct err err = {.text = ""};

	(void)snprintf(other, sizeof(other), "%s/other", f->dir);
	assert_int_equal(open_as(f, other, DB_LOOK, &err), -EBADMSG);
	assert_int_equal(err.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(err.text, other));
	f->db = open;
}

static void two_cannot_open_it(void **state)
{
	struct fixture *f = *state;
	struct db *open = f->db;
	struct err err = {.text = ""};

	assert_int_equal(open_as(f, f->path, DB_CHANGE, &err), -EBUSY);
	assert_int_equal(err.exit_status, ERR_EXIT_IN_USE);
	assert_non_null(strstr(err.text, f->path));
	f->db = open;
}

int db_contract_run(const struct CMUnitTest *more)
{
	const struct CMUnitTest own[] = {
		TEST(what_is_written_is_read),
		TEST(a_batch_is_in_order),
		TEST(a_walk_keeps_to_its_prefix),
		TEST(numbers_are_in_order),
		TEST(a_snapshot_and_a_walk_see_one_state),
		TEST(a_value_stays_until_it_is_freed),
		TEST(what_was_flushed_is_there_again),
		TEST(a_checkpoint_is_a_database),
		TEST(what_does_not_exist_cannot_be_looked_at),
		TEST(two_cannot_open_it),
	};
	struct CMUnitTest tests[ARRAY_SIZE(own) + DB_CONTRACT_MORE];

	memcpy(tests, own, sizeof(own));
	memcpy(tests + ARRAY_SIZE(own), more, DB_CONTRACT_MORE * sizeof(*more));
	/* It leaves out what has no function. */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
