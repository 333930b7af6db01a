/*
 * fs/daemon: what the one who starts a daemon is told. The "shell" is a child
 * of the test, and becomes the waiting parent of the daemon.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "fs/daemon/daemonize.h"

enum { DEADLINE_MS = 60000 };

struct outcome {
	int status;
	char text[1024]; /* What was written on stderr. */
};

/* Reads until everybody has closed the other end. */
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

/* `body` runs in the daemon; its result is the daemon's exit status. */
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
		daemon_prepare(&daemon);
		if (daemon_detach(&daemon, NULL) != 0) {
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

static int be_ready(struct daemon *daemon)
{
	int rv = daemon_tell_ready(daemon, -1);

	/* For nobody: stderr is elsewhere now. */
	(void)!write(STDERR_FILENO, "noise", 5);
	return rv == 0 ? 0 : 1;
}

static int report_failure(struct daemon *daemon)
{
	struct err err;

	err_set(&err, ERR_EXIT_CORRUPT, "log/1: damaged");
	daemon_tell_failed(daemon, &err);
	return 0;
}

static int die(struct daemon *daemon)
{
	(void)daemon;
	(void)raise(SIGKILL);
	return 0;
}

static int leave(struct daemon *daemon)
{
	(void)daemon;
	return 0;
}

static int be_alone(struct daemon *daemon)
{
	struct err err;
	char dir[8] = "";

	if (getsid(0) != getpid() || getcwd(dir, sizeof(dir)) == NULL ||
	    strcmp(dir, "/") != 0) {
		return 1;
	}
	if (daemon_tell_ready(daemon, -1) != 0) {
		return 1;
	}
	err_set(&err, ERR_EXIT_FAILURE, "too late");
	daemon_tell_failed(daemon, &err);
	return 0;
}

static void success_comes_when_the_daemon_is_ready(void **state)
{
	struct outcome outcome = detach(be_ready);

	(void)state;
	assert_int_equal(outcome.status, 0);
	assert_string_equal(outcome.text, "");
}

static void failure_comes_with_text_and_status(void **state)
{
	struct outcome outcome = detach(report_failure);

	(void)state;
	assert_int_equal(outcome.status, ERR_EXIT_CORRUPT);
	assert_string_equal(outcome.text, "huffleraft: log/1: damaged\n");
}

static void mount_is_told_in_statuses_of_its_own(void **state)
{
	struct daemon daemon = {.for_mount = true, .report_fd = -1};

	(void)state;
	assert_int_equal(daemon_exit_status(&daemon, 0), 0);
	assert_int_equal(daemon_exit_status(&daemon, ERR_EXIT_USAGE), 1);
	assert_int_equal(daemon_exit_status(&daemon, ERR_EXIT_FAILURE), 32);
	assert_int_equal(daemon_exit_status(&daemon, ERR_EXIT_CORRUPT), 32);
	daemon.for_mount = false;
	assert_int_equal(daemon_exit_status(&daemon, ERR_EXIT_CORRUPT),
			 ERR_EXIT_CORRUPT);
}

static void a_daemon_that_dies_is_no_success(void **state)
{
	struct outcome outcome = detach(die);

	(void)state;
	assert_int_equal(outcome.status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(outcome.text, "ended by signal 9 (Killed)"));

	outcome = detach(leave);
	assert_int_equal(outcome.status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(outcome.text, "ended before it was ready"));
}

static void a_daemon_has_a_session_of_its_own(void **state)
{
	struct outcome outcome = detach(be_alone);

	(void)state;
	assert_int_equal(outcome.status, 0);
	assert_string_equal(outcome.text, "");
}

static int hold_nothing(struct daemon *daemon)
{
	int fd;

	for (fd = STDERR_FILENO + 1; fd < 1000; fd++) {
		if (fd != daemon->report_fd && fcntl(fd, F_GETFD) >= 0) {
			return 0; /* Without a report. */
		}
	}
	return daemon_tell_ready(daemon, -1);
}

/* A lock that the shell holds must not be held by the daemon for ever. */
static void a_daemon_holds_no_descriptors_of_the_shell(void **state)
{
	struct outcome outcome;
	int low = dup(STDOUT_FILENO);
	int high = fcntl(STDOUT_FILENO, F_DUPFD, 500);

	(void)state;
	assert_true(low > STDERR_FILENO && high >= 500);
	outcome = detach(hold_nothing);
	assert_int_equal(outcome.status, 0);
	(void)close(low);
	(void)close(high);
}

static void a_parent_that_has_gone_is_noticed(void **state)
{
	struct daemon daemon;
	int fds[2];
	int saved;

	(void)state;
	saved = dup(STDERR_FILENO);
	daemon_prepare(&daemon);
	assert_int_equal(daemon_tell_ready(&daemon, -1), 0); /* No parent. */
	assert_int_equal(pipe2(fds, O_CLOEXEC), 0);
	(void)close(fds[0]);
	daemon.report_fd = fds[1];
	assert_int_equal(daemon_tell_ready(&daemon, -1), -EPIPE);
	assert_int_equal(dup2(saved, STDERR_FILENO), STDERR_FILENO);
	(void)close(saved);
}

static void standard_descriptors_are_never_free(void **state)
{
	pid_t child = fork();
	int status;

	(void)state;
	assert_true(child >= 0);
	if (child == 0) {
		struct daemon daemon;

		(void)close(STDIN_FILENO);
		(void)close(STDOUT_FILENO);
		(void)close(STDERR_FILENO);
		daemon_prepare(&daemon);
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

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(success_comes_when_the_daemon_is_ready),
		cmocka_unit_test(failure_comes_with_text_and_status),
		cmocka_unit_test(mount_is_told_in_statuses_of_its_own),
		cmocka_unit_test(a_daemon_that_dies_is_no_success),
		cmocka_unit_test(a_daemon_has_a_session_of_its_own),
		cmocka_unit_test(a_daemon_holds_no_descriptors_of_the_shell),
		cmocka_unit_test(a_parent_that_has_gone_is_noticed),
		cmocka_unit_test(standard_descriptors_are_never_free),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
