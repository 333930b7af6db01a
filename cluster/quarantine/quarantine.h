/*
 * Quarantine takes a node out of its cluster when its data directory can no
 * longer be trusted to vote: see rollback.h and duplicate.h for the causes.
 *
 * A quarantined node has no peer connections, so the other members treat it as
 * down: it neither votes nor acknowledges entries, its session expires, and it
 * can be removed. It refuses reads and writes, and its status gives the reason.
 *
 * The file <data>/quarantine makes this permanent. It holds the reason as one
 * line of text; only its existence matters.
 */
#pragma once

#include <stdbool.h>

#include <uv.h>

#include "store/base/thread.h"

struct node;

enum quarantine_cause {
	QUARANTINE_ROLLED_BACK, /* Permanent. */
	QUARANTINE_CLONE,       /* Permanent. */
	/* Until a restart, because this node may be the intact one. */
	QUARANTINE_DUPLICATE,
	QUARANTINE_DIVERGED,
};

struct quarantine {
	bool active;
	enum quarantine_cause cause;
	uv_work_t work;
	int rv; /* Of writing the file. */
};

/* Restores a permanent quarantine. Call it before the node has any peer. */
void quarantine_load(struct node *node) OFF_LOOP;

/*
 * Closes all peer connections and logs `evidence`. Does nothing if the node is
 * already quarantined. Must not be called from a consensus callback.
 */
void quarantine_enter(struct node *node, enum quarantine_cause cause,
		      const char *evidence) ON_LOOP;
