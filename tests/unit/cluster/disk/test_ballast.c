/*
 * Tests the ballast file: reserving and releasing space, and the state found at
 * start-up. The free space of the disk is faked.
 */
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/statfs.h>

#include "cluster/disk/ballast.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum {
	BYTES = 256 * 1024,
	FREE_BYTES = 64 * 1024 * 1024,
};

struct fixture {
	struct datadir datadir;
	struct ballast ballast;
	struct err err;
	uint64_t free_bytes;
	uint64_t released_bytes; /* Added to the free space once released. */
	int fallocate_errno;
	bool reserves_nothing;
	off_t synced_bytes; /* The size of the last file that was synced. */
	bool is_btrfs;
	unsigned commits;
};

static struct fixture *fixture;

/* Linker --wrap replacements. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_disk_free_bytes(const char *path, uint64_t *out);
int __wrap_fallocate64(int fd, int mode, off_t offset, off_t len);
int __real_fallocate64(int fd, int mode, off_t offset, off_t len);
int __wrap_fsync(int fd);
int __wrap_statfs64(const char *path, struct statfs *st);
int __wrap_syncfs(int fd);

int __wrap_disk_free_bytes(const char *path, uint64_t *out)
{
	struct stat st;

	assert_string_equal(path, fixture->datadir.path);
	*out = fixture->free_bytes;
	if (stat(fixture->ballast.path, &st) == 0 && st.st_size == 0) {
		*out += fixture->released_bytes;
	}
	return 0;
}

int __wrap_fallocate64(int fd, int mode, off_t offset, off_t len)
{
	if (fixture->reserves_nothing) {
		return ftruncate(fd, len);
	}
	if (fixture->fallocate_errno != 0) {
		errno = fixture->fallocate_errno;
		return -1;
	}
	return __real_fallocate64(fd, mode, offset, len);
}

int __wrap_fsync(int fd)
{
	fixture->synced_bytes = lseek(fd, 0, SEEK_END);
	return 0;
}

int __wrap_statfs64(const char *, struct statfs *st)
{
	*st = (struct statfs){.f_type = fixture->is_btrfs ? BTRFS_SUPER_MAGIC
							  : 0};
	return 0;
}

int __wrap_syncfs(int)
{
	fixture->commits++;
	return 0;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	fixture = f;
	tempdir_create(f->datadir.path);
	f->free_bytes = FREE_BYTES;
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	tempdir_remove(f->datadir.path);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static int try_open(struct fixture *f, uint64_t bytes)
{
	return ballast_open(&f->ballast, &f->datadir, bytes, &f->err);
}

static void must_open(struct fixture *f, uint64_t bytes,
		      enum ballast_state state)
{
	assert_int_equal(try_open(f, bytes), 0);
	assert_int_equal(f->ballast.state, state);
}

/* Returns -1 if the file does not exist. */
static int64_t size_of(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 ? (int64_t)st.st_size : -1;
}

TEST(space_is_reserved_and_released, FIXTURE)
{
	struct stat st;

	must_open(f, BYTES, BALLAST_NONE);
	assert_int_equal(size_of(f->ballast.path), -1);
	assert_int_equal(ballast_reserve(&f->ballast), 0);
	assert_int_equal(stat(f->ballast.path, &st), 0);
	assert_int_equal(st.st_size, BYTES);
	assert_true(st.st_blocks * 512 >= BYTES);
	must_open(f, BYTES, BALLAST_RESERVED);
	assert_int_equal(ballast_release(&f->ballast), 0);
	assert_int_equal(stat(f->ballast.path, &st), 0);
	assert_int_equal(st.st_size, BYTES / 2);
	assert_in_range(st.st_blocks * 512, BYTES / 2, BYTES - 1);
	/* The next start sees that it was released. */
	must_open(f, BYTES, BALLAST_RELEASED);
	assert_int_equal(ballast_reserve(&f->ballast), 0);
	must_open(f, BYTES, BALLAST_RESERVED);
}

/* Some file systems take and free the blocks only at the sync. */
TEST(each_new_size_is_synced, FIXTURE)
{
	must_open(f, BYTES, BALLAST_NONE);
	assert_int_equal(ballast_reserve(&f->ballast), 0);
	assert_int_equal(f->synced_bytes, BYTES);
	assert_int_equal(ballast_release(&f->ballast), 0);
	assert_int_equal(f->synced_bytes, BYTES / 2);
}

