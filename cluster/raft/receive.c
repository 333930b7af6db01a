/*
 * Messages of peers: looked at before the core believes them.
 *
 *   consensus_receive()    connected, with this epoch? numbers possible?
 *        |                 AppendEntries:
 *   reanchor()             guard D: begins before what was compacted
 *        |
 *   receive_part()         guard C: a CHANGE comes first; guard K: the CHANGE
 *        |                 before it is committed
 *   consensus_step()
 *
 * libraft's asserts are compiled out: a message that would trip one is dropped
 * here with a line in the log. A peer that sends such is broken or hostile,
 * and its messages are as good as lost.
 *
 * Thread: loop.
 */
#include <errno.h>
#include <string.h>

#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"

enum {
	REQUEST_VOTE_RESULT_VERSION = 2, /* Else pre-votes count as votes. */
	ENTRIES_MAX = 65536,
};

/* Beyond any index or term that can be reached. */
#define NUMBER_MAX ((uint64_t)1 << 62)

/* Entries of an AppendEntries that are not handed to the core yet. */
struct incoming {
	struct raft_message message; /* What is left of it. */
	struct entry *const *entries;
	uint64_t now_ms;
};

/* Told once a connection: there may be many more. */
static int drop(struct consensus *c, uint64_t id, const char *why)
{
	struct peer *peer = outbox_peer(c, id);

	CHECK(peer != NULL); /* Else it was not listened to. */
	if (!peer->warned) {
		logger_event(c->config.logger, LOGGER_WARNING,
			     "message-dropped", "peer=%016llx reason=\"%s\"",
			     (unsigned long long)id, why);
	}
	peer->warned = true;
	return 0;
}

static bool entries_possible(const struct consensus *c,
			     const struct raft_append_entries *m,
			     struct entry *const *entries)
{
	bool allow_spare = !consensus_guard_on(c, CONSENSUS_GUARD_F);
	uint64_t term = m->prev_log_term;
	struct raft_configuration members;
	unsigned i;

	for (i = 0; i < m->n_entries; i++) {
		const struct entry *entry = entries[i];

		if (entry->index != m->prev_log_index + 1 + i ||
		    entry->term < term || entry->term == 0 ||
		    entry->term > m->term) {
			return false;
		}
		term = entry->term;
		if (entry->type != ENTRY_CHANGE) {
			if (entry->index == 1) {
				return false; /* A log begins with members. */
			}
			continue;
		}
		if (configuration_decode(entry->data, entry->len, allow_spare,
					 &members) != 0) {
			return false;
		}
		raft_configuration_close(&members);
	}
	return true;
}

static bool append_possible(const struct consensus *c,
			    const struct raft_append_entries *m,
			    struct entry *const *entries)
{
	return m->term > 0 && m->term < NUMBER_MAX &&
	       m->prev_log_index < NUMBER_MAX &&
	       (m->prev_log_index == 0) == (m->prev_log_term == 0) &&
	       m->prev_log_term <= m->term && m->n_entries <= ENTRIES_MAX &&
	       entries_possible(c, m, entries);
}

/* After consensus_step(), which returned rv. Returns 0 or -EIO. */
static int end_step(struct consensus *c, const struct incoming *incoming,
		    int rv)
{
	if (rv == RAFT_SHUTDOWN &&
	    configuration_find(&c->raft.configuration,
			       incoming->message.server_id) != NULL) {
		c->diverged = true;
	}
	if (rv > 0) {
		(void)drop(c, incoming->message.server_id, raft_strerror(rv));
		rv = 0;
	}
	return rv == 0 ? consensus_settle(c, incoming->now_ms) : rv;
}

/* One step with a message. Returns 0 or -EIO. */
static int step_message(struct consensus *c, struct incoming *incoming,
			struct raft_message *message,
			struct raft_entry *raft_entries, bool *took)
{
	struct raft_event event = {
		.time = incoming->now_ms,
		.type = RAFT_RECEIVE,
		.receive.message = message,
	};
	int rv;

	rv = consensus_step(c, &event, incoming->entries, raft_entries, took);
	return end_step(c, incoming, rv);
}

