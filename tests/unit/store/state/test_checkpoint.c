/*
 * Tests that the remains of an interrupted checkpoint are removed or reported.
 * test_store.c covers installing a checkpoint.
 */
#include <sys/stat.h>

#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

/* A crash in the middle of a checkpoint leaves its directory there. */
TEST(a_stale_checkpoint_is_removed)
{
	struct store_fixture *f = fixture_new_closed();
	char path[TEMPDIR_MAX + 48];
	struct stat st;
	uint64_t index;
	FILE *file;
	int fd;

	fixture_open(f);
	fixture_close(f);
	(void)snprintf(path, sizeof(path), "%s/copy.tmp", f->db);
	assert_int_equal(mkdir(path, 0700), 0);
	(void)snprintf(path, sizeof(path), "%s/copy.tmp/000001.sst", f->db);
	file = fopen(path, "w");
	assert_non_null(file);
	(void)fclose(file);
	fixture_open(f);
	assert_int_equal(stat(path, &st), -1);
	(void)snprintf(path, sizeof(path), "%s/copy", f->db);
	assert_int_equal(mkdir(path, 0700), 0);
	assert_int_equal(store_checkpoint(f->store, &fd, &index), 0);
	assert_int_equal(close(fd), 0);
	store_checkpoint_end(f->store);
	assert_int_equal(stat(path, &st), -1);
	fixture_free(f);
}

TEST(remains_that_cannot_be_removed_are_named)
{
	struct store_fixture *f = fixture_new_closed();
	char path[TEMPDIR_MAX + 48];
	struct err err;
	uint64_t index;
	int fd;

	fixture_open(f);
	(void)snprintf(path, sizeof(path), "%s/copy", f->db);
	assert_int_equal(mknod(path, S_IFREG | 0600, 0), 0);
	assert_int_equal(store_checkpoint(f->store, &fd, &index), -EIO);
	store_fault(f->store, &err);
	assert_non_null(strstr(err.text, "/copy: Not a directory"));
	fixture_free(f);
}
