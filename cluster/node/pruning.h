/*
 * Runs history_prune() in the thread pool, and keeps its last result for the
 * node's status.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/replica/replica.h"
#include "cluster/snapshot/compaction.h"
#include "store/history/history.h"

struct pruning {
	/* Constant; the caller sets them. */
	struct replica *replica;
	struct compaction *compaction;

	struct history_status status;
	uint64_t due_ms;
	uint64_t bytes_before; /* The size when the job began. */
	struct job job;
	struct history_status result; /* Owned by the job. */
};

/* Starts the job if it is due. Must be called periodically. */
void pruning_update(struct pruning *pruning) ON_LOOP;
