/*
 * Tests file I/O: complete reads and writes, and atomic replacement.
 */
#include <fcntl.h>
#include <limits.h>
#include <sys/stat.h>

#include "store/base/file.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

struct fixture {
	char dir[TEMPDIR_MAX];
	char path[TEMPDIR_MAX + 8];
	char tmp[TEMPDIR_MAX + 16];
};

/* ---- Failing and partial system calls --------------------------------- */

enum call { CALL_NONE, CALL_PREAD, CALL_PWRITE, CALL_FSYNC, CALL_RENAME };

static enum call failing;
static int failing_errno;
static unsigned skipped;     /* Calls that succeed before the fault. */
static size_t part_max;      /* Most bytes per call, or 0 for all. */
static unsigned interrupted; /* Calls that fail with EINTR. */

static bool fails(enum call call)
{
	if (failing != call) {
		return false;
	}
	if (skipped > 0) {
		skipped--;
		return false;
	}
	errno = failing_errno;
	return true;
}

static size_t part(size_t n)
{
	return part_max != 0 && n > part_max ? part_max : n;
}

static bool is_interrupted(void)
{
	if (interrupted == 0) {
		return false;
	}
	interrupted--;
	errno = EINTR;
	return true;
}

/* Linker --wrap replacements. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
ssize_t __wrap_pread64(int fd, void *buf, size_t n, off_t offset);
ssize_t __real_pread64(int fd, void *buf, size_t n, off_t offset);
ssize_t __wrap_pwrite64(int fd, const void *buf, size_t n, off_t offset);
ssize_t __real_pwrite64(int fd, const void *buf, size_t n, off_t offset);
int __wrap_fsync(int fd);
int __real_fsync(int fd);
int __wrap_rename(const char *from, const char *to);
int __real_rename(const char *from, const char *to);

ssize_t __wrap_pread64(int fd, void *buf, size_t n, off_t offset)
{
	return fails(CALL_PREAD) || is_interrupted()
		       ? -1
		       : __real_pread64(fd, buf, part(n), offset);
}

ssize_t __wrap_pwrite64(int fd, const void *buf, size_t n, off_t offset)
{
	return fails(CALL_PWRITE) || is_interrupted()
		       ? -1
		       : __real_pwrite64(fd, buf, part(n), offset);
}

int __wrap_fsync(int fd)
{
	return fails(CALL_FSYNC) ? -1 : __real_fsync(fd);
}

int __wrap_rename(const char *from, const char *to)
{
	return fails(CALL_RENAME) ? -1 : __real_rename(from, to);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	tempdir_create(f->dir);
	(void)snprintf(f->path, sizeof(f->path), "%s/file", f->dir);
	(void)snprintf(f->tmp, sizeof(f->tmp), "%s.tmp", f->path);
	failing = CALL_NONE;
	skipped = 0;
	part_max = 0;
	interrupted = 0;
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

static void assert_holds(struct fixture *f, const char *text)
{
	char buf[64] = "";
	int fd = open(f->path, O_RDONLY | O_CLOEXEC);

	if (text == NULL) {
		assert_true(fd < 0);
		return;
	}
	assert_true(fd >= 0);
	assert_int_equal(read(fd, buf, sizeof(buf)), strlen(text));
	assert_string_equal(buf, text);
	(void)close(fd);
}

TEST(a_file_is_replaced, FIXTURE)
{
	struct stat st;

	assert_int_equal(file_replace(f->path, "one", 3), 0);
	assert_holds(f, "one");
	assert_int_equal(stat(f->path, &st), 0);
	assert_int_equal(st.st_mode & 07777, 0600);
	assert_int_equal(file_replace(f->path, "second", 6), 0);
	assert_holds(f, "second");
	assert_true(access(f->tmp, F_OK) != 0);
}

/* A crash can leave the temporary file behind. */
TEST(an_old_temporary_file_is_overwritten, FIXTURE)
{
	int fd = open(f->tmp, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	assert_int_equal(write(fd, "longer than the new one", 23), 23);
	(void)close(fd);
	assert_int_equal(file_replace(f->path, "new", 3), 0);
	assert_holds(f, "new");
}

TEST(a_text_is_read_whole_or_not_at_all, FIXTURE)
{
	char text[8] = "";

	assert_int_equal(file_read_text(f->path, text, sizeof(text)), -ENOENT);
	assert_int_equal(file_replace(f->path, "seven..", 7), 0);
	assert_int_equal(file_read_text(f->path, text, sizeof(text)), 0);
	assert_string_equal(text, "seven..");
	assert_int_equal(file_read_text(f->path, text, 7), -EBADMSG);
	assert_int_equal(file_replace(f->path, "a\0b", 3), 0);
	assert_int_equal(file_read_text(f->path, text, sizeof(text)), -EBADMSG);
	failing = CALL_PREAD;
	failing_errno = EIO;
	assert_int_equal(file_read_text(f->path, text, sizeof(text)), -EIO);
	failing = CALL_NONE;
	/* A FIFO without a writer must not block the call. */
	assert_int_equal(unlink(f->path), 0);
	assert_int_equal(mkfifo(f->path, 0600), 0);
	assert_int_equal(file_read_text(f->path, text, sizeof(text)), -EBADMSG);
	assert_int_equal(unlink(f->path), 0);
	assert_int_equal(symlink("elsewhere", f->path), 0);
	assert_int_equal(file_read_text(f->path, text, sizeof(text)), -ELOOP);
}

/*
 * After any failed step the file is unchanged, and no temporary file remains.
 */
TEST(a_failed_replacement_keeps_the_old_file, FIXTURE)
{
	static const enum call calls[] = {CALL_PWRITE, CALL_FSYNC, CALL_RENAME};

	for (size_t round = 0; round < 2; round++) {
		for (size_t i = 0; i < sizeof(calls) / sizeof(calls[0]); i++) {
			failing = calls[i];
			failing_errno = i == 0 ? ENOSPC : EIO;
			assert_int_equal(file_replace(f->path, "new", 3),
					 -failing_errno);
			failing = CALL_NONE;
			assert_holds(f, round == 0 ? NULL : "old");
			assert_true(access(f->tmp, F_OK) != 0);
		}
		assert_int_equal(file_replace(f->path, "old", 3), 0);
	}
	/* A failed sync of the directory is reported too. */
	failing = CALL_FSYNC;
	failing_errno = EIO;
	skipped = 1;
	assert_int_equal(file_replace(f->path, "new", 3), -EIO);
}

TEST(a_missing_directory_is_an_error, FIXTURE)
{
	char path[TEMPDIR_MAX + 32];

	(void)snprintf(path, sizeof(path), "%s/none/file", f->dir);
	assert_int_equal(file_replace(path, "x", 1), -ENOENT);
	assert_int_equal(file_sync_parent(path), -ENOENT);
	assert_int_equal(file_sync_parent("/"), 0);
	assert_int_equal(file_sync_parent("name-without-a-directory"), 0);
}

TEST(a_path_that_is_too_long_is_refused, FIXTURE)
{
	char path[PATH_MAX + 1];

	memset(path, 'a', sizeof(path) - 1);
	path[sizeof(path) - 1] = '\0';
	assert_int_equal(file_sync_parent(path), -ENAMETOOLONG);
	path[PATH_MAX - 3] = '\0';
	assert_int_equal(file_replace(path, "x", 1), -ENAMETOOLONG);
}

TEST(partial_and_interrupted_calls_are_resumed, FIXTURE)
{
	char buf[11] = "";
	int fd;

	part_max = 3;
	interrupted = 2;
	assert_int_equal(file_replace(f->path, "0123456789", 10), 0);
	part_max = 0;
	assert_holds(f, "0123456789");
	fd = open(f->path, O_RDONLY | O_CLOEXEC);
	part_max = 3;
	interrupted = 2;
	assert_int_equal(file_read(fd, buf, 8, 2), 0);
	assert_string_equal(buf, "23456789");
	(void)close(fd);
}

TEST(a_file_that_is_too_short_is_corrupt, FIXTURE)
{
	char buf[8];
	int fd;

	assert_int_equal(file_replace(f->path, "0123", 4), 0);
	fd = open(f->path, O_RDONLY | O_CLOEXEC);
	assert_int_equal(file_read(fd, buf, 5, 0), -EBADMSG);
	assert_int_equal(file_read(fd, buf, 1, 4), -EBADMSG);
	assert_int_equal(file_read(fd, buf, 0, 9), 0);
	failing = CALL_PREAD;
	failing_errno = EIO;
	assert_int_equal(file_read(fd, buf, 1, 0), -EIO);
	(void)close(fd);
}
