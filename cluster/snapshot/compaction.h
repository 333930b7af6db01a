/*
 * Compacts the Raft log and reclaims space in the database.
 *
 * The database is flushed at intervals, after which the log entries that it
 * covers can be discarded. When much has been deleted, the database is
 * compacted to free that space. On a full disk both happen without waiting for
 * the usual thresholds.
 */
#pragma once

#include <stdint.h>

#include "cluster/disk/space.h"
#include "cluster/log/log.h"
#include "cluster/loop/job.h"
#include "cluster/raft/consensus.h"
#include "store/base/logger.h"
#include "store/store.h"

enum {
	/*
	 * The database is flushed after this many bytes of entries. The log
	 * holds about twice as much, because one more interval is retained for
	 * members that lag.
	 */
	COMPACTION_INTERVAL_BYTES = 32 * 1024 * 1024,
	/* Intervals that end within this time of each other form a burst. */
	COMPACTION_BURST_MS = 2500,
	/* Delay before retrying a flush or reclaim that lacked space. */
	COMPACTION_RETRY_MS = 1000,
	/* Interval between checks for reclaimable space. */
	COMPACTION_RECLAIM_MS = 10 * 1000,
	/*
	 * Space is reclaimed once the reclaimable bytes exceed this minimum
	 * plus a quarter of the database's size.
	 */
	COMPACTION_REMOVED_BYTES_MIN = 256 * 1024 * 1024,
	/* The minimum above falls to this value as the disk fills. */
	COMPACTION_RECLAIM_BYTES_MIN = 16 * 1024 * 1024,
};

struct compaction_config {
	struct loop *loop;
	struct store *store;
	struct log *log;
	const struct space *space;
	struct consensus **consensus;
	const struct logger *logger;
	/* Called when a flush fails with an error other than -ENOSPC. */
	void (*fault_cb)(void *ctx, int rv);
	/*
	 * Returns the index after which log entries must be retained, or 0 if
	 * there is no such limit. Called while no flush is running.
	 */
	uint64_t (*retain_cb)(void *ctx);
	void *ctx;
	uint64_t interval_bytes; /* 0 selects COMPACTION_INTERVAL_BYTES. */
};

struct compaction {
	/* Constant. */
	struct compaction_config config;

	/* Owned by the loop. */
	struct job flush;
	struct job reclaim;
	struct job stop_reclaim;
	struct job set_mode;
	bool closing;
	uint64_t bytes; /* Committed since the last flush began. */
	/* The index last passed to consensus_compact(). */
	uint64_t previous_index;
	uint64_t burst_until_ms; /* An interval ending by then is in a burst. */
	bool in_burst;           /* The last interval was part of a burst. */
	bool mode_is_set; /* `mode` has been set on the current database. */
	bool full;        /* The last value passed to compaction_disk_full(). */
	bool flush_due;
	bool reclaim_due;
	bool logged_no_space;   /* A flush has logged its ENOSPC. */
	uint64_t full_usage;    /* Bytes stored when last checked while full. */
	uint64_t wait_until_ms; /* No periodic flush or reclaim before this. */

	/* Owned by the worker thread while `flush` runs. */
	uint64_t flushed_index;

	/* Owned by the worker thread while `reclaim` runs. */
	bool reclaim_on_full; /* This reclaim started on a full disk. */
	bool has_deletions; /* Deletions made on a full disk await a reclaim. */

	/* RocksDB's background compaction. Constant while `set_mode` runs. */
	enum store_auto_compaction mode;
};

void compaction_init(struct compaction *compaction,
		     const struct compaction_config *config) ON_LOOP;

/* Counts committed bytes and starts a flush at the end of an interval. */
void compaction_committed(struct compaction *compaction, size_t bytes) ON_LOOP;

/*
 * Reports whether the disk is full. Must be called periodically: it also starts
 * due flushes and reclaims, and detects the end of a burst.
 */
void compaction_disk_full(struct compaction *compaction, bool full) ON_LOOP;

/* Flushes and reclaims as soon as possible, because the disk is filling up. */
void compaction_reclaim_soon(struct compaction *compaction) ON_LOOP;

/* Restarts the accounting after a snapshot at `index` has been installed. */
void compaction_installed(struct compaction *compaction,
			  uint64_t index) ON_LOOP;

/*
 * Starts no further work and interrupts a running reclaim. A running flush
 * keeps the loop alive until it ends.
 */
void compaction_stop(struct compaction *compaction) ON_LOOP;
