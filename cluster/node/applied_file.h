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
 * After a CHANGE it is synced at once. A new learner has no other record that
 * its addition is committed, and would otherwise join again after its removal.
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
	atomic_bool is_synced; /* False at first: a crash may have preceded. */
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
 * reports it. It applies nothing to the database of another log.
 * Returns false if it has stopped early.
 */
bool applied_file_replay(const struct applied_file *file, struct log *log,
			 struct store *store) OFF_LOOP;

/*
 * Records an entry that has been applied. Call it before the entry's results
 * are reported, so that a crash cannot take an acknowledged change from .stale.
 */
void applied_file_write(struct applied_file *file,
			const struct entry *entry) ON_APPLY;

/*
 * Syncs the file in the background if it has changed. The interval between
 * calls bounds how far a power cut sets back a node that then starts alone.
 */
void applied_file_sync(struct applied_file *file, struct loop *loop) ON_LOOP;
