/*
 * The destination of the daemon's log messages: stderr, a file or syslog(3). A
 * thread of its own writes to the destination, so logging never blocks.
 */
#pragma once

#include <stdatomic.h>

#include "store/base/err.h"
#include "store/base/logger.h"

/* Must never be freed: its thread may be blocked on the destination. */
struct log_sink {
	struct logger logger; /* Any thread may log through this. */
	const char *file;
	int read_fd;
	atomic_int out_fd; /* -1: none is open. */
	atomic_bool uses_syslog;
	atomic_int open_errno;  /* From opening the file; 0: no error so far. */
	atomic_bool has_opened; /* The thread is past open(2). */
	atomic_bool has_ended;  /* The thread has delivered all lines. */
};

/*
 * Starts the log thread. It appends to `file`, which is created if necessary.
 * If `file` is "", it writes to syslog(3) if `use_syslog` is set, and to stderr
 * otherwise. The string must live as long as the sink.
 *
 * If the destination is stderr, all other output to stderr also passes through
 * the sink until log_sink_close(). abort(3) delivers the pending lines first.
 *
 * Errors, with `err` filled: those of open(2) for the file, such as -EACCES or
 * -ENOENT; those of creating the pipe and the thread.
 * Thread: main, after the fork.
 */
int log_sink_open(struct log_sink *out, const char *file, bool use_syslog,
		  enum logger_level level, struct err *err);

/*
 * Makes a copy of `fd` the destination, or syslog(3) if that is -1, and closes
 * the previous destination. Does nothing while that is still being opened.
 * Thread: main.
 */
void log_sink_redirect(struct log_sink *sink, int fd);

/*
 * Waits up to two seconds for the pending lines to be delivered. Logging
 * remains safe afterwards, but the messages may be lost.
 * Thread: any; async-signal-safe.
 */
void log_sink_close(struct log_sink *sink);
