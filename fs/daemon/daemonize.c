/*
 * Moves the daemon to the background and reports the result of its start-up to
 * the parent process, so that the command's exit status shows whether the mount
 * is usable.
 *
 *   parent                          child
 *   fork, read from the pipe        setsid, chdir
 *                                   open the node, mount (start.c)
 *                                   write one report to the pipe
 *   print the report's message,     keep running, or exit
 *   exit with its status
 *
 * Only the calling thread survives fork(2), so the fork has to precede the
 * whole start-up, and the parent cannot observe the result itself. A report is
 * one write(2) of at most PIPE_BUF bytes, which is atomic. If the child dies
 * first, the parent reads end-of-file.
 *
 * Thread: main. The shutdown watchdog may also call daemonize_notify_failed().
 */
#include "fs/daemon/daemonize.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/config/mount_helper.h"
#include "store/base/check.h"

enum { DESCRIPTORS_MAX = 65536, NOTIFY_TIMEOUT_S = 2 };

struct report {
	int status;
	char text[ERR_TEXT_MAX];
};

static_assert(sizeof(struct report) <= PIPE_BUF, "the write must be atomic");

static void raise_descriptor_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 ||
	    limit.rlim_cur >= DESCRIPTORS_MAX) {
		return;
	}
	limit.rlim_cur = limit.rlim_max < DESCRIPTORS_MAX ? limit.rlim_max
							  : DESCRIPTORS_MAX;
	/* On failure the daemon still runs, with fewer open files. */
	(void)setrlimit(RLIMIT_NOFILE, &limit);
}

void daemonize_prepare(struct daemon *daemon)
{
	int fd;

	*daemon = (struct daemon){.report_fd = -1};
	/* Occupy descriptors 0 to 2, or a database file could become stderr. */
	do {
		fd = open("/dev/null", O_RDWR | O_CLOEXEC);
	} while (fd >= 0 && fd <= STDERR_FILENO && fcntl(fd, F_SETFD, 0) == 0);
	if (fd > STDERR_FILENO) {
		(void)close(fd);
	}
	(void)umask(077);
	(void)signal(SIGPIPE, SIG_IGN);
	/* A write beyond RLIMIT_FSIZE then fails with EFBIG. */
	(void)signal(SIGXFSZ, SIG_IGN);
	/*
	 * If SIGCHLD were ignored, the kernel would reap children itself, and a
	 * dead child's ID could be reused unnoticed.
	 */
	(void)signal(SIGCHLD, SIG_DFL);
	raise_descriptor_limit();
}

bool daemonize_is_ignored(int signal_number)
{
	struct sigaction action;

	return sigaction(signal_number, NULL, &action) == 0 &&
	       action.sa_handler == SIG_IGN;
}

void daemonize_stop_signals(sigset_t *out)
{
	(void)sigemptyset(out);
	(void)sigaddset(out, SIGTERM);
	if (!daemonize_is_ignored(SIGINT)) {
		(void)sigaddset(out, SIGINT);
	}
}

int daemonize_exit_status(const struct daemon *daemon, int exit_status)
{
	if (exit_status == 0 || !daemon->is_mount_helper) {
		return exit_status;
	}
	return mount_helper_exit_status((enum err_exit)exit_status);
}

static void redirect_to_null(int fd)
{
	int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);

	if (null_fd >= 0) {
		(void)dup2(null_fd, fd);
		(void)close(null_fd);
	}
}

/* Runs in the parent: waits for the child's report and exits accordingly. */
[[noreturn]] static void await_report(const struct daemon *daemon, int fd,
				      pid_t child)
{
	struct report report;
	ssize_t n;
	int status = 0;

	do {
		n = read(fd, &report, sizeof(report));
	} while (n < 0 && errno == EINTR);
	if (n == (ssize_t)sizeof(report)) {
		if (report.status != 0) {
			(void)dprintf(STDERR_FILENO, "huffleraft: %s\n",
				      report.text);
		}
		_exit(daemonize_exit_status(daemon, report.status));
	}
	while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
	}
	if (WIFSIGNALED(status)) {
		(void)dprintf(STDERR_FILENO,
			      "huffleraft: the daemon was killed by signal %d "
			      "(%s) before it was ready\n",
			      WTERMSIG(status), strsignal(WTERMSIG(status)));
	} else {
		(void)dprintf(STDERR_FILENO,
			      "huffleraft: the daemon exited before it was "
			      "ready\n");
	}
	_exit(daemonize_exit_status(daemon, ERR_EXIT_FAILURE));
}

/*
 * Closes the descriptors above stderr, except `keep_fd`. The daemon would
 * otherwise hold pipes and locks inherited from the shell for its whole life.
 * Failure on a kernel without close_range(2) is ignored.
 */
static void close_inherited(int keep_fd)
{
	unsigned keep = (unsigned)keep_fd;

	if (keep > STDERR_FILENO + 1) {
		(void)close_range(STDERR_FILENO + 1, keep - 1, 0);
	}
	(void)close_range(keep + 1, ~0U, 0);
}

