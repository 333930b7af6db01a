/*
 * `storm names`: all processes create, rename, link and remove names at random.
 * The tree has few names, so most calls race with others. Open files are
 * written both before and after they are unlinked.
 *
 * Results are unpredictable, so this checks only that each call succeeds or
 * fails with an error from its allowed list. `storm tree` and `huffctl check`
 * verify the final state.
 *
 * Thread: the main thread of each process.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/tools/stress/storm.h"
#include "tests/tools/tool.h"

enum {
	FDS_N = 4,
	ERRORS_MAX = 10,
	DATA_MAX = 40000,
	PATH_SIZE = PATH_MAX,
};

struct racer {
	struct runner *r;
	int fds[FDS_N]; /* -1 if closed. */
	char path[PATH_SIZE];
	char path2[PATH_SIZE];
};

static void random_path(struct racer *s, char out[PATH_SIZE])
{
	static const char *const names[] = {"a", "b", "c", "d", "e"};
	uint64_t depth = runner_random(s->r, 4);
	int n = snprintf(out, PATH_SIZE, "%s", s->r->dir);
	uint64_t i;

	for (i = 0; i <= (depth == 3 ? 1 : depth); i++) {
		n += snprintf(out + n, (size_t)(PATH_SIZE - n), "/%s",
			      names[runner_random(s->r, 5)]);
	}
}

/* ---- Calls ----------------------------------------------------------- */

static int *random_fd(struct racer *s)
{
	return &s->fds[runner_random(s->r, FDS_N)];
}

static int do_open(struct racer *s)
{
	static const int flags[] = {
		O_RDONLY, O_RDWR | O_CREAT, O_WRONLY | O_CREAT | O_TRUNC,
		O_WRONLY | O_CREAT | O_EXCL, O_WRONLY | O_APPEND};
	int *fd = random_fd(s);
	int opened = open(
		s->path, flags[runner_random(s->r, 5)] | O_CLOEXEC | O_NONBLOCK,
		0644);

	if (opened < 0) {
		return -1;
	}
	if (*fd >= 0) {
		(void)close(*fd); /* do_close() covers close errors. */
	}
	*fd = opened;
	return 0;
}

static int do_close(struct racer *s)
{
	int *fd = random_fd(s);
	int old = *fd;

	*fd = -1;
	return old < 0 ? 0 : close(old);
}

static int do_write(struct racer *s)
{
	static const char data[DATA_MAX];
	int fd = *random_fd(s);
	struct stat st;

	if (fd < 0 || fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) {
		return 0;
	}
	return pwrite(fd, data, runner_random(s->r, DATA_MAX),
		      (off_t)runner_random(s->r, DATA_MAX)) < 0
		       ? -1
		       : 0;
}

static int do_ftruncate(struct racer *s)
{
	int fd = *random_fd(s);

	return fd < 0 ? 0 : ftruncate(fd, (off_t)runner_random(s->r, DATA_MAX));
}

static int do_truncate(struct racer *s)
{
	return truncate(s->path, (off_t)runner_random(s->r, DATA_MAX));
}

static int do_mkdir(struct racer *s)
{
	return mkdir(s->path, 0755);
}

static int do_rmdir(struct racer *s)
{
	return rmdir(s->path);
}

static int do_unlink(struct racer *s)
{
	return unlink(s->path);
}

static int do_rename(struct racer *s)
{
	static const unsigned flags[] = {0, 0, 0, RENAME_NOREPLACE,
					 RENAME_EXCHANGE};

	return renameat2(AT_FDCWD, s->path, AT_FDCWD, s->path2,
			 flags[runner_random(s->r, 5)]);
}

static int do_link(struct racer *s)
{
	return link(s->path, s->path2);
}

static int do_symlink(struct racer *s)
{
	static const char *const targets[] = {"a", "../b", "b/c", "nowhere"};

	return symlink(targets[runner_random(s->r, 4)], s->path);
}

static int do_mkfifo(struct racer *s)
{
	return mkfifo(s->path, 0644);
}

