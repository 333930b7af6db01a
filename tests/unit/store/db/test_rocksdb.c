/*
 * Tests the RocksDB backend: the contract of db.h, error translation,
 * compaction and table formats. test_store.c covers corrupt files.
 */
#include <fcntl.h>
#include <glob.h>

#include <rocksdb/c.h>

#include "store/backup/detach.h"
#include "store/backup/loader.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/db/db_i.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

static const char *injected; /* Injected error message, or NULL. */

/* Replaces the real function through the linker's --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_rocksdb_write(rocksdb_t *db, const rocksdb_writeoptions_t *options,
			  rocksdb_writebatch_t *batch, char **message);
void __real_rocksdb_write(rocksdb_t *db, const rocksdb_writeoptions_t *options,
			  rocksdb_writebatch_t *batch, char **message);

void __wrap_rocksdb_write(rocksdb_t *db, const rocksdb_writeoptions_t *options,
			  rocksdb_writebatch_t *batch, char **message)
{
	if (injected == NULL) {
		__real_rocksdb_write(db, options, batch, message);
	} else {
		*message = strdup(injected);
	}
}

/* So many flushes return without waiting, as after a full disk. */
static unsigned early_flushes;
static bool is_flushing;
static unsigned flushes_left; /* The nth flush from now fails; 0 for none. */

void __wrap_rocksdb_flush(rocksdb_t *db, const rocksdb_flushoptions_t *options,
			  char **message);
void __real_rocksdb_flush(rocksdb_t *db, const rocksdb_flushoptions_t *options,
			  char **message);

void __wrap_rocksdb_flush(rocksdb_t *db, const rocksdb_flushoptions_t *options,
			  char **message)
{
	is_flushing = early_flushes > 0;
	if (is_flushing) {
		early_flushes--;
	} else if (flushes_left > 0 && --flushes_left == 0) {
		*message = strdup("IO error: injected");
	} else {
		__real_rocksdb_flush(db, options, message);
	}
}

static uint64_t failures; /* Added to RocksDB's background errors. */

int __wrap_rocksdb_property_int(rocksdb_t *db, const char *name, uint64_t *out);
int __real_rocksdb_property_int(rocksdb_t *db, const char *name, uint64_t *out);

int __wrap_rocksdb_property_int(rocksdb_t *db, const char *name, uint64_t *out)
{
	assert_int_equal(__real_rocksdb_property_int(db, name, out), 0);
	*out += strstr(name, "background-errors") != NULL ? failures : 0;
	*out += is_flushing && strstr(name, "num-immutable") != NULL;
	return 0;
}

static uint64_t now_ms;

uint64_t __wrap_clock_ms(void);

uint64_t __wrap_clock_ms(void)
{
	return now_ms;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

TEST(rocksdb_errors_are_translated)
{
	static const struct {
		const char *injected;
		int rv;
		enum err_exit exit_status;
		const char *text;
	} all[] = {
		{"IO error: No space left on device: While appending to file",
		 -ENOSPC, ERR_EXIT_FAILURE, "No space left"},
		{"IO error: Input/output error: While appending to file", -EIO,
		 ERR_EXIT_FAILURE, "Input/output"},
		{"Corruption: block checksum mismatch in /x/000012.sst",
		 -EBADMSG, ERR_EXIT_CORRUPT, "/x/000012.sst"},
		{"IO error: No such file or directory: /x/000012.ldb", -EBADMSG,
		 ERR_EXIT_CORRUPT, "/x/000012.sst"},
		{"IO error: No such file or directory: /x/MANIFEST-000004",
		 -EBADMSG, ERR_EXIT_CORRUPT, "CURRENT"},
	};
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 1 << 20};
	struct db_batch *batch = db_batch_new();
	struct db *db;
	struct err err;
	size_t i;

	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, &err), 0);
	for (i = 0; i < ARRAY_SIZE(all); i++) {
		injected = all[i].injected;
		assert_int_equal(db_write(db, batch, &err), all[i].rv);
		assert_int_equal(err.exit_status, all[i].exit_status);
		assert_non_null(strstr(err.text, all[i].text));
		assert_non_null(strstr(err.text, dir));
	}
	injected = NULL;
	assert_int_equal(db_write(db, batch, &err), 0);
	db_batch_free(batch);
	db_close(db);
	tempdir_remove(dir);
}

