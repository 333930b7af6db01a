/*
 * Replaces a corrupt database with a snapshot from another member.
 *
 *   open   repair_open_store()  the database does not open, was marked corrupt
 *                               (disk/repair_hints.h), or ends before the log
 *                               begins; an empty temporary one takes its place
 *   loop   repair_begin()       instead of starting the consensus core
 *   loop   repair_on_status()   request a snapshot from the leader, or from any
 *                               member if there seems to be no leader
 *   peer   repair_can_serve()   a member that has applied enough sends one
 *   loop   receive.h, install.h as for any snapshot; then the core starts
 *
 * Meanwhile the other members treat the node as down: it has no core, so it
 * does not vote, acknowledge entries or answer a PING. Its own reads and writes
 * fail at once. `current` names the corrupt database until the new one is
 * durable, so after a crash the repair either starts over or is complete.
 *
 * The vote, the log and the identity must be intact. If the log is missing or
 * the vote is older than the log, the node exits with status 4.
 *
 * No vote is lost. The repair changes the vote only if the snapshot has a later
 * term T, and then to {T, no candidate}, as for any message of term T. The node
 * cannot have voted in T, because it saves a vote before it sends it.
 *
 * No acknowledged entry is lost. Let the snapshot end at index C with term t.
 * Its sender has applied C, so it holds exactly the entries committed up to C,
 * whether or not the sender leads. The node has acknowledged the entries from
 * `first` to `last` of its log, and earlier ones, which were all committed.
 *
 *   C < first - 1    There would be a gap, so the snapshot is refused and
 *                    requested again. So is one that ends before the snapshot
 *                    installed last, which the leader knows this node had.
 *   C = first - 1    The log continues the snapshot.
 *   C in the log,    Earlier entries are identical (the Log Matching Property)
 *   with term t      and are compacted. Later ones stay.
 *   C in the log,    That entry and all later ones can never be committed: a
 *   another term     leader with them would lack entry C. The log is reset.
 *   C > last         The snapshot has every committed entry of the log, and the
 *                    others can never be committed, for the same reason.
 *
 * Limits: a node that knows no other member exits with status 4. If a majority
 * needs repair, it waits for a member that has applied the compacted entries.
 * An old copy of the vote is detected only if the log or the database is newer.
 */
#pragma once

#include "cluster/disk/repair_hints.h"
#include "cluster/loop/job.h"
#include "cluster/replica/replica.h"
#include "cluster/snapshot/receive.h"

struct repair {
	/* Constant; the caller sets them. */
	struct replica *replica;
	const struct snapshot_receiver *receiver;
	bool has_join_addresses;

	/* Set by repair_open_store(). */
	bool needed;
	struct err reason;
	struct repair_hints_members known; /* The members before this start. */

	/* Owned by the loop. */
	uint64_t leader_seen_ms;
	uint64_t received_ms; /* The last snapshot message. */
	struct job save_job;
	struct repair_hints_members saved; /* The job reads it while it runs. */
	int save_error;
};

/*
 * Opens the replica's store; the vote and the log must be open. If the database
 * is corrupt and there are other members, sets `needed`: the caller must then
 * call repair_begin() instead of starting the replica.
 *
 * Errors: those of store_open(); -EBADMSG the files do not belong together.
 */
int repair_open_store(struct repair *repair, struct err *err) OFF_LOOP;

/* Appends the remedy to the error of a corrupt database, on a sole member. */
void repair_advise(const struct datadir *datadir, struct err *err);

/* Enters the phase REPAIRING and connects to the known members. */
void repair_begin(struct repair *repair) ON_LOOP;

/* Requests a snapshot from the sender of a status message, if one is needed. */
void repair_on_status(struct repair *repair, const struct peer *peer,
		      const struct wire_status *status) ON_LOOP;

/* Whether this node has the snapshot that a peer under repair requests. */
bool repair_can_serve(const struct repair *repair, uint64_t index) ON_LOOP;

/* Whether a leader of `term` is recent enough to report this node's removal. */
bool repair_accepts_removal(const struct repair *repair, uint64_t term) ON_LOOP;

/* Saves the committed members, so that a later repair can find them. */
void repair_save_members(struct repair *repair,
			 const struct consensus_view *view) ON_LOOP;