static int do_chmod(struct racer *s)
{
	return chmod(s->path, runner_random(s->r, 2) == 0 ? 0755 : 0700);
}

static int do_stat(struct racer *s)
{
	struct stat st;

	return lstat(s->path, &st);
}

/* Path resolution errors, which any call on a path may return. */
#define LOOKUP_ERRORS ENOENT, ENOTDIR, ELOOP
/*
 * Errors of a deferred create. A file that was created but not yet written is
 * committed by the first call that depends on it. By then another node may have
 * taken the name or removed the directory.
 */
#define CREATE_ERRORS ENOENT, EISDIR, EEXIST, ESTALE
/*
 * The kernel itself returns ESTALE when it finds that another node has moved a
 * cached directory while a rename is in progress on this mount
 * (d_splice_alias() in Linux's fs/dcache.c).
 */
#define MOVE_ERRORS ESTALE

static const struct {
	const char *name;
	int (*call)(struct racer *s);
	unsigned weight;
	int errors[ERRORS_MAX];
} calls[] = {
	{"open", do_open, 20, {CREATE_ERRORS, ENOTDIR, ELOOP, ENXIO}},
	{"close", do_close, 8, {CREATE_ERRORS}},
	{"pwrite", do_write, 12, {CREATE_ERRORS, EBADF}},
	{"ftruncate", do_ftruncate, 4, {CREATE_ERRORS, EBADF, EINVAL}},
	{"truncate", do_truncate, 4, {CREATE_ERRORS, ENOTDIR, ELOOP, EINVAL}},
	{"mkdir", do_mkdir, 10, {LOOKUP_ERRORS, MOVE_ERRORS, EEXIST}},
	{"rmdir", do_rmdir, 6, {LOOKUP_ERRORS, MOVE_ERRORS, ENOTEMPTY}},
	{"unlink", do_unlink, 8, {LOOKUP_ERRORS, MOVE_ERRORS, EISDIR}},
	{"rename",
	 do_rename,
	 16,
	 {LOOKUP_ERRORS, MOVE_ERRORS, EEXIST, EISDIR, ENOTEMPTY, EINVAL}},
	{"link", do_link, 6, {CREATE_ERRORS, ENOTDIR, ELOOP, EPERM}},
	{"symlink", do_symlink, 3, {LOOKUP_ERRORS, MOVE_ERRORS, EEXIST}},
	{"mkfifo", do_mkfifo, 1, {LOOKUP_ERRORS, MOVE_ERRORS, EEXIST}},
	{"chmod", do_chmod, 3, {CREATE_ERRORS, ENOTDIR, ELOOP}},
	{"lstat", do_stat, 3, {LOOKUP_ERRORS, MOVE_ERRORS}},
};

enum { CALLS_N = sizeof(calls) / sizeof(calls[0]) };

static bool may_fail_with(unsigned call, int error)
{
	unsigned i;

	for (i = 0; i < ERRORS_MAX; i++) {
		if (calls[call].errors[i] == error) {
			return true;
		}
	}
	return false;
}

static unsigned random_call(struct runner *r)
{
	unsigned sum = 0;
	unsigned i;
	uint64_t at;

	for (i = 0; i < CALLS_N; i++) {
		sum += calls[i].weight;
	}
	at = runner_random(r, sum);
	for (i = 0; at >= calls[i].weight; i++) {
		at -= calls[i].weight;
	}
	return i;
}

static void storm(struct runner *r)
{
	struct racer s = {.r = r, .fds = {-1, -1, -1, -1}};

	while (runner_should_continue(r)) {
		unsigned call = random_call(r);

		random_path(&s, s.path);
		random_path(&s, s.path2);
		if (calls[call].call(&s) == 0) {
			atomic_fetch_add(&r->storm->calls, 1);
		} else if (may_fail_with(call, errno)) {
			atomic_fetch_add(&r->storm->refused, 1);
		} else {
			runner_fail(r, "%s %s %s: %s", calls[call].name, s.path,
				    s.path2, strerror(errno));
		}
	}
	/* Process exit closes the descriptors. */
}

int storm_names(struct storm *shared)
{
	return storm_run(shared, storm);
}
