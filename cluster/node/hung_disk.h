/*
 * Decides when a leader whose disk hangs hands over. It would otherwise stop
 * all writes (replica.h), and keep leading, because heartbeats need no disk.
 *
 * The disk counts as hung if it completes nothing although a quorum of other
 * voters is ahead of it. Without such a quorum, as with two voters, no leader
 * could commit, and this one still serves the others' reads.
 *
 * Among equally slow disks, each is up to one write behind the others. So the
 * timeout grows with the duration of the leader's last write.
 *
 * The node cannot lead again while its disk hangs: libraft starts no election
 * with unsaved entries, and a transfer waits for the whole log.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/raft/consensus.h"

enum {
	HUNG_DISK_MIN_MS = 2000,
	HUNG_DISK_WRITES = 3, /* The time of as many writes is added. */
	HUNG_DISK_MAX_MS = 60 * 1000,
};

/* Starts zeroed. */
struct hung_disk {
	uint64_t stored;
	uint64_t since_ms; /* When a quorum passed `stored`; or 0. */
};

/*
 * Returns true if the caller must now transfer leadership. A disconnected
 * member's `match` must be 0. Call it periodically.
 */
bool hung_disk_should_transfer(struct hung_disk *h,
			       const struct consensus_view *view,
			       uint64_t last_write_ms, uint64_t now_ms);
