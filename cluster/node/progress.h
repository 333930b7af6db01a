/*
 * Detects that a node with a quorum still cannot serve: its log, its apply
 * thread or the commit index has stalled, or it is far behind the leader.
 *
 * The result goes to the node's status, and shortens the deadlines of new
 * requests as the loss of the leader does (client/deadline.h). The kernel
 * passes calls on one inode to the daemon one at a time; without the shorter
 * deadlines each of them would wait for a whole request timeout.
 */
#pragma once

#include <stdint.h>

#include "cluster/node/node.h"

enum {
	/* A delay counts after half the request timeout, or after this time. */
	PROGRESS_DELAY_MAX_MS = 5000,
	/* The leader reports its durable index about once a second. */
	PROGRESS_LEADER_REPORT_MS = 1500,
};

/* What the node knows at one moment. Times are those of the loop's clock. */
struct progress_input {
	uint64_t now_ms;
	unsigned timeout_ms;
	uint64_t term; /* Of the leader; 0: there is no quorum. */
	uint64_t applied;
	uint64_t commit;
	uint64_t log_last;
	uint64_t leader_stored; /* Reported to a follower; 0: unknown. */
	uint64_t expired_ms;    /* When a proposal last timed out; or 0. */
	bool blocked;           /* The loop waits for the disk. */
	bool installing;        /* A snapshot replaces the database. */
	bool has_session;
};

/* When each condition of struct node_delays began; 0: it does not hold. */
struct progress_since {
	uint64_t read_ms;
	uint64_t write_ms;
	uint64_t lag_ms;
	uint64_t leader_log_ms;
	uint64_t session_ms;
};

/* Starts as all zeros. */
struct progress {
	uint64_t term;
	uint64_t term_ms;
	uint64_t applied;
	uint64_t applied_ms; /* The last progress. */
	uint64_t leader_stored;
	/* Lag is the time taken to apply `target`, due since target_ms. */
	uint64_t target;
	uint64_t target_ms;
	struct progress_since since;
};

/* Returns the start times of the delays that have lasted long enough. */
struct progress_since progress_update(struct progress *progress,
				      const struct progress_input *in);

/* Returns whether the node has applied all that it knows a leader to have. */
static inline bool progress_is_current(const struct progress *progress,
				       uint64_t now_ms)
{
	return progress->term != 0 && progress->since.lag_ms == 0 &&
	       now_ms - progress->term_ms > PROGRESS_LEADER_REPORT_MS;
}

/* The earlier of two start times, where 0 means none. */
static inline uint64_t progress_earlier(uint64_t a_ms, uint64_t b_ms)
{
	return a_ms == 0 || (b_ms != 0 && b_ms < a_ms) ? b_ms : a_ms;
}
