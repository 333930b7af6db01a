/*
 * Lets scenarios provoke the libraft bugs of docs/internals/libraft.md, by
 * calling a simulated node's consensus code directly. The linker's --wrap
 * routes peers_send() and consensus_receive() through this file, which
 * observes messages and records some for replay.
 */
#include <stdlib.h>
#include <string.h>

#include "cluster/net/peer.h"
#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"
#include "tests/sim/core_hooks.h"
#include "tests/sim/sim.h"

enum { RECORDED_MAX = 64 };

/* ---- Observing messages ------------------------------------------------- */

void (*core_send_cb)(uint64_t id, const struct wire_message *m,
		     struct entry *const *entries);

typeof(peers_send) __real_peers_send, __wrap_peers_send;

/* The network is too late for the checks: a frame may wait in a queue. */
bool __wrap_peers_send(struct peers *peers, uint64_t id,
		       const struct wire_message *m,
		       struct entry *const *entries)
{
	core_send_cb(id, m, entries);
	return __real_peers_send(peers, id, m, entries);
}

/* ---- Replaying messages of old connections ------------------------------ */

struct recorded {
	uint64_t to; /* Node ids; 0: the slot is free. */
	uint64_t from;
	uint64_t epoch;
	struct raft_message message;
};

static struct recorded recorded[RECORDED_MAX];

/* The linker's names. NOLINTBEGIN(readability-identifier-naming) */
int __real_consensus_receive(struct consensus *c, uint64_t peer, uint64_t epoch,
			     const struct raft_message *m,
			     struct entry *const *entries, uint64_t now_ms);
int __wrap_consensus_receive(struct consensus *c, uint64_t peer, uint64_t epoch,
			     const struct raft_message *m,
			     struct entry *const *entries, uint64_t now_ms);
/* NOLINTEND(readability-identifier-naming) */

/*
 * Only replies are recorded, because they have no pointers. Rejections are the
 * ones that can do harm.
 */
static bool should_record(const struct raft_message *m)
{
	return (m->type == RAFT_APPEND_ENTRIES_RESULT &&
		(m->append_entries_result.rejected > 0 || sim_chance(20))) ||
	       m->type == RAFT_REQUEST_VOTE_RESULT;
}

/* NOLINTNEXTLINE(readability-identifier-naming) */
int __wrap_consensus_receive(struct consensus *c, uint64_t peer, uint64_t epoch,
			     const struct raft_message *m,
			     struct entry *const *entries, uint64_t now_ms)
{
	if (should_record(m)) {
		recorded[sim_random_below(RECORDED_MAX)] = (struct recorded){
			.to = c->config.id,
			.from = peer,
			.epoch = epoch,
			.message = *m,
		};
	}
	return __real_consensus_receive(c, peer, epoch, m, entries, now_ms);
}

int core_replay(struct consensus *c, uint64_t, uint64_t now_ms)
{
	size_t at = sim_random_below(RECORDED_MAX);
	size_t i;

	for (i = 0; i < RECORDED_MAX; i++, at = (at + 1) % RECORDED_MAX) {
		struct recorded *h = &recorded[at];
		const struct consensus_peer *peer = send_find_peer(c, h->from);

		if (h->to == c->config.id && peer != NULL &&
		    peer->epoch != h->epoch) {
			h->message.server_address = "old:1";
			return __real_consensus_receive(c, h->from, h->epoch,
							&h->message, NULL,
							now_ms);
		}
	}
	return 0;
}

void core_clear_recorded(void)
{
	memset(recorded, 0, sizeof(recorded));
}

/* ---- Calls -------------------------------------------------------------- */

int core_submit_no_op(struct consensus *c, uint64_t, uint64_t now_ms)
{
	struct entry *entry = entry_new(ENTRY_BARRIER, 0);
	const int rv = consensus_submit(c, &entry, 1, now_ms);

	entry_unref(entry);
	return rv;
}

int core_swap_first(struct consensus *c, uint64_t, uint64_t now_ms)
{
	struct raft_configuration wanted =
		configuration_copy(&c->raft.configuration);
	struct raft_server *servers = wanted.servers;
	struct raft_server own;
	unsigned i = 0;

	while (i < wanted.n && servers[i].id != c->config.id) {
		i++;
	}
	if (wanted.n > 1 && i < wanted.n) {
		own = servers[i];
		servers[i] = servers[i == 0 ? 1 : 0];
		servers[i == 0 ? 1 : 0] = own;
	}
	return consensus_submit_change(c, &wanted, now_ms);
}

int core_submit_mixed_batch(struct consensus *c, uint64_t, uint64_t now_ms)
{
	struct entry *both[2];
	int rv;

	both[0] = entry_new(ENTRY_BARRIER, 0);
	both[1] = configuration_entry(&c->raft.configuration);
	rv = consensus_submit(c, both, 2, now_ms);
	entry_unref(both[0]);
	entry_unref(both[1]);
	return rv;
}

int core_make_spare(struct consensus *c, uint64_t id, uint64_t now_ms)
{
	struct raft_configuration wanted =
		configuration_copy(&c->raft.configuration);
	unsigned i;

	for (i = 0; i < wanted.n; i++) {
		if (wanted.servers[i].id == id) {
			wanted.servers[i].role = RAFT_SPARE;
		}
	}
	return consensus_submit_change(c, &wanted, now_ms);
}

int core_remove(struct consensus *c, uint64_t id, uint64_t now_ms)
{
	return consensus_remove(c, id, now_ms);
}

bool core_leads(const struct consensus *c, uint64_t *term, uint64_t *id)
{
	*term = c->raft.current_term;
	*id = c->config.id;
	return c->raft.state == RAFT_LEADER;
}

const struct raft_configuration *core_members(const struct consensus *c,
					      uint64_t *index)
{
	*index = c->raft.configuration_committed_index;
	return &c->raft.configuration_committed;
}
