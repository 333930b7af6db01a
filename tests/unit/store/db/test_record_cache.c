/*
 * Tests the record cache through db.h, on the real RocksDB. Hooks in RocksDB's
 * functions stand for another thread that runs at the worst moment.
 */
#include "store/db/record_cache.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { CACHE_BYTES = 1024 * 1024 };

static struct fixture {
	char dir[TEMPDIR_MAX];
	struct db *db;
	struct db_snapshot *snapshot;
	unsigned gets; /* Reads that reached RocksDB. */
	bool write_fails;
	/* Each hook runs once. */
	void (*before_write)(void);
	void (*after_write)(void);
	void (*after_get)(void);
	void (*after_snapshot)(void);
} f;

static void run_hook(void (**hook)(void))
{
	void (*run)(void) = *hook;

	*hook = NULL;
	if (run != NULL) {
		run();
	}
}

/* Replace the real functions through the linker's --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
typeof(rocksdb_write) __wrap_rocksdb_write, __real_rocksdb_write;
typeof(rocksdb_get_pinned) __wrap_rocksdb_get_pinned, __real_rocksdb_get_pinned;
typeof(rocksdb_create_snapshot) __wrap_rocksdb_create_snapshot,
	__real_rocksdb_create_snapshot;

void __wrap_rocksdb_write(rocksdb_t *db, const rocksdb_writeoptions_t *options,
			  rocksdb_writebatch_t *batch, char **message)
{
	if (f.write_fails) {
		*message = strdup("IO error: No space left on device");
		return;
	}
	run_hook(&f.before_write);
	__real_rocksdb_write(db, options, batch, message);
	run_hook(&f.after_write);
}

rocksdb_pinnableslice_t *
__wrap_rocksdb_get_pinned(rocksdb_t *db, const rocksdb_readoptions_t *options,
			  const char *key, size_t key_len, char **message)
{
	rocksdb_pinnableslice_t *slice =
		__real_rocksdb_get_pinned(db, options, key, key_len, message);

	f.gets++;
	run_hook(&f.after_get);
	return slice;
}

const rocksdb_snapshot_t *__wrap_rocksdb_create_snapshot(rocksdb_t *db)
{
	const rocksdb_snapshot_t *snapshot = __real_rocksdb_create_snapshot(db);

	run_hook(&f.after_snapshot);
	return snapshot;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **)
{
	const struct db_config config = {.dir = f.dir,
					 .cache_bytes = CACHE_BYTES,
					 .buffer_bytes = CACHE_BYTES,
					 .rarely_read = '~'};

	f = (struct fixture){.db = NULL};
	tempdir_create(f.dir);
	return db_open(&f.db, &config, NULL);
}

static int tear_down(void **)
{
	if (f.snapshot != NULL) {
		db_snapshot_close(f.db, f.snapshot);
	}
	db_close(f.db);
	tempdir_remove(f.dir);
	return 0;
}

#define FIXTURE void *unused, set_up, tear_down

static void write_batch(struct db_batch *batch)
{
	assert_int_equal(db_write(f.db, batch, NULL),
			 f.write_fails ? -ENOSPC : 0);
	db_batch_free(batch);
}

static void put(const char *key, const char *value)
{
	struct db_batch *batch = db_batch_new();

	db_batch_put(batch, key, strlen(key), value, strlen(value));
	write_batch(batch);
}

/* A NULL `want` asserts that the key is missing. */
static void expect(const struct db_snapshot *at, const char *key,
		   const char *want)
{
	struct db_value value;
	int rv = db_get(f.db, at, key, strlen(key), &value, NULL);

	assert_int_equal(rv, want == NULL ? -ENOENT : 0);
	if (want != NULL) {
		assert_int_equal(value.len, strlen(want));
		assert_memory_equal(value.bytes, want, value.len);
		db_value_free(&value);
	}
}

static void put_new(void)
{
	put("k", "new");
}

static void expect_old(void)
{
	expect(NULL, "k", "old");
}

static void expect_new(void)
{
	expect(NULL, "k", "new");
}