/* db_open() starts with a small write buffer and must enlarge it. */
TEST(the_write_buffer_has_its_configured_size)
{
	static const char value[64 * 1024];
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 8 << 20};
	struct db *db;
	struct err err;

	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, &err), 0);
	for (int i = 0; i < 64; i++) {
		struct db_batch *batch = db_batch_new();

		db_batch_put(batch, &i, sizeof(i), value, sizeof(value));
		assert_int_equal(db_write(db, batch, &err), 0);
		db_batch_free(batch);
	}
	assert_true(db_unflushed_bytes(db) > 64 * sizeof(value));
	assert_int_equal(db_disk_bytes(db), 0);
	db_close(db);
	tempdir_remove(dir);
}

TEST(a_checkpoint_waits_for_a_flush_that_returns_early)
{
	char dir[TEMPDIR_MAX];
	char copy[TEMPDIR_MAX + 8];
	struct db_config config = {.dir = dir, .buffer_bytes = 1 << 20};
	struct db *db;
	struct err err;

	tempdir_create(dir);
	(void)snprintf(copy, sizeof(copy), "%s/copy", dir);
	assert_int_equal(db_open(&db, &config, &err), 0);
	early_flushes = 1;
	is_flushing = true;
	assert_int_equal(db_checkpoint(db, copy, &err), 0);
	assert_false(is_flushing);
	db_close(db);
	tempdir_remove(dir);
}

/* Closing the database flushes it too, but cannot report an error. */
TEST(a_failed_flush_fails_a_restore)
{
	struct store_fixture *f = fixture_new();
	struct backup_header header = {0};
	struct store_detached detached;
	struct backup_loader *loader;
	struct err err;

	fixture_close(f);
	flushes_left = 1;
	assert_int_equal(store_detach(f->db, "", 0, &detached, &err), -EIO);
	/* The loader flushes the records, and then the header. */
	for (unsigned n = 1; n <= 2; n++) {
		tempdir_remove(f->db);
		assert_int_equal(backup_loader_open(&loader, f->db, &err), 0);
		flushes_left = n;
		assert_int_equal(backup_loader_finish(loader, &header, &err),
				 -EIO);
		backup_loader_close(loader);
	}
	fixture_free(f);
}

static size_t count_descriptors(void)
{
	glob_t found;
	size_t n;

	assert_int_equal(glob("/proc/self/fd/*", 0, NULL, &found), 0);
	n = found.gl_pathc;
	globfree(&found);
	return n;
}

TEST(about_256_tables_stay_open)
{
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 1 << 20};
	struct db *db;
	struct err err;
	size_t before;

	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, &err), 0);
	before = count_descriptors();
	for (int i = 0; i < 400; i++) {
		struct db_batch *batch = db_batch_new();

		db_batch_put(batch, &i, sizeof(i), "v", 1);
		assert_int_equal(db_write(db, batch, &err), 0);
		assert_int_equal(db_flush(db, &err), 0);
		db_batch_free(batch);
	}
	assert_int_equal(db_backlog(db).files, 400);
	/* The few tables that RocksDB pins may overfill a part of its cache. */
	assert_in_range(count_descriptors() - before, 1, 256 + 32);
	db_close(db);
	tempdir_remove(dir);
}

/* Asserts that RocksDB's newest OPTIONS file contains this line. */
static void assert_option(const char *dir, const char *line)
{
	char text[TEMPDIR_MAX + 64];
	glob_t found;
	FILE *f;

	(void)snprintf(text, sizeof(text), "%s/OPTIONS-*", dir);
	assert_int_equal(glob(text, 0, NULL, &found), 0);
	f = fopen(found.gl_pathv[found.gl_pathc - 1], "re");
	assert_non_null(f);
	do {
		assert_non_null(fgets(text, sizeof(text), f));
	} while (strstr(text, line) == NULL);
	(void)fclose(f);
	globfree(&found);
}

