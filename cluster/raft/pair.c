/*
 * Lets a follower commit the entries that both it and the leader have stored.
 * cluster/replica/pair_commit.h numbers the rules, and shows why they are safe.
 */
#include <sys/param.h>

#include "cluster/raft/consensus_i.h"
#include "cluster/raft/workarounds.h"

enum { PAIR_VOTERS_MAX = 3 };

/*
 * Rules 2 and 3 of pair_commit.h. The leader itself is always a voter
 * (GUARD_NO_SELF_REMOVAL).
 */
static bool is_quorum_with(const struct consensus *c, uint64_t id)
{
	const struct raft_configuration *members = &c->raft.configuration;
	const struct raft_server *server = configuration_find(members, id);

	return consensus_is_established(c) &&
	       c->raft.configuration_uncommitted_index == 0 &&
	       configuration_voters(members) <= PAIR_VOTERS_MAX &&
	       server != NULL && server->role == RAFT_VOTER;
}

uint64_t consensus_pair_index(struct consensus *c, uint64_t id)
{
	const struct consensus_peer *peer = send_find_peer(c, id);
	const uint64_t index = c->raft.last_stored; /* pair_commit.h, rule 1. */

	/*
	 * An announcement is of no use to a peer that lags. If newer entries
	 * have been sent already, the leader is busy, and an announcement would
	 * only add to the load.
	 */
	if (peer == NULL || peer->sent_last_index != index ||
	    index <= consensus_released(c)) {
		return 0;
	}
	return is_quorum_with(c, id) ? index : 0;
}

int consensus_pair_accept(struct consensus *c, uint64_t term, uint64_t index,
			  uint64_t now_ms)
{
	c->pair_term = term;
	c->pair_index = index;
	return consensus_settle(c, now_ms);
}

uint64_t consensus_pair_forget(struct consensus *c)
{
	c->pair_index = 0;
	return c->raft.last_stored;
}

/* Implements rules 4 and 5 of pair_commit.h. */
void pair_advance(struct consensus *c)
{
	const uint64_t index = MIN(c->pair_index, c->raft.last_stored);
	const struct entry *entry = entry_cache_get(&c->cache, index);

	if (c->raft.state == RAFT_FOLLOWER &&
	    raft_current_term(&c->raft) == c->pair_term && entry != NULL &&
	    entry->term == c->pair_term) {
		workaround_raise_commit(&c->raft, index);
		c->released = MAX(c->released, index);
	}
}
