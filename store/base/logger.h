/*
 * The diagnostic log (not the Raft log), with one line per event:
 *
 *   2026-11-24T01:30:00.123Z info leader-changed leader=n1 term=3
 *
 * Event names are stable, so that tools can search for them. File contents and
 * secrets are never logged.
 *
 * Each event is rate-limited separately, unless the level is LOGGER_DEBUG. The
 * event log-suppressed reports how many lines were omitted.
 */
#pragma once

enum logger_level {
	LOGGER_ERROR,
	LOGGER_WARNING,
	LOGGER_INFO,
	LOGGER_DEBUG,
};

enum {
	LOGGER_WINDOW_MS = 60000,
	LOGGER_LINES_MAX = 50, /* Lines per event and window. */
	/* Beyond this many lines, or in a flood, duplicates are omitted. */
	LOGGER_REPEATS_MAX = 10,
	LOGGER_REPORT_MS = 2000, /* From the start of a flood to its report. */
};

/*
 * A log destination, copied by value. Its creator keeps `fd` open while any
 * copy is in use. An fd of -1 discards everything.
 */
struct logger {
	int fd;
	enum logger_level level; /* Less important events are left out. */
};

/*
 * Writes one line. `event` is a fixed, hyphenated name. `format` produces the
 * key=value pairs and may be "". Control characters are replaced, the line is
 * truncated to 1 KiB, and write errors are ignored. Thread: any.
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

/* Parses "error", "warning", "info" or "debug", or returns -EINVAL. */
int logger_level_parse(const char *name, enum logger_level *out);

/* Returns the name that logger_level_parse() accepts. */
const char *logger_level_name(enum logger_level level);
