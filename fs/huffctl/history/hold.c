/*
 * A "hold" keeps the node from pruning one tree. A child process owns it, so
 * that it is renewed while huffctl waits for the user's answer, and so that a
 * hanging daemon cannot block huffctl. The child sends a byte when the tree is
 * held. A byte from huffctl ends the hold, and a closed socket leaves it to
 * expire.
 */
#include "fs/huffctl/history/hold.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "fs/huffctl/client/control.h"

enum { RENEW_MS = 30000, ANSWER_MS = 30000 };

static int channel = -1;

enum received { GOT_BYTE, CLOSED, TIMED_OUT };

static enum received receive(int fd, int timeout_ms)
{
	struct pollfd ready = {.fd = fd, .events = POLLIN};
	char byte;

	if (poll(&ready, 1, timeout_ms) <= 0) {
		return TIMED_OUT;
	}
	return read(fd, &byte, 1) == 1 ? GOT_BYTE : CLOSED;
}

/*
 * Opens .ctl/hold anew for each write, because an open descriptor would keep
 * the mount busy.
 */
static bool write_hold(const char *mount, uint64_t revision)
{
	const int fd = control_open(mount, ".ctl/hold", O_WRONLY);
	const bool is_held =
		fd >= 0 && dprintf(fd, "%" PRIu64 "\n", revision) > 0;

	(void)close(fd);
	return is_held;
}

static void run_child(const char *mount, uint64_t revision, int fd)
{
	enum received rv;

	(void)setsid(); /* The child must outlive a Ctrl-C. */
	for (int standard = 0; standard <= STDERR_FILENO; standard++) {
		if (standard != fd) {
			(void)close(standard);
		}
	}
	if (!write_hold(mount, revision)) {
		return;
	}
	(void)send(fd, "", 1, MSG_NOSIGNAL);
	while ((rv = receive(fd, RENEW_MS)) == TIMED_OUT) {
		(void)write_hold(mount, revision);
	}
	if (rv == GOT_BYTE) {
		(void)write_hold(mount, 0);
	}
}

void hold_end(void)
{
	if (send(channel, "", 1, MSG_NOSIGNAL) == 1) {
		(void)receive(channel, ANSWER_MS);
	}
}

bool hold_begin(const char *mount, uint64_t revision)
{
	int fds[2];

	if (socketpair(AF_UNIX, SOCK_STREAM, 0, fds) != 0) {
		return false;
	}
	if (fork() == 0) {
		(void)close(fds[0]);
		run_child(mount, revision, fds[1]);
		_exit(0);
	}
	(void)close(fds[1]);
	/*
	 * Move the socket above descriptor 2. If stdout is closed, huffctl's
	 * output could otherwise go to the socket.
	 */
	channel = fcntl(fds[0], F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
	(void)close(fds[0]);
	(void)atexit(hold_end);
	return channel >= 0 && receive(channel, ANSWER_MS) == GOT_BYTE;
}

void hold_leave(void)
{
	(void)close(channel);
	channel = -1;
}
