/* Runs the check and the reload under timeout(1), which kills their children.
 */
#include <ctype.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/huffctl/deploy/deployment.h"
#include "store/base/thread.h"

enum { TAIL_MAX = 400, POLL_MS = 10 };

static _Noreturn void execute(const struct deployment *d, const char *command,
			      const char *candidate, int output)
{
	char seconds[32];

	(void)snprintf(seconds, sizeof(seconds), "%.3f",
		       (double)d->timeout_ms / 1000);
	(void)setsid();
	(void)prctl(PR_SET_PDEATHSIG, SIGTERM);
	(void)dup2(output, STDOUT_FILENO);
	(void)dup2(output, STDERR_FILENO);
	if (candidate != NULL &&
	    (unshare(CLONE_NEWNS) != 0 ||
	     mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) != 0 ||
	     mount(candidate, d->directory, NULL, MS_BIND, NULL) != 0)) {
		perror("the check cannot get a mount namespace");
	} else if (chdir(d->directory) != 0) {
		perror(d->directory);
	} else {
		(void)execlp("timeout", "timeout", "-sKILL", seconds, "/bin/sh",
			     "-c", command, NULL);
		perror("cannot run timeout");
	}
	_exit(1);
}

/* Keeps the end of the output as one line. One read empties the pipe. */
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

bool shell_run(const struct deployment *d, const char *command,
	       const char *candidate, struct err *err)
{
	const uint64_t deadline_ms = clock_ms() + d->timeout_ms;
	char tail[TAIL_MAX + 1] = "";
	int status = -1;
	int output[2];
	pid_t pid;
	int len;

	(void)signal(SIGCHLD, SIG_DFL);
	step_must_syscall(pipe2(output, O_CLOEXEC), "run", command);
	pid = step_must_syscall(fork(), "run", command);
	if (pid == 0) {
		execute(d, command, candidate, output[1]);
	}
	while (waitpid(pid, &status, WNOHANG) == 0) {
		collect(output[0], tail);
	}
	collect(output[0], tail);
	len = (int)strlen(tail);
	if (clock_ms() >= deadline_ms) {
		err_set(err, ERR_EXIT_FAILURE,
			"the command did not end within %g s",
			(double)d->timeout_ms / 1000);
	} else if (len > 0) {
		err_set(err, ERR_EXIT_FAILURE, "%.*s",
			len - (tail[len - 1] == ' '), tail);
	} else if (WIFEXITED(status)) {
		err_set(err, ERR_EXIT_FAILURE,
			"the command exited with status %d",
			WEXITSTATUS(status));
	} else {
		err_set(err, ERR_EXIT_FAILURE, "the command was killed");
	}
	return status == 0;
}