TEST(a_backlog_is_counted_and_compacted)
{
	static const char value[64 * 1024];
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 8 << 20};
	struct db_batch *batch = db_batch_new();
	struct db *db;
	struct err err;

	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, &err), 0);
	db_set_auto_compaction(db, DB_AUTO_STRICT);
	assert_option(dir, "level0_stop_writes_trigger=36\n");
	db_set_auto_compaction(db, DB_AUTO_OFF);
	db_batch_put(batch, "k", 1, value, sizeof(value));
	for (int i = 0; i < DB_LENIENT_FILES / 2; i++) {
		assert_int_equal(db_write(db, batch, &err), 0);
		assert_int_equal(db_flush(db, &err), 0);
	}
	assert_int_equal(db_backlog(db).files, DB_LENIENT_FILES / 2);
	assert_int_equal(db_backlog(db).bytes, db_disk_bytes(db));
	db_set_auto_compaction(db, DB_AUTO_LENIENT);
	assert_option(dir, "level0_slowdown_writes_trigger=160\n");
	assert_option(dir, "level0_stop_writes_trigger=176\n");
	assert_int_equal(db_write(db, batch, &err), 0);
	for (int ms = 0; db_backlog(db).files > 0; ms++) {
		assert_true(ms < 60 * 1000);
		(void)usleep(1000);
	}
	db_batch_free(batch);
	db_close(db);
	tempdir_remove(dir);
}

/*
 * Testing that RocksDB then recovers needs a full disk; see
 * tests/integration/faults/full_backlog.sh.
 */
TEST(after_a_failure_a_tiny_compaction_comes_first)
{
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 1 << 20};
	struct db_batch *batch = db_batch_new();
	struct db *db;

	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, NULL), 0);
	assert_true(db_compact_prepare(db));
	failures = 1;
	assert_false(db_compact(db, 'k', DB_COMPACT_NEW));
	db_batch_put(batch, "k", 1, "v", 1);
	assert_int_equal(db_write(db, batch, NULL), 0);
	assert_false(db_compact_prepare(db));
	now_ms += 5000;
	assert_false(db_compact_prepare(db));
	assert_int_equal(db_sequence(db), 2);
	assert_int_equal(db_flush(db, NULL), 0);
	/* Only the test's own table remains. */
	assert_int_equal(db_backlog(db).files, 1);
	now_ms += 5000;
	assert_true(db_compact_prepare(db));
	assert_true(db_compact(db, 'k', DB_COMPACT_NEW));
	assert_int_equal(db_backlog(db).files, 0);
	failures = 0;
	db_batch_free(batch);
	db_close(db);
	tempdir_remove(dir);
}

static void put_numbers(struct db *db, uint32_t n, const char *value)
{
	struct db_batch *batch = db_batch_new();
	uint8_t key[sizeof(uint64_t)];

	for (uint32_t i = 0; i < n; i++) {
		bytes_put_be64(key, i);
		db_batch_put(batch, key, sizeof(key), value, 1);
	}
	assert_int_equal(db_write(db, batch, NULL), 0);
	db_batch_free(batch);
}

static uint64_t count_versions(struct db *db)
{
	uint64_t n = 0;

	(void)rocksdb_property_int(db->db, "rocksdb.num-live-versions", &n);
	return n;
}

TEST(a_long_scan_keeps_its_snapshot_but_not_the_old_memtable)
{
	const uint32_t n = 20000;
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 16 << 20};
	struct db_snapshot *at;
	struct db_record record;
	struct db_iter *iter;
	struct db *db;

	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, NULL), 0);
	put_numbers(db, n, "a");
	at = db_snapshot_open(db);
	iter = db_iter_open(db, at, NULL, 0);
	put_numbers(db, n + 1, "b");
	assert_int_equal(db_flush(db, NULL), 0);
	assert_true(count_versions(db) > 1);
	for (uint32_t i = 0; i < n; i++) {
		assert_int_equal(db_iter_next(iter, &record, NULL), 1);
		assert_int_equal(bytes_get_be64(record.key), i);
		assert_int_equal(record.value[0], 'a');
	}
	assert_int_equal(db_iter_next(iter, &record, NULL), 0);
	assert_int_equal(count_versions(db), 1);
	db_iter_close(iter);
	db_snapshot_close(db, at);
	db_close(db);
	tempdir_remove(dir);
}

static void put_key(struct db *db, char key)
{
	struct db_batch *batch = db_batch_new();

	db_batch_put(batch, &key, 1, "v", 1);
	assert_int_equal(db_write(db, batch, NULL), 0);
	db_batch_free(batch);
}

/* Drains a logger's pipe and returns whether it held this text. */
static bool has_logged(int fd, const char *text)
{
	char lines[4096] = "";

	(void)!read(fd, lines, sizeof(lines) - 1);
	return strstr(lines, text) != NULL;
}

