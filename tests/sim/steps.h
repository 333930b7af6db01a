/*
 * Steps for scripted scenarios of reads and writes. A step that fails, and any
 * stale read, ends the run with a violation.
 */
#pragma once

#include "tests/sim/machine.h"

enum {
	MS_US = 1000,
	PROMPT_US = 20 * MS_US, /* Enough for any step that does not wait. */
	SECOND_US = 1000 * MS_US,
	LIMIT_US = 10 * SECOND_US,
};

void expect(bool holds, const char *what);
void run_for(uint64_t us);
void isolate(const struct machine *m);

/* Returns true if the read needed no message. */
bool read_at(struct machine *m);
/* Gives the machine a lease that has just begun. */
void obtain_lease(struct machine *m);

/* Only one write may be in flight. */
void begin_write(struct machine *m);
bool write_is_done(void);
/* Returns how long the write took. */
uint64_t write_at(struct machine *m);
