/*
 * Shows the progress of a long command if stderr is a terminal, and lets the
 * command clean up when it is interrupted.
 */
#pragma once

#include "store/base/err.h"

/*
 * From now on, a first SIGINT, SIGTERM or SIGHUP interrupts system calls and
 * fails progress_report(). A second one ends the process. A closed pipe and a
 * file size limit become errors of write(2).
 */
void progress_begin(void);

/* Use this instead of progress_begin() if a signal needs no clean-up. */
void progress_enable(void);

/*
 * Shows the activity and the completed part of it, from 0 to 1, or -1 if that
 * is unknown. Errors, with `err` filled: -EINTR a signal has arrived.
 */
int progress_report(const char *activity, double part, struct err *err);

/* Erases the progress line. Call it before other output. */
void progress_erase(void);