int daemonize_detach(struct daemon *daemon, struct err *err)
{
	pid_t child;
	int fds[2];
	int rv;

	if (pipe2(fds, O_CLOEXEC) != 0) {
		rv = -errno;
		err_set(err, ERR_EXIT_FAILURE, "pipe: %s", strerror(-rv));
		return rv;
	}
	child = fork();
	if (child < 0) {
		rv = -errno;
		(void)close(fds[0]);
		(void)close(fds[1]);
		err_set(err, ERR_EXIT_FAILURE, "fork: %s", strerror(-rv));
		return rv;
	}
	if (child > 0) {
		(void)close(fds[1]);
		await_report(daemon, fds[0], child);
	}
	daemon->report_fd = fds[1];
	daemon->is_detached = true;
	close_inherited(fds[1]);
	CHECK(setsid() >= 0);
	CHECK(daemon->keeps_directory || chdir("/") == 0);
	redirect_to_null(STDIN_FILENO);
	redirect_to_null(STDOUT_FILENO);
	return 0;
}

static int send_report(struct daemon *daemon, int status, const char *text)
{
	struct report report = {.status = status};
	ssize_t n;

	(void)snprintf(report.text, sizeof(report.text), "%s", text);
	n = write(daemon->report_fd, &report, sizeof(report));
	(void)close(daemon->report_fd);
	daemon->report_fd = -1;
	return n == (ssize_t)sizeof(report) ? 0 : -EPIPE;
}

/*
 * Sends `message` to the supervisor's socket, if there is one. A leading "@"
 * denotes the abstract namespace. The daemon runs on if the message is lost.
 * Source: sd_notify(3).
 */
static void notify_supervisor(const char *message)
{
	const struct timeval timeout = {.tv_sec = NOTIFY_TIMEOUT_S};
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	const char *name = getenv("NOTIFY_SOCKET");
	size_t len = name == NULL ? 0 : strlen(name);
	int fd;

	if (len == 0 || len > sizeof(address.sun_path)) {
		return;
	}
	memcpy(address.sun_path, name, len);
	if (name[0] == '@') {
		address.sun_path[0] = '\0';
	}
	fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0) {
		return;
	}
	(void)setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout,
			 sizeof(timeout));
	(void)sendto(fd, message, strlen(message), 0,
		     (const struct sockaddr *)&address,
		     (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
	(void)close(fd);
}

/*
 * Returns false if there is no keeper. A failed send is ignored, because this
 * process dies with its keeper.
 */
static bool notify_keeper(const struct daemon *daemon,
			  enum keeper_message_type type, const char *text)
{
	if (daemon->keeper.page == NULL) {
		return false;
	}
	(void)keeper_link_send(&daemon->keeper, type, text, -1);
	return true;
}

int daemonize_notify_ready(struct daemon *daemon, int stderr_fd)
{
	char message[64];

	if (daemon->is_detached && stderr_fd >= 0) {
		(void)dup2(stderr_fd, STDERR_FILENO);
	} else if (daemon->is_detached) {
		redirect_to_null(STDERR_FILENO);
	}
	if (notify_keeper(daemon, KEEPER_READY, "")) {
		return 0;
	}
	(void)snprintf(message, sizeof(message),
		       "READY=1\nSTATUS=\nMAINPID=%ld", (long)getpid());
	notify_supervisor(message);
	return daemon->report_fd < 0 ? 0 : send_report(daemon, 0, "");
}

void daemonize_notify_progress(const struct daemon *daemon, const char *text)
{
	struct pollfd writable = {.fd = STDERR_FILENO, .events = POLLOUT};
	char message[ERR_TEXT_MAX];

	if (notify_keeper(daemon, KEEPER_PROGRESS, text)) {
		return;
	}
	(void)snprintf(message, sizeof(message),
		       "EXTEND_TIMEOUT_USEC=60000000\nSTATUS=%s", text);
	notify_supervisor(message);
	if (daemon->report_fd >= 0 && poll(&writable, 1, 0) == 1) {
		(void)dprintf(STDERR_FILENO, "huffleraft: %s\n", text);
	}
}

void daemonize_notify_failed(struct daemon *daemon, const struct err *err)
{
	char message[sizeof("STATUS=") + ERR_TEXT_MAX];

	if (notify_keeper(daemon, KEEPER_FAILED, err->text)) {
		return;
	}
	/* A second line would be read as another assignment. */
	(void)snprintf(message, sizeof(message), "STATUS=%.*s",
		       (int)strcspn(err->text, "\n"), err->text);
	notify_supervisor(message);
	if (daemon->report_fd >= 0) {
		(void)send_report(daemon, (int)err->exit_status, err->text);
	}
}

void daemonize_notify_stopping(const struct daemon *daemon)
{
	if (!notify_keeper(daemon, KEEPER_STOPPING, "")) {
		notify_supervisor("STOPPING=1");
	}
}
