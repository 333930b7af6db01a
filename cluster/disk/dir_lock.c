/*
 * Locks a data directory; see dir_lock.h.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "cluster/disk/dir_lock.h"
#include "store/base/check.h"
#include "store/base/file.h"

enum {
	/* A holder that is stopping unlocks this byte and keeps the others. */
	RUNNING_BYTE = 0,
	POLL_MS = 10,
	/* Time for the holder to notice an unmount, or to die of a signal. */
	GRACE_MS = 1000,
	/* Longer than the 20 s after which a daemon abandons its stop. */
	STOPPING_MS = 25 * 1000,
};

static bool holder_is_stopping(int fd)
{
	struct flock lock = {.l_type = F_WRLCK,
			     .l_whence = SEEK_SET,
			     .l_start = RUNNING_BYTE,
			     .l_len = 1};

	return fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_UNLCK;
}

/* Returns 0 if the pid is unknown. */
static pid_t read_pid(int fd)
{
	char text[10] = "";

	return pread(fd, text, sizeof(text) - 1, 0) > 0
		       ? (pid_t)MAX(strtol(text, NULL, 10), 0)
		       : 0;
}

static int report_holder(int fd, const char *dir, struct err *err)
{
	const pid_t pid = read_pid(fd);

	if (pid == 0) {
		err_set(err, ERR_EXIT_IN_USE, "%s: in use by process (unknown)",
			dir);
	} else {
		err_set(err, ERR_EXIT_IN_USE, "%s: in use by process %ld", dir,
			(long)pid);
	}
	return -EBUSY;
}

/* The lock works without the pid, so errors are ignored. */
static void write_pid(int fd)
{
	char pid[32];

	(void)snprintf(pid, sizeof(pid), "%ld\n", (long)getpid());
	if (ftruncate(fd, 0) == 0) {
		(void)file_write(fd, pid, strlen(pid), 0);
	}
}

int dir_lock_acquire(const char *dir, bool exclusive, int *fd, struct err *err)
{
	struct flock lock = {.l_type = exclusive ? F_WRLCK : F_RDLCK,
			     .l_whence = SEEK_SET};
	int flags = exclusive ? O_RDWR | O_CREAT : O_RDONLY;
	unsigned limit_ms = GRACE_MS;
	char path[PATH_MAX];
	int opened;
	int rv = 0;

	CHECK(snprintf(path, sizeof(path), "%s/LOCK", dir) < PATH_MAX);
	opened = open(path, flags | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (opened < 0) {
		return file_error(err, path, -errno);
	}
	for (unsigned ms = 0; fcntl(opened, F_OFD_SETLK, &lock) != 0;
	     ms += POLL_MS) {
		if (errno != EAGAIN && errno != EACCES) {
			rv = file_error(err, path, -errno);
			break;
		}
		if (holder_is_stopping(opened)) {
			limit_ms = STOPPING_MS;
		}
		if (ms >= limit_ms) {
			rv = report_holder(opened, dir, err);
			break;
		}
		(void)poll(NULL, 0, POLL_MS);
	}
	if (rv != 0) {
		(void)close(opened);
		return rv;
	}
	if (exclusive) {
		write_pid(opened);
	}
	*fd = opened;
	return 0;
}

pid_t dir_lock_holder(const char *dir)
{
	struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};
	char path[PATH_MAX];
	pid_t pid = 0;
	int fd;

	(void)snprintf(path, sizeof(path), "%s/LOCK", dir);
	fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	if (fd < 0) {
		return 0;
	}
	if (fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type != F_UNLCK) {
		pid = read_pid(fd);
	}
	(void)close(fd);
	return pid;
}

void dir_lock_mark_stopping(int fd)
{
	struct flock lock = {.l_type = F_UNLCK,
			     .l_whence = SEEK_SET,
			     .l_start = RUNNING_BYTE,
			     .l_len = 1};

	/* After a failure the next process waits for GRACE_MS only. */
	(void)fcntl(fd, F_OFD_SETLK, &lock);
}

void dir_lock_release(int fd)
{
	struct flock lock = {.l_type = F_UNLCK, .l_whence = SEEK_SET};

	/* Closing alone would leave the lock with a forked child. */
	(void)fcntl(fd, F_OFD_SETLK, &lock);
	(void)close(fd);
}
