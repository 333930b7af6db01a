/* Elects a new leader when the old one's process has ended; see the header. */
#include "cluster/raft/early_election.h"

#include <sys/param.h>

#include "cluster/raft/consensus_i.h"
#include "cluster/raft/workarounds.h"

enum {
	TURNS_PER_TIMEOUT = 10,
	/*
	 * The first turn waits this part of a turn, so that the other voters
	 * can find the evidence too.
	 */
	FIRST_DELAY_DIVISOR = 5,
	/* Turns left to a rival, to finish its pre-vote and save its vote. */
	YIELDED_TURNS = 2,
	/* The turns outlast libraft's wait of up to two timeouts. */
	DURATION_TIMEOUTS = 3,
};

static uint64_t turn_length_ms(const struct consensus *c)
{
	return MAX(c->config.election_timeout_ms / TURNS_PER_TIMEOUT, 1);
}

/*
 * Returns the time that the turns before that of voter `id` take. With id 0 it
 * is the time of a whole round.
 */
static uint64_t turns_before_ms(struct consensus *c, uint64_t id)
{
	const struct raft_configuration *members = &c->raft.configuration;
	uint64_t ms = 0;

	for (unsigned i = 0; i < members->n && members->servers[i].id != id;
	     i++) {
		const struct raft_server *server = &members->servers[i];

		if (server->role == RAFT_VOTER &&
		    (server->id == c->config.id ||
		     send_find_peer(c, server->id) != NULL)) {
			ms += turn_length_ms(c);
		}
	}
	return ms;
}

void early_election_begin(struct consensus *c, uint64_t id, uint64_t now_ms)
{
	const uint64_t timeout_ms = c->config.election_timeout_ms;

	if (c->raft.state != RAFT_FOLLOWER || consensus_leader(c) != id ||
	    !consensus_has_role(c, RAFT_VOTER)) {
		return;
	}
	workaround_forget_leader(&c->raft);
	c->early = (struct early_election){
		.term = raft_current_term(&c->raft),
		.turn_ms = now_ms + turn_length_ms(c) / FIRST_DELAY_DIVISOR +
			   turns_before_ms(c, c->config.id),
		.until_ms = now_ms + DURATION_TIMEOUTS * timeout_ms,
	};
}

uint64_t early_election_update(struct consensus *c)
{
	struct early_election *early = &c->early;

	if (early->turn_ms > early->until_ms || consensus_leader(c) != 0 ||
	    early->term != raft_current_term(&c->raft)) {
		early->turn_ms = 0;
	}
	return early->turn_ms;
}

void early_election_take_turn(struct consensus *c, uint64_t now_ms)
{
	if (early_election_update(c) != 0 && c->early.turn_ms <= now_ms) {
		c->early.turn_ms = now_ms + turns_before_ms(c, 0);
		workaround_expire_election_timer(&c->raft, now_ms);
	}
	if (raft_timeout(&c->raft) <= now_ms) {
		c->early.withdrawn = false; /* A new pre-vote starts. */
	}
}

/* Returns 1, 0 or -1 if the candidate's log is newer, the same or older. */
static int compare_logs(const struct consensus *c,
			const struct raft_request_vote *request)
{
	struct consensus_view own;

	consensus_view(c, &own);
	if (request->last_log_term != own.last_term) {
		return request->last_log_term > own.last_term ? 1 : -1;
	}
	if (request->last_log_index != own.last) {
		return request->last_log_index > own.last ? 1 : -1;
	}
	return 0;
}

void early_election_on_request(struct consensus *c,
			       const struct raft_request_vote *request,
			       uint64_t now_ms)
{
	uint64_t own_ms;
	int order;

	if (early_election_update(c) == 0 || !request->pre_vote ||
	    request->term <= c->early.term) {
		return;
	}
	order = compare_logs(c, request);
	if (order < 0) {
		return;
	}
	own_ms = turns_before_ms(c, c->config.id);
	c->early.turn_ms = now_ms + YIELDED_TURNS * turn_length_ms(c) + own_ms;
	if (order > 0 || turns_before_ms(c, request->candidate_id) < own_ms) {
		c->early.withdrawn = true;
	}
}
