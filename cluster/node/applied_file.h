/*
 * The applied file, <data>/applied, names the last entry that this node has
 * applied.
 *
 * A crash loses the entries that the database applied after its last flush.
 * They are in the log, but only a leader can tell that they are committed. With
 * this file, a node that starts without a quorum restores its tree by itself.
 *
 * The file is overwritten after each entry and synced later, so it is a lower
 * bound of the commit index. It holds the entry's term too. If the log has an
 * entry with that index and term, all earlier entries of the log are committed
 * (the Log Matching Property). Otherwise the file is ignored, as is a missing
 * or torn one. The format is in huffleraft-log(5).
 *
 * The file is synced at once after a CHANGE entry. A new learner has no other
 * evidence that its addition is committed. Without it, a learner that has been
 * removed would join again.
 */
#pragma once

#include <stdatomic.h>

#include "cluster/disk/datadir.h"
#include "cluster/log/log.h"
#include "cluster/loop/job.h"
#include "store/store.h"

struct applied_file {
	const struct datadir *datadir;
	const struct logger *logger;
	bool is_open;
	int fd;
	/* Starts false, because a crash may have left the file unsynced. */
	atomic_bool is_synced;
	struct job sync_job;
};

/* Opens or creates the file. Logs a failure; the node then runs without it. */
void applied_file_open(struct applied_file *file, const struct datadir *datadir,
		       const struct logger *logger) OFF_LOOP;
/* Accepts a zeroed struct. */
void applied_file_close(struct applied_file *file);

/* Returns the index of the log's entry that the file names, or 0. */
uint64_t applied_file_index(const struct applied_file *file,
			    const struct log *log) OFF_LOOP;

/*
 * Applies the log's entries up to the one that the file names. Call it before
 * the applier is opened. It stops early if the disk is nearly full, and at an
 * entry that cannot be read or applied; the replica meets that error again and
 * reports it. It applies nothing if the database was built from another Raft
 * log. Returns false if it has stopped early.
 */
bool applied_file_replay(const struct applied_file *file, struct log *log,
			 struct store *store) OFF_LOOP;

/*
 * Records an entry that has been applied. Call it before the entry's results
 * are reported, so that .stale still shows an acknowledged change after a
 * crash.
 */
void applied_file_write(struct applied_file *file,
			const struct entry *entry) ON_APPLY;

/*
 * Syncs the file in the background if it has changed. A node that starts
 * without a quorum after a power cut lacks at most the entries that it applied
 * since the last sync.
 */
void applied_file_sync(struct applied_file *file, struct loop *loop) ON_LOOP;