/* Hands the first n entries to the core and moves on behind them. */
static int step_append(struct consensus *c, struct incoming *incoming,
		       unsigned n)
{
	struct raft_append_entries *left = &incoming->message.append_entries;
	struct raft_message part = incoming->message;
	uint64_t commit = raft_commit_index(&c->raft);
	struct raft_entry *raft_entries = NULL;
	void *batch = NULL;
	bool took;
	unsigned i;
	int rv;

	if (n > 0) {
		/* The core frees the batch unless it took the entries. */
		batch = raft_malloc(1);
		raft_entries = raft_calloc(n, sizeof(*raft_entries));
		CHECK(batch != NULL && raft_entries != NULL);
	}
	for (i = 0; i < n; i++) {
		struct entry *entry = incoming->entries[i];

		raft_entries[i] = (struct raft_entry){
			.term = entry->term,
			.type = (enum raft_entry_type)entry->type,
			.buf = {entry->data, entry->len},
			.batch = batch,
		};
	}
	if (left->prev_log_index + n < commit && left->leader_commit > commit &&
	    consensus_guard_on(c, CONSENSUS_GUARD_P)) {
		part.append_entries.leader_commit = commit;
	}
	part.append_entries.entries = raft_entries;
	part.append_entries.n_entries = n;
	rv = step_message(c, incoming, &part, raft_entries, &took);
	if (took) {
		raft_free(batch);
	}
	raft_free(raft_entries);
	if (n > 0) {
		left->prev_log_index += n;
		left->prev_log_term = incoming->entries[n - 1]->term;
		left->n_entries -= n;
		incoming->entries += n;
	}
	return rv;
}

/*
 * Guard K: a leader appends a CHANGE only when the one before is committed, so
 * the older one that we hold is, if our log matches the leader's up to here.
 * The core would overwrite what it knows of the older one.
 */
static int commit_previous_change(struct consensus *c,
				  struct incoming *incoming, bool *matches)
{
	const struct raft_append_entries *m = &incoming->message.append_entries;
	uint64_t previous = c->raft.configuration_uncommitted_index;
	const struct entry *entry;
	int rv;

	*matches = true;
	if (!consensus_guard_on(c, CONSENSUS_GUARD_K) || previous == 0 ||
	    previous > m->prev_log_index) {
		return 0;
	}
	rv = step_append(c, incoming, 0);
	if (rv != 0 || c->raft.state != RAFT_FOLLOWER ||
	    c->raft.follower_state.match < m->prev_log_index) {
		*matches = false;
		return rv;
	}
	entry = window_get(&c->window, previous);
	if (c->raft.configuration_uncommitted_index != previous ||
	    entry == NULL) {
		return 0; /* The commit index told it already. */
	}
	return consensus_configure(c, entry, incoming->now_ms);
}

/* Entries before the next CHANGE, or the CHANGE and those up to the next. */
static unsigned measure_part(const struct consensus *c,
			     const struct incoming *incoming)
{
	unsigned n = incoming->message.append_entries.n_entries;
	unsigned i;

	for (i = 1; i < n; i++) {
		if (incoming->entries[i]->type == ENTRY_CHANGE &&
		    consensus_guard_on(c, CONSENSUS_GUARD_C)) {
			break;
		}
	}
	return n == 0 ? 0 : i;
}

static int receive_part(struct consensus *c, struct incoming *incoming)
{
	unsigned n = measure_part(c, incoming);
	bool matches = true;
	int rv = 0;

	if (n > 0 && incoming->entries[0]->type == ENTRY_CHANGE) {
		rv = commit_previous_change(c, incoming, &matches);
	}
	if (rv == 0 && matches) {
		rv = step_append(c, incoming, n);
	}
	if (!matches) {
		incoming->message.append_entries.n_entries = 0;
	}
	return rv;
}

/*
 * Guard D: the terms before our compacted log are unknown, but everything up
 * to the applied index is committed and so the same on every leader to come.
 * The core would reject the message, and the leader's core would stumble.
 */
static void reanchor(const struct consensus *c, struct incoming *incoming)
{
	struct raft_append_entries *m = &incoming->message.append_entries;
	const struct raft_trail *trail = &c->raft.trail;
	uint64_t skip;

	if (!consensus_guard_on(c, CONSENSUS_GUARD_D) ||
	    m->prev_log_index > trail->offset ||
	    m->prev_log_index == trail->snapshot.index ||
	    m->prev_log_index >= c->applied) {
		return;
	}
	skip = c->applied - m->prev_log_index;
	skip = skip < m->n_entries ? skip : m->n_entries;
	if (skip > 0) { /* A heartbeat has no entries at all. */
		incoming->entries += skip;
		m->n_entries -= (unsigned)skip;
	}
	m->prev_log_index = c->applied;
	m->prev_log_term = c->applied_term;
}

