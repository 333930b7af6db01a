/*
 * Agreement: one event in, and everything that follows from it.
 *
 *   consensus_submit() _persisted() _timeout() ... _receive() (receive.c)
 *        |
 *   consensus_step()       raft_step(), then in this order: the vote on disk,
 *        |                 entries to the log, messages out
 *   consensus_settle()     until nothing follows any more: the first entry of
 *                          a new leader, committed CHANGEs back to the core,
 *                          commits up to what is durable here; then the timer
 *
 * libraft's own asserts are compiled out in Debian's build: what they would
 * catch is caught here, before the call.
 *
 * Memory: running out of it ends the process. A vote that cannot be saved ends
 * this object: every later call is -EIO.
 *
 * Thread: loop.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"

_Static_assert(RAFT_VERSION_NUMBER == 2201,
	       "libraft must be 0.22.1: others own the memory differently");

/* ---- What one step of the core asks for ------------------------------ */

static int save_vote(struct consensus *c, const struct raft_update *update)
{
	const struct consensus_io *io = &c->config.io;
	unsigned flags = (RAFT_UPDATE_CURRENT_TERM) | (RAFT_UPDATE_VOTED_FOR);

	if ((update->flags & flags) == 0) {
		return 0;
	}
	if (io->save_vote(io->ctx, raft_current_term(&c->raft),
			  raft_voted_for(&c->raft)) != 0) {
		c->failed = -EIO;
	}
	return c->failed;
}

/* Remembers an append until the log has made it durable. */
static void note_appended(struct consensus *c, uint64_t job, uint64_t first,
			  uint64_t last)
{
	unsigned i;

	/* What it replaced will not become durable as it was. */
	for (i = 0; i < c->appended_n; i++) {
		if (c->appended[i].last >= first) {
			c->appended[i].last = first - 1;
		}
	}
	if (c->appended_n == c->appended_size) {
		c->appended_size = c->appended_size * 2 + 16;
		c->appended = check_realloc(
			c->appended, c->appended_size * sizeof(*c->appended));
	}
	c->appended[c->appended_n++] = (struct appended){job, last};
}

static void append(struct consensus *c, uint64_t index,
		   struct entry *const *entries, size_t n)
{
	const struct consensus_io *io = &c->config.io;
	uint64_t job;
	size_t i;

	if (index <= window_last(&c->window)) {
		window_truncate(&c->window, index);
	}
	for (i = 0; i < n; i++) {
		window_push(&c->window, entries[i]);
	}
	job = io->append(io->ctx, entries, n);
	note_appended(c, job, index, index + n - 1);
}

/* The core wrote an entry of its own, on becoming the leader. */
static void append_barrier(struct consensus *c, uint64_t index)
{
	struct entry *entry = entry_new(ENTRY_BARRIER, 0);

	entry->index = index;
	entry->term = raft_current_term(&c->raft);
	raft_free(c->raft.barrier.buf.base);
	c->barrier_index = index;
	append(c, index, &entry, 1);
	entry_unref(entry);
}

static void take_entries(struct consensus *c, const struct raft_update *update,
			 bool *took)
{
	const struct raft_entry *batch = update->entries.batch;

	if ((update->flags & (RAFT_UPDATE_ENTRIES)) == 0) {
		return;
	}
	if (batch == &c->raft.barrier) {
		append_barrier(c, update->entries.index);
		return;
	}
	/* They are the last of those that came: the core skips what it has. */
	CHECK(c->incoming != NULL && batch >= c->incoming_raft);
	append(c, update->entries.index,
	       c->incoming + (batch - c->incoming_raft), update->entries.n);
	*took = true;
}

/* Nothing more is done; but what the core gave away is freed. */
static void discard_entries(struct consensus *c,
			    const struct raft_update *update, bool *took)
{
	if ((update->flags & (RAFT_UPDATE_ENTRIES)) == 0) {
		return;
	}
	if (update->entries.batch == &c->raft.barrier) {
		raft_free(c->raft.barrier.buf.base);
	} else {
		*took = true;
	}
}

