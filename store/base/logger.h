/*
 * The diagnostics log: one line an event, for people and their tools.
 *
 *   2026-11-24T01:30:00.123Z info leader-changed leader=n1 term=3
 *
 * Event names are stable, so that they may be searched for. Values of keys and
 * secrets are never logged. (cluster/log/log.h is another log: the replicated
 * one.)
 *
 * Each event is rate-limited on its own, unless the level is LOGGER_DEBUG. The
 * event log-suppressed reports how many lines were left out.
 */
#pragma once

#include <stdbool.h>

enum logger_level {
	LOGGER_ERROR,
	LOGGER_WARNING,
	LOGGER_INFO,
	LOGGER_DEBUG,
};

enum {
	LOGGER_WINDOW_MS = 60000,
	LOGGER_LINES_MAX = 50, /* Of one event in a window. */
	/* Beyond this many lines, or in a flood, duplicates are omitted. */
	LOGGER_REPEATS_MAX = 10,
	LOGGER_REPORT_MS = 2000, /* From the start of a flood to its report. */
};

/*
 * Where a node's events go. Copied by value; whoever made it keeps `fd` open
 * for as long as anybody may log. fd -1 discards everything.
 */
struct logger {
	int fd;
	enum logger_level level; /* Less important events are left out. */
};

/*
 * Writes one line. `event` is a fixed word-with-dashes; `format` makes the
 * key=value pairs and may be "". Control characters in it are replaced, the
 * line is cut at 1 KiB, an error of write(2) is ignored. Thread: any.
 */
void logger_event(const struct logger *logger, enum logger_level level,
		  const char *event, const char *format, ...)
	__attribute__((format(printf, 4, 5)));

/*
 * Reports suppressed lines whose report is due; to be called about once a
 * second. With `final` it reports all of them and resets the limits of the
 * descriptor, which may then be closed. Thread: any.
 */
void logger_flush(const struct logger *logger, bool final);

/*
 * The level called `name` ("error", "warning", "info", "debug").
 * Errors: -EINVAL there is none of that name. Thread: any.
 */
int logger_level_parse(const char *name, enum logger_level *out);
