/*
 * Being a daemon: going to the background, and telling those who wait for it
 * (the shell, systemd) whether it works.
 */
#pragma once

#include <stdbool.h>

#include "store/base/err.h"

struct daemon {
	bool for_mount; /* What waits is mount(8), with statuses of its own. */
	int report_fd;  /* -1: nobody waits for a report. */
};

/* What the command exits with, for whoever called it; 0 stays. */
int daemon_exit_status(const struct daemon *daemon, int exit_status);

/*
 * What every process of ours needs, in the foreground too: 0, 1 and 2 are
 * open, files are private, SIGPIPE is ignored, and there are as many file
 * descriptors as may be, up to a bound. Thread: main, alone.
 */
void daemon_prepare(struct daemon *daemon);

/*
 * Goes on in a child process, in a session of its own, in /, with stdin and
 * stdout on /dev/null and nothing else open but stderr. The parent does not
 * return: it waits for daemon_tell_ready() and exits with 0, or for
 * daemon_tell_failed(), prints the text, and exits with that status; with
 * ERR_EXIT_FAILURE if the child dies without a word. Errors: -EMFILE,
 * -EAGAIN... Thread: main, alone.
 */
int daemon_detach(struct daemon *daemon, struct err *err);

/*
 * Says that all works; stderr goes to `stderr_fd` from now on, unless nobody
 * waits. Tells systemd too.
 * Errors: -EPIPE the one who waited has gone (interrupted, say).
 */
int daemon_tell_ready(struct daemon *daemon, int stderr_fd);

/* Says why it does not, if somebody still waits to know. */
void daemon_tell_failed(struct daemon *daemon, const struct err *err);

/* Tells systemd that the end has begun. */
void daemon_tell_stopping(void);
