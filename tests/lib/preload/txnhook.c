/*
 * An LD_PRELOAD library for huffctl that runs the shell command $TXN_HOOK at
 * one point. $TXN_POINT is 1 for just before the first transaction, 2 for just
 * after it, 3 for before the second, and so on. The command finds huffctl's
 * process ID in $HUFFCTL_PID.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

static long *count; /* Shared with the children, which make the calls. */

__attribute__((constructor)) static void set_up(void)
{
	char pid[16];

	count = mmap(NULL, sizeof(*count), PROT_READ | PROT_WRITE,
		     MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	(void)snprintf(pid, sizeof(pid), "%d", (int)getpid());
	if (count == MAP_FAILED || setenv("HUFFCTL_PID", pid, 1) != 0 ||
	    unsetenv("LD_PRELOAD") != 0 || unsetenv("SUDO_USER") != 0) {
		abort();
	}
}

static void pass_point(void)
{
	const char *point = getenv("TXN_POINT");
	const char *hook = getenv("TXN_HOOK");

	if (point != NULL && hook != NULL &&
	    ++*count == strtol(point, NULL, 10) &&
	    system(hook) != 0) { /* NOLINT(cert-env33-c) */
		abort();
	}
}

/* Without $SUDO_USER, huffctl writes each document in one call. */
__attribute__((visibility("default"))) ssize_t write(int fd, const void *buf,
						     size_t n)
{
	const bool is_document = n > 2 && memcmp(buf, "{\"", 2) == 0;
	ssize_t written;

	if (is_document) {
		pass_point();
	}
	written = syscall(SYS_write, fd, buf, n);
	if (is_document && written > 0) {
		pass_point();
	}
	return written;
}
