/*
 * Decides when full disks make the cluster refuse writes.
 *
 * A full follower falls behind while the others go on. The leader refuses
 * writes that need space if a majority of the voters is full. A leader that is
 * full itself transfers leadership to a voter with free space, and refuses
 * writes only if that fails.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/disk/space.h"
#include "cluster/replica/replica.h"
#include "cluster/snapshot/receive.h"

struct disk_full {
	/* Constant; the caller sets them. */
	struct replica *replica;
	struct space *space;
	const struct snapshot_receiver *receiver;

	bool store_waits;     /* For space, as of the last update. */
	bool announced;       /* The state that the log and the peers know. */
	uint64_t transfer_ms; /* The last leadership transfer; or 0. */
};

/*
 * Whether this node's own disk is full. A write that failed for lack of space
 * counts too, because the disk seems to have room once the partial file is
 * removed.
 */
bool disk_full_here(const struct disk_full *d) ON_LOOP;

/* Whether the disks of other members make the leader refuse writes. */
bool disk_full_elsewhere(const struct disk_full *d,
			 const struct consensus_view *view) ON_LOOP;

/* Applies the rules above. Call it after replica_set_leader(). */
void disk_full_update(struct disk_full *d,
		      const struct consensus_view *view) ON_LOOP;