int consensus_step(struct consensus *c, struct raft_event *event,
		   struct entry *const *entries,
		   struct raft_entry *raft_entries, bool *took)
{
	struct raft_update update;
	bool ignored;
	unsigned i;
	int rv;

	if (c->failed != 0) {
		return c->failed;
	}
	took = took == NULL ? &ignored : took;
	*took = false;
	event->capacity = 0; /* Full disks are watched elsewhere. */
	c->incoming = entries;
	c->incoming_raft = raft_entries;
	memset(&update, 0, sizeof(update));
	rv = raft_step(&c->raft, event, &update);
	CHECK(rv != RAFT_NOMEM);
	/* A message that is refused may have brought a newer term all the same.
	 */
	if (save_vote(c, &update) != 0) {
		discard_entries(c, &update, took);
		return c->failed;
	}
	if (rv != 0) {
		return rv;
	}
	take_entries(c, &update, took);
	for (i = 0; i < update.messages.n; i++) {
		outbox_send(c, &update.messages.batch[i]);
	}
	return 0;
}

/* ---- What follows ----------------------------------------------------- */

static int submit(struct consensus *c, struct entry *const *entries, size_t n,
		  uint64_t now_ms)
{
	struct raft_event event = {.time = now_ms, .type = RAFT_SUBMIT};
	struct raft_entry *raft_entries =
		check_calloc(n, sizeof(*raft_entries));
	uint64_t last = raft_last_index(&c->raft);
	size_t i;
	int rv;

	for (i = 0; i < n; i++) {
		entries[i]->index = last + 1 + i;
		entries[i]->term = raft_current_term(&c->raft);
		raft_entries[i] = (struct raft_entry){
			.term = entries[i]->term,
			.type = (enum raft_entry_type)entries[i]->type,
			.buf = {entries[i]->data, entries[i]->len},
			.batch = entries[i], /* Not NULL; not looked into. */
		};
	}
	event.submit.entries = raft_entries;
	event.submit.n = (unsigned)n;
	rv = consensus_step(c, &event, entries, raft_entries, NULL);
	free(raft_entries);
	switch (rv) {
	case 0:
		return 0;
	case RAFT_CANTCHANGE:
		return -EBUSY;
	case RAFT_NOTLEADER:
		return -EAGAIN;
	default:
		CHECK(rv < 0);
		return rv;
	}
}

/* Guard A: a leader's term begins with an entry of its own. */
static int begin_term(struct consensus *c, uint64_t now_ms)
{
	struct entry *entry;
	int rv = 0;

	c->own_term = raft_current_term(&c->raft);
	c->own_index = c->barrier_index;
	if (c->own_index == 0) {
		entry = entry_new(ENTRY_BARRIER, 0);
		rv = submit(c, &entry, 1, now_ms);
		c->own_index = entry->index;
		entry_unref(entry);
	}
	return rv == -EIO ? rv : 0;
}

int consensus_configure(struct consensus *c, const struct entry *entry,
			uint64_t now_ms)
{
	struct raft_event event = {.time = now_ms, .type = RAFT_CONFIGURATION};

	event.configuration.index = entry->index;
	/* It was checked before it came into the log. */
	CHECK(configuration_decode(entry->data, entry->len, true,
				   &event.configuration.conf) == 0);
	return consensus_step(c, &event, NULL, NULL, NULL);
}

static int follow_commits(struct consensus *c, uint64_t now_ms)
{
	const struct consensus_io *io = &c->config.io;
	uint64_t commit = raft_commit_index(&c->raft);
	struct entry *entry;
	uint64_t end;
	int rv = 0;

	while (rv == 0 && c->configured < commit) {
		entry = window_get(&c->window, ++c->configured);
		CHECK(entry != NULL);
		if (entry->type == ENTRY_CHANGE) {
			rv = consensus_configure(c, entry, now_ms);
		}
	}
	end = commit < c->raft.last_stored ? commit : c->raft.last_stored;
	while (rv == 0 && c->applied < end) {
		entry = window_get(&c->window, ++c->applied);
		CHECK(entry != NULL);
		c->applied_term = entry->term;
		io->commit(io->ctx, entry);
	}
	return rv;
}