TEST(a_release_on_btrfs_commits_the_file_system, FIXTURE)
{
	f->is_btrfs = true;
	must_open(f, BYTES, BALLAST_NONE);
	assert_int_equal(ballast_reserve(&f->ballast), 0);
	assert_int_equal(ballast_release(&f->ballast), 0);
	assert_int_equal(f->commits, 1);
}

TEST(a_start_on_a_full_disk_releases_the_ballast, FIXTURE)
{
	must_open(f, BYTES, BALLAST_NONE);
	assert_int_equal(ballast_reserve(&f->ballast), 0);
	f->free_bytes = 0;
	f->released_bytes = BALLAST_START_BYTES;
	must_open(f, BYTES, BALLAST_RELEASED);
	assert_int_equal(size_of(f->ballast.path), 0);
}

TEST(only_a_start_that_needs_the_last_part_releases_it, FIXTURE)
{
	must_open(f, BYTES, BALLAST_NONE);
	assert_int_equal(ballast_reserve(&f->ballast), 0);
	assert_int_equal(ballast_release(&f->ballast), 0);
	must_open(f, BYTES, BALLAST_RELEASED);
	assert_int_equal(size_of(f->ballast.path), BYTES / 2);
	f->free_bytes = 0;
	f->released_bytes = BALLAST_START_BYTES;
	must_open(f, BYTES, BALLAST_RELEASED);
	assert_int_equal(size_of(f->ballast.path), 0);
}

TEST(a_start_without_free_space_says_what_to_do, FIXTURE)
{
	f->free_bytes = BALLAST_START_BYTES - 1;
	assert_int_equal(try_open(f, BYTES), -ENOSPC);
	assert_int_equal(f->err.exit_status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(f->err.text, "the disk is full: remove"));
	assert_non_null(strstr(f->err.text, f->datadir.path));
	f->free_bytes++;
	must_open(f, BYTES, BALLAST_NONE);
}

/* --disk-reserve was changed. */
TEST(a_ballast_of_another_size_is_removed, FIXTURE)
{
	must_open(f, BYTES, BALLAST_NONE);
	assert_int_equal(ballast_reserve(&f->ballast), 0);
	must_open(f, BYTES + 1, BALLAST_NONE);
	assert_int_equal(size_of(f->ballast.path), -1);
	assert_int_equal(ballast_reserve(&f->ballast), 0);
	must_open(f, 0, BALLAST_NONE);
	assert_int_equal(size_of(f->ballast.path), -1);
}

TEST(a_failed_reservation_leaves_no_file, FIXTURE)
{
	static const int errors[] = {ENOSPC, EDQUOT, EOPNOTSUPP};
	char tmp[DATADIR_PATH_MAX + 4];

	must_open(f, BYTES, BALLAST_NONE);
	(void)snprintf(tmp, sizeof(tmp), "%s.tmp", f->ballast.path);
	for (size_t i = 0; i < ARRAY_SIZE(errors); i++) {
		f->fallocate_errno = errors[i];
		assert_int_equal(ballast_reserve(&f->ballast), -errors[i]);
		assert_int_equal(size_of(f->ballast.path), -1);
		assert_int_equal(size_of(tmp), -1);
	}
}

/* As on ZFS. */
TEST(a_sparse_ballast_is_filled, FIXTURE)
{
	static const uint8_t zeros[64];
	uint8_t last[sizeof(zeros)];
	int fd;

	must_open(f, BYTES, BALLAST_NONE);
	fd = open(f->ballast.path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	assert_int_equal(ftruncate(fd, BYTES), 0);
	(void)close(fd);
	must_open(f, BYTES, BALLAST_NONE);
	f->reserves_nothing = true;
	assert_int_equal(ballast_reserve(&f->ballast), 0);
	must_open(f, BYTES, BALLAST_RESERVED);
	fd = open(f->ballast.path, O_RDONLY | O_CLOEXEC);
	assert_int_equal(pread(fd, last, sizeof(last), BYTES - sizeof(last)),
			 sizeof(last));
	(void)close(fd);
	assert_memory_not_equal(last, zeros, sizeof(zeros));
}
