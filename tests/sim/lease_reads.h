/*
 * Exercises and checks read barriers and leases in a simulation.
 *
 * A lease is short, and the clients of clients.h would seldom find one valid.
 * The readers here keep leases alive, and the check assumes the worst: after
 * every event, each node that could answer a read under its lease does so.
 *
 * A read must see at least the highest index that any node had applied when it
 * began. A writer, a reader or a watcher there may have seen that entry.
 */
#pragma once

#include <stdint.h>

#include "tests/sim/machine.h"

void lease_reads_init(void);

/*
 * Makes every machine read in random bursts, until lease_reads_stop(). With
 * `sparse` they are short, so that often just one node holds a lease.
 */
void lease_reads_start_random(bool sparse);
void lease_reads_stop(void);

/*
 * Starts a read, unless the machine's previous one still waits. Returns true if
 * it completed at once.
 */
bool lease_reads_begin(struct machine *m, bool needs_quorum);
bool lease_reads_is_waiting(const struct machine *m);

/* Makes some machines read as soon as the current event has ended. */
void lease_reads_follow_write(void);

/* Call it after each event. */
void lease_reads_check(void);

/* Returns the number of reads that completed at once under a lease. */
uint64_t lease_reads_count(void);
