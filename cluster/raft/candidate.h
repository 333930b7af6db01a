/*
 * Lets elections end on slow disks.
 *
 * A candidate saves its vote, and then each voter saves its own. If that
 * outlasts the timeout, libraft starts the next term before the votes arrive,
 * and no election ever ends. These rules replace that:
 *
 * 1. A node's timer starts again once it has saved its term and vote.
 * 2. A candidate stays in its term until a voter refuses it. At each timeout,
 *    and on each new connection, it asks those again that have not answered.
 * 3. A refused candidate still waits, for a limited time, for the voters that
 *    have granted its pre-vote. They are alive, and their votes may yet elect
 *    it or its rival. A silent leader is not among them, and delays nothing.
 * 4. The candidate then returns to the pre-vote. A node that is saving answers
 *    none, so two rivals do not overlap again, however long a save takes.
 * 5. For that limited time, a candidate that stays ignores pre-votes. Quick
 *    voters would otherwise start the next term before the slow ones answer.
 *
 * No timeout ever grows, so a quorum that returns elects as quickly as ever.
 * Only the time of requests changes, and Raft's safety does not depend on it.
 *
 * Thread: loop.
 */
#pragma once

#include <stdbool.h>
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
	/* The vote was saved, and only the next timeout tells the time. */
	bool has_saved;
	struct raft_request_vote request; /* The last one of libraft. */
	unsigned waits;                   /* The timeouts since then. */
	/*
	 * In the order of the configuration. They outlast a connection, because
	 * a very slow save breaks that.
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
