/*
 * Moves the process to the background, and reports the result of the start-up
 * to the waiting parent process and to systemd. A daemon with a keeper reports
 * to the keeper, which passes it on.
 */
#pragma once

#include <signal.h>

#include "fs/mount/keeper_link.h"
#include "store/base/err.h"

struct daemon {
	bool is_mount_helper; /* Use the exit statuses of mount(8). */
	int report_fd; /* Pipe to the parent; -1: no parent is waiting. */
	bool keeps_directory; /* daemonize_detach() does not change it. */
	bool is_detached;     /* It runs in the background. */
	struct keeper_link keeper;
};

/* Returns `exit_status`, or its mount(8) equivalent in a mount helper. */
int daemonize_exit_status(const struct daemon *daemon, int exit_status);

/*
 * Initialises `daemon` and prepares the process, also for running in the
 * foreground. Opens descriptors 0 to 2 if they are closed, sets the umask to
 * 077, ignores SIGPIPE and SIGXFSZ, and raises the limit on open files.
 * Thread: main, before other threads exist.
 */
void daemonize_prepare(struct daemon *daemon);

/* Sets *out to SIGTERM, and SIGINT unless the shell has ignored that. */
void daemonize_stop_signals(sigset_t *out);

bool daemonize_is_ignored(int signal_number);

/*
 * Forks, and returns in the child. The child has its own session, / as its
 * working directory, and /dev/null as stdin and stdout. It keeps stderr and
 * closes all other inherited descriptors.
 *
 * The parent waits and then exits: with 0 after daemonize_notify_ready(), with
 * the error's message and status after daemonize_notify_failed(), or with
 * ERR_EXIT_FAILURE if the child dies without calling either.
 *
 * Errors: those of pipe(2) and fork(2), with `err` filled.
 * Thread: main, before other threads exist.
 */
int daemonize_detach(struct daemon *daemon, struct err *err);

/*
 * Reports a successful start to systemd and to the parent. A detached process
 * first redirects stderr to `stderr_fd`, or to /dev/null if that is -1.
 * Errors: -EPIPE if the parent has exited, for example after Ctrl-C.
 */
int daemonize_notify_ready(struct daemon *daemon, int stderr_fd);

/*
 * Tells systemd, and the user if a parent is waiting, why the start takes long.
 * systemd then waits for at least another minute.
 */
void daemonize_notify_progress(const struct daemon *daemon, const char *text);

/* Reports `err` to systemd, and to the parent if it is still waiting. */
void daemonize_notify_failed(struct daemon *daemon, const struct err *err);

/* Notifies systemd that the shutdown has begun. */
void daemonize_notify_stopping(const struct daemon *daemon);
