/*
 * Starts an election before the election timeout when the leader's process has
 * ended. cluster/net/peer.h supplies the evidence: the connection was reset,
 * and so was a new one. A leader that merely falls silent still gets the whole
 * timeout.
 *
 * A voter with this evidence forgets the leader, so that it grants pre-votes,
 * and starts pre-votes of its own. Each voter needs evidence of its own; no
 * message passes it on. A pre-vote changes no term and needs a majority, so a
 * leader that a majority still follows is not disturbed. Its next AppendEntries
 * ends the attempt.
 *
 * All voters get the evidence at about the same time, and would split the vote
 * if they all acted at once. The connected voters therefore take turns, in the
 * order of the configuration. With the default timeout:
 *
 *     ms after the evidence    10    60    110   160 ...
 *     two voters are left      A     B     A     B
 *     four voters are left     A     B     C     D
 *
 * A turn is lost if too few voters have the evidence yet, or if too many have a
 * longer log. On a slow network turns overlap. Of two candidates, the one with
 * the older log, or else the later turn, then withdraws its pre-vote.
 *
 * The turns end with the term, or once every voter's election timeout has
 * passed.
 *
 * Only the time of a pre-vote changes, and Raft's safety does not depend on it.
 *
 * Thread: loop.
 */
#pragma once

#include <stdint.h>

#include <raft.h>

struct consensus;

struct early_election {
	uint64_t term;     /* The term of the lost leader. */
	uint64_t turn_ms;  /* This node's next turn, or 0. */
	uint64_t until_ms; /* No turn starts after this time. */
	/* The results of the current pre-vote are ignored. */
	bool withdrawn;
};

/* Forgets the leader and schedules a turn, if this voter follows `id`. */
void early_election_begin(struct consensus *c, uint64_t id, uint64_t now_ms);

/* Ends the turns if they are over. Returns the time of the next one, or 0. */
uint64_t early_election_update(struct consensus *c);

/* Expires libraft's election timer if it is this node's turn. */
void early_election_take_turn(struct consensus *c, uint64_t now_ms);

/* Gives way to another candidate. Call it before libraft sees the request. */
void early_election_on_request(struct consensus *c,
			       const struct raft_request_vote *request,
			       uint64_t now_ms);
