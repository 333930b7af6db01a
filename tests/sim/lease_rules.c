/* Weakened forms of the lease protocol's rules; see lease_rules.h. */
#include "tests/sim/lease_rules.h"

#include "cluster/replica/rpc.h"
#include "tests/sim/machine.h"

#define WRAPPED(name) typeof(name) __real_##name, __wrap_##name

WRAPPED(lease_holder_accept);
WRAPPED(lease_leader_grant);
WRAPPED(lease_holder_covers);
WRAPPED(lease_leader_release);
WRAPPED(rpc_send);
WRAPPED(consensus_read_index);
WRAPPED(lease_holder_set_term);
WRAPPED(lease_leader_begin);

unsigned lease_rule_off;

/* Rule 1: the lease lasts from the arrival of the grant. */
void __wrap_lease_holder_accept(struct lease_holder *h, uint64_t term,
				uint64_t asked_ms, uint64_t now_ms)
{
	assert_on_loop();
	if (lease_rule_off == 1) {
		asked_ms = now_ms;
		h->asked_ms = now_ms;
	}
	__real_lease_holder_accept(h, term, asked_ms, now_ms);
}

/* Rule 2: a node that is behind gets a lease too. */
bool __wrap_lease_leader_grant(struct lease_leader *l, struct lease_owner owner,
			       uint64_t commit, uint64_t now_ms)
{
	return __real_lease_leader_grant(
		l, owner, lease_rule_off == 2 ? 0 : commit, now_ms);
}

/* Rule 3: the holder reads before it has applied what it has confirmed. */
bool __wrap_lease_holder_covers(const struct lease_holder *h, uint64_t applied,
				uint64_t now_ms)
{
	return __real_lease_holder_covers(
		h, lease_rule_off == 3 ? UINT64_MAX : applied, now_ms);
}

static bool is_connected(uint64_t id)
{
	const struct peer *peer;

	assert_on_loop();
	peer = peers_find(&machines[sim.host->number].node->peers, id);
	return peer != NULL && peer->connection != NULL;
}

/* Rules 4 and 8: the leader ignores all holders, or the disconnected ones. */
uint64_t __wrap_lease_leader_release(const struct lease_leader *l,
				     uint64_t commit, uint64_t now_ms)
{
	struct lease_leader weak = *l;

	for (unsigned i = 0; i < LEASE_RECORDS_MAX; i++) {
		struct lease_record *record = &weak.records[i];

		if (lease_rule_off == 4 ||
		    (lease_rule_off == 8 && now_ms < record->expires_ms &&
		     !is_connected(record->owner.peer))) {
			record->expires_ms = 0;
		}
	}
	return __real_lease_leader_release(&weak, commit, now_ms);
}

/* Rule 5: followers apply all that is committed. */
bool __wrap_rpc_send(void *ctx, uint64_t peer, const struct raft_message *m,
		     struct entry *const *entries)
{
	const struct replica *r = ctx;
	struct raft_message weak = *m;

	if (lease_rule_off == 5 && m->type == RAFT_APPEND_ENTRIES) {
		weak.append_entries.leader_commit =
			consensus_commit(r->consensus);
	}
	return __real_rpc_send(ctx, peer, &weak, entries);
}

/* Rule 6: a new leader answers with what it knows to be released. */
uint64_t __wrap_consensus_read_index(const struct consensus *c)
{
	return lease_rule_off == 6 ? consensus_released(c)
				   : __real_consensus_read_index(c);
}

/* Rule 7: the lease outlasts the reset of `seen`. */
void __wrap_lease_holder_set_term(struct lease_holder *h, uint64_t term)
{
	const uint64_t expires_ms = atomic_load(&h->expires_ms);

	assert_on_loop();
	__real_lease_holder_set_term(h, term);
	if (lease_rule_off == 7) {
		atomic_store(&h->expires_ms, expires_ms);
	}
}

/* Rule 9: a new leader does not wait. */
void __wrap_lease_leader_begin(struct lease_leader *l, uint64_t term,
			       bool may_have_holders, uint64_t now_ms)
{
	__real_lease_leader_begin(
		l, term, may_have_holders && lease_rule_off != 9, now_ms);
}