TEST(failed_compactions_are_logged_once)
{
	char dir[TEMPDIR_MAX];
	struct logger logger = {.level = LOGGER_INFO};
	struct db_config config = {
		.dir = dir, .buffer_bytes = 1 << 20, .logger = &logger};
	struct db *db;
	int fds[2];

	assert_int_equal(pipe2(fds, O_NONBLOCK | O_CLOEXEC), 0);
	logger.fd = fds[1];
	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, NULL), 0);
	assert_true(db_compact(db, 'k', DB_COMPACT_NEW));
	assert_false(has_logged(fds[0], "compaction-failed"));
	failures = 1;
	assert_false(db_compact(db, 'k', DB_COMPACT_NEW));
	assert_true(has_logged(fds[0], "warning compaction-failed"));
	(void)db_backlog(db);
	assert_false(has_logged(fds[0], "compaction-failed"));
	failures = 2; /* An automatic compaction fails. */
	(void)db_backlog(db);
	assert_true(has_logged(fds[0], "compaction-failed"));

	/* The flush before the tiny compaction has no directory to write to. */
	put_key(db, 0);
	tempdir_remove(dir);
	assert_false(db_compact_prepare(db));
	assert_true(has_logged(fds[0], "No such file or directory"));
	failures = 0;
	db_close(db);
	(void)close(fds[0]);
	(void)close(fds[1]);
}

static void find_tables(const char *dir, glob_t *found)
{
	char pattern[TEMPDIR_MAX + 8];

	(void)snprintf(pattern, sizeof(pattern), "%s/*.sst", dir);
	assert_int_equal(glob(pattern, 0, NULL, found), 0);
}

/* Puts a value into a table of its own, or a deletion if `value` is NULL. */
static void flush_key(struct db *db, const char *key, const char *value)
{
	struct db_batch *batch = db_batch_new();

	if (value != NULL) {
		db_batch_put(batch, key, strlen(key), value, strlen(value));
	} else {
		db_batch_delete(batch, key, strlen(key));
	}
	assert_int_equal(db_write(db, batch, NULL), 0);
	assert_int_equal(db_flush(db, NULL), 0);
	db_batch_free(batch);
}

/* A nearly full disk has no room for a copy of it. */
TEST(a_compaction_does_not_rewrite_the_data_between_two_deletions)
{
	static const char *const keys[] = {"k2", "k1", "k3"};
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 1 << 20};
	glob_t before;
	glob_t after;
	struct db *db;

	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, NULL), 0);
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		flush_key(db, keys[i], "v");
		assert_true(db_compact(db, 'k', DB_COMPACT_NEW));
	}
	find_tables(dir, &before);
	assert_int_equal(before.gl_pathc, 3);
	flush_key(db, "k1", NULL);
	flush_key(db, "k3", NULL);
	assert_true(db_compact(db, 'k', DB_COMPACT_NEW));
	db_close(db);
	find_tables(dir, &after);
	assert_int_equal(after.gl_pathc, 1);
	assert_string_equal(after.gl_pathv[0], before.gl_pathv[0]);
	globfree(&before);
	globfree(&after);
	tempdir_remove(dir);
}

/* ---- The format of tables -------------------------------------------- */

enum { FOOTER_BYTES = 53, FORMAT_AT = 41, CHECKSUM_XXH3 = 4, TABLES = 40 };

static void assert_pinned_format(const char *dir)
{
	uint8_t footer[FOOTER_BYTES];
	glob_t found;

	find_tables(dir, &found);
	for (size_t i = 0; i < found.gl_pathc; i++) {
		FILE *f = fopen(found.gl_pathv[i], "re");

		assert_non_null(f);
		assert_int_equal(fseek(f, -FOOTER_BYTES, SEEK_END), 0);
		assert_int_equal(fread(footer, FOOTER_BYTES, 1, f), 1);
		(void)fclose(f);
		assert_int_equal(footer[0], CHECKSUM_XXH3);
		assert_memory_equal(footer + FORMAT_AT, "\5\0\0\0", 4);
	}
	globfree(&found);
}

static void patch_footer(const char *path, long at, const char bytes[4])
{
	FILE *f = fopen(path, "r+e");

	assert_non_null(f);
	assert_int_equal(fseek(f, at - FOOTER_BYTES, SEEK_END), 0);
	assert_int_equal(fwrite(bytes, 4, 1, f), 1);
	assert_int_equal(fclose(f), 0);
}

