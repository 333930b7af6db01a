/*
 * Going to the background.
 *
 *   parent                          child
 *   fork, wait at the pipe          setsid, chdir
 *                                   open the node, mount      (main.c)
 *                                   daemon_tell_ready/failed: one report
 *   print its text, exit with       go on, or exit
 *   its status
 *
 * The fork comes before there is any thread, since only the calling one lives
 * on in the child; so the parent cannot know by itself how things went. A
 * report is one write(2) below PIPE_BUF: it is there whole or not at all. When
 * the child dies first, the end of the pipe says so.
 *
 * Thread: main, but for daemon_tell_failed(), which the watchdog may call.
 */
#include "fs/daemon/daemonize.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#ifdef HAVE_SYSTEMD
#include <systemd/sd-daemon.h>
#endif

#include "fs/config/mount_helper.h"
#include "store/base/check.h"

enum { DESCRIPTORS_MAX = 65536 };

struct report {
	int status;
	char text[ERR_TEXT_MAX];
};

_Static_assert(sizeof(struct report) <= PIPE_BUF, "written in one piece");

static void raise_descriptor_limit(void)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_NOFILE, &limit) != 0 ||
	    limit.rlim_cur >= DESCRIPTORS_MAX) {
		return;
	}
	limit.rlim_cur = limit.rlim_max < DESCRIPTORS_MAX ? limit.rlim_max
							  : DESCRIPTORS_MAX;
	/* With the old limit it works as well, with fewer open files. */
	(void)setrlimit(RLIMIT_NOFILE, &limit);
}

void daemon_prepare(struct daemon *daemon)
{
	int fd;

	daemon->for_mount = false;
	daemon->report_fd = -1;
	/* Else a database file might become stderr. */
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
	raise_descriptor_limit();
}

int daemon_exit_status(const struct daemon *daemon, int exit_status)
{
	if (exit_status == 0 || !daemon->for_mount) {
		return exit_status;
	}
	return mount_helper_exit((enum err_exit)exit_status);
}

/* Whatever of `fd` is open is closed at exec. */
static void point_at_null(int fd)
{
	int null_fd = open("/dev/null", O_RDWR | O_CLOEXEC);

	if (null_fd >= 0) {
		(void)dup2(null_fd, fd);
		(void)close(null_fd);
	}
}

/* The parent's end: never returns. */
static _Noreturn void await_report(const struct daemon *daemon, int fd,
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
		_exit(daemon_exit_status(daemon, report.status));
	}
	while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
	}
	if (WIFSIGNALED(status)) {
		(void)dprintf(STDERR_FILENO,
			      "huffleraft: the daemon was ended by signal %d "
			      "(%s) before it was ready\n",
			      WTERMSIG(status), strsignal(WTERMSIG(status)));
	} else {
		(void)dprintf(STDERR_FILENO,
			      "huffleraft: the daemon ended before it was "
			      "ready\n");
	}
	_exit(daemon_exit_status(daemon, ERR_EXIT_FAILURE));
}

/*
 * What the shell left open (a pipe, a lock) would be held for as long as the
 * daemon lives. An old kernel that cannot do it is no reason to stop.
 */
static void close_others(int keep_fd)
{
	unsigned keep = (unsigned)keep_fd;

	if (keep > STDERR_FILENO + 1) {
		(void)close_range(STDERR_FILENO + 1, keep - 1, 0);
	}
	(void)close_range(keep + 1, ~0U, 0);
}

int daemon_detach(struct daemon *daemon, struct err *err)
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
	close_others(fds[1]);
	CHECK(setsid() >= 0);
	CHECK(chdir("/") == 0);
	point_at_null(STDIN_FILENO);
	point_at_null(STDOUT_FILENO);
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

int daemon_tell_ready(struct daemon *daemon, int stderr_fd)
{
#ifdef HAVE_SYSTEMD
	(void)sd_notifyf(0, "READY=1\nMAINPID=%ld", (long)getpid());
#endif
	if (daemon->report_fd < 0) {
		return 0;
	}
	if (stderr_fd >= 0) {
		(void)dup2(stderr_fd, STDERR_FILENO);
	} else {
		point_at_null(STDERR_FILENO);
	}
	return send_report(daemon, 0, "");
}

void daemon_tell_failed(struct daemon *daemon, const struct err *err)
{
#ifdef HAVE_SYSTEMD
	(void)sd_notifyf(0, "STATUS=%s", err->text);
#endif
	if (daemon->report_fd >= 0) {
		(void)send_report(daemon, (int)err->exit_status, err->text);
	}
}

void daemon_tell_stopping(void)
{
#ifdef HAVE_SYSTEMD
	(void)sd_notify(0, "STOPPING=1");
#endif
}
