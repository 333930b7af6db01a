/*
 * Tests the conversion of a newer RocksDB's manifest, on one whose keys were
 * given the newer type afterwards. mixed_rocksdb.sh tests a genuine one.
 */
#include <glob.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/db/db_i.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum {
	TABLES = 8,
	KEY_BYTES = 5000, /* Some keys then cross the end of a block. */
	BLOCK_BYTES = 32 * 1024,
	HEADER_BYTES = 7,
	RANGE_DELETION = 0x0f,
	PLACEHOLDER = 0x1a,
};

struct file {
	size_t size;
	uint8_t bytes[8 * BLOCK_BYTES];
};

struct fixture {
	char dir[TEMPDIR_MAX];
	char path[TEMPDIR_MAX + 32]; /* Of the manifest. */
	struct file newer;
	struct file converted;
};

static void read_file(const char *path, struct file *out)
{
	FILE *f = fopen(path, "re");

	assert_non_null(f);
	out->size = fread(out->bytes, 1, sizeof(out->bytes), f);
	assert_true(feof(f));
	(void)fclose(f);
}

static void write_file(const char *path, const struct file *file)
{
	FILE *f = fopen(path, "we");

	assert_non_null(f);
	assert_int_equal(fwrite(file->bytes, file->size, 1, f), 1);
	assert_int_equal(fclose(f), 0);
}

static void assert_file(const char *path, const struct file *expected)
{
	static struct file found;

	read_file(path, &found);
	assert_int_equal(found.size, expected->size);
	assert_memory_equal(found.bytes, expected->bytes, found.size);
}

static void set_checksum(uint8_t *fragment, size_t len)
{
	struct bytes_writer w = bytes_writer_init(fragment, 4);
	uint32_t crc = UINT32_MAX;

	for (size_t bit = 0; bit < 8 * (1 + len); bit++) {
		const uint8_t byte = fragment[HEADER_BYTES - 1 + bit / 8];
		const bool carries = ((crc ^ (byte >> (bit % 8))) & 1) != 0;

		crc = (crc >> 1) ^ (carries ? 0x82f63b78 : 0);
	}
	bytes_put_u32(&w, ((~crc >> 15) | (~crc << 17)) + 0xa282ead8);
}

/* Sets the type of each table's smallest key, which ends with "<<<<". */
static void set_types(struct file *file, uint8_t type)
{
	unsigned tables = 0;
	unsigned marks = 0;

	for (size_t at = 0; at < file->size;) {
		uint8_t *fragment = file->bytes + at;
		const size_t len = fragment[4] + 256U * fragment[5];
		uint8_t *data = fragment + HEADER_BYTES;

		assert_true(at % BLOCK_BYTES + HEADER_BYTES <= BLOCK_BYTES);
		for (size_t i = 0; i < len; i++) {
			if (marks >= 4 && data[i] != '<') {
				data[i] = type;
				tables++;
			}
			marks = data[i] == '<' ? marks + 1 : 0;
		}
		set_checksum(fragment, len);
		at += HEADER_BYTES + len;
	}
	assert_int_equal(tables, TABLES);
}

static void write_table(struct db *db, int number)
{
	struct db_batch *batch = db_batch_new();
	char key[KEY_BYTES];

	memset(key, 'a' + number, KEY_BYTES);
	db_batch_put(batch, key, KEY_BYTES, "", 0);
	memset(key + KEY_BYTES - 4, '<', 4);
	db_batch_put(batch, key, KEY_BYTES, "", 0);
	assert_int_equal(db_write(db, batch, NULL), 0);
	assert_int_equal(db_flush(db, NULL), 0);
	db_batch_free(batch);
}

static int open_db(struct db **db, const char *dir, enum db_mode mode)
{
	const struct db_config config = {
		.dir = dir, .mode = mode, .buffer_bytes = 1 << 20};
	struct err err;

	return db_open(db, &config, &err);
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	struct db *db;
	glob_t found;

	tempdir_create(f->dir);
	assert_int_equal(open_db(&db, f->dir, DB_READ_WRITE), 0);
	for (int i = 0; i < TABLES; i++) {
		write_table(db, i);
	}
	db_close(db);
	(void)snprintf(f->path, sizeof(f->path), "%s/MANIFEST-*", f->dir);
	assert_int_equal(glob(f->path, 0, NULL, &found), 0);
	assert_int_equal(found.gl_pathc, 1);
	(void)snprintf(f->path, sizeof(f->path), "%s", found.gl_pathv[0]);
	globfree(&found);
	read_file(f->path, &f->newer);
	f->converted = f->newer;
	set_types(&f->newer, PLACEHOLDER);
	set_types(&f->converted, RANGE_DELETION);
	write_file(f->path, &f->newer);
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

static void assert_records(const char *dir, enum db_mode mode)
{
	struct db_record record;
	struct db_iter *iter;
	struct db *db;

	assert_int_equal(open_db(&db, dir, mode), 0);
	iter = db_iter_open(db, NULL, NULL, 0);
	for (int i = 0; i < 2 * TABLES; i++) {
		assert_int_equal(db_iter_next(iter, &record, NULL), 1);
	}
	assert_int_equal(db_iter_next(iter, &record, NULL), 0);
	db_iter_close(iter);
	db_close(db);
}

TEST(only_types_and_checksums_change, FIXTURE)
{
	for (int i = 0; i < 2; i++) {
		assert_int_equal(db_manifest_convert(f->dir, NULL), 0);
		assert_file(f->path, &f->converted);
	}
}

TEST(the_database_opens_in_each_mode, FIXTURE)
{
	assert_records(f->dir, DB_READ_ONLY);
	assert_records(f->dir, DB_VERIFY);
	assert_file(f->path, &f->newer);
	assert_records(f->dir, DB_READ_WRITE);
}

TEST(corruption_gets_no_valid_checksum, FIXTURE)
{
	struct db *db;

	f->newer.bytes[BLOCK_BYTES + KEY_BYTES / 2] ^= 1;
	write_file(f->path, &f->newer);
	assert_int_equal(db_manifest_convert(f->dir, NULL), 0);
	assert_int_equal(open_db(&db, f->dir, DB_READ_WRITE), -EBADMSG);
}

TEST(a_truncated_manifest_is_converted_up_to_its_end, FIXTURE)
{
	f->newer.size = f->converted.size = BLOCK_BYTES + HEADER_BYTES + 1;
	write_file(f->path, &f->newer);
	assert_int_equal(db_manifest_convert(f->dir, NULL), 0);
	memcpy(f->converted.bytes + BLOCK_BYTES, f->newer.bytes + BLOCK_BYTES,
	       HEADER_BYTES + 1);
	assert_file(f->path, &f->converted);
}
