/*
 * store/db: its contract, and what RocksDB says put into our words. That files
 * are damaged is for test_store.c.
 */
#include <errno.h>
#include <glob.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include <rocksdb/c.h>

#include "store/base/check.h"
#include "store/db.h"
#include "tests/lib/db_contract.h"
#include "tests/lib/tempdir.h"

static const char *said; /* NULL: the real one answers. */

/* The linker puts it in the place of the real one (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_rocksdb_write(rocksdb_t *db, const rocksdb_writeoptions_t *options,
			  rocksdb_writebatch_t *batch, char **message);
void __real_rocksdb_write(rocksdb_t *db, const rocksdb_writeoptions_t *options,
			  rocksdb_writebatch_t *batch, char **message);

void __wrap_rocksdb_write(rocksdb_t *db, const rocksdb_writeoptions_t *options,
			  rocksdb_writebatch_t *batch, char **message)
{
	if (said == NULL) {
		__real_rocksdb_write(db, options, batch, message);
	} else {
		*message = strdup(said);
	}
}

static uint64_t failures; /* That RocksDB counts, besides the real ones. */

int __wrap_rocksdb_property_int(rocksdb_t *db, const char *name, uint64_t *out);
int __real_rocksdb_property_int(rocksdb_t *db, const char *name, uint64_t *out);

int __wrap_rocksdb_property_int(rocksdb_t *db, const char *name, uint64_t *out)
{
	assert_int_equal(__real_rocksdb_property_int(db, name, out), 0);
	*out += strstr(name, "background-errors") != NULL ? failures : 0;
	return 0;
}

static uint64_t now_ms;

uint64_t __wrap_clock_ms(void);

uint64_t __wrap_clock_ms(void)
{
	return now_ms;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void what_rocksdb_says_is_translated(void **state)
{
	static const struct {
		const char *said;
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

	(void)state;
	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, &err), 0);
	for (i = 0; i < ARRAY_SIZE(all); i++) {
		said = all[i].said;
		assert_int_equal(db_write(db, batch, &err), all[i].rv);
		assert_int_equal(err.exit_status, all[i].exit_status);
		assert_non_null(strstr(err.text, all[i].text));
		assert_non_null(strstr(err.text, dir));
	}
	said = NULL;
	assert_int_equal(db_write(db, batch, &err), 0);
	db_batch_free(batch);
	db_close(db);
	tempdir_remove(dir);
}

/* RocksDB opens with a smaller buffer than the one that it is to have. */
static void what_fits_into_the_buffer_stays_there(void **state)
{
	static const char value[64 * 1024];
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 8 << 20};
	struct db *db;
	struct err err;

	(void)state;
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

/* RocksDB has written this line into the newest file of its options. */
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

static void a_backlog_is_counted_and_worked_off(void **state)
{
	static const char value[64 * 1024];
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 8 << 20};
	struct db_batch *batch = db_batch_new();
	struct db *db;
	struct err err;

	(void)state;
	tempdir_create(dir);
	assert_int_equal(db_open(&db, &config, &err), 0);
	db_compact_itself(db, DB_ITSELF_STRICT);
	assert_option(dir, "level0_stop_writes_trigger=36\n");
	db_compact_itself(db, DB_ITSELF_NOT);
	db_batch_put(batch, "k", 1, value, sizeof(value));
	for (int i = 0; i < DB_LENIENT_FILES / 2; i++) {
		assert_int_equal(db_write(db, batch, &err), 0);
		assert_int_equal(db_flush(db, &err), 0);
	}
	assert_int_equal(db_backlog(db).files, DB_LENIENT_FILES / 2);
	assert_int_equal(db_backlog(db).bytes, db_disk_bytes(db));
	db_compact_itself(db, DB_ITSELF_LENIENT);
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

/* That RocksDB relents then takes a full disk: tests/shell/full_backlog.sh. */
static void after_a_failure_a_tiny_compaction_comes_first(void **state)
{
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 1 << 20};
	struct db_batch *batch = db_batch_new();
	struct db *db;

	(void)state;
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
	assert_int_equal(db_backlog(db).files, 1); /* Ours alone. */
	now_ms += 5000;
	assert_true(db_compact_prepare(db));
	assert_true(db_compact(db, 'k', DB_COMPACT_NEW));
	assert_int_equal(db_backlog(db).files, 0);
	failures = 0;
	db_batch_free(batch);
	db_close(db);
	tempdir_remove(dir);
}

/* As versions before this one made them. */
static void several_column_families_are_refused(void **state)
{
	char dir[TEMPDIR_MAX];
	struct db_config config = {.dir = dir, .buffer_bytes = 1 << 20};
	rocksdb_options_t *options = rocksdb_options_create();
	char *message = NULL;
	rocksdb_t *rocksdb;
	struct db *db;
	struct err err;

	(void)state;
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

int main(void)
{
	const struct CMUnitTest more[DB_CONTRACT_MORE] = {
		cmocka_unit_test(what_rocksdb_says_is_translated),
		cmocka_unit_test(what_fits_into_the_buffer_stays_there),
		cmocka_unit_test(a_backlog_is_counted_and_worked_off),
		cmocka_unit_test(after_a_failure_a_tiny_compaction_comes_first),
		cmocka_unit_test(several_column_families_are_refused),
	};

	return db_contract_run(more);
}
