/*
 * Quarantine takes a node out of its cluster when its data directory can no
 * longer be trusted to vote: rollback.h, duplicate.h, superseded.h and
 * missing_data.h describe the causes.
 *
 * A quarantined node has no peer connections, so the other members treat it as
 * down: it neither votes nor acknowledges entries, its session expires, and it
 * can be removed. It refuses reads and writes, and its status gives the reason.
 *
 * The file <data>/quarantine makes this permanent. It holds the reason as one
 * line of text; its first word selects the cause.
 */
#pragma once

#include "cluster/loop/job.h"
#include "cluster/replica/replica.h"
#include "store/base/problem.h"

enum { QUARANTINE_REASON_MAX = 256 };

enum quarantine_cause {
	QUARANTINE_ROLLED_BACK, /* Permanent. */
	QUARANTINE_CLONE,       /* Permanent. */
	QUARANTINE_SUPERSEDED,  /* Permanent. */
	/* These last until a restart: this node may be the intact one. */
	QUARANTINE_DUPLICATE,
	QUARANTINE_DIVERGED,
	QUARANTINE_DATA_MISSING, /* There is nowhere to save the file. */
};

struct quarantine {
	/* Constant; the caller sets them. */
	struct replica *replica;
	void (*entered_cb)(void *ctx);
	void *ctx;

	bool active;
	enum quarantine_cause cause;
	char reason[QUARANTINE_REASON_MAX]; /* The problem as one line. */
	struct job save_job;
};

/* Restores a permanent quarantine. Call it before the node has any peer. */
void quarantine_load(struct quarantine *q) OFF_LOOP;

/*
 * Closes all peer connections and logs `evidence`. Does nothing if the node is
 * already quarantined. Must not be called from a consensus callback.
 */
void quarantine_enter(struct quarantine *q, enum quarantine_cause cause,
		      const char *evidence) ON_LOOP;

/* Describes the cause of an active quarantine, and its remedy. */
void quarantine_explain(const struct quarantine *q, struct problem *out);
