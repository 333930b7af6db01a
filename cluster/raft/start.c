/*
 * Starting the consensus core with what was on disk. What cannot have been
 * written together is refused: the core would believe it.
 *
 *   vote       {term, voted for}
 *   database   everything up to applied_index, and the members then
 *   log        log_first .. ; it reaches back to applied_index + 1 at least
 *
 * A lone voter takes a term of its own at each start, with its vote saved, so
 * that it never leads twice in one term (guard I).
 *
 * Thread: loop.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/raft/consensus_i.h"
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

static uint64_t last_of(const struct consensus_start *start)
{
	return start->log_first + start->log_n - 1;
}

/* Terms only grow, and configurations decode. */
static int check_log(const struct consensus *c,
		     const struct consensus_start *start)
{
	bool allow_spare = !consensus_guard_on(c, CONSENSUS_GUARD_F);
	uint64_t term = 1;
	size_t i;

	for (i = 0; i < start->log_n; i++) {
		const struct entry *entry = start->log[i];
		struct raft_configuration members;

		if (entry->index != start->log_first + i ||
		    entry->term < term) {
			return -EBADMSG;
		}
		term = entry->term;
		if (entry->type != ENTRY_CHANGE) {
			continue;
		}
		if (configuration_decode(entry->data, entry->len, allow_spare,
					 &members) != 0) {
			return -EBADMSG;
		}
		raft_configuration_close(&members);
	}
	return 0;
}

/* The database, the log and the vote fit each other. */
static int check_together(const struct consensus_start *start)
{
	const struct entry *applied;
	uint64_t first = start->log_first;
	uint64_t last = last_of(start);

	if (first == 0 || first > start->applied_index + 1 ||
	    last < start->applied_index) {
		return -EBADMSG;
	}
	if (start->applied_index == 0) {
		return start->members_index == 0 &&
				       (start->log_n == 0 ||
					start->log[0]->type == ENTRY_CHANGE)
			       ? 0
			       : -EBADMSG;
	}
	if (start->members_index == 0 ||
	    start->members_index > start->applied_index ||
	    start->applied_term == 0) {
		return -EBADMSG;
	}
	if (first <= start->applied_index) {
		applied = start->log[start->applied_index - first];
		return applied->term == start->applied_term ? 0 : -EBADMSG;
	}
	return start->log_n == 0 || start->log[0]->term >= start->applied_term
		       ? 0
		       : -EBADMSG;
}

/*
 * The vote that belongs to the log. A new cluster's first entry is written
 * before any vote.
 */
static int check_vote(const struct consensus_start *start, uint64_t *term)
{
	uint64_t log_term = start->applied_term;

	if (start->log_n > 0) {
		log_term = start->log[start->log_n - 1]->term;
	}
	*term = start->term;
	if (start->term == 0 && start->voted_for == 0 && log_term == 1 &&
	    last_of(start) == 1) {
		*term = 1;
	}
	return *term >= log_term ? 0 : -EBADMSG;
}

/* The newest members: of the log, else of the database; none of a blank node.
 */
