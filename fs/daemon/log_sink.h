/*
 * Where the daemon's events go: stderr, a file, or syslog(3). Logging never
 * waits for the destination.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>

#include "store/base/err.h"
#include "store/base/logger.h"

/* Must not be freed: its thread may be stuck in the destination. */
struct logsink {
	struct logger logger; /* For everybody. */
	const char *file;
	int read_fd;
	int out_fd;             /* -1: syslog(3), or a file that is not open. */
	atomic_int open_errno;  /* Of the file; 0: no error so far. */
	atomic_bool has_opened; /* The thread is past open(2). */
	atomic_bool has_ended;  /* The thread has delivered all lines. */
};

/*
 * @file  appended to, and created if missing; "": stderr, or with `use_syslog`
 *        syslog(3). The string must live as long as the sink.
 *
 * When the destination is stderr, all other output to stderr takes the same
 * path until logsink_close(). abort(3) delivers the pending lines first.
 *
 * Errors, with `err` filled: -EACCES, -ENOENT... the file cannot be opened.
 * Thread: main, after the fork.
 */
int logsink_open(struct logsink *out, const char *file, bool use_syslog,
		 enum logger_level level, struct err *err);

/*
 * Waits up to two seconds for the destination to take the pending lines. Later
 * events may be lost; logging is still allowed. Thread: any; async-signal-safe.
 */
void logsink_close(struct logsink *sink);
