/* The checks of read_checks.h. They draw no random numbers. */
#include "tests/sim/read_checks.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/raft/consensus_i.h"
#include "tests/sim/invariants.h"

/* Of each host. The answer to an older request is not checked. */
enum { REQUESTS_MAX = 256 };

/* A READ_REQUEST, a LEASE_REQUEST, or the PING of a leader's own round. */
struct request {
	uint64_t id;
	uint64_t sent_us;
	uint64_t term;   /* The sender's. */
	uint64_t due;    /* The lowest index that is no stale answer. */
	unsigned voters; /* At a PING; otherwise 0. */
};

static struct {
	bool has_lease_mark;  /* A node has applied COMMAND_USE_LEASES. */
	uint64_t leader_term; /* The newest term that has had a leader. */
	uint64_t pong_us[SIM_HOSTS_MAX][SIM_HOSTS_MAX]; /* [from][to] */
	struct request requests[SIM_HOSTS_MAX][REQUESTS_MAX];
} seen;

static uint64_t shown_by(const struct replica *r)
{
	const struct consensus *c = r->consensus;
	const uint64_t released = consensus_released(c);

	return c->pair_term == consensus_term(c) ? MAX(released, c->pair_index)
						 : released;
}

/* Returns the highest index that a node other than `id` can show. */
static uint64_t shown_by_others(uint64_t id)
{
	uint64_t index = 0;

	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		const struct replica *r = machine_replica(&machines[i]);

		if (r != NULL && machines[i].id != id) {
			index = MAX(index, shown_by(r));
		}
	}
	return index;
}

/* ---- Requests and answers ----------------------------------------------- */

static struct request *slot_of(const struct machine *m, uint64_t id)
{
	return &seen.requests[m->host->number][id % REQUESTS_MAX];
}

static struct request *note_request(const struct machine *m, uint64_t id)
{
	const uint64_t applied = invariants_applied_index();
	struct request *request = slot_of(m, id);

	if (request->id == id) {
		return request;
	}
	*request = (struct request){
		.id = id, .sent_us = sim.now_us, .term = m->host->vote_term};
	if (store_applied_index(machine_replica(m)->store) < applied) {
		request->due = applied;
	}
	return request;
}

/* Returns the leader, and the hosts that sent it a PONG after the request. */
static unsigned confirmers(const struct machine *leader,
			   const struct request *request)
{
	unsigned hosts = machine_bit(leader);

	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		if (seen.pong_us[i][leader->host->number] >= request->sent_us) {
			hosts |= 1U << i;
		}
	}
	return hosts;
}

/* Check 1, for a leader's own reads. lease_reads.h checks their index. */
void read_checks_barrier(const struct machine *m,
			 const struct read_barrier *barrier)
{
	const struct request *request = slot_of(m, barrier->round);
	const int confirmed = __builtin_popcount(confirmers(m, request));

	if (barrier->index != 0 && request->id == barrier->round) {
		machine_require(m, (unsigned)confirmed > request->voters / 2,
				"reads, but cannot know that it still leads");
	}
}

/* Checks 1 and 2. A request confirms the leader unless its term is newer. */
static void check_answer(const struct machine *leader,
			 const struct machine *reader, uint64_t id,
			 uint64_t index)
{
	const struct request *request = slot_of(reader, id);
	unsigned confirmed = confirmers(leader, request);

	if (request->id != id) {
		return;
	}
	if (request->term <= leader->host->vote_term) {
		confirmed |= machine_bit(reader);
	}
	machine_require(leader, machine_has_quorum(leader, confirmed),
			"answers, but cannot know that it still leads");
	machine_require(leader, index >= request->due,
			"answers with a stale index");
}

void read_checks_message(const struct machine *from, const struct machine *to,
			 const struct wire_message *message)
{
	switch (message->type) {
	case WIRE_READ_REQUEST:
		note_request(from, message->read_request.id);
		break;
	case WIRE_LEASE_REQUEST:
		note_request(from, message->lease.asked_ms);
		break;
	case WIRE_READ_ANSWER:
		check_answer(from, to, message->read.id, message->read.index);
		break;
	case WIRE_LEASE_GRANT:
		check_answer(from, to, message->lease.asked_ms, UINT64_MAX);
		break;
	case WIRE_PING:
		note_request(from, message->ping.id)->voters =
			machine_replica(from)->read_index.n_voters;
		break;
	case WIRE_PONG:
		machine_require(from,
				from->host->vote_term <= message->ping.term,
				"confirms a term that it has left");
		seen.pong_us[from->host->number][to->host->number] = sim.now_us;
		break;
	default:
		break;
	}
}

/* ---- States ------------------------------------------------------------- */

/*
 * Check 2. Reads wait for an open announcement, except for those of the
 * partner. So only the partner may be ahead, or a node that was repaired from
 * its database.
 */
static void check_read_index(const struct machine *m, const struct replica *r)
{
	const uint64_t index = consensus_read_index(r->consensus);
	const uint64_t partner = r->read_index.partner_id;
	const uint64_t covered =
		partner == 0 ? index : MAX(index, r->pair.open_index);

	machine_require(m,
			covered >= shown_by_others(0) &&
				covered >= invariants_applied_index(),
			"leads, but a node can show more than its read index");
	for (unsigned i = 0; partner != 0 && i < SIM_HOSTS_MAX; i++) {
		const struct replica *other = machine_replica(&machines[i]);

		if (other != NULL && machines[i].id != partner) {
			machine_require(
				&machines[i],
				shown_by(other) <=
					MAX(index, other->datadir->base_index),
				"is ahead of the leader, but not its partner");
		}
	}
}

/* Checks 3 and 4. */
static void check_local_reads(const struct machine *m, const struct replica *r)
{
	const struct lease_holder *holder = &r->lease.holder;
	const uint64_t applied = store_applied_index(r->store);

	if (read_index_is_linearizable(&r->read_index)) {
		machine_require(m, applied >= shown_by_others(m->id),
				"reads alone, but another node can show more");
	} else if (holder->expires_ms != 0 &&
		   sim_host_ms(m->host) < holder->expires_ms) {
		machine_require(
			m, MAX(holder->seen, applied) >= shown_by_others(m->id),
			"has a lease, but another node can show more");
		machine_require(
			m, seen.has_lease_mark,
			"has a lease that a new leader may not wait for");
	}
}

void read_checks_step(const struct machine *m)
{
	const struct replica *own = machine_replica(m);

	seen.has_lease_mark |= store_uses_leases(own->store);
	if (own->consensus->raft.state == RAFT_LEADER) {
		seen.leader_term = MAX(seen.leader_term, m->host->vote_term);
	}
	for (unsigned i = 0; i < SIM_HOSTS_MAX; i++) {
		const struct replica *r = machine_replica(&machines[i]);

		if (r == NULL || !machine_is_up(&machines[i])) {
			continue;
		}
		check_local_reads(&machines[i], r);
		if (r->read_index.leader.role == READ_INDEX_LEADER &&
		    r->read_index.leader.term == seen.leader_term) {
			check_read_index(&machines[i], r);
		}
	}
}

void read_checks_init(void)
{
	memset(&seen, 0, sizeof(seen));
}
