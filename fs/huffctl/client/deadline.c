/*
 * Once a FUSE daemon has read a request, not even SIGKILL ends the caller's
 * wait for the reply. Neither an alarm nor a thread would therefore let huffctl
 * exit. A child process makes the calls instead, and is abandoned if it is
 * late.
 */
#include "fs/huffctl/client/deadline.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { TICK_MS = 100 };

int deadline_keep_fd(int fd)
{
	int rv = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);

	if (rv < 0) {
		rv = -errno;
	}
	(void)close(fd);
	return rv;
}

/* The child writes one byte to `fd` when its result is complete. */
static void run_child(void (*run)(void *data), void *shared, int fd)
{
	(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
	/* An abandoned child must not keep the caller's pipes open. */
	for (int standard = 0; standard <= STDERR_FILENO; standard++) {
		if (standard != fd) {
			(void)close(standard);
		}
	}
	run(shared);
	_exit(write(fd, "", 1) == 1 ? 0 : 1);
}

/*
 * Returns true if the child ends in time. The time is counted in ticks, so that
 * a pause of huffctl or of the whole machine uses up only one of them.
 */
static bool ends_within(struct pollfd *done, int timeout_ms)
{
	for (int left_ms = timeout_ms; left_ms > 0; left_ms -= TICK_MS) {
		if (poll(done, 1, MIN(left_ms, TICK_MS)) > 0) {
			return true;
		}
	}
	return false;
}

static int await_child(pid_t child, int fd, bool (*extend)(const void *data),
		       const void *data, int timeout_ms)
{
	struct pollfd done = {.fd = fd, .events = POLLIN};

	while (!ends_within(&done, timeout_ms) && extend != NULL &&
	       extend(data)) {
	}
	if (poll(&done, 1, 0) <= 0) {
		/* The child may have ended during extend(). */
		(void)kill(child, SIGKILL);
		return -ETIMEDOUT;
	}
	(void)waitpid(child, NULL, 0);
	return (done.revents & POLLIN) != 0 ? 0 : -ECHILD;
}

int deadline_run(void (*run)(void *data), bool (*extend)(const void *data),
		 void *data, size_t size, int timeout_ms)
{
	void *shared = mmap(NULL, size, PROT_READ | PROT_WRITE,
			    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	int fds[2];
	pid_t child;
	int rv;

	if (shared == MAP_FAILED) {
		return -errno;
	}
	if (pipe2(fds, O_CLOEXEC) != 0) {
		rv = -errno;
		goto unmap;
	}
	/* Collects the children that earlier calls abandoned. */
	while (waitpid(-1, NULL, WNOHANG) > 0) {
	}
	memcpy(shared, data, size);
	child = fork();
	if (child == 0) {
		run_child(run, shared, fds[1]);
	}
	rv = child < 0 ? -errno : 0;
	(void)close(fds[1]);
	if (child > 0) {
		rv = await_child(child, fds[0], extend, data, timeout_ms);
	}
	if (rv == 0) {
		memcpy(data, shared, size);
	}
	(void)close(fds[0]);
unmap:
	(void)munmap(shared, size);
	return rv;
}
