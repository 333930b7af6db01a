/*
 * Detects that this node runs on an older copy of its data directory. Raft
 * assumes that a node never loses an entry that it has acknowledged; a node
 * that did could elect a leader that lacks committed entries.
 *
 * Every node keeps a floor for each member: the highest index that the member
 * has acknowledged and that is committed, min(match, commit) of one leader in
 * one term. No later leader truncates such an entry, and a snapshot or a repair
 * replaces it only with a database that includes it. An intact node therefore
 * always has every entry up to its floor. The match index alone proves nothing,
 * because a new leader may truncate uncommitted entries.
 *
 * The leader computes the floors from its own state, and followers from its
 * status messages and APPEND frames. The first frame on each connection carries
 * all floors, so a node checks its own before it sees a vote request or an
 * entry from a node that has the evidence.
 *
 * Every node also repeats its floors when they rise. Two copies of a member may
 * each be connected to different members, and the one that the leader does not
 * reach thus learns that the other has acknowledged entries.
 *
 * Floors are kept in memory only. They survive a rolling restart, but not a
 * restart of all members at once.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/quarantine/quarantine.h"

enum { ROLLBACK_FLOORS_MAX = WIRE_MATCHES_MAX - 1 };

struct rollback {
	/* Constant; the caller sets them. */
	struct replica *replica;
	struct quarantine *quarantine;

	struct wire_match floors[ROLLBACK_FLOORS_MAX]; /* Of the members. */
	unsigned n_floors;
	bool has_risen;     /* A floor rose after rollback_repeat(). */
	uint64_t own_floor; /* As last checked against the log. */
	/* The leader's last APPEND, and its last status in the same term. */
	uint64_t epoch;
	uint64_t term;
	uint64_t commit;
	struct wire_status status;
};

/* Sends the floors to a peer, in a status message. */
void rollback_send_floors(struct rollback *r, const struct peer *peer,
			  bool disk_full) ON_LOOP;

/* Sends the floors to all peers if one has risen. Call it once a second. */
void rollback_repeat(struct rollback *r, bool disk_full) ON_LOOP;

/* Leader: updates the floors after an acknowledgement or a lost connection. */
void rollback_update(struct rollback *r) ON_LOOP;

/* The next two functions may quarantine this node and close all connections. */

/* Returns true if the frame carried floors instead of match indexes. */
bool rollback_on_status(struct rollback *r, const struct peer *peer,
			const struct wire_status *status) ON_LOOP;

/* Call it before the consensus core sees the frame. */
void rollback_on_append(struct rollback *r, const struct peer *peer,
			const struct wire_append *append) ON_LOOP;
