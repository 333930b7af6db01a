/*
 * cluster/ballast: what a start finds and makes of it, and that it takes and
 * gives room. How much of the disk is free is for the test to say.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/ballast.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"

enum {
	BYTES = 256 * 1024,
	ROOM = 64 * 1024 * 1024,
};

struct fixture {
	struct datadir datadir;
	struct ballast ballast;
	struct err err;
	uint64_t free_bytes;
	uint64_t given_bytes; /* Are free as well once it is empty. */
	int fallocate_errno;
	bool reserves_nothing;
};

static struct fixture *now;

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_disk_free_bytes(const char *path, uint64_t *out);
int __wrap_fallocate64(int fd, int mode, off_t offset, off_t len);
int __real_fallocate64(int fd, int mode, off_t offset, off_t len);

int __wrap_disk_free_bytes(const char *path, uint64_t *out)
{
	struct stat st;

	assert_string_equal(path, now->datadir.path);
	*out = now->free_bytes;
	if (stat(now->ballast.path, &st) == 0 && st.st_size == 0) {
		*out += now->given_bytes;
	}
	return 0;
}

int __wrap_fallocate64(int fd, int mode, off_t offset, off_t len)
{
	if (now->reserves_nothing) {
		return ftruncate(fd, len);
	}
	if (now->fallocate_errno != 0) {
		errno = now->fallocate_errno;
		return -1;
	}
	return __real_fallocate64(fd, mode, offset, len);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	now = f;
	tempdir_create(f->datadir.path);
	f->free_bytes = ROOM;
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

/* -1: there is none. */
static int64_t size_of(const char *path)
{
	struct stat st;

	return stat(path, &st) == 0 ? (int64_t)st.st_size : -1;
}

static void it_takes_room_and_gives_it_back(void **state)
{
	struct fixture *f = *state;
	struct stat st;

	must_open(f, BYTES, BALLAST_NONE);
	assert_int_equal(size_of(f->ballast.path), -1);
	assert_int_equal(ballast_take(&f->ballast), 0);
	assert_int_equal(stat(f->ballast.path, &st), 0);
	assert_int_equal(st.st_size, BYTES);
	assert_true(st.st_blocks * 512 >= BYTES);
	must_open(f, BYTES, BALLAST_HELD);
	assert_int_equal(ballast_give(&f->ballast), 0);
	assert_int_equal(stat(f->ballast.path, &st), 0);
	assert_int_equal(st.st_size, 0);
	assert_int_equal(st.st_blocks, 0);
	/* The next start is told. */
	must_open(f, BYTES, BALLAST_GIVEN);
	assert_int_equal(ballast_take(&f->ballast), 0);
	must_open(f, BYTES, BALLAST_HELD);
}

static void a_start_on_a_full_disk_has_its_room(void **state)
{
	struct fixture *f = *state;

	must_open(f, BYTES, BALLAST_NONE);
	assert_int_equal(ballast_take(&f->ballast), 0);
	f->free_bytes = 0;
	f->given_bytes = BALLAST_START_BYTES;
	must_open(f, BYTES, BALLAST_GIVEN);
	assert_int_equal(size_of(f->ballast.path), 0);
}

static void a_start_without_any_room_says_what_to_do(void **state)
{
	struct fixture *f = *state;

	f->free_bytes = BALLAST_START_BYTES - 1;
	assert_int_equal(try_open(f, BYTES), -ENOSPC);
	assert_int_equal(f->err.exit_status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(f->err.text, "the disk is full: remove"));
	assert_non_null(strstr(f->err.text, f->datadir.path));
	f->free_bytes++;
	must_open(f, BYTES, BALLAST_NONE);
}

/* --disk-reserve was changed. */
static void one_of_another_size_goes(void **state)
{
	struct fixture *f = *state;

	must_open(f, BYTES, BALLAST_NONE);
	assert_int_equal(ballast_take(&f->ballast), 0);
	must_open(f, BYTES + 1, BALLAST_NONE);
	assert_int_equal(size_of(f->ballast.path), -1);
	assert_int_equal(ballast_take(&f->ballast), 0);
	must_open(f, 0, BALLAST_NONE);
	assert_int_equal(size_of(f->ballast.path), -1);
}

static void without_room_for_all_of_it_there_is_none(void **state)
{
	static const int errors[] = {ENOSPC, EDQUOT, EOPNOTSUPP};
	struct fixture *f = *state;
	char tmp[DATADIR_PATH_MAX + 4];

	must_open(f, BYTES, BALLAST_NONE);
	(void)snprintf(tmp, sizeof(tmp), "%s.tmp", f->ballast.path);
	for (size_t i = 0; i < ARRAY_SIZE(errors); i++) {
		f->fallocate_errno = errors[i];
		assert_int_equal(ballast_take(&f->ballast), -errors[i]);
		assert_int_equal(size_of(f->ballast.path), -1);
		assert_int_equal(size_of(tmp), -1);
	}
}

/* As on ZFS. */
static void a_sparse_ballast_is_filled(void **state)
{
	static const uint8_t zeros[64];
	struct fixture *f = *state;
	uint8_t last[sizeof(zeros)];
	int fd;

	must_open(f, BYTES, BALLAST_NONE);
	fd = open(f->ballast.path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	assert_int_equal(ftruncate(fd, BYTES), 0);
	(void)close(fd);
	must_open(f, BYTES, BALLAST_NONE);
	f->reserves_nothing = true;
	assert_int_equal(ballast_take(&f->ballast), 0);
	must_open(f, BYTES, BALLAST_HELD);
	fd = open(f->ballast.path, O_RDONLY | O_CLOEXEC);
	assert_int_equal(pread(fd, last, sizeof(last), BYTES - sizeof(last)),
			 sizeof(last));
	(void)close(fd);
	assert_memory_not_equal(last, zeros, sizeof(zeros));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(it_takes_room_and_gives_it_back),
		TEST(a_start_on_a_full_disk_has_its_room),
		TEST(a_start_without_any_room_says_what_to_do),
		TEST(a_sparse_ballast_is_filled),
		TEST(one_of_another_size_goes),
		TEST(without_room_for_all_of_it_there_is_none),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
