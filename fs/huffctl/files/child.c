/*
 * Signals are blocked only while the program runs. At all other times they have
 * their default action, which ends huffctl even inside a call on the mount.
 */
#include "fs/huffctl/files/child.h"

#include <signal.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/huffctl/output.h"
#include "store/base/check.h"
#include "store/base/process.h"

/* Fills the signals to wait for. Omits ignored ones, as under nohup(1). */
static void fill_awaited(sigset_t *set)
{
	static const int stop_signals[] = {SIGINT, SIGTERM, SIGHUP};

	(void)sigemptyset(set);
	(void)sigaddset(set, SIGCHLD);
	for (size_t i = 0; i < ARRAY_SIZE(stop_signals); i++) {
		struct sigaction action;

		if (sigaction(stop_signals[i], NULL, &action) == 0 &&
		    action.sa_handler != SIG_IGN) {
			(void)sigaddset(set, stop_signals[i]);
		}
	}
}

/* Returns the wait status. A signal that must end huffctl is left pending. */
static int await(pid_t pid, const sigset_t *awaited)
{
	int stop_signal = 0;
	int status = 0;

	while (waitpid(pid, &status, WNOHANG) == 0) {
		siginfo_t info;
		int number = sigwaitinfo(awaited, &info);

		if (number < 0 || number == SIGCHLD) {
			continue;
		}
		/* Skip Ctrl-C, which the terminal sent to the child too. */
		if (number != SIGINT || info.si_code != SI_KERNEL) {
			(void)kill(pid, number);
		}
		if (stop_signal != 0) {
			break;
		}
		stop_signal = number;
	}
	if (stop_signal != 0) {
		(void)raise(stop_signal);
	}
	return status;
}

int child_run(char *const *argv, const char *directory)
{
	sigset_t awaited;
	sigset_t mask;
	const struct process process = {.argv = (const char *const *)argv,
					.directory = directory,
					.blocked = &mask};
	int status = 0;
	pid_t pid;
	int rv;

	/* If our parent left SIGCHLD ignored, the status would be discarded. */
	(void)signal(SIGCHLD, SIG_DFL);
	fill_awaited(&awaited);
	(void)sigprocmask(SIG_BLOCK, &awaited, &mask);
	rv = process_start(&process, &pid);
	if (rv == 0) {
		status = await(pid, &awaited);
	}
	(void)sigprocmask(SIG_SETMASK, &mask, NULL);
	if (rv != 0) {
		(void)output_fail(ERR_EXIT_FAILURE, "cannot run %s: %s",
				  argv[0], strerror(-rv));
		return rv;
	}
	if (WIFSIGNALED(status)) {
		(void)output_fail(ERR_EXIT_FAILURE,
				  "%s was killed by signal %d", argv[0],
				  WTERMSIG(status));
	} else if (status != 0) {
		(void)output_fail(ERR_EXIT_FAILURE, "%s exited with status %d",
				  argv[0], WEXITSTATUS(status));
	}
	return status != 0;
}
