/*
 * Tests that verification finds a flipped bit or a missing file in any table.
 */
#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "store/base/check.h"
#include "store/fsck/verify.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum {
	FILES = 60,
	VALUE = 50000,
	TABLES_MAX = 64,
	PIECE = 100000,
	LARGE_WRITES = 17
};

struct table {
	char name[32];
	off_t size;
};

/* Builds tables with overwritten and deleted records. */
static int set_up(void **state)
{
	struct store_fixture *f = fixture_new();
	char name[16];
	uint64_t index;
	char *value = check_malloc(VALUE);
	unsigned random = 20261125;
	uint64_t ino;
	int round;
	int i;
	int j;

	for (round = 0; round < 2; round++) {
		for (i = 0; i < FILES; i++) {
			for (j = 0; j < VALUE; j++) {
				value[j] = (char)rand_r(&random);
			}
			(void)snprintf(name, sizeof(name), "f%d", i);
			ino = fixture_lookup(f, STORE_ROOT_INO, name);
			if (ino == 0) {
				ino = fixture_create(f, STORE_ROOT_INO, name,
						     "");
			}
			assert_int_equal(fixture_write(f, ino, 0, value, VALUE,
						       COMMAND_REPLACE),
					 0);
		}
		for (i = 0; i < FILES; i += 7) {
			(void)snprintf(name, sizeof(name), "f%d", i);
			assert_int_equal(
				fixture_unlink(f, STORE_ROOT_INO, name), 0);
		}
		assert_int_equal(store_flush(f->store, &index), 0);
	}
	free(value);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	fixture_free(*state);
	return 0;
}

#define FIXTURE struct store_fixture *f, set_up, tear_down

static int verify(const char *dir, struct err *err)
{
	struct store_verify *v;
	unsigned pieces = 0;
	int rv = store_verify_open(&v, dir, err);

	if (rv != 0) {
		return rv;
	}
	do {
		rv = store_verify_step(v, PIECE, err);
		pieces++;
	} while (rv > 0);
	store_verify_close(v);
	assert_true(rv != 0 || pieces > FILES * VALUE / PIECE / 2);
	return rv;
}

static unsigned list_tables(const struct store_fixture *f,
			    struct table tables[TABLES_MAX])
{
	DIR *dir = opendir(f->db);
	const struct dirent *entry;
	struct stat st;
	unsigned n = 0;

	assert_non_null(dir);
	while ((entry = readdir(dir)) != NULL) {
		if (strstr(entry->d_name, ".sst") == NULL) {
			continue;
		}
		assert_true(n < TABLES_MAX);
		assert_int_equal(fstatat(dirfd(dir), entry->d_name, &st, 0), 0);
		(void)snprintf(tables[n].name, sizeof(tables[n].name), "%.31s",
			       entry->d_name);
		tables[n++].size = st.st_size;
	}
	(void)closedir(dir);
	assert_true(n > 1);
	return n;
}

