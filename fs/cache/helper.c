/*
 * Spawns, calls and replaces the helper process.
 *
 * The helper's standard input is a SOCK_SEQPACKET socket. It sends an int when
 * it has started, and another in answer to each request.
 */
#include "fs/cache/helper.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "store/base/check.h"
#include "store/base/process.h"
#include "store/base/thread.h"

enum { EXIT_TIMEOUT_MS = 1000 };

/*
 * Runs /proc/self/exe, which stays our version after a package upgrade. The new
 * process gets only `socket_fd`, and no directory of the daemon.
 */
static int spawn(struct helper *helper, int socket_fd)
{
	const int null_fd = open("/dev/null", O_WRONLY | O_CLOEXEC);
	sigset_t signals;
	const struct process process = {
		.argv = (const char *const[]){helper->name, NULL},
		.path = "/proc/self/exe",
		.directory = "/",
		.blocked = &signals,
		.fds = {{socket_fd, STDIN_FILENO},
			{null_fd, STDOUT_FILENO},
			{null_fd, STDERR_FILENO}},
		.fds_n = 3,
		.closes_other_fds = true,
	};
	pid_t pid;
	int rv;

	if (null_fd < 0) {
		return -errno;
	}
	(void)sigfillset(&signals);
	rv = process_start(&process, &pid);
	if (rv == 0) {
		atomic_store(&helper->pid, pid);
	}
	(void)close(null_fd);
	return rv;
}

static int receive(struct helper *helper, int *out)
{
	struct pollfd fds[] = {
		{.fd = helper->cancel_fd, .events = POLLIN},
		{.fd = helper->fd, .events = POLLIN},
	};
	int n;

	do {
		n = poll(fds, ARRAY_SIZE(fds), HELPER_TIMEOUT_MS);
	} while (n < 0 && errno == EINTR);
	if (n <= 0) {
		return n == 0 ? -ETIMEDOUT : -errno;
	}
	if (fds[0].revents != 0) {
		return -ECANCELED;
	}
	return recv(helper->fd, out, sizeof(*out), 0) == (ssize_t)sizeof(*out)
		       ? 0
		       : -EPIPE;
}

/* Returns false if the process is blocked in the mount and cannot exit yet. */
static bool end_process(struct helper *helper)
{
	const struct timespec pause = {.tv_nsec = 1000000};
	uint64_t deadline_ms = clock_ms() + EXIT_TIMEOUT_MS;
	pid_t pid = atomic_load(&helper->pid);

	if (helper->fd >= 0) {
		(void)close(helper->fd);
		helper->fd = -1;
	}
	while (pid != 0 && waitpid(pid, NULL, WNOHANG) == 0) {
		if (clock_ms() >= deadline_ms) {
			return false;
		}
		(void)kill(pid, SIGKILL);
		(void)nanosleep(&pause, NULL);
	}
	atomic_store(&helper->pid, 0);
	return true;
}

static int start_process(struct helper *helper)
{
	int fds[2];
	int ready;
	int rv;

	if (!end_process(helper)) {
		return -EBUSY;
	}
	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, fds) != 0) {
		return -errno;
	}
	helper->fd = fds[0];
	rv = spawn(helper, fds[1]);
	(void)close(fds[1]);
	return rv == 0 ? receive(helper, &ready) : rv;
}

static void give_up_process(struct helper *helper, int error)
{
	logger_event(helper->logger, LOGGER_WARNING, "helper-failed",
		     "name=%s reason=\"%s\"", helper->name, strerror(-error));
	(void)end_process(helper); /* If this fails, the next call retries. */
}

int helper_open(struct helper *helper, const char *name,
		const struct logger *logger)
{
	int rv;

	*helper = (struct helper){.name = name, .logger = logger, .fd = -1};
	helper->cancel_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (helper->cancel_fd < 0) {
		return -errno;
	}
	rv = start_process(helper);
	if (rv == -ETIMEDOUT) {
		/*
		 * Carry on without the helper. Failing would cost an overloaded
		 * machine its mount in a reload.
		 */
		give_up_process(helper, rv);
		return 0;
	}
	if (rv != 0) {
		helper_close(helper);
	}
	return rv;
}

void helper_close(struct helper *helper)
{
	(void)end_process(helper); /* If this fails, it dies with the daemon. */
	(void)close(helper->cancel_fd);
}

int helper_call(struct helper *helper, const char *request)
{
	size_t len = strlen(request);
	int rv = helper->fd < 0 ? start_process(helper) : 0;
	int result = 0;

	CHECK(len > 0 && len < HELPER_REQUEST_MAX);
	if (rv == 0 && send(helper->fd, request, len, MSG_NOSIGNAL) < 0) {
		rv = -errno;
	}
	if (rv == 0) {
		rv = receive(helper, &result);
	}
	if (rv == 0) {
		return result;
	}
	if (rv == -ECANCELED) {
		/*
		 * Do not wait for its exit: that may need a FUSE reply, which a
		 * reload would delay.
		 */
		(void)kill(atomic_load(&helper->pid), SIGKILL);
		return rv;
	}
	give_up_process(helper, rv);
	return rv;
}

void helper_cancel(struct helper *helper)
{
	(void)eventfd_write(helper->cancel_fd, 1); /* It cannot overflow. */
}

bool helper_is_caller(const struct helper *helper, pid_t tid)
{
	/* A caller outside the daemon's PID namespace has the ID 0. */
	return tid != 0 && tid == atomic_load(&helper->pid);
}

int helper_serve(const char *name, int (*cb)(char *request))
{
	static char request[HELPER_REQUEST_MAX];
	int result = 0;

	(void)prctl(PR_SET_NAME, name); /* ps(1) would show "exe". */
	/* If the daemon has died before this, the first send() fails. */
	(void)prctl(PR_SET_PDEATHSIG, SIGKILL);
	while (send(STDIN_FILENO, &result, sizeof(result), MSG_NOSIGNAL) > 0) {
		ssize_t len =
			recv(STDIN_FILENO, request, sizeof(request) - 1, 0);

		if (len <= 0) {
			return 0;
		}
		request[len] = '\0';
		result = cb(request);
	}
	return 1;
}
