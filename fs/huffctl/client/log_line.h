/* Reads the history's events from .ctl/log, .ctl/claims or .ctl/events. */
#pragma once

#include <stdio.h>

#include "store/base/text.h"
#include "store/format/event_line.h"

enum {
	LOG_LINE_CLAIM_MAX = TEXT_ESCAPE_LEN * EVENT_CLAIM_MAX + 1,
	LOG_LINE_NODE_MAX = sizeof("0123456789abcdef"),
};

struct log_line {
	char claim[LOG_LINE_CLAIM_MAX]; /* Escaped, or "". */
	int64_t time_ns;
	char node[LOG_LINE_NODE_MAX];
	int64_t uid;    /* Or -1. */
	char type;      /* As in find(1). */
	uint64_t first; /* The first and last revision of the whole command. */
	uint64_t last;
	struct event_line watch; /* The rest of the line, as in .watch. */
};

/*
 * Returns 1 and the next line, or 0 at the end. It has no time limit.
 * Errors: -EBADMSG, and those of read(2).
 */
int log_line_read(FILE *log, struct log_line *out);