static void flip(const struct store_fixture *f, const struct table *table,
		 off_t at)
{
	char path[TEMPDIR_MAX + 64];
	uint8_t byte;
	int fd;

	(void)snprintf(path, sizeof(path), "%s/%s", f->db, table->name);
	fd = open(path, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(pread(fd, &byte, 1, at), 1);
	byte ^= 0x10;
	assert_int_equal(pwrite(fd, &byte, 1, at), 1);
	(void)close(fd);
}

TEST(an_intact_database_passes, FIXTURE)
{
	struct err err;
	char *before = fixture_dump(f->store);
	char *after;

	fixture_close(f);
	assert_int_equal(verify(f->db, &err), 0);
	/* Verifying did not change it. */
	fixture_open(f);
	after = fixture_dump(f->store);
	assert_string_equal(before, after);
	free(before);
	free(after);
}

/*
 * Flips bits in the first nine tenths of a table, which hold data blocks. The
 * rest holds metadata that is read on open or never used.
 */
TEST(a_flipped_bit_is_found_in_any_table, FIXTURE)
{
	struct table tables[TABLES_MAX] = {0};
	unsigned random = 20261126;
	struct err err;
	unsigned large = 0;
	unsigned n;
	unsigned i;
	int tries;

	fixture_close(f);
	n = list_tables(f, tables);
	for (i = 0; i < n; i++) {
		if (tables[i].size < PIECE) {
			continue;
		}
		large++;
		for (tries = 0; tries < 12; tries++) {
			off_t at = (off_t)((uint64_t)(unsigned)rand_r(&random) %
					   (uint64_t)(tables[i].size * 9 / 10));

			flip(f, &tables[i], at);
			err.text[0] = '\0';
			assert_int_equal(verify(f->db, &err), -EBADMSG);
			assert_int_equal(err.exit_status, ERR_EXIT_CORRUPT);
			if (strstr(err.text, tables[i].name) == NULL) {
				fail_msg("%s is not named: %s", tables[i].name,
					 err.text);
			}
			flip(f, &tables[i], at);
		}
	}
	/* That includes the table whose records were all overwritten. */
	assert_true(large >= 2);
	assert_int_equal(verify(f->db, &err), 0);
}

/*
 * Compaction still reads blocks covered by a range deletion, and RocksDB
 * refuses writes if they are corrupt.
 */
TEST(a_flipped_bit_is_found_in_deleted_data, FIXTURE)
{
	uint64_t ino = fixture_create(f, STORE_ROOT_INO, "large", "");
	struct table tables[TABLES_MAX] = {0};
	unsigned random = 20261127;
	uint8_t *value = check_malloc(COMMAND_DATA_MAX);
	struct err err;
	uint64_t index;
	unsigned i;
	unsigned n;

	for (i = 0; i < COMMAND_DATA_MAX; i++) {
		value[i] = (uint8_t)rand_r(&random);
	}
	for (i = 0; i < LARGE_WRITES; i++) {
		assert_int_equal(fixture_write(f, ino, 0, value,
					       COMMAND_DATA_MAX,
					       COMMAND_APPEND),
				 0);
	}
	free(value);
	assert_int_equal(store_flush(f->store, &index), 0);
	assert_int_equal(fixture_resize(f, ino, 0), 0);
	fixture_close(f);
	n = list_tables(f, tables);
	for (i = 0; i < n; i++) {
		if (tables[i].size > (off_t)8 * COMMAND_DATA_MAX) {
			flip(f, &tables[i], tables[i].size / 2);
			assert_int_equal(verify(f->db, &err), -EBADMSG);
			assert_non_null(strstr(err.text, tables[i].name));
			return;
		}
	}
	fail();
}

TEST(a_missing_file_is_corruption, FIXTURE)
{
	struct table tables[TABLES_MAX] = {0};
	char path[TEMPDIR_MAX + 64];
	struct err err;

	fixture_close(f);
	(void)list_tables(f, tables);
	(void)snprintf(path, sizeof(path), "%s/%s", f->db, tables[0].name);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(verify(f->db, &err), -EBADMSG);
	assert_non_null(strstr(err.text, tables[0].name));
	(void)snprintf(path, sizeof(path), "%s/CURRENT", f->db);
	assert_int_equal(unlink(path), 0);
	assert_int_equal(verify(f->db, &err), -EBADMSG);
	assert_non_null(strstr(err.text, "CURRENT"));
}

/* The sender of a corrupt snapshot verifies its own checkpoint this way. */
TEST(verifying_a_checkpoint_verifies_the_database, FIXTURE)
{
	struct table tables[TABLES_MAX] = {0};
	char copy[TEMPDIR_MAX + 16];
	char other[TEMPDIR_MAX + 16];
	struct err err;
	uint64_t index;
	unsigned n;
	unsigned i;
	int fd;

	assert_int_equal(store_checkpoint(f->store, &fd, &index), 0);
	assert_int_equal(store_verify_checkpoint(f->store), 0);
	(void)snprintf(copy, sizeof(copy), "%s/copy", f->db);
	(void)snprintf(other, sizeof(other), "%s/db-2", f->dir);
	tempdir_copy(copy, other);
	n = list_tables(f, tables);
	/* Skip tables that a compaction created after the checkpoint. */
	for (i = 0; i < n && (tables[i].size < PIECE ||
			      faccessat(fd, tables[i].name, F_OK, 0) != 0);
	     i++) {
	}
	assert_true(i < n);
	flip(f, &tables[i], tables[i].size / 2);
	assert_int_equal(store_verify_checkpoint(f->store), -EBADMSG);
	store_fault(f->store, &err);
	assert_int_equal(err.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(err.text, tables[i].name));
	assert_null(strstr(err.text, "/copy"));

	/* Corruption of a replaced database is not reported as current. */
	assert_int_equal(store_replace(f->store, other, &err), 0);
	assert_int_equal(store_verify_checkpoint(f->store), -ESTALE);
	(void)close(fd);
	store_checkpoint_end(f->store);
}
