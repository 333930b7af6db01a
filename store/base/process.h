/* Starts other programs, without a shell. Thread: any that may block. */
#pragma once

#include <signal.h>
#include <sys/types.h>

/* Only `argv` is required. What is not set is inherited. */
struct process {
	const char *const *argv;
	const char *path; /* Without it, PATH is searched for argv[0]. */
	char *const *environment;
	const char *directory;
	const sigset_t *blocked;
	bool has_own_session;
	/* The program gets `ours` as `its`, even if that is close-on-exec. */
	struct {
		int ours;
		int its;
	} fds[4];
	unsigned fds_n;
	bool closes_other_fds; /* It gets no descriptor above stderr. */
};

/* Errors: those of posix_spawn(3). The caller waits for *pid. */
int process_start(const struct process *process, pid_t *pid);

/*
 * Runs a program that limits its own time, with its stdout and stderr on
 * `output_fd`. Resets SIGCHLD. Returns the wait status, or a negative errno.
 */
int process_run(struct process process, int output_fd);

/*
 * Makes the kernel kill the process group `group` when either end of the pipe
 * is closed. A `group` of 0 cancels that.
 */
int process_kill_at_close(const int ends[2], pid_t group);
