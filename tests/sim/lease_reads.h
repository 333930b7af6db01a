/*
 * Exercises and checks read leases in a simulation.
 *
 * A lease is short, and the clients of clients.h would seldom find one valid.
 * The readers here keep leases alive, and the check assumes the worst: after
 * every event, each node that could answer a read under its lease does so.
 *
 * A read must see at least the log index of every write and every read that
 * completed before it began.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "tests/sim/machine.h"

void lease_reads_init(void);

/* Makes every machine read in random bursts, until lease_reads_stop(). */
void lease_reads_start_random(void);
void lease_reads_stop(void);

/*
 * Starts a read, unless the machine's previous one still waits. Returns true if
 * it completed at once.
 */
bool lease_reads_begin(struct machine *m, bool needs_quorum);
bool lease_reads_is_waiting(const struct machine *m);

/* Reports an acknowledged write that clients.h does not know of. */
void lease_reads_note_write(uint64_t index);

/* Call it after each event. */
void lease_reads_check(void);

/* Returns the number of reads that completed at once under a lease. */
uint64_t lease_reads_count(void);
