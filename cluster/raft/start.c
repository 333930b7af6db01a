/*
 * Starts libraft from the node's durable state, which has three parts:
 *
 *    vote       the term, and the candidate voted for in it
 *    database   the state and the configuration as of applied_index
 *    log        entries from log_first, which is at most applied_index + 1
 *
 * libraft trusts its input, so the parts are first checked against each other.
 * A mismatch means that one of them is corrupt or was replaced, and the start
 * fails.
 */
#include <errno.h>
#include <stdlib.h>

#include "cluster/raft/consensus_i.h"
#include "cluster/raft/workarounds.h"
#include "store/base/check.h"

struct entry *consensus_bootstrap_entry(uint64_t id, const char *address)
{
	struct raft_configuration members;
	struct entry *entry;

	raft_configuration_init(&members);
	CHECK(raft_configuration_add(&members, id, address, RAFT_VOTER) == 0);
	entry = configuration_entry(&members);
	raft_configuration_close(&members);
	entry->index = 1;
	entry->term = 1;
	return entry;
}

static uint64_t last_index(const struct consensus_start *start)
{
	return start->log_first + start->log_n - 1;
}

/*
 * Returns whether indexes are consecutive, terms never decrease, and every
 * configuration decodes.
 */
static bool is_log_valid(const struct consensus *c,
			 const struct consensus_start *start)
{
	uint64_t term = 1;

	for (size_t i = 0; i < start->log_n; i++) {
		const struct entry *entry = start->log[i];

		if (entry->index != start->log_first + i ||
		    entry->term < term) {
			return false;
		}
		term = entry->term;
		if (entry->type == ENTRY_CHANGE &&
		    !consensus_is_configuration(c, entry->data, entry->len)) {
			return false;
		}
	}
	return true;
}

/* Returns whether the log continues from the state of the database. */
static bool is_database_valid(const struct consensus *c,
			      const struct consensus_start *start)
{
	uint64_t applied = start->applied_index;
	uint64_t first = start->log_first;

	if (first == 0 || first > applied + 1 || last_index(start) < applied) {
		return false;
	}
	if (applied == 0) {
		return start->members_index == 0 &&
		       (start->log_n == 0 ||
			start->log[0]->type == ENTRY_CHANGE);
	}
	if (start->members_index == 0 || start->members_index > applied ||
	    start->applied_term == 0 ||
	    !consensus_is_configuration(c, start->members,
					start->members_len)) {
		return false;
	}
	if (first <= applied) {
		return start->log[applied - first]->term == start->applied_term;
	}
	return start->log_n == 0 || start->log[0]->term >= start->applied_term;
}

/*
 * Returns whether the saved term is at least that of the log, and sets *term to
 * the term to start in. A new cluster has its first entry but no saved term
 * yet.
 */
static bool is_vote_valid(const struct consensus_start *start, uint64_t *term)
{
	uint64_t log_term = start->applied_term;

	if (start->log_n > 0) {
		log_term = start->log[start->log_n - 1]->term;
	}
	*term = start->term;
	if (start->term == 0 && start->voted_for == 0 && log_term == 1 &&
	    last_index(start) == 1) {
		*term = 1;
	}
	return *term >= log_term;
}

/*
 * Returns whether this node is the only voter of the newest configuration,
 * which is the last CHANGE in the log or else that of the database. An
 * uninitialised node has no configuration.
 */
static bool is_sole_voter(const struct consensus *c,
			  const struct consensus_start *start)
{
	const void *buf = start->members;
	size_t len = start->members_len;
	struct raft_configuration members;
	const struct raft_server *self;
	bool sole;

	for (size_t i = start->log_n; i > 0; i--) {
		const struct entry *entry = start->log[i - 1];

		if (entry->type == ENTRY_CHANGE &&
		    entry->index > start->members_index) {
			buf = entry->data;
			len = entry->len;
			break;
		}
	}
	if (buf == NULL ||
	    configuration_decode(buf, len, true, &members) != 0) {
		return false;
	}
	self = configuration_find(&members, c->config.id);
	sole = self != NULL && self->role == RAFT_VOTER &&
	       configuration_voters(&members) == 1;
	raft_configuration_close(&members);
	return sole;
}

