/* Runs the check or the reload, in a process group of its own. */
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/huffctl/deploy/deployment.h"
#include "store/base/process.h"
#include "store/base/thread.h"

enum { TAIL_MAX = 400, POLL_MS = 10 };

/* Puts the reload scripts last in PATH, so that they hide no other command. */
static void add_scripts_to_path(void)
{
	const char *path = getenv("PATH");
	char *longer;

	if (path != NULL && asprintf(&longer, "%s:%s", path, RELOAD_DIR) > 0) {
		(void)setenv("PATH", longer, 1);
		free(longer);
	}
}

/*
 * Enters the directory without following a symbolic link. If its parent is
 * sticky, the directory's owner could replace it with a link.
 */
static void enter_directory(const struct deployment *d)
{
	const int fd = place_open(d);

	if (fd < 0 || fchdir(fd) != 0) {
		(void)fprintf(stderr, "%s: %s\n", d->directory,
			      strerror(fd < 0 ? -fd : errno));
		_exit(1);
	}
}

/* Mounts the candidate on the working directory, in a new mount namespace. */
static void mount_candidate(const struct deployment *d, const char *candidate)
{
	char path[PATH_MAX + NAME_MAX];

	(void)snprintf(path, sizeof(path), "%s/%s", d->work, candidate);
	if (unshare(CLONE_NEWNS) != 0 ||
	    mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0 ||
	    mount(path, ".", NULL, MS_BIND, NULL) != 0) {
		perror("the check cannot get a mount namespace");
		_exit(1);
	}
}

[[noreturn]] static void execute(const struct deployment *d,
				 const char *command, const char *candidate,
				 int output)
{
	(void)dup2(output, STDOUT_FILENO);
	(void)dup2(output, STDERR_FILENO);
	add_scripts_to_path();
	enter_directory(d);
	if (candidate != NULL) {
		mount_candidate(d, candidate);
		enter_directory(d);
	}
	/* Any account can read the arguments, but not the environment. */
	if (setenv("DEPLOY_COMMAND", command, 1) == 0) {
		(void)execl("/bin/sh", "/bin/sh", "-c",
			    "eval \"unset DEPLOY_COMMAND; $DEPLOY_COMMAND\"",
			    NULL);
	}
	perror("cannot run /bin/sh");
	_exit(1);
}

/*
 * Leaves a cat(1) to drain the pipe if a process that the reload has started
 * still has it open. That process would otherwise die of SIGPIPE.
 */
static void discard_later_output(int fd)
{
	struct pollfd ended = {.fd = fd};

	if (poll(&ended, 1, 0) == 0 && fork() == 0) {
		(void)setsid();
		(void)dup2(fd, STDIN_FILENO);
		closefrom(STDERR_FILENO + 1);
		if (chdir("/") == 0) {
			(void)execlp("cat", "cat", NULL);
		}
		_exit(1);
	}
}

/*
 * Adds new output to `tail`, which keeps its end as one line. The buffer is so
 * large that one read empties the pipe.
 */
static void collect(int fd, char tail[TAIL_MAX + 1])
{
	static char text[TAIL_MAX + 64 * 1024];
	struct pollfd ready = {.fd = fd, .events = POLLIN};
	size_t len = strlen(tail);
	ssize_t n = 0;

	memcpy(text, tail, len + 1);
	if (poll(&ready, 1, POLL_MS) > 0) {
		n = read(fd, text + len, sizeof(text) - len);
	}
	for (const char *c = text + len; n > 0; n--, c++) {
		if (*c != '\0' && !isspace((unsigned char)*c)) {
			text[len++] = *c;
		} else if (len > 0 && text[len - 1] != ' ') {
			text[len++] = ' ';
		}
	}
	if (len > TAIL_MAX) {
		(void)snprintf(tail, TAIL_MAX + 1, "...%.*s", TAIL_MAX - 3,
			       text + len - (TAIL_MAX - 3));
	} else {
		(void)snprintf(tail, TAIL_MAX + 1, "%.*s", (int)len, text);
	}
}

static int explain(const char *tail, int status, struct err *err)
{
	const int len = (int)strlen(tail);

	if (len > 0) {
		err_set(err, ERR_EXIT_FAILURE, "%.*s",
			len - (tail[len - 1] == ' '), tail);
	} else if (WIFEXITED(status)) {
		err_set(err, ERR_EXIT_FAILURE,
			"the command exited with status %d",
			WEXITSTATUS(status));
	} else {
		err_set(err, ERR_EXIT_FAILURE, "the command was killed");
	}
	return -EIO;
}

int shell_run(const struct deployment *d, const char *command,
	      const char *candidate, struct err *err)
{
	const uint64_t deadline_ms = clock_ms() + d->timeout_ms;
	char tail[TAIL_MAX + 1] = "";
	bool timed_out = false;
	int status = -1;
	int output[2];
	int guard[2];
	pid_t pid;

	(void)signal(SIGCHLD, SIG_DFL);
	step_must_syscall(pipe2(output, O_CLOEXEC), "run", "a command");
	step_must_syscall(pipe2(guard, O_CLOEXEC), "run", "a command");
	pid = step_must_syscall(fork(), "run", "a command");
	if (pid == 0) {
		(void)process_kill_at_close(guard, setsid());
		execute(d, command, candidate, output[1]);
	}
	while (!timed_out && waitpid(pid, &status, WNOHANG) == 0) {
		collect(output[0], tail);
		timed_out = clock_ms() >= deadline_ms;
	}
	(void)close(output[1]);
	collect(output[0], tail);
	if (!timed_out && candidate == NULL) {
		(void)process_kill_at_close(guard, 0);
		discard_later_output(output[0]);
	}
	(void)close(guard[0]);
	(void)close(guard[1]);
	(void)close(output[0]);
	if (timed_out) {
		return FAIL_WITH(-ETIMEDOUT, err, ERR_EXIT_FAILURE,
				 "the command did not end within %g s",
				 (double)d->timeout_ms / 1000);
	}
	return status == 0 ? 0 : explain(tail, status, err);
}
