/*
 * The pair commit saves a write at a follower one of its two round trips. With
 * two or three voters, the leader and that follower, its partner, are a quorum.
 * The leader announces what its own disk has, and the partner commits those
 * entries as soon as it has stored them too.
 *
 *   partner                                leader
 *   a write  -- FORWARD -----------------> appends the entry
 *   syncs    <- APPEND ------------------- syncs
 *            <- PAIR_ANNOUNCE {index} ---- the announcement is open
 *   commits, applies, answers
 *            -- APPEND_RESULT -----------> commits and releases: it is closed
 *
 * THE LOG (raft/pair.c)
 *
 * 1. The leader announces only entries that are on its own disk. One that runs
 *    ahead of its disk announces nothing.
 * 2. The partner is one of at most three voters. A witness is a voter like any
 *    other; learners and standbys are never partners.
 * 3. The leader has committed in its term, and no CHANGE is pending.
 * 4. The partner commits an entry only if it is announced and on its disk,
 * 5. and if the entry, the announcement and the partner are of one term.
 *
 * This is Raft's own commit rule, evaluated at another node. An entry of term T
 * is the same on both nodes, and both stored it before they left T. Take the
 * first later leader that lacks it. That leader has all that was committed
 * before, so by rule 3 it was elected by the voters of rule 2; any newer CHANGE
 * follows the entry. It thus had the vote of one of the pair, who both refuse a
 * log without the entry. Restarts and leadership transfers end in such an
 * election too, so nothing about an announcement needs to be stored.
 *
 * READS
 *
 * While an announcement is open, the partner may have applied more than the
 * leader has released. It may also never store those entries, so the leader
 * cannot tell readers to wait for them.
 *
 * 6. The leader then confirms no read and grants no lease (read_index_hold()).
 *    Once it has released the announced index, it answers the reads with that
 *    index.
 * 7. The partner's own requests are exempt, because its database has whatever
 *    it has shown. A restart can undo that, so only one connection is exempt,
 *    and no other gets an announcement meanwhile.
 * 8. The leader announces only if no lease but the partner's can be valid. That
 *    includes its own, and those of earlier terms.
 * 9. A leader that is left as the only member reads without barriers only after
 *    it has applied all that its log held then. The removed node may yet apply
 *    those entries, through an announcement or an APPEND that is still queued.
 *
 * A later leader answers with at least its own first entry, which follows all
 * that a pair of an earlier term can commit.
 *
 * Reads must not depend on the followers' disks, which may be full or hang:
 *
 * 10. When a read waits, the leader sends PAIR_WITHDRAW. The partner forgets
 *     the announcement, and replies with the end of its durable log. It cannot
 *     have applied more, even before a restart, so reads wait only for that.
 *     Each index is announced once, and so identifies the reply.
 * 11. The leader announces nothing while the third voter is connected, but is
 *     full or lags by PAIR_LAG_MS. If the partner failed, that voter could
 *     confirm reads, but not end their wait.
 *
 * A read thus waits for at most a round trip to the partner. If the partner has
 * failed, the read waits for the third voter's disk, and for the end of the
 * partner's lease. If a CHANGE follows the announcement, it waits for the disks
 * of the new quorum. So that further reads do not wait, the leader announces
 * nothing for PAIR_QUIET_MS after a read at another node. Safety does not
 * depend on it.
 *
 * EVERYTHING ELSE
 *
 * The partner applies only committed entries. Its watchers, snapshots, backups
 * and applied file are therefore as valid as the leader's. Installing a
 * snapshot forgets the announcement, and keeps all committed entries.
 *
 * Sessions and files expire by commands, which the log orders after the
 * announced entries. The quarantine's floors, the service time and the choice
 * of a transferee use the leader's commit index only as a lower bound. libraft
 * accepts a follower whose commit index is above the leader's, as it must after
 * an election.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/client/lease_leader.h"
#include "cluster/net/peer.h"

enum { PAIR_QUIET_MS = 100, PAIR_LAG_MS = 500 };

struct replica;

/* The leader's state. Starts as all zeros, and anew in each term. */
struct pair_commit {
	uint64_t term;
	struct lease_owner writer;  /* Who awaits an announcement, or 0. */
	struct lease_owner partner; /* The last announcement's receiver. */
	uint64_t announced;
	/* The partner has applied at most this. 0: no announcement is open. */
	uint64_t open_index;
	uint64_t withdraw_ms; /* The earliest time for the next withdrawal. */
	uint64_t reader;      /* The last node to read. */
	/* When the quiet time ends for `reader`, and for all other readers. */
	uint64_t reader_until_ms;
	uint64_t others_until_ms;
	uint64_t due; /* A voter without this entry lags. */
	uint64_t next_due;
	uint64_t next_due_ms;
};

/* These note a forwarded write, and a member's request for a read or lease. */
void pair_commit_note_write(struct replica *r, const struct peer *peer) ON_LOOP;
void pair_commit_note_read(struct replica *r, uint64_t id) ON_LOOP;

/* Call them in each loop round, before and after read_index_flush(). */
void pair_commit_close(struct replica *r) ON_LOOP;
void pair_commit_flush(struct replica *r) ON_LOOP;

/* Handles a PAIR_ANNOUNCE, PAIR_WITHDRAW or PAIR_WITHDRAWN. */
void pair_commit_on_message(struct replica *r, const struct peer *peer,
			    const struct wire_message *m) ON_LOOP;
