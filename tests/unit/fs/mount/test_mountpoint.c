/*
 * Tests the checks of the mount point, and that a hung fusermount3 does not
 * block an unmount. Real mounts are covered by tests/integration.
 */
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "fs/mount/mountinfo.h"
#include "fs/mount/mountpoint.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

struct fixture {
	char dir[TEMPDIR_MAX];
	char path[TEMPDIR_MAX + 16];
	struct err err;
};

/* Makes each call of clock_ms() advance the clock by a second. */
static bool fast_clock;

/* These replace the real functions through the linker's --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
uint64_t __real_clock_ms(void);
uint64_t __wrap_clock_ms(void);
int __wrap_umount2(const char *path, int flags);

uint64_t __wrap_clock_ms(void)
{
	static uint64_t ahead_ms;

	ahead_ms += fast_clock ? 1000 : 0;
	return __real_clock_ms() + ahead_ms;
}

/* Fails as it does without privileges. */
int __wrap_umount2(const char *, int)
{
	errno = EPERM;
	return -1;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	tempdir_create(f->dir);
	(void)snprintf(f->path, sizeof(f->path), "%s/mnt", f->dir);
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

TEST(a_directory_is_accepted, FIXTURE)
{
	assert_int_equal(mountpoint_check(f->dir, &f->err), 0);
}

TEST(a_missing_path_is_named, FIXTURE)
{
	assert_int_equal(mountpoint_check(f->path, &f->err), -ENOENT);
	assert_int_equal(f->err.exit_status, ERR_EXIT_USAGE);
	assert_non_null(strstr(f->err.text, f->path));
}

TEST(a_regular_file_is_rejected, FIXTURE)
{
	int fd = open(f->path, O_CREAT | O_WRONLY | O_CLOEXEC, 0600);

	assert_true(fd >= 0);
	(void)close(fd);
	assert_int_equal(mountpoint_check(f->path, &f->err), -ENOTDIR);
	assert_int_equal(f->err.exit_status, ERR_EXIT_USAGE);
	assert_non_null(strstr(f->err.text, "Not a directory"));
}

/* Creates a fake fusermount3 that blocks until its FIFO is written to. */
static void write_fake_fusermount(const struct fixture *f)
{
	char path[TEMPDIR_MAX + 32];
	FILE *file;

	(void)snprintf(path, sizeof(path), "%s/fusermount3", f->dir);
	file = fopen(path, "we");
	assert_non_null(file);
	assert_true(fputs("#!/bin/sh\nread -r line <\"$0.wait\"\n", file) >= 0);
	assert_int_equal(fclose(file), 0);
	assert_int_equal(chmod(path, 0700), 0);
	(void)snprintf(path, sizeof(path), "%s/fusermount3.wait", f->dir);
	assert_int_equal(mkfifo(path, 0600), 0);
}

TEST(a_hung_fusermount_is_abandoned, FIXTURE)
{
	char path[TEMPDIR_MAX + 32];
	static struct options options;
	struct mountpoint mp = {.options = &options};
	const char *given = getenv("PATH");
	char *before = check_strdup(given == NULL ? "" : given);
	int fd;

	write_fake_fusermount(f);
	assert_int_equal(setenv("PATH", f->dir, 1), 0);
	fast_clock = true;
	mountpoint_detach(f->dir);
	(void)snprintf(options.mountpoint, sizeof(options.mountpoint), "%s",
		       f->dir);
	mp.device = mountinfo_device(f->dir);
	mountpoint_unmount(&mp, true);
	fast_clock = false;
	assert_int_equal(setenv("PATH", before, 1), 0);
	free(before);
	/* Both fusermount3 processes are still running. Let them exit. */
	assert_int_equal(waitpid(-1, NULL, WNOHANG), 0);
	(void)snprintf(path, sizeof(path), "%s/fusermount3.wait", f->dir);
	fd = open(path, O_RDWR | O_CLOEXEC);
	assert_true(fd >= 0);
	assert_int_equal(write(fd, "\n\n", 2), 2);
	assert_true(waitpid(-1, NULL, 0) > 0);
	assert_true(waitpid(-1, NULL, 0) > 0);
	(void)close(fd);
}