/*
 * Passes RAFT_START to libraft. It reads the terms and configurations of the
 * entries and keeps no pointer to them.
 */
static int step_start(struct consensus *c, const struct consensus_start *start,
		      uint64_t term, uint64_t voted_for, uint64_t now_ms)
{
	struct raft_event event = {.time = now_ms, .type = RAFT_START};
	struct raft_snapshot_metadata metadata = {
		.index = start->applied_index,
		.term = start->applied_term,
		.configuration_index = start->members_index,
	};
	struct raft_entry *entries =
		check_calloc(start->log_n, sizeof(*entries));
	int rv;

	for (size_t i = 0; i < start->log_n; i++) {
		entries[i] = consensus_raft_entry(start->log[i], NULL);
	}
	event.start.term = term;
	event.start.voted_for = voted_for;
	event.start.start_index = start->log_first;
	event.start.entries = start->log_n == 0 ? NULL : entries;
	event.start.n_entries = (unsigned)start->log_n;
	if (start->applied_index != 0) {
		/* is_database_valid() has checked it. */
		CHECK(configuration_decode(start->members, start->members_len,
					   true, &metadata.configuration) == 0);
		event.start.metadata = &metadata;
	}
	rv = consensus_step(c, &event, NULL, NULL, NULL);
	CHECK(rv <= 0); /* load_state() has ruled out libraft's errors. */
	free(entries);
	return rv;
}

static int load_state(struct consensus *c, const struct consensus_start *start,
		      uint64_t now_ms)
{
	const struct consensus_io *io = &c->config.io;
	uint64_t voted_for = start->voted_for;
	uint64_t term = 0;
	int rv;

	if (!is_log_valid(c, start) || !is_database_valid(c, start) ||
	    !is_vote_valid(start, &term)) {
		return -EBADMSG;
	}
	/* A sole voter leads at once, and must not lead a term twice. */
	if (is_sole_voter(c, start) &&
	    consensus_guard_on(c, GUARD_NEW_TERM_AT_START)) {
		term++;
		voted_for = c->config.id;
	}
	if (term != start->term &&
	    io->save_vote(io->ctx, term, voted_for) != 0) {
		return -EIO;
	}
	c->applied = start->applied_index;
	c->applied_term = start->applied_term;
	/* Entry 1 is the first configuration, which libraft commits at once. */
	c->released = start->applied_index == 0 ? 1 : start->applied_index;
	c->configured = start->applied_index;
	entry_cache_init(&c->cache, start->applied_index + 1);
	for (size_t i = 0; i < start->log_n; i++) {
		if (start->log[i]->index > start->applied_index) {
			entry_cache_push(&c->cache, start->log[i]);
		}
	}
	rv = step_start(c, start, term, voted_for, now_ms);
	return rv == 0 ? consensus_settle(c, now_ms) : rv;
}

int consensus_new(struct consensus **out, const struct consensus_config *config,
		  const struct consensus_start *start, uint64_t now_ms)
{
	struct consensus *c = check_calloc(1, sizeof(*c));
	int rv;

	c->config = *config;
	CHECK(raft_init(&c->raft, NULL, NULL, config->id, config->address) ==
	      0);
	workaround_disable_tracer(&c->raft);
	raft_seed(&c->raft, config->seed);
	raft_set_pre_vote(&c->raft, true);
	raft_set_election_timeout(&c->raft, config->election_timeout_ms);
	raft_set_heartbeat_timeout(&c->raft, config->heartbeat_ms);
	/* The default of 32 limits throughput; send.c bounds the queues. */
	raft_set_max_inflight_entries(&c->raft, 1000000);
	/*
	 * io.snapshot_needed is repeated at this interval, by default 30
	 * seconds. A repeat is ignored while a transfer is in progress.
	 */
	raft_set_install_snapshot_timeout(&c->raft,
					  config->election_timeout_ms);
	rv = load_state(c, start, now_ms);
	if (rv != 0) {
		consensus_free(c);
		return rv;
	}
	*out = c;
	return 0;
}
