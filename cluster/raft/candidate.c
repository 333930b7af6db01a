/* Lets elections end on slow disks; see candidate.h. */
#include "cluster/raft/candidate.h"

#include "cluster/raft/consensus_i.h"
#include "cluster/raft/workarounds.h"

/*
 * Limits the waits of candidate.h's rules 3 and 5, since a voter may die just
 * after its pre-vote.
 */
enum { WAITS_MAX = 16 };

void candidate_on_send(struct consensus *c, const struct raft_message *m)
{
	if (m->type == RAFT_REQUEST_VOTE) {
		c->candidate.request = m->request_vote;
		c->candidate.waits = 0;
	}
}

/* Returns NULL unless `id` is a voter. */
static struct candidate_answers *answers_of(struct consensus *c, uint64_t id)
{
	const struct raft_configuration *members = &c->raft.configuration;
	const struct raft_server *server = configuration_find(members, id);

	if (server == NULL || server->role != RAFT_VOTER) {
		return NULL;
	}
	return &c->candidate.answers[server - members->servers];
}

void candidate_on_result(struct consensus *c, uint64_t id,
			 const struct raft_request_vote_result *result)
{
	struct candidate_answers *answers = answers_of(c, id);

	if (answers == NULL) {
		return;
	}
	if (!result->pre_vote) {
		answers->vote_term = result->term;
		answers->has_refused = !result->vote_granted;
	} else if (result->vote_granted) {
		answers->pre_vote_term = result->term;
	}
}

static bool collects_votes(const struct consensus *c)
{
	return c->failed == 0 && c->raft.state == RAFT_CANDIDATE &&
	       !c->raft.candidate_state.in_pre_vote;
}

void candidate_ask_again(struct consensus *c, uint64_t id)
{
	const struct candidate_answers *answers = answers_of(c, id);
	const struct raft_message m = {.type = RAFT_REQUEST_VOTE,
				       .server_id = id,
				       .request_vote = c->candidate.request};

	if (collects_votes(c) && answers != NULL &&
	    answers->vote_term != consensus_term(c)) {
		send_message(c, &m);
	}
}

/* Implements rules 2 and 3 of candidate.h. */
static bool stays_in_term(const struct consensus *c)
{
	const uint64_t term = consensus_term(c);
	unsigned answered = 1;
	bool is_refused = false;
	bool awaits_vote = false;

	for (unsigned i = 0; i < c->raft.configuration.n; i++) {
		const struct candidate_answers *a = &c->candidate.answers[i];

		if (a->vote_term == term) {
			answered++;
			is_refused |= a->has_refused;
		} else {
			awaits_vote |= a->pre_vote_term == term;
		}
	}
	if (c->candidate.waits >= c->candidate.save_halves &&
	    answered > configuration_voters(&c->raft.configuration) / 2) {
		awaits_vote = false;
	}
	return !is_refused || (awaits_vote && c->candidate.waits < WAITS_MAX);
}

bool candidate_ignores(const struct consensus *c, const struct raft_message *m)
{
	return m->type == RAFT_REQUEST_VOTE && m->request_vote.pre_vote &&
	       collects_votes(c) && c->candidate.waits < WAITS_MAX &&
	       stays_in_term(c);
}

static void stay_or_start_over(struct consensus *c, uint64_t now_ms)
{
	const struct raft_configuration *members = &c->raft.configuration;

	if (!stays_in_term(c)) {
		workaround_return_to_pre_vote(&c->raft);
		return;
	}
	c->may_disrupt = false;
	c->candidate.waits++;
	workaround_restart_election_timer(&c->raft, now_ms);
	for (unsigned i = 0; i < members->n; i++) {
		candidate_ask_again(c, members->servers[i].id);
	}
}

void candidate_on_timeout(struct consensus *c, uint64_t now_ms)
{
	struct candidate *candidate = &c->candidate;

	if (candidate->save_began_ms != 0) {
		candidate->save_halves =
			(unsigned)(2 * (now_ms - candidate->save_began_ms) /
				   c->config.election_timeout_ms);
		candidate->save_began_ms = 0;
		if (candidate->save_halves > 0 &&
		    c->raft.state != RAFT_LEADER) {
			workaround_restart_election_timer(&c->raft, now_ms);
		}
	}
	if (collects_votes(c) && raft_timeout(&c->raft) <= now_ms) {
		stay_or_start_over(c, now_ms);
	}
}