static bool is_lone_voter(const struct consensus *c,
			  const struct consensus_start *start)
{
	const void *buf = start->members;
	size_t len = start->members_len;
	struct raft_configuration members;
	const struct raft_server *self;
	size_t i;
	bool lone;

	for (i = start->log_n; i > 0; i--) {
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
	lone = self != NULL && self->role == RAFT_VOTER &&
	       configuration_voters(&members) == 1;
	raft_configuration_close(&members);
	return lone;
}

/* The core's START. Its entries are read, not kept; terms and CHANGEs do. */
static int feed(struct consensus *c, const struct consensus_start *start,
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
	size_t i;
	int rv;

	for (i = 0; i < start->log_n; i++) {
		struct entry *entry = start->log[i];

		entries[i].term = entry->term;
		entries[i].type = (enum raft_entry_type)entry->type;
		entries[i].buf.base = entry->data;
		entries[i].buf.len = entry->len;
	}
	event.start.term = term;
	event.start.voted_for = voted_for;
	event.start.start_index = start->log_first;
	event.start.entries = start->log_n == 0 ? NULL : entries;
	event.start.n_entries = (unsigned)start->log_n;
	if (start->applied_index != 0) {
		/* Decoded once already, by consensus_new(). */
		CHECK(configuration_decode(start->members, start->members_len,
					   true, &metadata.configuration) == 0);
		event.start.metadata = &metadata;
	}
	rv = consensus_step(c, &event, NULL, NULL, NULL);
	CHECK(rv <= 0); /* Everything it could refuse was looked at before. */
	free(entries);
	return rv;
}

static int check_start(const struct consensus *c,
		       const struct consensus_start *start, uint64_t *term)
{
	bool allow_spare = !consensus_guard_on(c, CONSENSUS_GUARD_F);
	struct raft_configuration members;
	int rv;

	rv = check_log(c, start);
	if (rv == 0) {
		rv = check_together(start);
	}
	if (rv == 0) {
		rv = check_vote(start, term);
	}
	if (rv == 0 && start->applied_index != 0) {
		rv = configuration_decode(start->members, start->members_len,
					  allow_spare, &members);
		if (rv == 0) {
			raft_configuration_close(&members);
		}
	}
	return rv;
}

static int begin(struct consensus *c, const struct consensus_start *start,
		 uint64_t now_ms)
{
	const struct consensus_io *io = &c->config.io;
	uint64_t voted_for = start->voted_for;
	uint64_t term = 0;
	size_t i;
	int rv;

	rv = check_start(c, start, &term);
	if (rv != 0) {
		return rv;
	}
	/* Guard I: it will lead at once, and not in a term that was led. */
	if (is_lone_voter(c, start) &&
	    consensus_guard_on(c, CONSENSUS_GUARD_I)) {
		term++;
		voted_for = c->config.id;
	}
	if (term != start->term &&
	    io->save_vote(io->ctx, term, voted_for) != 0) {
		return -EIO;
	}
	c->applied = start->applied_index;
	c->applied_term = start->applied_term;
	c->configured = start->applied_index;
	window_init(&c->window, start->applied_index + 1);
	for (i = 0; i < start->log_n; i++) {
		if (start->log[i]->index > start->applied_index) {
			window_push(&c->window, start->log[i]);
		}
	}
	rv = feed(c, start, term, voted_for, now_ms);
	return rv == 0 ? consensus_settle(c, now_ms) : rv;
}

int consensus_new(struct consensus **out, const struct consensus_config *config,
		  const struct consensus_start *start, uint64_t now_ms)
{
	struct consensus *c = check_calloc(1, sizeof(*c));
	int rv;

	CHECK(raft_version_number() == RAFT_VERSION_NUMBER);
	c->config = *config;
	CHECK(raft_init(&c->raft, NULL, NULL, config->id, config->address) ==
	      0);
	c->raft.tracer = NULL; /* It formats messages nobody reads. */
	raft_seed(&c->raft, config->seed);
	raft_set_pre_vote(&c->raft, true);
	raft_set_election_timeout(&c->raft, config->election_timeout_ms);
	raft_set_heartbeat_timeout(&c->raft, config->heartbeat_ms);
	/* The default of 32 makes a slow line of a fast one. */
	raft_set_max_inflight_entries(&c->raft, 1000000);
	/*
	 * So often it asks again for a checkpoint that a member lacks; by
	 * itself it waits 30 seconds. The driver knows if one is under way.
	 */
	raft_set_install_snapshot_timeout(&c->raft,
					  config->election_timeout_ms);
	rv = begin(c, start, now_ms);
	if (rv != 0) {
		consensus_free(c);
		return rv;
	}
	*out = c;
	return 0;
}
