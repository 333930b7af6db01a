/*
 * A disk that does not answer, for LD_PRELOAD: while the file named by the
 * environment variable SLOWSYNC exists, fsync(), fdatasync() and the like wait;
 * or fail, when it holds "EIO". When it holds "LOG" only those of the log wait:
 * the node is there, and acknowledges nothing. When it holds "ENOSPC" they
 * work, but there is no room for the tables of RocksDB. The file's other
 * contents do not matter.
 *
 * Sees what goes through the C library only, which is all that the daemon and
 * RocksDB do.
 *
 * Thread: any.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

enum state { STATE_GOOD, STATE_SLOW, STATE_BROKEN, STATE_LOG, STATE_FULL };

static enum state look(void)
{
	const char *path = getenv("SLOWSYNC");
	char word[8] = "";
	ssize_t n;
	int fd;

	fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0) {
		return STATE_GOOD;
	}
	n = read(fd, word, sizeof(word) - 1);
	(void)close(fd); /* Only read. */
	if (n > 0 && strcmp(word, "EIO") == 0) {
		return STATE_BROKEN;
	}
	if (n > 0 && strcmp(word, "LOG") == 0) {
		return STATE_LOG;
	}
	return n > 0 && strcmp(word, "ENOSPC") == 0 ? STATE_FULL : STATE_SLOW;
}

static bool path_has(int fd, const char *part)
{
	char link[32];
	char path[PATH_MAX];
	ssize_t n;

	(void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
	n = readlink(link, path, sizeof(path) - 1);
	path[n > 0 ? n : 0] = '\0';
	return strstr(path, part) != NULL;
}

/* True when the call is to fail. */
static bool suffer(int fd)
{
	const struct timespec pause = {.tv_nsec = 5L * 1000 * 1000};
	enum state state = look();
	int before = errno;

	while (state == STATE_SLOW ||
	       (state == STATE_LOG && path_has(fd, "/log/"))) {
		(void)nanosleep(&pause, NULL);
		state = look();
	}
	errno = state == STATE_BROKEN ? EIO : before;
	return state == STATE_BROKEN;
}

/* The C library's own, of this name. POSIX has dlsym() return functions so. */
static void find(const char *name, void *function)
{
	void *found = dlsym(RTLD_NEXT, name);

	memcpy(function, &found, sizeof(found));
}

EXPORT int fsync(int fd)
{
	int (*real)(int);

	find("fsync", &real);
	return suffer(fd) ? -1 : real(fd);
}

EXPORT int fdatasync(int fd)
{
	int (*real)(int);

	find("fdatasync", &real);
	return suffer(fd) ? -1 : real(fd);
}

EXPORT int syncfs(int fd)
{
	int (*real)(int);

	find("syncfs", &real);
	return suffer(fd) ? -1 : real(fd);
}

EXPORT int sync_file_range(int fd, off64_t offset, off64_t len, unsigned flags)
{
	const unsigned waits =
		SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER;
	int (*real)(int, off64_t, off64_t, unsigned);

	find("sync_file_range", &real);
	/* One that only starts the writing is a hint. */
	return (flags & waits) != 0 && suffer(fd)
		       ? -1
		       : real(fd, offset, len, flags);
}

EXPORT ssize_t write(int fd, const void *bytes, size_t len)
{
	ssize_t (*real)(int, const void *, size_t);
	int before = errno;

	if (look() == STATE_FULL && path_has(fd, ".sst")) {
		errno = ENOSPC;
		return -1;
	}
	errno = before;
	find("write", &real);
	return real(fd, bytes, len);
}
