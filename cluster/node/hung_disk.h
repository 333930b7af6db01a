/*
 * Decides when a leader whose disk hangs hands over. It would otherwise stop
 * all writes (replica.h), and keep leading, because heartbeats need no disk.
 *
 * The disk counts as hung if it completes nothing although a quorum of other
 * voters is ahead of it. Without such a quorum, as with two voters, a new
 * leader could not commit either, so this one stays and keeps confirming reads.
 *
 * Among equally slow disks, each is up to one write behind the others. So the
 * timeout grows with the duration of the leader's last write.
 *
 * The node cannot lead again while its disk hangs: libraft starts no election
 * with unsaved entries, and a transfer waits for the whole log.
 *
 * The database can hang while the log works. Such a leader lets nothing expire,
 * and stops all writes once the applier's queue is full. It hands over even
 * with two voters, because its own log still counts towards the quorum. It
 * declines transfers, and hands over again if it wins an election.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/raft/consensus.h"

enum {
	HUNG_DISK_MIN_MS = 2000,
	HUNG_DISK_WRITES = 3, /* The timeout grows by this many writes. */
	HUNG_DISK_MAX_MS = 60 * 1000,
	HUNG_DATABASE_MS = 5000,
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
bool hung_disk_poll_transfer(struct hung_disk *h,
			     const struct consensus_view *view,
			     uint64_t last_write_ms, uint64_t now_ms);

/* Starts zeroed. */
struct hung_database {
	uint64_t retry_ms; /* The earliest time for the next transfer. */
	uint64_t applied;
	uint64_t since_ms; /* Since when the next entry has waited; or 0. */
	bool is_hung;      /* That entry has waited for HUNG_DATABASE_MS. */
};

/* `pushed` is the applier's last entry. Call it periodically, in every role. */
void hung_database_update(struct hung_database *h, uint64_t applied,
			  uint64_t pushed, uint64_t now_ms);
