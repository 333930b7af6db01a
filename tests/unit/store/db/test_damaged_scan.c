/*
 * Flips a bit in each block of a database with two levels and range deletions.
 * A scan must return the right records, or an error before the first wrong one.
 */
#include <fcntl.h>
#include <glob.h>
#include <sys/stat.h>

#include "store/base/check.h"
#include "store/db/db_i.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum {
	TABLES = 4, /* In the lower level, for each kind of key. */
	TABLE_KEYS = 24,
	VALUE_BYTES = 3000,
	STRIDE = 2000, /* Less than a block. */
};

enum : uint8_t { KEYS = TABLES * TABLE_KEYS };

/* The first bytes of keys. */
enum : uint8_t { PLAIN = 1, RANGED = 2 };

struct fixture {
	char dir[TEMPDIR_MAX];
	struct db *db;
	uint8_t versions[RANGED + 1][KEYS]; /* 0 if the key is deleted. */
};

/* These bytes cannot be compressed. */
static void make_value(uint8_t out[VALUE_BYTES], unsigned key, unsigned version)
{
	unsigned seed = key << 8 | version;

	for (size_t i = 0; i < VALUE_BYTES; i++) {
		out[i] = (uint8_t)(rand_r(&seed) >> 7);
	}
}

static void commit(struct fixture *f, struct db_batch *batch)
{
	assert_int_equal(db_write(f->db, batch, NULL), 0);
	db_batch_free(batch);
}

static void put_keys(struct fixture *f, uint8_t kind, uint8_t first,
		     uint8_t end)
{
	struct db_batch *batch = db_batch_new();
	uint8_t value[VALUE_BYTES];

	for (uint8_t key = first; key < end; key++) {
		make_value(value, key, ++f->versions[kind][key]);
		db_batch_put(batch, (uint8_t[]){kind, key}, 2, value,
			     sizeof(value));
	}
	commit(f, batch);
}

static void delete_range(struct fixture *f, uint8_t first, uint8_t end)
{
	struct db_batch *batch = db_batch_new();

	db_batch_delete_range(batch, (uint8_t[]){RANGED, first},
			      (uint8_t[]){RANGED, end}, 2);
	memset(&f->versions[RANGED][first], 0, end - first);
	commit(f, batch);
}

