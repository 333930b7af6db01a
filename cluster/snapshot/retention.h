/*
 * Decides how much of its log a leader retains for a follower that receives a
 * snapshot.
 *
 * The follower needs every entry that is written during the transfer. Without
 * them it would need another snapshot, and with a large database it would never
 * catch up. Also, libraft considers a snapshot installed only once the follower
 * has the last compacted entry, so the leader must not compact past it.
 *
 * A snapshot is sent faster than the cluster can write, so a log as large as
 * the database is enough. Retention ends when the log grows beyond that.
 */
#pragma once

#include "cluster/snapshot/compaction.h"
#include "cluster/snapshot/send.h"

/* The log may grow to this size, or to the database's if the disk has room. */
enum { RETENTION_BYTES = 1024 * 1024 * 1024 };

/*
 * Returns the last index that the follower's snapshot or log covers. Compaction
 * must retain later entries. Returns 0 if nothing has to be retained.
 */
uint64_t retention_index(const struct compaction *compaction,
			 struct snapshot_sender *sender) ON_LOOP;
