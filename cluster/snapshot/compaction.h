/*
 * Compaction: the database is made durable now and then, so that the log
 * behind it can be forgotten, and the room of what was removed is given back
 * when it is much. On a full disk both are done at once.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/log/log.h"
#include "cluster/loop/loop.h"
#include "cluster/raft/consensus.h"
#include "store/base/logger.h"
#include "store/store.h"

enum {
	/*
	 * Bytes of entries after which the database is flushed. The log keeps
	 * about twice as much: one interval is trailing, for members that lag.
	 */
	COMPACTION_INTERVAL_BYTES = 32 * 1024 * 1024,
	/* Intervals this close are a burst. */
	COMPACTION_BURST_MS = 2500,
	/* On a full disk: before what could not be done is tried again. */
	COMPACTION_RETRY_MS = 1000,
	/* Before what was removed is looked at again. */
	COMPACTION_RECLAIM_MS = 10 * 1000,
	/* Less than this, and a quarter of the database, is left alone: */
	COMPACTION_REMOVED_BYTES_MIN = 256 * 1024 * 1024,
	COMPACTION_RECLAIM_BYTES_MIN = 16 * 1024 * 1024, /* on a full disk. */
};

struct compaction_config {
	struct loop *loop;
	struct store *store;
	struct log *log;
	struct consensus **consensus;
	const struct logger *logger;
	/* The database could not be flushed for another reason than space. */
	void (*fault_cb)(void *ctx, int rv);
	/*
	 * What is behind this index is still needed, and the core must not
	 * compact it; 0: all may go. Called while no flush runs.
	 */
	uint64_t (*hold_cb)(void *ctx);
	void *ctx;
	uint64_t interval_bytes; /* 0: COMPACTION_INTERVAL_BYTES. */
};

struct compaction {
	/* Constant. */
	struct compaction_config config;

	/* Owned by the loop. */
	uv_work_t work;
	bool running;
	bool closing;
	uint64_t bytes;          /* Committed since the last flush began. */
	uint64_t previous_index; /* So far the core has compacted. */
	uint64_t burst_until_ms; /* The next interval is of a burst; */
	bool bursts;             /* the last one was. */
	uv_work_t reclaim_work;
	uv_work_t reclaim_stop_work;
	uv_work_t itself_work;
	bool reclaiming;
	bool telling;
	bool told; /* `itself`, to the database that there is now. */
	bool full; /* As it was told last; what follows is of a full disk. */
	bool flush_due;
	bool reclaim_due;
	bool told_no_room;   /* By the last flush. */
	uint64_t full_usage; /* In use when it was told last. */
	uint64_t wait_until_ms;

	/* Of the pool thread while `running`. */
	uint64_t flushed_index;
	int rv;
	/* The same while `reclaiming`: */
	bool reclaims_full; /* It was begun on a full disk; */
	bool removed;       /* what was removed there is not back yet. */
	/* The same while `telling`: the database compacts by itself. */
	enum store_auto_compaction itself;
};

void compaction_init(struct compaction *compaction,
		     const struct compaction_config *config) ON_LOOP;

/* Entries of this many bytes were committed. Thread: loop. */
void compaction_note(struct compaction *compaction, size_t bytes) ON_LOOP;

/*
 * The disk is full, or it is not. To be told again and again: what was removed
 * since is reclaimed, and the end of a burst is noticed. Thread: loop.
 */
void compaction_disk_full(struct compaction *compaction, bool full) ON_LOOP;

/* The database was replaced by one that goes to this index. */
void compaction_installed(struct compaction *compaction,
			  uint64_t index) ON_LOOP;

/*
 * Nothing new begins; the loop ends after a flush that is running. Reclaiming
 * ends early.
 */
void compaction_stop(struct compaction *compaction) ON_LOOP;
