/*
 * On the leader, proposes the removal of files whose TTL has run out.
 *
 * Each node starts a TTL on its monotonic clock when it applies the entry that
 * sets or renews it, which is after the program made its call. Outages postpone
 * it (cluster/replica/service_time.h). The command names the index that the
 * leader had applied, and spares a file that a later entry has renewed, so a
 * delayed command never removes a file early either.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/client/propose.h"
#include "cluster/loop/loop.h"

struct file_expiry {
	/* Constant. */
	struct loop *loop;
	struct store *store;
	struct propose *propose;
	const uint64_t *served_ms; /* TTLs have run until this time. */

	/* Owned by the loop. */
	bool leading;
	struct proposal proposal;        /* COMMAND_EXPIRE. */
	uint64_t inos[EXPIRY_BATCH_MAX]; /* Its data. */

	/* Shared. */
	atomic_bool busy; /* `proposal` is in flight. */
	struct loop_task next_batch;
};

void file_expiry_init(struct file_expiry *expiry, struct loop *loop,
		      struct store *store, struct propose *propose,
		      const uint64_t *served_ms) ON_LOOP;

void file_expiry_set_leading(struct file_expiry *expiry, bool leading) ON_LOOP;

/* On the leader, proposes what is due. Call it periodically. */
void file_expiry_check(struct file_expiry *expiry) ON_LOOP;
