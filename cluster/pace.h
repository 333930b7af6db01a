/*
 * Pace: the leader holds large writes back, so that nobody is left behind.
 *
 * A majority commits, and the log is kept for a moment only. At full speed a
 * voter that is a little slower would soon need a checkpoint, and the calls at
 * its mount would fail meanwhile. So while one lags the leader goes slowly; it
 * never stops, and who cannot follow even then is left behind after all.
 *
 * Thread: loop.
 */
#pragma once

#include <stdint.h>

#include "cluster/consensus.h"

enum {
	/* A smaller entry costs no time. */
	PACE_ENTRY_BYTES = 16 * 1024,
	/* Who lacks the oldest mark lags: by 16 to 24 MiB. */
	PACE_MARKS = 3,
	PACE_MARK_BYTES = 8 * 1024 * 1024,
	/* Bytes a millisecond, while somebody lags. */
	PACE_LAGGING = 16 * 1024,
};

/* All zero to begin with. */
struct pace {
	uint64_t marks[PACE_MARKS]; /* Indexes, the oldest first. */
	uint64_t bytes;             /* Since the newest. */
	uint64_t next_ms;           /* No entry is to be offered before. */
};

/* What the pace depends on. */
struct pace_facts {
	struct consensus_view view;
	uint64_t log_first;
	unsigned store_pace; /* See store_pace(). */
};

/* This node has offered an entry of PACE_ENTRY_BYTES or more. */
void pace_offered(struct pace *pace, const struct entry *entry,
		  const struct pace_facts *facts, uint64_t now_ms);
