/*
 * Who is a member, and who of them leads: the leader proposes a CHANGE, or
 * hands over. One member is changed at a time (guard B), by these calls alone.
 *
 * The core hands over at once, also to a voter that lacks entries: this one
 * does not stand for election then, and for a whole election timeout nobody
 * writes. So no more entries are taken in until the heir has all of them.
 *
 * Thread: loop.
 */
#include <errno.h>
#include <string.h>

#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"

int change_members(struct consensus *c, struct raft_configuration *wanted,
		   uint64_t now_ms)
{
	struct entry *entry = configuration_entry(wanted);
	int rv;

	raft_configuration_close(wanted);
	rv = consensus_submit(c, &entry, 1, now_ms);
	entry_unref(entry);
	return rv;
}

int consensus_add(struct consensus *c, uint64_t id, const char *address,
		  uint64_t now_ms)
{
	struct raft_configuration wanted;
	int rv;

	if (c->raft.state != RAFT_LEADER) {
		return -EAGAIN;
	}
	if (c->raft.configuration.n >= CONSENSUS_MEMBERS_MAX) {
		return -EMLINK;
	}
	if (address[0] == '\0' || strlen(address) >= CONSENSUS_ADDRESS_MAX) {
		return -EINVAL;
	}
	wanted = configuration_copy(&c->raft.configuration);
	rv = raft_configuration_add(&wanted, id, address, RAFT_STANDBY);
	if (rv != 0) {
		CHECK(rv != RAFT_NOMEM);
		raft_configuration_close(&wanted);
		return rv == RAFT_BADID ? -EINVAL : -EEXIST;
	}
	return change_members(c, &wanted, now_ms);
}

/* A copy of the newest configuration with another role, or without. */
static struct raft_configuration altered(const struct consensus *c, uint64_t id,
					 int role, bool keep)
{
	const struct raft_configuration *now = &c->raft.configuration;
	struct raft_configuration wanted;
	unsigned i;

	raft_configuration_init(&wanted);
	for (i = 0; i < now->n; i++) {
		const struct raft_server *server = &now->servers[i];

		if (server->id == id && !keep) {
			continue;
		}
		CHECK(raft_configuration_add(
			      &wanted, server->id, server->address,
			      server->id == id ? role : server->role) == 0);
	}
	return wanted;
}

/*
 * One that is gone or lags would hold up every commit once it votes. Under load
 * it never has all that is committed: it is near enough if it has what was
 * committed less than an election timeout ago; the change that added it, too.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section
 * 4.2.1.
 */
static bool has_caught_up(struct consensus *c, uint64_t id, uint64_t now_ms)
{
	struct peer *peer = outbox_peer(c, id);
	uint64_t commit = raft_commit_index(&c->raft);
	raft_index match;

	CHECK(raft_match_index(&c->raft, id, &match) == 0);
	if (peer == NULL || match < c->raft.configuration_committed_index) {
		return false;
	}
	if (match >= commit) {
		return true;
	}
	if (match >= peer->round_end) {
		if (peer->round_end != 0 &&
		    now_ms - peer->round_ms < c->config.election_timeout_ms) {
			return true;
		}
		peer->round_end = commit;
		peer->round_ms = now_ms;
	}
	return false;
}

int consensus_promote(struct consensus *c, uint64_t id, uint64_t now_ms)
{
	const struct raft_server *server;
	struct raft_configuration wanted;

	if (c->raft.state != RAFT_LEADER) {
		return -EAGAIN;
	}
	server = configuration_find(&c->raft.configuration, id);
	if (server == NULL) {
		return -ENOENT;
	}
	if (server->role == RAFT_VOTER) {
		return -EEXIST;
	}
	if (configuration_voters(&c->raft.configuration) >=
	    CONSENSUS_VOTERS_MAX) {
		return -EMLINK;
	}
	if (!has_caught_up(c, id, now_ms)) {
		return -EBUSY;
	}
	wanted = altered(c, id, RAFT_VOTER, true);
	return change_members(c, &wanted, now_ms);
}

int consensus_remove(struct consensus *c, uint64_t id, uint64_t now_ms)
{
	struct raft_configuration wanted;

	if (c->raft.state != RAFT_LEADER) {
		return -EAGAIN;
	}
	if (configuration_find(&c->raft.configuration, id) == NULL) {
		return -ENOENT;
	}
	if (c->raft.configuration.n == 1) {
		return -EBUSY; /* The last one cannot go. */
	}
	wanted = altered(c, id, 0, false);
	return change_members(c, &wanted, now_ms);
}

int consensus_readdress(struct consensus *c, const char *const *addresses,
			uint64_t now_ms)
{
	struct raft_configuration wanted;
	int rv;

	if (c->raft.state != RAFT_LEADER) {
		return -EAGAIN;
	}
	rv = configuration_readdress(&c->raft.configuration, addresses,
				     &wanted);
	return rv == 0 ? change_members(c, &wanted, now_ms) : rv;
}

/*
 * The voter that has most of the log, of those who are connected: the core
 * would take one that is down if nothing was written since. 0: there is none.
 */
static uint64_t best_heir(struct consensus *c)
{
	const struct raft_configuration *members = &c->raft.configuration;
	raft_index most = 0;
	raft_index match;
	uint64_t heir = 0;
	unsigned i;

	for (i = 0; i < members->n; i++) {
		uint64_t id = members->servers[i].id;

		if (id != c->config.id &&
		    members->servers[i].role == RAFT_VOTER &&
		    outbox_peer(c, id) != NULL &&
		    raft_match_index(&c->raft, id, &match) == 0 &&
		    (heir == 0 || match > most)) {
			heir = id;
			most = match;
		}
	}
	return heir;
}

int consensus_transfer(struct consensus *c, uint64_t id, uint64_t now_ms)
{
	const struct raft_server *heir;

	if (c->raft.state != RAFT_LEADER || raft_transferee(&c->raft) != 0) {
		return -EAGAIN;
	}
	id = id == 0 ? best_heir(c) : id;
	heir = configuration_find(&c->raft.configuration, id);
	if (heir == NULL || heir->role != RAFT_VOTER || id == c->config.id) {
		return -ENOENT;
	}
	c->heir = id;
	c->heir_until_ms = now_ms + c->config.election_timeout_ms;
	return consensus_settle(c, now_ms);
}

int change_leader(struct consensus *c, uint64_t now_ms)
{
	struct raft_event event = {.time = now_ms, .type = RAFT_TRANSFER};
	raft_index match = 0;
	int rv;

	if (c->heir == 0) {
		return 0;
	}
	event.transfer.server_id = c->heir;
	if (c->raft.state != RAFT_LEADER || now_ms >= c->heir_until_ms ||
	    raft_match_index(&c->raft, c->heir, &match) != 0) {
		c->heir = 0;
		return 0;
	}
	if (match < raft_last_index(&c->raft)) {
		return 0;
	}
	c->heir = 0;
	rv = consensus_step(c, &event, NULL, NULL, NULL);
	CHECK(rv <= 0); /* It is a voter still: no CHANGE was taken in. */
	return rv;
}
