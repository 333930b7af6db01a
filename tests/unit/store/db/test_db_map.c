/*
 * Tests the simulator's fake database: it meets the contract of store/db/db.h,
 * and a crash loses exactly the unflushed writes.
 */
#include "store/db/db.h"
#include "tests/lib/fakes/db_map.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

static void put(struct db *db, const char *key)
{
	struct db_batch *batch = db_batch_new();

	db_batch_put(batch, key, 1, "v", 1);
	assert_int_equal(db_write(db, batch, NULL), 0);
	db_batch_free(batch);
}

TEST(unflushed_writes_are_lost)
{
	char dir[TEMPDIR_MAX];
	const struct db_config config = {.dir = dir};
	struct db_iter *iter;
	struct db_record r;
	struct db *db;

	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, NULL), 0);
	put(db, "a");
	put(db, "b");
	assert_int_equal(db_flush(db, NULL), 0);
	put(db, "c");
	db_close(db);
	assert_int_equal(db_open(&db, &config, NULL), 0);
	iter = db_iter_open(db, NULL, NULL, 0);
	assert_int_equal(db_iter_next(iter, &r, NULL), 1);
	assert_int_equal(r.key[0], 'a');
	assert_int_equal(db_iter_next(iter, &r, NULL), 1);
	assert_int_equal(r.key[0], 'b');
	assert_int_equal(db_iter_next(iter, &r, NULL), 0);
	db_iter_close(iter);
	db_close(db);
	tempdir_remove(dir);
}

TEST(the_batch_hash_depends_only_on_its_contents)
{
	char dir[TEMPDIR_MAX];
	const struct db_config config = {.dir = dir};
	struct db *db;
	uint64_t a;

	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, NULL), 0);
	put(db, "a");
	a = db_map_written();
	put(db, "b");
	assert_true(db_map_written() != a);
	put(db, "a");
	assert_true(db_map_written() == a);
	db_close(db);
	tempdir_remove(dir);
}