static bool is_alone(const struct consensus *c)
{
	return c->raft.configuration.n == 1 &&
	       c->raft.configuration.servers[0].id == c->config.id;
}

int *consensus_own_role(struct consensus *c)
{
	unsigned i;

	for (i = 0; i < c->raft.configuration.n; i++) {
		if (c->raft.configuration.servers[i].id == c->config.id) {
			return &c->raft.configuration.servers[i].role;
		}
	}
	return NULL;
}

static bool is_established(const struct consensus *c)
{
	return c->raft.state == RAFT_LEADER &&
	       c->own_term == raft_current_term(&c->raft) &&
	       raft_commit_index(&c->raft) >= c->own_index;
}

static uint64_t leader_hint(const struct consensus *c)
{
	raft_id id;
	const char *address;

	raft_leader((struct raft *)&c->raft, &id, &address);
	return id;
}

static void arm(struct consensus *c, uint64_t now_ms)
{
	const struct consensus_io *io = &c->config.io;
	uint64_t at_ms = raft_timeout(&c->raft);

	/* Guard F: never a timer that is due already. */
	if (at_ms <= now_ms && consensus_guard_on(c, CONSENSUS_GUARD_F)) {
		at_ms = now_ms + 1;
	}
	if (at_ms != c->armed_at_ms) {
		c->armed_at_ms = at_ms;
		io->arm(io->ctx, at_ms);
	}
}

static uint64_t configuration_index(const struct consensus *c)
{
	return c->raft.configuration_uncommitted_index != 0
		       ? c->raft.configuration_uncommitted_index
		       : c->raft.configuration_committed_index;
}

static void tell_changes(struct consensus *c)
{
	const struct consensus_io *io = &c->config.io;
	uint64_t leader = leader_hint(c);
	bool established = is_established(c);

	if (c->told_state == c->raft.state &&
	    c->told_term == raft_current_term(&c->raft) &&
	    c->told_leader == leader && c->told_established == established &&
	    c->told_configuration == configuration_index(c)) {
		return;
	}
	c->told_state = c->raft.state;
	c->told_term = raft_current_term(&c->raft);
	c->told_leader = leader;
	c->told_established = established;
	c->told_configuration = configuration_index(c);
	io->changed(io->ctx);
}

int consensus_settle(struct consensus *c, uint64_t now_ms)
{
	size_t keep = is_alone(c) ? 0 : CONSENSUS_WINDOW_BYTES;
	int rv = c->failed;

	while (rv == 0) {
		if (c->raft.state == RAFT_LEADER &&
		    c->own_term != raft_current_term(&c->raft)) {
			rv = begin_term(c, now_ms);
		} else if (c->applied < raft_commit_index(&c->raft) &&
			   (c->configured < raft_commit_index(&c->raft) ||
			    c->applied < c->raft.last_stored)) {
			rv = follow_commits(c, now_ms);
		} else {
			break;
		}
	}
	c->barrier_index = 0;
	if (rv == 0) {
		rv = change_leader(c, now_ms);
	}
	window_trim(&c->window, c->applied, keep);
	if (rv == 0) {
		arm(c, now_ms);
		tell_changes(c);
	}
	return rv;
}

/* ---- Events ----------------------------------------------------------- */

/* Guards B, E and G: what may stand in a SUBMIT. */
static int check_change(struct consensus *c, const struct entry *entry,
			size_t n)
{
	struct raft_configuration wanted;
	int rv;

	if (n > 1) {
		return consensus_guard_on(c, CONSENSUS_GUARD_E) ? -EINVAL : 0;
	}
	if (configuration_decode(entry->data, entry->len,
				 !consensus_guard_on(c, CONSENSUS_GUARD_F),
				 &wanted) != 0) {
		return -EINVAL;
	}
	rv = 0;
	if (consensus_guard_on(c, CONSENSUS_GUARD_B) &&
	    !configuration_is_single_step(&c->raft.configuration, &wanted)) {
		rv = -EINVAL;
	} else if (consensus_guard_on(c, CONSENSUS_GUARD_A) &&
		   !is_established(c)) {
		rv = -EBUSY;
	} else if (consensus_guard_on(c, CONSENSUS_GUARD_G)) {
		const struct raft_server *self =
			configuration_find(&wanted, c->config.id);

		rv = self != NULL && self->role == RAFT_VOTER ? 0 : -EBUSY;
	}
	raft_configuration_close(&wanted);
	return rv;
}

