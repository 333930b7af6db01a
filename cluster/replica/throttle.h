/*
 * Write throttling: while a voter lags, or the database falls behind with its
 * compactions, the leader delays the next entry.
 *
 * A majority is enough to commit, and the log is compacted soon afterwards. At
 * full speed, a slightly slower voter would soon need a snapshot, and calls on
 * its mount would fail meanwhile. The leader only slows down and never stops,
 * so a much slower voter still falls behind. The delay shrinks as the leader's
 * queue grows, because small writes wait in that queue too. Commands that a
 * follower has not forwarded yet do not count as queued.
 *
 * Thread: loop.
 */
#pragma once

#include <stdint.h>

#include "cluster/raft/consensus.h"

enum {
	/*
	 * Smaller entries are summed up to this size before they cause a delay.
	 */
	THROTTLE_BATCH_BYTES = 256 * 1024,
	/* A voter without the oldest marked entry lags by 16 to 24 MiB. */
	THROTTLE_MARKS = 3,
	THROTTLE_MARK_BYTES = 8 * 1024 * 1024,
	/* The rate in bytes per millisecond while a voter lags. */
	THROTTLE_LAGGING_RATE = 16 * 1024,
};

/* All zero when a node becomes leader. */
struct apply_throttle {
	uint64_t marks[THROTTLE_MARKS]; /* Log indexes, oldest first. */
	uint64_t bytes;                 /* Since the newest mark. */
	uint64_t pending_bytes; /* Bytes that have caused no delay yet. */
	uint64_t since_ms;      /* When the first of those was submitted. */
	uint64_t next_ms;       /* The earliest next propose_flush(). */
};

/* The inputs of the delay. */
struct throttle_input {
	struct consensus_view view;
	uint64_t log_first;
	unsigned store_throttle_rate; /* See store_throttle_rate(). */
	uint64_t waiting;             /* Bytes queued at the leader. */
	unsigned timeout_ms;          /* The request timeout. */
};

/* Counts a submitted entry. Returns true if throttle_delay() must follow. */
bool throttle_count(struct apply_throttle *throttle, const struct entry *entry,
		    uint64_t now_ms);

/* Advances `next_ms` for the bytes that were counted. */
void throttle_delay(struct apply_throttle *throttle,
		    const struct throttle_input *input);
