/*
 * Pace: the leader holds writes back, so that nobody is left behind.
 *
 * A majority commits, and the log is kept for a moment only. At full speed a
 * voter that is a little slower would soon need a checkpoint, and the calls at
 * its mount would fail meanwhile. So while one lags the leader goes slowly; it
 * never stops, and who cannot follow even then is left behind after all.
 * Small changes stand in the same line, so the longer that is the faster it
 * moves. What a follower has not forwarded yet is not seen.
 *
 * Thread: loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/raft/consensus.h"

enum {
	/* Smaller entries are paid for together. */
	PACE_DUE_BYTES = 256 * 1024,
	/* Who lacks the oldest mark lags: by 16 to 24 MiB. */
	PACE_MARKS = 3,
	PACE_MARK_BYTES = 8 * 1024 * 1024,
	/* Bytes a millisecond, while somebody lags. */
	PACE_LAGGING = 16 * 1024,
};

/* All zero when a node begins to lead. */
struct pace {
	uint64_t marks[PACE_MARKS]; /* Indexes, the oldest first. */
	uint64_t bytes;             /* Since the newest. */
	uint64_t unpaid;            /* Bytes that have cost no time yet; */
	uint64_t since_ms;          /* when the first of them were offered. */
	uint64_t next_ms;           /* No propose_flush() before. */
};

/* What the pace depends on. */
struct pace_facts {
	struct consensus_view view;
	uint64_t log_first;
	unsigned store_throttle_rate; /* See store_throttle_rate(). */
	uint64_t waiting;             /* Bytes in line at the leader; */
	unsigned timeout_ms;          /* how long they may wait. */
};

/* This node has offered an entry. True: pace_pay() is due. */
bool pace_offered(struct pace *pace, const struct entry *entry,
		  uint64_t now_ms);

/* Moves `next_ms` on for what was offered. */
void pace_pay(struct pace *pace, const struct pace_facts *facts);