int consensus_submit(struct consensus *c, struct entry *const *entries,
		     size_t n, uint64_t now_ms)
{
	size_t i;
	int rv;

	CHECK(n > 0);
	if (c->failed != 0) {
		return c->failed;
	}
	if (c->raft.state != RAFT_LEADER || c->heir != 0 ||
	    raft_transferee(&c->raft) != 0) {
		return -EAGAIN;
	}
	for (i = 0; i < n; i++) {
		if (entries[i]->type != ENTRY_CHANGE) {
			continue;
		}
		rv = check_change(c, entries[i], n);
		if (rv != 0) {
			return rv;
		}
	}
	rv = submit(c, entries, n, now_ms);
	if (rv != 0) {
		return rv;
	}
	return consensus_settle(c, now_ms);
}

int consensus_persisted(struct consensus *c, uint64_t job, uint64_t index,
			uint64_t now_ms)
{
	struct raft_event event = {.time = now_ms,
				   .type = RAFT_PERSISTED_ENTRIES};
	uint64_t stands = 0;
	unsigned n = 0;
	int rv = 0;

	/*
	 * The entries may have been replaced since: only what still stands is
	 * reported. The newest append goes furthest.
	 */
	while (n < c->appended_n && c->appended[n].job <= job) {
		stands = c->appended[n].last;
		n++;
	}
	CHECK(stands <= index);
	c->appended_n -= n;
	memmove(c->appended, c->appended + n,
		c->appended_n * sizeof(*c->appended));
	if (stands > c->raft.last_stored) {
		event.persisted_entries.index = stands;
		rv = consensus_step(c, &event, NULL, NULL, NULL);
		CHECK(rv <= 0); /* Only running out of memory fails. */
	}
	return rv == 0 ? consensus_settle(c, now_ms) : rv;
}

/* Guard J: the core lets its timer pass without a word. */
static bool misses_leader(struct consensus *c, uint64_t now_ms)
{
	const int *role = consensus_own_role(c);

	return c->raft.state == RAFT_FOLLOWER && role != NULL &&
	       *role == RAFT_STANDBY && raft_timeout(&c->raft) <= now_ms &&
	       consensus_guard_on(c, CONSENSUS_GUARD_J);
}

static void forget_leader(struct consensus *c)
{
	c->raft.follower_state.current_leader.id = 0;
	raft_free(c->raft.follower_state.current_leader.address);
	c->raft.follower_state.current_leader.address = NULL;
}

/* Guard Q: the core would lead in the term that it heard of. */
static void begin_own_term(struct consensus *c)
{
	const struct consensus_io *io = &c->config.io;
	const int *role = consensus_own_role(c);

	if (c->raft.state != RAFT_FOLLOWER || role == NULL ||
	    *role != RAFT_VOTER ||
	    configuration_voters(&c->raft.configuration) != 1 ||
	    !consensus_guard_on(c, CONSENSUS_GUARD_Q)) {
		return;
	}
	if (io->save_vote(io->ctx, c->raft.current_term + 1, c->config.id) !=
	    0) {
		c->failed = -EIO;
		return;
	}
	c->raft.current_term++;
	c->raft.voted_for = c->config.id;
}

