/*
 * Hashes the tree after each entry with a COMMAND_CHECK, so that the members
 * can be compared.
 *
 *   apply   tree_check_applied()   freezes the tree after that entry
 *   pool                           hashes it, one short job after another
 *   loop                           tells all peers the state after each job
 *
 * On every member, a later check replaces an unfinished one. A node thus has at
 * most one job and two read views, and concurrent requests share one result. A
 * node that receives the entry in a snapshot reports nothing for it.
 */
#pragma once

#include "cluster/loop/job.h"
#include "cluster/replica/replica.h"
#include "store/fsck/tree_hash.h"

struct tree_check {
	struct replica *replica; /* Constant; the caller sets it. */

	/* Owned by the loop. */
	struct wire_check state; /* Its index is 0 before the first check. */
	struct job job;

	/* Owned by the job while it runs. */
	struct tree_hash *current; /* NULL once it has ended. */
	struct tree_hash_result result;

	/* Shared. */
	struct tree_hash *_Atomic next; /* It replaces `current`. */
	_Atomic uint64_t index; /* Of the last check that was applied. */
	struct loop_task task;
};

/* Begins a check if one of an entry's results asks for it. */
void tree_check_applied(struct tree_check *check,
			const struct command_result *results,
			uint32_t n) ON_APPLY;

/* Sends the state of the last check, if there was one, to a peer. */
void tree_check_send(const struct tree_check *check,
		     const struct peer *peer) ON_LOOP;

/* Drops an unfinished check. The loop must be closed, and the store open. */
void tree_check_fini(struct tree_check *check) OFF_LOOP;
