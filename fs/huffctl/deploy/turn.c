/*
 * Holds the lock of --one-at-a-time. A child process does that, because even
 * closing a file can hang in the mount, which must not delay a rollback.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fs/huffctl/client/below.h"
#include "fs/huffctl/deploy/reports.h"

/*
 * The wait for the lock lasts two reload timeouts plus this margin, because
 * another machine's turn may take that long.
 */
enum { TURN_EXTRA_MS = 30 * 1000 };

/* Takes the lock, sends an errno or 0, and holds on until the channel ends. */
[[noreturn]] static void hold(const struct deployment *d, int channel)
{
	int error;
	int fd;

	(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
	(void)dup2(channel, STDIN_FILENO);
	closefrom(STDOUT_FILENO);
	fd = path_open(d->source.mount, reports_lock_path(d), O_RDWR);
	error = fd < 0 ? -fd : flock(fd, LOCK_EX) == 0 ? 0 : errno;
	if (send(STDIN_FILENO, &error, sizeof(error), MSG_NOSIGNAL) > 0) {
		(void)recv(STDIN_FILENO, &error, sizeof(error), 0);
	}
	_exit(0);
}

int turn_take(struct deployment *d, struct err *err)
{
	const uint64_t wait_ms = 2 * d->timeout_ms + TURN_EXTRA_MS;
	const int rv = step_run(reports_create_lock, d, d->source.mount, err);
	struct pollfd answer = {.events = POLLIN};
	int error = ECANCELED;
	int ends[2];
	pid_t pid;

	if (rv != 0) {
		return rv;
	}
	step_must_syscall(
		socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends),
		"create", "a socket");
	pid = step_must_syscall(fork(), "start", "a process");
	if (pid == 0) {
		hold(d, ends[1]);
	}
	(void)close(ends[1]);
	answer.fd = ends[0];
	if (poll(&answer, 1, (int)MIN(wait_ms, INT_MAX)) <= 0) {
		(void)kill(pid, SIGKILL);
		(void)close(ends[0]);
		return FAIL_WITH(
			-ETIMEDOUT, err, ERR_EXIT_UNAVAILABLE,
			"still waiting for its turn, because other machines are reloading");
	}
	if (recv(ends[0], &error, sizeof(error), 0) <= 0 || error != 0) {
		(void)close(ends[0]);
		return FAIL_WITH(-error, err, ERR_EXIT_UNAVAILABLE,
				 "cannot lock %s/%s: %s", d->source.mount,
				 reports_lock_path(d), strerror(error));
	}
	return ends[0];
}

/*
 * Uses shutdown(2), because close(2) would not end the channel while an
 * abandoned step still has the descriptor.
 */
void turn_end(int handle)
{
	(void)shutdown(handle, SHUT_RDWR);
	(void)close(handle);
}
