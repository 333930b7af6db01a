/*
 * Tests the exit status and message that the command reports when it forks a
 * daemon. A child of the test plays the command, and becomes the waiting parent
 * of the daemon.
 */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/wait.h>

#include "fs/daemon/daemonize.h"
#include "tests/lib/test.h"

enum { DEADLINE_MS = 60000 };

struct outcome {
	int status;
	char text[1024]; /* The output on stderr. */
};

/* Reads until all write ends are closed. */
static void read_all(int fd, char *buf, size_t size)
{
	struct pollfd readable = {.fd = fd, .events = POLLIN};
	size_t len = 0;
	ssize_t n;

	do {
		assert_int_equal(poll(&readable, 1, DEADLINE_MS), 1);
		n = read(fd, buf + len, size - 1 - len);
		assert_true(n >= 0);
		len += (size_t)n;
	} while (n > 0);
	buf[len] = '\0';
}

/*
 * Forks a daemon that runs `body` and exits with its result. Returns what the
 * daemon's parent reported.
 */
static struct outcome detach(int (*body)(struct daemon *daemon))
{
	struct outcome outcome;
	int fds[2];
	pid_t shell;
	int status;

	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	shell = fork();
	assert_true(shell >= 0);
	if (shell == 0) {
		struct daemon daemon;

		(void)dup2(fds[1], STDERR_FILENO);
		(void)close(fds[1]);
		(void)close(fds[0]);
		daemonize_prepare(&daemon);
		if (daemonize_detach(&daemon, NULL) != 0) {
			_exit(99);
		}
		_exit(body(&daemon));
	}
	(void)close(fds[1]);
	assert_int_equal(waitpid(shell, &status, 0), shell);
	assert_true(WIFEXITED(status));
	outcome.status = WEXITSTATUS(status);
	read_all(fds[0], outcome.text, sizeof(outcome.text));
	(void)close(fds[0]);
	return outcome;
}

static int report_ready(struct daemon *daemon)
{
	int rv = daemonize_notify_ready(daemon, -1);

	/* Must not reach the parent's stderr, which was replaced. */
	(void)!write(STDERR_FILENO, "noise", 5);
	return rv == 0 ? 0 : 1;
}

static int report_failure(struct daemon *daemon)
{
	struct err err;

	err_set(&err, ERR_EXIT_CORRUPT, "log/1: damaged");
	daemonize_notify_failed(daemon, &err);
	return 0;
}

static int die(struct daemon *)
{
	(void)raise(SIGKILL);
	return 0;
}

static int exit_silently(struct daemon *)
{
	return 0;
}

static int check_session(struct daemon *daemon)
{
	struct err err;
	char dir[8] = "";

	if (getsid(0) != getpid() || getcwd(dir, sizeof(dir)) == NULL ||
	    strcmp(dir, "/") != 0) {
		return 1;
	}
	if (daemonize_notify_ready(daemon, -1) != 0) {
		return 1;
	}
	err_set(&err, ERR_EXIT_FAILURE, "too late");
	daemonize_notify_failed(daemon, &err);
	return 0;
}

TEST(the_parent_exits_0_when_the_daemon_is_ready)
{
	struct outcome outcome = detach(report_ready);

	assert_int_equal(outcome.status, 0);
	assert_string_equal(outcome.text, "");
}

TEST(the_parent_reports_message_and_status)
{
	struct outcome outcome = detach(report_failure);

	assert_int_equal(outcome.status, ERR_EXIT_CORRUPT);
	assert_string_equal(outcome.text, "huffleraft: log/1: damaged\n");
}

TEST(a_mount_helper_uses_the_statuses_of_mount)
{
	struct daemon daemon = {.is_mount_helper = true, .report_fd = -1};

	assert_int_equal(daemonize_exit_status(&daemon, 0), 0);
	assert_int_equal(daemonize_exit_status(&daemon, ERR_EXIT_USAGE), 1);
	assert_int_equal(daemonize_exit_status(&daemon, ERR_EXIT_FAILURE), 32);
	assert_int_equal(daemonize_exit_status(&daemon, ERR_EXIT_CORRUPT), 32);
	daemon.is_mount_helper = false;
	assert_int_equal(daemonize_exit_status(&daemon, ERR_EXIT_CORRUPT),
			 ERR_EXIT_CORRUPT);
}

TEST(the_parent_fails_if_the_daemon_dies)
{
	struct outcome outcome = detach(die);

	assert_int_equal(outcome.status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(outcome.text, "killed by signal 9 (Killed)"));

	outcome = detach(exit_silently);
	assert_int_equal(outcome.status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(outcome.text, "exited before it was ready"));
}

TEST(a_daemon_has_a_session_of_its_own)
{
	struct outcome outcome = detach(check_session);

	assert_int_equal(outcome.status, 0);
	assert_string_equal(outcome.text, "");
}

static int check_descriptors(struct daemon *daemon)
{
	int fd;

	for (fd = STDERR_FILENO + 1; fd < 1000; fd++) {
		if (fd != daemon->report_fd && fcntl(fd, F_GETFD) >= 0) {
			/* Exit without a report, which fails the test. */
			return 0;
		}
	}
	return daemonize_notify_ready(daemon, -1);
}

/* The daemon would otherwise hold the shell's locks for its whole life. */
TEST(inherited_descriptors_are_closed)
{
	struct outcome outcome;
	int low = dup(STDOUT_FILENO);
	int high = fcntl(STDOUT_FILENO, F_DUPFD, 500);

	assert_true(low > STDERR_FILENO && high >= 500);
	outcome = detach(check_descriptors);
	assert_int_equal(outcome.status, 0);
	(void)close(low);
	(void)close(high);
}

TEST(an_exited_parent_is_detected)
{
	struct daemon daemon;
	int fds[2];
	int saved;

	saved = dup(STDERR_FILENO);
	daemonize_prepare(&daemon);
	/* No parent. */
	assert_int_equal(daemonize_notify_ready(&daemon, -1), 0);
	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	(void)close(fds[0]);
	daemon.report_fd = fds[1];
	assert_int_equal(daemonize_notify_ready(&daemon, -1), -EPIPE);
	assert_int_equal(dup2(saved, STDERR_FILENO), STDERR_FILENO);
	(void)close(saved);
}

TEST(closed_standard_descriptors_are_reopened)
{
	pid_t child = fork();
	int status;

	assert_true(child >= 0);
	if (child == 0) {
		struct daemon daemon;

		(void)close(STDIN_FILENO);
		(void)close(STDOUT_FILENO);
		(void)close(STDERR_FILENO);
		daemonize_prepare(&daemon);
		_exit(fcntl(STDIN_FILENO, F_GETFD) == 0 &&
				      fcntl(STDOUT_FILENO, F_GETFD) == 0 &&
				      fcntl(STDERR_FILENO, F_GETFD) == 0 &&
				      open("/", O_RDONLY) == 3
			      ? 0
			      : 1);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}
