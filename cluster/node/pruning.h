/*
 * Runs history_prune() in the thread pool, and keeps its last result for the
 * node's status.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/replica/replica.h"
#include "cluster/snapshot/compaction.h"
#include "store/base/problem.h"
#include "store/history/history.h"

struct pruning {
	/* Constant; the caller sets them. */
	struct replica *replica;
	struct compaction *compaction;

	struct history_status status;
	uint64_t due_ms;
	uint64_t reclaim_ms; /* When to ask for another reclaim. */
	int64_t logged_loss_ns;
	uint64_t quiet_until_ms[PROBLEM_LOSSES]; /* For each kind of loss. */
	struct job job;
	/* Owned by the job. */
	struct history_now now;
	struct history_status result;
};

/* Starts the job if it is due. Must be called periodically. */
void pruning_update(struct pruning *pruning, bool is_current) ON_LOOP;
