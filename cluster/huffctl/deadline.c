/*
 * Once a FUSE daemon has read a request, not even SIGKILL ends the caller's
 * wait for the reply. Neither an alarm nor a thread would therefore let huffctl
 * exit. A child process makes the calls instead, and is abandoned if it is
 * late.
 */
#include "cluster/huffctl/deadline.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

/* The child writes one byte to `fd` when its result is complete. */
static int await_child(pid_t child, int fd, int timeout_ms)
{
	struct pollfd done = {.fd = fd, .events = POLLIN};

	if (poll(&done, 1, timeout_ms) <= 0) {
		(void)kill(child, SIGKILL);
		return -ETIMEDOUT;
	}
	(void)waitpid(child, NULL, 0);
	return (done.revents & POLLIN) != 0 ? 0 : -ECANCELED;
}

static int run_in_child(void (*run)(void *data), void *shared, int timeout_ms)
{
	int fds[2];
	pid_t child;
	int rv;

	/* Collects the children that earlier calls abandoned. */
	while (waitpid(-1, NULL, WNOHANG) > 0) {
	}
	if (pipe2(fds, O_CLOEXEC) != 0) {
		return -errno;
	}
	child = fork();
	if (child == 0) {
		(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
		/* An abandoned child must not keep the caller's pipes open. */
		for (int fd = 0; fd <= STDERR_FILENO; fd++) {
			if (fd != fds[1]) {
				(void)close(fd);
			}
		}
		run(shared);
		_exit(write(fds[1], "", 1) == 1 ? 0 : 1);
	}
	rv = child < 0 ? -errno : 0;
	(void)close(fds[1]);
	if (rv == 0) {
		rv = await_child(child, fds[0], timeout_ms);
	}
	(void)close(fds[0]);
	return rv;
}

int deadline_run(void (*run)(void *data), void *data, size_t size,
		 int timeout_ms)
{
	void *shared = mmap(NULL, size, PROT_READ | PROT_WRITE,
			    MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	int rv;

	if (shared == MAP_FAILED) {
		return -errno;
	}
	memcpy(shared, data, size);
	rv = run_in_child(run, shared, timeout_ms);
	if (rv == 0) {
		memcpy(data, shared, size);
	}
	(void)munmap(shared, size);
	return rv;
}