static int receive_append(struct consensus *c, struct incoming *incoming)
{
	const struct raft_append_entries *m = &incoming->message.append_entries;
	uint64_t peer = incoming->message.server_id;
	int rv;

	if (!append_possible(c, m, incoming->entries)) {
		return drop(c, peer, "impossible entries");
	}
	if (c->raft.state == RAFT_LEADER &&
	    m->term == raft_current_term(&c->raft)) {
		return drop(c, peer, "a second leader of this term");
	}
	reanchor(c, incoming);
	c->outdated = m->term < raft_current_term(&c->raft);
	do {
		rv = receive_part(c, incoming);
	} while (rv == 0 && m->n_entries > 0);
	c->outdated = false;
	return rv;
}

/*
 * A follower never unlearns what it said it has: a rejection of that is stale,
 * and would make the core count below zero (guards D and D'). One of a higher
 * term is none: it ends this leader, and whoever sent it follows no other.
 */
static bool is_stale_rejection(const struct consensus *c, uint64_t peer,
			       const struct raft_append_entries_result *m)
{
	raft_index match = 0;

	return consensus_guard_on(c, CONSENSUS_GUARD_D) &&
	       consensus_guard_on(c, CONSENSUS_GUARD_D2) && m->rejected > 0 &&
	       m->term <= raft_current_term(&c->raft) &&
	       raft_match_index(&c->raft, peer, &match) == 0 &&
	       m->rejected <= match;
}

static bool is_possible(const struct consensus *c, uint64_t peer,
			const struct raft_message *m)
{
	switch (m->type) {
	case RAFT_APPEND_ENTRIES_RESULT:
		return m->append_entries_result.term < NUMBER_MAX &&
		       m->append_entries_result.rejected < NUMBER_MAX &&
		       m->append_entries_result.last_log_index < NUMBER_MAX &&
		       !is_stale_rejection(c, peer, &m->append_entries_result);
	case RAFT_REQUEST_VOTE:
		return m->request_vote.term > 0 &&
		       m->request_vote.term < NUMBER_MAX &&
		       m->request_vote.candidate_id == peer;
	case RAFT_REQUEST_VOTE_RESULT:
		return m->request_vote_result.term < NUMBER_MAX &&
		       m->request_vote_result.version ==
			       REQUEST_VOTE_RESULT_VERSION;
	case RAFT_TIMEOUT_NOW:
		return m->timeout_now.term < NUMBER_MAX;
	default:
		return false; /* InstallSnapshot: see consensus.h. */
	}
}

/*
 * Guard J: the core would not let a standby vote. The one that asks counts the
 * votes of those who are voters as far as it knows; and it knows more.
 */
static int receive_vote_request(struct consensus *c, struct incoming *incoming)
{
	struct raft_event event = {
		.time = incoming->now_ms,
		.type = RAFT_RECEIVE,
		.receive.message = &incoming->message,
	};
	int *role = consensus_own_role(c);
	bool lends = role != NULL && *role == RAFT_STANDBY &&
		     consensus_guard_on(c, CONSENSUS_GUARD_J);
	int rv;

	if (lends) {
		*role = RAFT_VOTER;
	}
	rv = consensus_step(c, &event, NULL, NULL, NULL);
	if (lends) {
		/* A request for a vote does not touch the configuration. */
		*role = RAFT_STANDBY;
	}
	return end_step(c, incoming, rv);
}

bool consensus_has_diverged(const struct consensus *c)
{
	return c->diverged;
}

int consensus_receive(struct consensus *c, uint64_t peer, uint64_t epoch,
		      const struct raft_message *m,
		      struct entry *const *entries, uint64_t now_ms)
{
	const struct peer *connection = outbox_peer(c, peer);
	struct incoming incoming = {
		.message = *m,
		.entries = entries,
		.now_ms = now_ms,
	};

	if (c->failed != 0) {
		return c->failed;
	}
	/* Guard D': nothing of an old connection. */
	if (peer == c->config.id || connection == NULL ||
	    (connection->epoch != epoch &&
	     consensus_guard_on(c, CONSENSUS_GUARD_D2))) {
		return 0;
	}
	CHECK(m->server_address != NULL);
	incoming.message.server_id = peer;
	if (m->type == RAFT_APPEND_ENTRIES) {
		return receive_append(c, &incoming);
	}
	if (!is_possible(c, peer, m)) {
		return drop(c, peer, "impossible or stale");
	}
	incoming.entries = NULL;
	c->invited = c->invited || m->type == RAFT_TIMEOUT_NOW;
	if (m->type == RAFT_REQUEST_VOTE) {
		return receive_vote_request(c, &incoming);
	}
	return step_message(c, &incoming, &incoming.message, NULL, NULL);
}
