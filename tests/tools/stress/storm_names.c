/*
 * Names made, moved, linked and removed by all at once, in a tree of few names,
 * so that most calls meet others'. Files are written to before and after they
 * lose their names.
 *
 * What a call comes to nobody can know; but each has errors that it may have,
 * and no others. What is left is for storm_tree.c, and for huffctl check.
 *
 * Failure modes: an error that a call may not have.
 * Thread: main, of each process.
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

struct stormer {
	struct runner *r;
	int fds[FDS_N]; /* -1: closed. */
	char path[PATH_SIZE];
	char path2[PATH_SIZE];
};

static void any_path(struct stormer *s, char out[PATH_SIZE])
{
	static const char *const names[] = {"a", "b", "c", "d", "e"};
	uint64_t depth = runner_below(s->r, 4);
	int n = snprintf(out, PATH_SIZE, "%s", s->r->dir);
	uint64_t i;

	for (i = 0; i <= (depth == 3 ? 1 : depth); i++) {
		n += snprintf(out + n, (size_t)(PATH_SIZE - n), "/%s",
			      names[runner_below(s->r, 5)]);
	}
}

/* ---- Calls ----------------------------------------------------------- */

static int *any_fd(struct stormer *s)
{
	return &s->fds[runner_below(s->r, FDS_N)];
}

static int do_open(struct stormer *s)
{
	static const int flags[] = {
		O_RDONLY, O_RDWR | O_CREAT, O_WRONLY | O_CREAT | O_TRUNC,
		O_WRONLY | O_CREAT | O_EXCL, O_WRONLY | O_APPEND};
	int *fd = any_fd(s);
	int opened = open(s->path,
			  flags[runner_below(s->r, 5)] | O_CLOEXEC | O_NONBLOCK,
			  0644);

	if (opened < 0) {
		return -1;
	}
	if (*fd >= 0) {
		(void)close(*fd); /* Its errors are looked at in do_close(). */
	}
	*fd = opened;
	return 0;
}

static int do_close(struct stormer *s)
{
	int *fd = any_fd(s);
	int old = *fd;

	*fd = -1;
	return old < 0 ? 0 : close(old);
}

static int do_write(struct stormer *s)
{
	static const char data[DATA_MAX];
	int fd = *any_fd(s);
	struct stat st;

	if (fd < 0 || fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) {
		return 0;
	}
	return pwrite(fd, data, runner_below(s->r, DATA_MAX),
		      (off_t)runner_below(s->r, DATA_MAX)) < 0
		       ? -1
		       : 0;
}

static int do_ftruncate(struct stormer *s)
{
	int fd = *any_fd(s);

	return fd < 0 ? 0 : ftruncate(fd, (off_t)runner_below(s->r, DATA_MAX));
}

static int do_truncate(struct stormer *s)
{
	return truncate(s->path, (off_t)runner_below(s->r, DATA_MAX));
}

static int do_mkdir(struct stormer *s)
{
	return mkdir(s->path, 0755);
}

static int do_rmdir(struct stormer *s)
{
	return rmdir(s->path);
}

static int do_unlink(struct stormer *s)
{
	return unlink(s->path);
}

static int do_rename(struct stormer *s)
{
	static const unsigned flags[] = {0, 0, 0, RENAME_NOREPLACE,
					 RENAME_EXCHANGE};

	return renameat2(AT_FDCWD, s->path, AT_FDCWD, s->path2,
			 flags[runner_below(s->r, 5)]);
}

static int do_link(struct stormer *s)
{
	return link(s->path, s->path2);
}

static int do_symlink(struct stormer *s)
{
	static const char *const targets[] = {"a", "../b", "b/c", "nowhere"};

	return symlink(targets[runner_below(s->r, 4)], s->path);
}

static int do_mkfifo(struct stormer *s)
{
	return mkfifo(s->path, 0644);
}

static int do_chmod(struct stormer *s)
{
	return chmod(s->path, runner_below(s->r, 2) == 0 ? 0755 : 0700);
}

static int do_stat(struct stormer *s)
{
	struct stat st;

	return lstat(s->path, &st);
}

/* Errors of looking up a path, which all of these may have. */
#define LOOKING_UP ENOENT, ENOTDIR, ELOOP
/*
 * A file that was created and not written to is made with the first call that
 * depends on it. By then another node may have made something else of that
 * name, or removed the directory.
 */
#define MAKING ENOENT, EISDIR, EEXIST, ESTALE
/*
 * ESTALE comes from the kernel itself when it finds a directory in another
 * place than it has it, because another node has moved it, while something else
 * is being moved in this mount (d_splice_alias() in fs/dcache.c).
 */
#define MOVING ESTALE

static const struct {
	const char *name;
	int (*call)(struct stormer *s);
	unsigned weight;
	int errors[ERRORS_MAX];
} calls[] = {
	{"open", do_open, 20, {MAKING, ENOTDIR, ELOOP, ENXIO}},
	{"close", do_close, 8, {MAKING}},
	{"pwrite", do_write, 12, {MAKING, EBADF}},
	{"ftruncate", do_ftruncate, 4, {MAKING, EBADF, EINVAL}},
	{"truncate", do_truncate, 4, {MAKING, ENOTDIR, ELOOP, EINVAL}},
	{"mkdir", do_mkdir, 10, {LOOKING_UP, MOVING, EEXIST}},
	{"rmdir", do_rmdir, 6, {LOOKING_UP, MOVING, ENOTEMPTY}},
	{"unlink", do_unlink, 8, {LOOKING_UP, MOVING, EISDIR}},
	{"rename",
	 do_rename,
	 16,
	 {LOOKING_UP, MOVING, EEXIST, EISDIR, ENOTEMPTY, EINVAL}},
	{"link", do_link, 6, {MAKING, ENOTDIR, ELOOP, EPERM}},
	{"symlink", do_symlink, 3, {LOOKING_UP, MOVING, EEXIST}},
	{"mkfifo", do_mkfifo, 1, {LOOKING_UP, MOVING, EEXIST}},
	{"chmod", do_chmod, 3, {MAKING, ENOTDIR, ELOOP}},
	{"lstat", do_stat, 3, {LOOKING_UP, MOVING}},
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

static unsigned any_call(struct runner *r)
{
	unsigned sum = 0;
	unsigned i;
	uint64_t at;

	for (i = 0; i < CALLS_N; i++) {
		sum += calls[i].weight;
	}
	at = runner_below(r, sum);
	for (i = 0; at >= calls[i].weight; i++) {
		at -= calls[i].weight;
	}
	return i;
}

static void storm(struct runner *r)
{
	struct stormer s = {.r = r, .fds = {-1, -1, -1, -1}};

	while (runner_goes_on(r)) {
		unsigned call = any_call(r);

		any_path(&s, s.path);
		any_path(&s, s.path2);
		if (calls[call].call(&s) == 0) {
			atomic_fetch_add(&r->storm->calls, 1);
		} else if (may_fail_with(call, errno)) {
			atomic_fetch_add(&r->storm->refused, 1);
		} else {
			runner_fail(r, "%s %s %s: %s", calls[call].name, s.path,
				    s.path2, strerror(errno));
		}
	}
	/* Its descriptors are closed by its end. */
}

int storm_names(struct storm *shared)
{
	return storm_run(shared, storm);
}