static void open_snapshot(void)
{
	f.snapshot = db_snapshot_open(f.db);
}

TEST(written_and_missing_keys_are_cached, FIXTURE)
{
	put("k", "old");
	put("empty", "");
	expect(NULL, "missing", NULL);
	open_snapshot();
	put("other", "x");
	expect(NULL, "k", "old");
	expect(f.snapshot, "k", "old");
	expect(NULL, "empty", "");
	expect(NULL, "missing", NULL);
	assert_int_equal(f.gets, 1);
	put("missing", "found");
	expect(NULL, "missing", "found");
}

TEST(rarely_read_keys_are_not_cached, FIXTURE)
{
	put("~key", "old");
	expect(NULL, "~key", "old");
	put("~key", "new");
	expect(NULL, "~key", "new");
	expect(NULL, "~key", "new");
	assert_int_equal(f.gets, 3);
	put("~k", "short");
	expect(NULL, "~k", "short");
	expect(NULL, "~k", "short");
	assert_in_range(f.gets, 3, 4);
}

TEST(the_oldest_records_are_evicted, FIXTURE)
{
	char key[16];

	put("k", "old");
	for (unsigned i = 0; i < CACHE_BYTES / 256; i++) {
		(void)snprintf(key, sizeof(key), "%u", i);
		put(key, "value");
	}
	expect(NULL, key, "value");
	assert_int_equal(f.gets, 0);
	expect_old();
	expect_old();
	assert_int_equal(f.gets, 1);
}

TEST(the_last_change_of_a_batch_counts, FIXTURE)
{
	static char large[RECORD_CACHE_VALUE_MAX + 2];
	struct db_batch *batch = db_batch_new();

	memset(large, 'x', sizeof(large) - 1);
	db_batch_put(batch, "a", 1, "small", 5);
	db_batch_put(batch, "a", 1, large, strlen(large));
	db_batch_put(batch, "b", 1, "gone", 4);
	db_batch_delete(batch, "b", 1);
	write_batch(batch);
	expect(NULL, "a", large);
	expect(NULL, "a", large);
	expect(NULL, "b", NULL);
	assert_int_equal(f.gets, 2); /* Only the large value is not cached. */
}

TEST(a_range_deletion_leaves_no_old_value, FIXTURE)
{
	struct db_batch *batch = db_batch_new();

	put("b", "gone");
	put("k", "old");
	db_batch_delete_range(batch, "a", "c", 1);
	db_batch_put(batch, "k", 1, "new", 3);
	write_batch(batch);
	expect(NULL, "b", NULL);
	expect_new();
}

TEST(a_failed_write_is_not_cached, FIXTURE)
{
	put("k", "old");
	f.write_fails = true;
	put_new();
	expect_old();
}

TEST(reads_during_a_write_follow_the_database, FIXTURE)
{
	put("k", "old");
	f.before_write = expect_old;
	f.after_write = expect_new;
	put_new();
	expect_new();
}

TEST(a_read_that_a_write_overtakes_is_not_cached, FIXTURE)
{
	f.after_get = put_new;
	expect(NULL, "k", NULL);
	expect_new();
}

TEST(a_snapshot_neither_gets_nor_adds_wrong_values, FIXTURE)
{
	put("k", "old");
	f.after_snapshot = put_new;
	open_snapshot();
	expect(f.snapshot, "k", "old");
	expect_new();
	expect(f.snapshot, "k", "old");
}

TEST(a_snapshot_may_be_opened_during_a_write, FIXTURE)
{
	put("k", "old");
	f.before_write = open_snapshot;
	f.after_write = expect_new;
	put_new();
	expect(f.snapshot, "k", "old");
	expect_new();
}

/* ---- Empty ranges ---------------------------------------------------- */

enum { JOBS = 20000, JOB_KEY_MAX = 16, NO_JOB = -1 };

