/*
 * Quarantines a node whose data directory or Raft log is deleted while it runs.
 * Writes to its open files still succeed, so it would go on acknowledging
 * entries that no restart can find.
 *
 * The deletion can also cause a fault. The daemon must not exit then: its
 * supervisor would start it on an empty directory, and --bootstrap would create
 * a second cluster.
 */
#pragma once

#include "cluster/quarantine/quarantine.h"

struct missing_data {
	struct quarantine *quarantine; /* Constant; the caller sets it. */

	struct job job;       /* Owned by the loop. */
	atomic_bool is_found; /* A deletion was found. It is never cleared. */
};

/* Looks for a deletion now, sets `is_found`, and returns it. It may block. */
bool missing_data_detect(struct missing_data *m) ANY_THREAD;

/* Starts a check in the background. Call it once a second. */
void missing_data_check(struct missing_data *m) ON_LOOP;