static int open_db(struct fixture *f, enum db_mode mode)
{
	const struct db_config config = {.dir = f->dir,
					 .mode = mode,
					 .buffer_bytes = 8 << 20,
					 .rangeless = 1U << PLAIN};

	return db_open(&f->db, &config, NULL);
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	struct db_snapshot *pin;

	tempdir_create(f->dir);
	assert_int_equal(open_db(f, DB_READ_WRITE), 0);
	for (uint8_t kind = PLAIN; kind <= RANGED; kind++) {
		for (uint8_t key = 0; key < KEYS; key += TABLE_KEYS) {
			put_keys(f, kind, key, key + TABLE_KEYS);
			assert_int_equal(db_flush(f->db, NULL), 0);
			assert_true(db_compact(f->db, kind, DB_COMPACT_NEW));
		}
	}
	/* The snapshot keeps deleted keys in the table of their deletion. */
	put_keys(f, PLAIN, 10, 40);
	put_keys(f, RANGED, 10, 40);
	pin = db_snapshot_open(f->db);
	delete_range(f, 14, 30);
	assert_int_equal(db_flush(f->db, NULL), 0);
	db_snapshot_close(f->db, pin);
	/* A scan skips this range with a seek, after a block of newer keys. */
	put_keys(f, RANGED, 50, 58);
	put_keys(f, RANGED, 80, 90);
	assert_int_equal(db_flush(f->db, NULL), 0);
	delete_range(f, 52, 76);
	db_close(f->db);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	tempdir_remove(f->dir);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

/* Returns 0 after the last record, or the scan's error. */
static int expect_records(const struct fixture *f, struct db_iter *iter,
			  uint8_t kind)
{
	uint8_t value[VALUE_BYTES];
	struct db_record record;
	int rv;

	for (uint8_t key = 0; key < KEYS; key++) {
		if (f->versions[kind][key] == 0) {
			continue;
		}
		rv = db_iter_next(iter, &record, NULL);
		if (rv < 0) {
			return rv;
		}
		assert_int_equal(rv, 1);
		assert_int_equal(record.key[1], key);
		make_value(value, key, f->versions[kind][key]);
		assert_memory_equal(record.value, value, sizeof(value));
	}
	rv = db_iter_next(iter, &record, NULL);
	assert_true(rv <= 0);
	return rv;
}

/* Returns how many of the scans have failed. */
static unsigned scan_all(struct fixture *f)
{
	unsigned failures = 0;

	if (open_db(f, DB_READ_ONLY) != 0) {
		return 0;
	}
	for (uint8_t kind = PLAIN; kind <= RANGED; kind++) {
		struct db_iter *iters[] = {
			db_iter_open(f->db, NULL, &kind, 1),
			db_iter_open_uncached(f->db, NULL, &kind, 1),
		};

		for (size_t i = 0; i < ARRAY_SIZE(iters); i++) {
			failures += expect_records(f, iters[i], kind) != 0;
			db_iter_close(iters[i]);
		}
	}
	db_close(f->db);
	return failures;
}

static void flip(int fd, off_t at)
{
	uint8_t byte;

	assert_int_equal(pread(fd, &byte, 1, at), 1);
	byte ^= 1;
	assert_int_equal(pwrite(fd, &byte, 1, at), 1);
}

TEST(a_scan_of_intact_tables_skips_the_deleted_ranges, FIXTURE)
{
	assert_int_equal(scan_all(f), 0);
}

TEST(a_scan_does_not_see_a_later_range_deletion, FIXTURE)
{
	const struct fixture before = *f;
	struct db_iter *iter;

	assert_int_equal(open_db(f, DB_READ_WRITE), 0);
	iter = db_iter_open(f->db, NULL, &(uint8_t){RANGED}, 1);
	delete_range(f, 0, KEYS);
	assert_int_equal(expect_records(&before, iter, RANGED), 0);
	db_iter_close(iter);
	db_close(f->db);
}

TEST(scans_need_lookups_only_from_the_first_range_deletion_on, FIXTURE)
{
	struct db_iter *iter;

	assert_int_equal(db_remove(f->dir), 0);
	memset(f->versions, 0, sizeof(f->versions));
	assert_int_equal(open_db(f, DB_READ_WRITE), 0);
	put_keys(f, RANGED, 0, KEYS);
	db_close(f->db);
	assert_int_equal(open_db(f, DB_READ_WRITE), 0);
	assert_int_equal(f->db->ranged, 0);

	delete_range(f, 14, 30);
	iter = db_iter_open(f->db, NULL, &(uint8_t){RANGED}, 1);
	assert_int_equal(expect_records(f, iter, RANGED), 0);
	db_iter_close(iter);
	db_close(f->db);
	assert_int_equal(scan_all(f), 0);
}

TEST(a_scan_of_a_damaged_table_is_whole_or_fails, FIXTURE)
{
	char pattern[TEMPDIR_MAX + 8];
	unsigned failures = 0;
	glob_t tables;

	(void)snprintf(pattern, sizeof(pattern), "%s/*.sst", f->dir);
	assert_int_equal(glob(pattern, 0, NULL, &tables), 0);
	assert_int_equal(tables.gl_pathc, 2 * TABLES + 3);
	for (size_t i = 0; i < tables.gl_pathc; i++) {
		const int fd = open(tables.gl_pathv[i], O_RDWR);
		struct stat st;

		assert_int_equal(fstat(fd, &st), 0);
		for (off_t at = 0; at < st.st_size; at += STRIDE) {
			flip(fd, at);
			failures += scan_all(f);
			flip(fd, at);
		}
		(void)close(fd);
	}
	globfree(&tables);
	assert_true(failures > KEYS);
}