static void set_jobs(int first, int end, bool exists)
{
	struct db_batch *batch = db_batch_new();
	char key[JOB_KEY_MAX];

	for (int i = first; i < end; i++) {
		const size_t len = (size_t)snprintf(key, sizeof(key), "q%d", i);

		if (exists) {
			db_batch_put(batch, key, len, &i, sizeof(i));
		} else {
			db_batch_delete(batch, key, len);
		}
	}
	write_batch(batch);
}

static int first_job(const struct db_snapshot *at)
{
	struct db_iter *iter = db_iter_open(f.db, at, "q", 1);
	struct db_record record;
	const int rv = db_iter_next(iter, &record, NULL);
	int job = NO_JOB;

	assert_true(rv >= 0);
	if (rv > 0) {
		memcpy(&job, record.value, sizeof(job));
	}
	db_iter_close(iter);
	return job;
}

/* Leaves the job 2 * JOBS, after JOBS deleted ones. */
static void work_off_queue(void)
{
	set_jobs(JOBS, 2 * JOBS + 1, true);
	set_jobs(JOBS, 2 * JOBS, false);
}

static uint64_t deleted_keys_passed(int wanted_job)
{
	rocksdb_perfcontext_t *counters = rocksdb_perfcontext_create();
	struct db_iter *iter = db_iter_open(f.db, NULL, "q", 1);
	uint64_t n;

	rocksdb_set_perf_level(rocksdb_enable_count);
	rocksdb_perfcontext_reset(counters);
	assert_int_equal(db_iter_next(iter, &(struct db_record){0}, NULL),
			 wanted_job != NO_JOB);
	n = rocksdb_perfcontext_metric(counters,
				       rocksdb_internal_delete_skipped_count);
	rocksdb_perfcontext_destroy(counters);
	db_iter_close(iter);
	assert_int_equal(first_job(NULL), wanted_job);
	return n;
}

TEST(deleted_keys_are_passed_once, FIXTURE)
{
	work_off_queue();
	assert_int_equal(deleted_keys_passed(2 * JOBS), JOBS);
	put("r", "elsewhere");
	assert_int_equal(deleted_keys_passed(2 * JOBS), 0);
	set_jobs(2 * JOBS, 2 * JOBS + 1, false);
	assert_int_equal(deleted_keys_passed(NO_JOB), 1);
}

TEST(a_key_in_an_empty_range_is_found, FIXTURE)
{
	work_off_queue();
	assert_int_equal(first_job(NULL), 2 * JOBS);
	set_jobs(2 * JOBS - 1, 2 * JOBS, true);
	assert_int_equal(first_job(NULL), 2 * JOBS - 1);
	set_jobs(JOBS, JOBS + 1, true);
	assert_int_equal(first_job(NULL), JOBS);
}

TEST(a_key_beside_a_range_deletion_is_found, FIXTURE)
{
	struct db_batch *batch = db_batch_new();
	const int job = 7;

	work_off_queue();
	assert_int_equal(first_job(NULL), 2 * JOBS);
	db_batch_delete_range(batch, "a", "b", 1);
	db_batch_put(batch, "q", 1, &job, sizeof(job));
	write_batch(batch);
	assert_int_equal(first_job(NULL), job);
}

TEST(an_older_snapshot_gets_no_empty_range, FIXTURE)
{
	set_jobs(JOBS, JOBS + 1, true);
	open_snapshot();
	work_off_queue();
	assert_int_equal(first_job(NULL), 2 * JOBS);
	assert_int_equal(first_job(f.snapshot), JOBS);
}

TEST(an_older_snapshot_adds_no_empty_range, FIXTURE)
{
	work_off_queue();
	open_snapshot();
	set_jobs(JOBS, JOBS + 1, true);
	assert_int_equal(first_job(f.snapshot), 2 * JOBS);
	assert_int_equal(first_job(NULL), JOBS);
}

static void expect_last_job(void)
{
	assert_int_equal(first_job(NULL), 2 * JOBS);
}

TEST(a_seek_during_a_write_adds_no_empty_range, FIXTURE)
{
	work_off_queue();
	f.before_write = expect_last_job;
	set_jobs(JOBS, JOBS + 1, true);
	assert_int_equal(first_job(NULL), JOBS);
}
