/*
 * An LD_PRELOAD library that simulates a stalled, failing or full disk. While
 * the file named by $SLOWSYNC exists, its contents select the fault:
 *
 *    EIO            fsync(), fdatasync() and similar calls fail
 *    LOG            syncs of the Raft log block, so the node stays reachable
 *                   but acknowledges no entries
 *    SLOW           syncs of the Raft log take 3.5 s
 *    a number       all syncs take that many milliseconds
 *    /db-N/         syncs in that database block, such as those of a snapshot
 *    ENOSPC         writes to RocksDB's table files fail; syncs work
 *    anything else  all syncs block
 *
 * Only calls through the C library are intercepted. The daemon and RocksDB use
 * no others.
 *
 * Thread: any.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

enum fault {
	FAULT_NONE,
	FAULT_STALL,
	FAULT_EIO,
	FAULT_STALL_LOG,
	FAULT_SLOW_LOG,
	FAULT_DELAY,
	FAULT_STALL_DB,
	FAULT_ENOSPC
};

enum { WORD_SIZE = 16 };

static enum fault read_fault(char word[WORD_SIZE])
{
	const char *path = getenv("SLOWSYNC");
	ssize_t n;
	int fd;

	memset(word, 0, WORD_SIZE);
	fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0) {
		return FAULT_NONE;
	}
	n = read(fd, word, WORD_SIZE - 1);
	(void)close(fd); /* Only read. */
	if (n > 0 && strcmp(word, "EIO") == 0) {
		return FAULT_EIO;
	}
	if (n > 0 && strcmp(word, "LOG") == 0) {
		return FAULT_STALL_LOG;
	}
	if (n > 0 && strcmp(word, "SLOW") == 0) {
		return FAULT_SLOW_LOG;
	}
	if (word[0] >= '0' && word[0] <= '9') {
		return FAULT_DELAY;
	}
	if (word[0] == '/') {
		return FAULT_STALL_DB;
	}
	return n > 0 && strcmp(word, "ENOSPC") == 0 ? FAULT_ENOSPC
						    : FAULT_STALL;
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

/*
 * Blocks while syncs of `fd` are stalled. Returns true, with errno set, if the
 * sync must fail.
 */
static bool inject_fault(int fd)
{
	const struct timespec pause = {.tv_nsec = 5L * 1000 * 1000};
	const struct timespec slow = {3, 500L * 1000 * 1000};
	char word[WORD_SIZE];
	enum fault fault = read_fault(word);
	int saved_errno = errno;

	if (fault == FAULT_SLOW_LOG && path_has(fd, "/log/")) {
		(void)nanosleep(&slow, NULL);
	}
	if (fault == FAULT_DELAY) {
		(void)usleep(1000 * (useconds_t)strtoul(word, NULL, 10));
	}
	while (fault == FAULT_STALL ||
	       (fault == FAULT_STALL_LOG && path_has(fd, "/log/")) ||
	       (fault == FAULT_STALL_DB && path_has(fd, word))) {
		(void)nanosleep(&pause, NULL);
		fault = read_fault(word);
	}
	errno = fault == FAULT_EIO ? EIO : saved_errno;
	return fault == FAULT_EIO;
}

/*
 * Stores the C library's function `name` in *function. Uses memcpy() because
 * ISO C forbids casting void * to a function pointer.
 */
static void find_real(const char *name, void *function)
{
	void *found = dlsym(RTLD_NEXT, name);

	memcpy(function, &found, sizeof(found));
}

EXPORT int fsync(int fd)
{
	int (*real)(int);

	find_real("fsync", &real);
	return inject_fault(fd) ? -1 : real(fd);
}

EXPORT int fdatasync(int fd)
{
	int (*real)(int);

	find_real("fdatasync", &real);
	return inject_fault(fd) ? -1 : real(fd);
}

EXPORT int syncfs(int fd)
{
	int (*real)(int);

	find_real("syncfs", &real);
	return inject_fault(fd) ? -1 : real(fd);
}

EXPORT int sync_file_range(int fd, off64_t offset, off64_t len, unsigned flags)
{
	const unsigned waits =
		SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WAIT_AFTER;
	int (*real)(int, off64_t, off64_t, unsigned);

	find_real("sync_file_range", &real);
	/* Without a wait flag, the call only starts writeback. */
	return (flags & waits) != 0 && inject_fault(fd)
		       ? -1
		       : real(fd, offset, len, flags);
}

EXPORT ssize_t write(int fd, const void *bytes, size_t len)
{
	ssize_t (*real)(int, const void *, size_t);
	char word[WORD_SIZE];
	int saved_errno = errno;

	if (read_fault(word) == FAULT_ENOSPC && path_has(fd, ".sst")) {
		errno = ENOSPC;
		return -1;
	}
	errno = saved_errno;
	find_real("write", &real);
	return real(fd, bytes, len);
}
