/*
 * The intended differences between the mount and ext4, with their reasons.
 *
 * Sequences avoid these calls. known_check() runs each one instead, so that the
 * list fails when it goes out of date.
 *
 * Two more differences are hidden elsewhere: observe.c omits some attributes,
 * and the reference file system is mounted with noatime because reads never
 * update timestamps on the mount.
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

/* Each probe returns 0 or an errno, or -1 if its setup failed. */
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

/* The daemon does not see a working directory as open. */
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

static int open_tmpfile(void)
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

/* Returns 1 if the set-group-ID bit survives the write. */
static int write_setgid(void)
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

/* Returns 1 if the write leaves the FIFO's mtime unchanged. */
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

/* Returns 1 if mtime changes again when the deferred truncate is committed. */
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
	{"fchmod(2) and similar calls on a removed directory",
	 "its inode no longer exists", removed_dir_chmod, 0, ESTALE},
	{"stat(2) of a removed directory held only as a working directory or "
	 "by O_PATH",
	 "as on network file systems; it works if the directory is open",
	 removed_dir_stat, 0, ESTALE},
	{"device nodes",
	 "device numbers differ between machines, so the mount is nodev",
	 make_device, 0, EOPNOTSUPP},
	{"lseek(2) in a directory, except to its start",
	 "offsets are specific to the file system; use telldir(3) and "
	 "seekdir(3)",
	 seek_in_dir, EINVAL, 0},
	{"chown(2) with -1, -1 on another user's set-group-ID file",
	 "the kernel sends a FUSE file system only the attributes that change",
	 chown_nothing, EPERM, 0},
	{"write(2) from outside the group to a set-group-ID file without group "
	 "execute permission",
	 "the bit grants no privilege there, and FUSE does not clear it",
	 write_setgid, 0, 1},
	{"lseek(2) beyond 16 TiB",
	 "that is the limit of ext4; on the mount, write(2) fails with EFBIG",
	 seek_far, EINVAL, 0},
	{"the timestamps of a FIFO after a write",
	 "FIFO writes never reach the file system", write_fifo, 0, 1},
	{"the timestamps of a file that open(2) has truncated",
	 "the truncate is deferred until the file is written, closed or synced",
	 truncate_open, 0, 1},
	{"O_TMPFILE", "this version of FUSE has no request for it",
	 open_tmpfile, 0, EOPNOTSUPP},
};

unsigned known_check(struct side *local, struct side *mount)
{
	unsigned failures = 0;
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
			printf("  not reproduced: local %s, mount %s\n",
			       strerrorname_np(found[0]),
			       strerrorname_np(found[1]));
			failures++;
		}
	}
	return failures;
}

/*
 * Returns true if the call is known to differ on a descriptor with these
 * attributes.
 */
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