int consensus_timeout(struct consensus *c, uint64_t now_ms)
{
	struct raft_event event = {.time = now_ms, .type = RAFT_TIMEOUT};
	bool is_silent = misses_leader(c, now_ms);
	int rv;

	if (c->failed != 0) {
		return c->failed;
	}
	c->armed_at_ms = 0;
	if (raft_timeout(&c->raft) <= now_ms) {
		c->invited = false;
		begin_own_term(c);
	}
	rv = consensus_step(c, &event, NULL, NULL, NULL);
	CHECK(rv <= 0);
	if (is_silent) {
		forget_leader(c);
	}
	return rv == 0 ? consensus_settle(c, now_ms) : rv;
}

int consensus_compact(struct consensus *c, uint64_t index, unsigned trailing,
		      uint64_t *forget, uint64_t now_ms)
{
	struct raft_event event = {.time = now_ms, .type = RAFT_SNAPSHOT};
	uint64_t before = c->raft.trail.offset;
	int rv;

	CHECK(index <= c->applied && trailing > 0);
	*forget = 0;
	if (c->failed != 0) {
		return c->failed;
	}
	if (c->raft.snapshot.installing) {
		return -EBUSY;
	}
	if (index <= c->raft.trail.snapshot.index) {
		return 0;
	}
	/* The core finds the term by itself. */
	event.snapshot.metadata.index = index;
	event.snapshot.metadata.configuration_index =
		c->raft.configuration_committed_index;
	event.snapshot.metadata.configuration =
		configuration_copy(&c->raft.configuration_committed);
	/* Who has exactly what goes is asked for the term of the last of it. */
	event.snapshot.trailing = trailing + 1;
	rv = consensus_step(c, &event, NULL, NULL, NULL);
	CHECK(rv == 0);
	if (c->raft.trail.offset > before) {
		*forget = c->raft.trail.offset;
	}
	return consensus_settle(c, now_ms);
}

/* ---- What others may know --------------------------------------------- */

static enum consensus_role role_of(const struct consensus *c)
{
	if (configuration_find(&c->raft.configuration, c->config.id) == NULL &&
	    c->raft.state != RAFT_LEADER) {
		return CONSENSUS_IDLE;
	}
	switch (c->raft.state) {
	case RAFT_LEADER:
		return CONSENSUS_LEADER;
	case RAFT_CANDIDATE:
		return CONSENSUS_CANDIDATE;
	default:
		return CONSENSUS_FOLLOWER;
	}
}

void consensus_view(const struct consensus *c, struct consensus_view *out)
{
	const struct raft_configuration *members = &c->raft.configuration;
	const struct entry *last =
		window_get(&c->window, window_last(&c->window));
	unsigned i;

	*out = (struct consensus_view){
		.role = role_of(c),
		.term = raft_current_term(&c->raft),
		.leader = leader_hint(c),
		.commit = raft_commit_index(&c->raft),
		.last = raft_last_index((struct raft *)&c->raft),
		.last_term = last == NULL ? c->applied_term : last->term,
		.stored = c->raft.last_stored,
		.established = is_established(c),
		.alone = c->raft.state == RAFT_LEADER && is_alone(c),
		.changing = c->raft.configuration_uncommitted_index != 0,
		.admitted = configuration_find(&c->raft.configuration_committed,
					       c->config.id) != NULL,
		.n_members = members->n,
	};
	CHECK(members->n <= CONSENSUS_MEMBERS_MAX);
	for (i = 0; i < members->n; i++) {
		struct consensus_member *member = &out->members[i];
		raft_index match = 0;

		(void)raft_match_index(&c->raft, members->servers[i].id,
				       &match);
		member->id = members->servers[i].id;
		member->match = match;
		member->voter = members->servers[i].role == RAFT_VOTER;
		strncpy(member->address, members->servers[i].address,
			sizeof(member->address) - 1);
	}
}

uint64_t consensus_term(const struct consensus *c)
{
	return raft_current_term(&c->raft);
}

uint64_t consensus_commit(const struct consensus *c)
{
	return raft_commit_index(&c->raft);
}

void consensus_free(struct consensus *c)
{
	if (c == NULL) {
		return;
	}
	outbox_close(c);
	window_fini(&c->window);
	raft_close(&c->raft, NULL);
	free(c->appended);
	free(c);
}
