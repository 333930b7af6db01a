/*
 * An LD_PRELOAD library that delays one FUSE reply, so that tests can reproduce
 * races with the kernel.
 *
 * A test writes a length to the file named by $SLOWREPLY. The next reply of
 * that many bytes renames the file to $SLOWREPLY.held and blocks until the test
 * removes it, or the next delayed reply replaces it. Other replies are not
 * delayed.
 *
 * A FUSE reply starts with its own length, which distinguishes it from other
 * writev() calls.
 *
 * Thread: any.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

enum { PATH_LEN = 4096 };

/* Returns the length of the reply to delay, or 0 for none. */
static size_t wanted_len(const char *path)
{
	char text[16] = "";
	ssize_t n;
	int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd < 0) {
		return 0;
	}
	n = read(fd, text, sizeof(text) - 1);
	(void)close(fd); /* Only read. */
	return n > 0 ? strtoul(text, NULL, 10) : 0;
}

static bool is_fuse_reply(const struct iovec *iov, int n, size_t len)
{
	uint32_t header_len = 0;
	size_t sum = 0;

	for (int i = 0; i < n; i++) {
		sum += iov[i].iov_len;
	}
	if (sum != len || iov[0].iov_len < sizeof(header_len)) {
		return false;
	}
	memcpy(&header_len, iov[0].iov_base, sizeof(header_len));
	return header_len == len;
}

static void delay_reply(const char *path)
{
	const struct timespec pause = {.tv_nsec = 5L * 1000 * 1000};
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	char held[PATH_LEN];
	struct stat st;

	(void)snprintf(held, sizeof(held), "%s.held", path);
	/* This fails if another thread took the file first. */
	if (rename(path, held) == 0) {
		while (fstat(fd, &st) == 0 && st.st_nlink > 0) {
			(void)nanosleep(&pause, NULL);
		}
	}
	(void)close(fd);
}

EXPORT ssize_t writev(int fd, const struct iovec *iov, int n)
{
	const char *path = getenv("SLOWREPLY");
	void *found = dlsym(RTLD_NEXT, "writev");
	ssize_t (*real)(int, const struct iovec *, int);
	int saved_errno = errno;
	size_t len = path == NULL ? 0 : wanted_len(path);

	memcpy(&real, &found, sizeof(real));
	if (len > 0 && n > 0 && is_fuse_reply(iov, n, len)) {
		delay_reply(path);
	}
	errno = saved_errno;
	return real(fd, iov, n);
}
