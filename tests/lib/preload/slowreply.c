/*
 * One answer to the kernel that comes late, for LD_PRELOAD. While there is a
 * file of the name in the environment variable SLOWREPLY, which holds a number,
 * the next answer of that many bytes is kept back: the file is renamed to
 * NAME.held then, and the answer goes out when that is gone. All others pass.
 *
 * FUSE answers begin with their length, so nothing else is taken for one.
 *
 * Thread: any.
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define EXPORT __attribute__((visibility("default")))

enum { PATH_LEN = 4096 };

/* The length that is waited for; 0: none. */
static size_t wanted(const char *path)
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

static bool is_answer(const struct iovec *iov, int n, size_t len)
{
	uint32_t begin = 0;
	size_t sum = 0;

	for (int i = 0; i < n; i++) {
		sum += iov[i].iov_len;
	}
	if (sum != len || iov[0].iov_len < sizeof(begin)) {
		return false;
	}
	memcpy(&begin, iov[0].iov_base, sizeof(begin));
	return begin == len;
}

static void hold(const char *path)
{
	const struct timespec pause = {.tv_nsec = 5L * 1000 * 1000};
	char held[PATH_LEN];

	(void)snprintf(held, sizeof(held), "%s.held", path);
	if (rename(path, held) != 0) {
		return; /* Another thread's was first. */
	}
	while (access(held, F_OK) == 0) {
		(void)nanosleep(&pause, NULL);
	}
}

EXPORT ssize_t writev(int fd, const struct iovec *iov, int n)
{
	const char *path = getenv("SLOWREPLY");
	void *found = dlsym(RTLD_NEXT, "writev");
	ssize_t (*real)(int, const struct iovec *, int);
	int before = errno;
	size_t len = path == NULL ? 0 : wanted(path);

	memcpy(&real, &found, sizeof(real));
	if (len > 0 && n > 0 && is_answer(iov, n, len)) {
		hold(path);
	}
	errno = before;
	return real(fd, iov, n);
}
