/*
 * Records the writes and reads of simulated clients on a set of variables, and
 * checks them at the end of the run.
 *
 * An acknowledged write has a position: the index of its log entry. A write
 * with an unknown outcome may take effect at any time after it began, or never.
 * A read has the applied index of the node that served it. It must return the
 * value of the last write up to that index, or of a write with an unknown
 * position.
 */
#pragma once

#include <stdint.h>

enum {
	HISTORY_NOTHING = 0,  /* The value before the first write. */
	HISTORY_UNKNOWN = -1, /* A written value that matches any read. */
};

/* Returns a logical timestamp. Call it before an operation starts. */
uint64_t history_begin(void);

/* `begun` is from history_begin(). A position of 0 means unknown. */
void history_write(unsigned variable, uint64_t begun, uint64_t position,
		   int64_t value);
void history_read(unsigned variable, uint64_t index, int64_t value);

/* Checks all reads. `names` are the variables' names, for the message. */
void history_check(const char *const *names);
void history_clear(void);
