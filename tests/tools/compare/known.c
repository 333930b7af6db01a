/*
 * Differences that are meant, with their reasons. None of these calls is made
 * in the sequences; here each is made, so that the list stays true.
 *
 * Besides, what compare_look.c does not look at; and reading, which changes no
 * time in the mount: the disk beside it is mounted with noatime.
 *
 * Thread: main.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "tests/tools/compare/compare.h"

/* Each returns 0, or an errno; -1: it could not be prepared. */
static int remove_open_dir(int *fd)
{
	if (mkdir("removed", 0755) != 0) {
		return -1;
	}
	*fd = open("removed", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	return *fd >= 0 && rmdir("removed") == 0 ? 0 : -1;
}

static int removed_dir_chmod(void)
{
	int fd = -1;
	int rv = remove_open_dir(&fd);

	if (rv == 0) {
		rv = fchmod(fd, 0700) == 0 ? 0 : errno;
	}
	(void)close(fd);
	return rv;
}

/* A working directory is not open in the mount's eyes. */
static int removed_dir_stat(void)
{
	struct stat st;
	int rv;

	if (mkdir("removed", 0755) != 0 || chdir("removed") != 0 ||
	    rmdir("../removed") != 0) {
		return -1;
	}
	rv = stat(".", &st) == 0 ? 0 : errno;
	return rv;
}

static int make_device(void)
{
	return mknod("device", S_IFCHR | 0600, makedev(1, 3)) == 0 ? 0 : errno;
}

static int make_unnamed(void)
{
	int fd = open(".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
	int rv = fd >= 0 ? 0 : errno;

	(void)close(fd);
	return rv;
}

static int seek_far(void)
{
	int fd = open("file", O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
	int rv = lseek(fd, INT64_MAX, SEEK_SET) >= 0 ? 0 : errno;

	(void)close(fd);
	return fd < 0 ? -1 : rv;
}

static int seek_in_dir(void)
{
	int fd = open(".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	int rv = lseek(fd, 2048, SEEK_END) >= 0 ? 0 : errno;

	(void)close(fd);
	return fd < 0 ? -1 : rv;
}

static int chown_nothing(void)
{
	int fd = open("setgid", O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
	int rv;

	if (fd < 0 || fchmod(fd, 02644) != 0) {
		return -1;
	}
	(void)setfsgid(1000);
	(void)setfsuid(1000);
	rv = fchown(fd, (uid_t)-1, (gid_t)-1) == 0 ? 0 : errno;
	op_as_root();
	(void)close(fd);
	return rv;
}

/* 1: the bit is still there. */
static int write_mark(void)
{
	int fd = open("mark", O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
	struct stat st = {.st_mode = 0};
	bool written;

	if (fd < 0 || fchmod(fd, 02644) != 0) {
		return -1;
	}
	(void)setfsgid(1000);
	(void)setfsuid(1000);
	written = write(fd, "x", 1) == 1;
	op_as_root();
	if (!written || fstat(fd, &st) != 0) {
		return -1;
	}
	(void)close(fd);
	return (st.st_mode & S_ISGID) != 0 ? 1 : 0;
}

/* 1: its mtime has not changed. */
static int write_fifo(void)
{
	const struct timespec old[2] = {{.tv_sec = 1}, {.tv_sec = 1}};
	struct stat st = {.st_mode = 0};
	int fd;

	if (mkfifo("fifo", 0600) != 0 ||
	    utimensat(AT_FDCWD, "fifo", old, 0) != 0) {
		return -1;
	}
	fd = open("fifo", O_RDWR | O_CLOEXEC);
	if (fd < 0 || write(fd, "x", 1) != 1 || fstat(fd, &st) != 0) {
		return -1;
	}
	(void)close(fd);
	return st.st_mtim.tv_sec == 1 ? 1 : 0;
}

/* 1: its mtime has changed once more, with no call in between. */
static int truncate_open(void)
{
	struct stat before;
	struct stat after;
	int fd = open("truncated", O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
	int rv = -1;

	if (fd < 0 || write(fd, "x", 1) != 1 || close(fd) != 0) {
		return -1;
	}
	fd = open("truncated", O_WRONLY | O_TRUNC | O_CLOEXEC);
	if (fd >= 0 && fstat(fd, &before) == 0 && fsync(fd) == 0 &&
	    fstat(fd, &after) == 0) {
		rv = before.st_mtim.tv_sec == after.st_mtim.tv_sec &&
				     before.st_mtim.tv_nsec ==
					     after.st_mtim.tv_nsec
			     ? 0
			     : 1;
	}
	(void)close(fd);
	return rv;
}

static const struct {
	const char *what;
	const char *why;
	int (*call)(void);
	int local;
	int mount;
} known[] = {
	{"fchmod(2) and the like on a directory that was removed",
	 "there is nothing left that could have attributes", removed_dir_chmod,
	 0, ESTALE},
	{"stat(2) of a removed directory that is only the working directory, or "
	 "of its O_PATH descriptor",
	 "as in network file systems; of one that is open it works",
	 removed_dir_stat, 0, ESTALE},
	{"devices",
	 "they would be those of whatever machine the mount is on; it is nodev",
	 make_device, 0, EOPNOTSUPP},
	{"lseek(2) in a directory, but to its beginning",
	 "positions are the file system's own; seekdir(3) takes those of "
	 "telldir(3)",
	 seek_in_dir, EINVAL, 0},
	{"chown(2) to nobody, of a file with a set-group-ID bit and of somebody "
	 "else",
	 "the kernel asks a FUSE file system only for what is to change",
	 chown_nothing, EPERM, 0},
	{"write(2) by one of another group, to a file with a set-group-ID bit "
	 "that its group may not execute",
	 "it is no real set-group-ID bit, and FUSE leaves it alone", write_mark,
	 0, 1},
	{"lseek(2) beyond 16 TiB",
	 "that is the end of ext4; here it is write(2) that says EFBIG",
	 seek_far, EINVAL, 0},
	{"the times of a FIFO that is written to",
	 "the bytes never come by a file system, and nor do the times",
	 write_fifo, 0, 1},
	{"the times of a file that open(2) has truncated",
	 "others see it empty, and since when, once it is written, closed or "
	 "synced: see handle.h",
	 truncate_open, 0, 1},
	{"O_TMPFILE", "FUSE of this version has no such request", make_unnamed,
	 0, EOPNOTSUPP},
};

unsigned known_check(struct side *local, struct side *mount)
{
	unsigned wrong = 0;
	size_t i;

	for (i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
		int found[2];

		side_enter(local);
		found[0] = known[i].call();
		side_enter(mount);
		found[1] = known[i].call();
		printf("known difference: %s: %s\n", known[i].what,
		       known[i].why);
		if (found[0] != known[i].local || found[1] != known[i].mount) {
			printf("  but here it is %s, in the mount %s\n",
			       strerrorname_np(found[0]),
			       strerrorname_np(found[1]));
			wrong++;
		}
	}
	return wrong;
}

/* What its descriptor is on matters. */
static bool differs_on(const struct op *op, const struct stat *st)
{
	switch (op->kind) {
	case OP_FCHMOD:
	case OP_FCHOWN:
	case OP_FUTIMENS:
	case OP_FGETXATTR:
	case OP_FSETXATTR:
		return S_ISDIR(st->st_mode) && st->st_nlink == 0;
	case OP_LSEEK:
		return S_ISDIR(st->st_mode) &&
		       (op->offset != 0 || op->flags != SEEK_SET);
	case OP_WRITE:
		return S_ISFIFO(st->st_mode);
	default:
		return false;
	}
}

bool known_to_differ(const struct op *op, const struct side *local)
{
	struct stat st;

	if ((op->kind == OP_CHOWN || op->kind == OP_LCHOWN ||
	     op->kind == OP_FCHOWN) &&
	    op->offset == -1 && op->len == UINT64_MAX && !op_caller_is_root()) {
		return true;
	}
	return local->fds[op->slot] >= 0 &&
	       fstat(local->fds[op->slot], &st) == 0 && differs_on(op, &st);
}