/* RocksDB 7.8 must be able to read them, whichever version writes them. */
TEST(tables_have_the_pinned_format)
{
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 1 << 20};
	struct db *db;

	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, NULL), 0);
	put_key(db, 1);
	assert_int_equal(db_flush(db, NULL), 0);
	assert_pinned_format(dir);
	assert_option(dir, "format_version=5\n");
	db_close(db);
	tempdir_remove(dir);
}

/* Writes TABLES one-key tables below level 0, using RocksDB directly. */
static void write_tables(const char *dir, int format)
{
	rocksdb_block_based_table_options_t *table =
		rocksdb_block_based_options_create();
	rocksdb_writeoptions_t *no_wal = rocksdb_writeoptions_create();
	rocksdb_options_t *options = rocksdb_options_create();
	char *message = NULL;
	rocksdb_t *rocksdb;

	rocksdb_block_based_options_set_format_version(table, format);
	rocksdb_options_set_block_based_table_factory(options, table);
	rocksdb_options_set_create_if_missing(options, 1);
	rocksdb_writeoptions_disable_WAL(no_wal, 1);
	rocksdb = rocksdb_open(options, dir, &message);
	assert_null(message);
	for (int i = 0; i < TABLES; i++) {
		const char key = (char)i;

		rocksdb_put(rocksdb, no_wal, &key, 1, "v", 1, &message);
		assert_null(message);
		rocksdb_compact_range(rocksdb, &key, 1, &key, 1);
	}
	rocksdb_close(rocksdb);
	rocksdb_options_destroy(options);
	rocksdb_writeoptions_destroy(no_wal);
	rocksdb_block_based_options_destroy(table);
}

/* Format 4 stands in for format 6, which RocksDB 7.8 cannot write. */
TEST(tables_of_another_format_are_rewritten)
{
	char dir[TEMPDIR_MAX];
	struct db_config config = {
		.dir = dir, .buffer_bytes = 1 << 20, .rewrite_tables = true};
	struct db_value value;
	struct db *db;

	tempdir_create(dir);
	write_tables(dir, 4);
	assert_int_equal(db_open(&db, &config, NULL), 0);
	for (int i = 0; i < TABLES; i++) {
		const char key = (char)i;

		assert_int_equal(db_get(db, NULL, &key, 1, &value, NULL), 0);
		db_value_free(&value);
	}
	db_close(db);
	assert_pinned_format(dir);
	tempdir_remove(dir);
}

/* Patches the last table, which RocksDB does not read when it opens. */
TEST(an_unsupported_format_is_not_corruption)
{
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 1 << 20};
	const char *last;
	struct err err;
	struct db *db;
	glob_t found;

	tempdir_create(dir);
	write_tables(dir, 5);
	find_tables(dir, &found);
	assert_int_equal(found.gl_pathc, TABLES);
	last = found.gl_pathv[TABLES - 1];
	patch_footer(last, FORMAT_AT, "\x45\0\0\0"); /* A flipped bit. */
	assert_int_equal(db_open(&db, &config, &err), -EBADMSG);
	patch_footer(last, 1, "\x3e\0\x7a\0"); /* As in formats from 6 on. */
	for (config.mode = DB_READ_WRITE; config.mode <= DB_VERIFY;
	     config.mode++) {
		assert_int_equal(db_open(&db, &config, &err), -EOPNOTSUPP);
		assert_int_equal(err.exit_status, ERR_EXIT_MISMATCH);
		assert_non_null(strstr(err.text, last));
	}
	globfree(&found);
	tempdir_remove(dir);
}

/* Earlier versions used several column families. */
TEST(several_column_families_are_refused)
{
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 1 << 20};
	rocksdb_options_t *options = rocksdb_options_create();
	char *message = NULL;
	rocksdb_t *rocksdb;
	struct db *db;
	struct err err;

	tempdir_create(dir);
	rocksdb_options_set_create_if_missing(options, 1);
	rocksdb = rocksdb_open(options, dir, &message);
	assert_null(message);
	rocksdb_column_family_handle_destroy(rocksdb_create_column_family(
		rocksdb, options, "inode", &message));
	assert_null(message);
	rocksdb_close(rocksdb);
	rocksdb_options_destroy(options);
	assert_int_equal(db_open(&db, &config, &err), -EOPNOTSUPP);
	assert_int_equal(err.exit_status, ERR_EXIT_MISMATCH);
	assert_non_null(strstr(err.text, "another version"));
	tempdir_remove(dir);
}
