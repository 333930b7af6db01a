/*
 * On the leader, proposes the removal of files whose TTL has run out.
 *
 * A TTL starts on the leader's monotonic clock when the leader applies the
 * entry that sets or renews it, which is after the program made its call. A new
 * leader starts every TTL in full, because programs may have been unable to
 * renew theirs while there was none. The command names the index that the
 * leader had applied, and spares a file that a later entry has renewed, so a
 * delayed command never removes a file early either.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/client/propose.h"
#include "cluster/loop/loop.h"

enum { FILE_EXPIRY_TICK_MS = 100 };

struct file_expiry {
	/* Constant. */
	struct loop *loop;
	struct store *store;
	struct propose *propose;

	/* Owned by the loop. */
	uv_timer_t timer;
	bool leading;
	bool closing;
	struct proposal proposal;        /* COMMAND_EXPIRE. */
	uint64_t inos[EXPIRY_BATCH_MAX]; /* Its data. */

	/* Shared. */
	atomic_bool busy; /* `proposal` is in flight. */
	struct loop_task next_batch;
};

void file_expiry_init(struct file_expiry *expiry, struct loop *loop,
		      struct store *store, struct propose *propose) ON_LOOP;
void file_expiry_stop(struct file_expiry *expiry) ON_LOOP;

/* Starts or stops timing when this node's leadership changes. */
void file_expiry_set_leading(struct file_expiry *expiry, bool leading) ON_LOOP;
