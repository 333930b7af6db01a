/*
 * Lets elections end on slow disks.
 *
 * A candidate saves its vote, and then each voter saves its own. If that
 * outlasts the timeout, libraft starts the next term before the votes arrive,
 * and no election ever ends. These rules replace that:
 *
 * 1. After a slow save of its term and vote, a node's timer starts again.
 * 2. A candidate stays in its term until a voter refuses it in that term. At
 *    each timeout, and on each new connection, it repeats its request to the
 *    voters that have not answered.
 * 3. A refused candidate still waits, for a limited time, for the voters that
 *    have granted its pre-vote, because they may yet elect it or its rival.
 *    But their disks may have failed. So once a majority has answered, it waits
 *    only one timeout for each half timeout that its own save took.
 * 4. The candidate then returns to the pre-vote. A node that is saving answers
 *    no pre-vote, so two rivals do not overlap again, however long a save
 *    takes.
 * 5. For that limited time, a candidate that stays ignores pre-votes. Quick
 *    voters would otherwise start the next term before the slow ones answer.
 *
 * An election then takes about five syncs: two at the candidate, two at the
 * voters, and one for the first entry.
 *
 * No timeout ever grows, so a quorum that returns elects as quickly as ever.
 * Only the time of requests changes, and Raft's safety does not depend on it.
 *
 * Thread: loop.
 */
#pragma once

#include <stdint.h>

#include <raft.h>

#include "cluster/raft/consensus.h"

/* The terms of a member's last answers. */
struct candidate_answers {
	uint64_t pre_vote_term; /* Only if it was granted. */
	uint64_t vote_term;
	bool has_refused; /* In vote_term. */
};

struct candidate {
	/* Set from a save until the next timeout, which shows its duration. */
	uint64_t save_began_ms;
	/* That duration, in whole half timeouts. It is 0 for a quick save. */
	unsigned save_halves;
	struct raft_request_vote request; /* The last that libraft sent. */
	unsigned waits;                   /* The timeouts since then. */
	/*
	 * In the order of the configuration. The answers are kept when a
	 * connection ends, because a very slow save can break the connection.
	 */
	struct candidate_answers answers[CONSENSUS_MEMBERS_MAX];
};

/* Notes a message from libraft. */
void candidate_on_send(struct consensus *c, const struct raft_message *m);

void candidate_on_result(struct consensus *c, uint64_t id,
			 const struct raft_request_vote_result *result);

/* Repeats the request, if this node is a candidate and lacks the answer. */
void candidate_ask_again(struct consensus *c, uint64_t id);

/* Returns whether rule 5 drops this message. */
bool candidate_ignores(const struct consensus *c, const struct raft_message *m);

/* Applies rules 1 to 4. Call it before libraft sees a timeout. */
void candidate_on_timeout(struct consensus *c, uint64_t now_ms);
