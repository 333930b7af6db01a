/*
 * Messages to peers: strictly in order per connection, each AppendEntries with
 * its entries.
 *
 *   core   -> outbox_send()          no entries, nothing waits: out at once
 *                 |
 *             queue of the peer      entries come from the window; what is not
 *                 |                  there any more is fetched from the log
 *             pump()                 cut to CONSENSUS_MESSAGE_BYTES, and so
 *                 |                  that a CHANGE comes first (guard C);
 *                 |                  waits while the line is full
 *             io.send()
 *
 * What cannot be sent is lost: the core tries again by itself.
 *
 * Thread: loop.
 */
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"

enum { PART_ENTRIES_MAX = 1024, ASKED_MS = 1000 };

struct peer *outbox_peer(struct consensus *c, uint64_t id)
{
	size_t i;

	for (i = 0; id != 0 && i < ARRAY_SIZE(c->peers); i++) {
		if (c->peers[i].id == id) {
			return &c->peers[i];
		}
	}
	return NULL;
}

static void clear(struct peer *peer)
{
	struct outgoing *waiting;
	struct outgoing *next;

	DL_FOREACH_SAFE (peer->queue, waiting, next) {
		DL_DELETE(peer->queue, waiting);
		free(waiting);
	}
	memset(peer, 0, sizeof(*peer));
}

void outbox_close(struct consensus *c)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(c->peers); i++) {
		clear(&c->peers[i]);
	}
}

void consensus_connected(struct consensus *c, uint64_t id, uint64_t epoch)
{
	struct peer *peer = outbox_peer(c, id);
	size_t i;

	for (i = 0; peer == NULL && i < ARRAY_SIZE(c->peers); i++) {
		if (c->peers[i].id == 0) {
			peer = &c->peers[i];
		}
	}
	if (peer == NULL) {
		logger_event(c->config.logger, LOGGER_WARNING, "too-many-peers",
			     "peer=%016llx", (unsigned long long)id);
		return;
	}
	clear(peer);
	if (epoch != 0) {
		peer->id = id;
		peer->epoch = epoch;
	}
}

static bool leads(const struct consensus *c, uint64_t term)
{
	return c->raft.state == RAFT_LEADER &&
	       raft_current_term(&c->raft) == term;
}

static void send_append(struct consensus *c, struct peer *peer,
			struct raft_append_entries *m,
			struct entry *const *entries, unsigned n)
{
	struct raft_message part = {
		.type = RAFT_APPEND_ENTRIES,
		.server_id = peer->id,
		.append_entries = *m,
	};

	part.append_entries.leader_commit = raft_commit_index(&c->raft);
	part.append_entries.entries = NULL;
	part.append_entries.n_entries = n;
	peer->full =
		!c->config.io.send(c->config.io.ctx, peer->id, &part, entries);

	/* What is left of the message follows on what was sent. */
	m->prev_log_index += n;
	m->n_entries -= n;
	if (n > 0) {
		m->prev_log_term = entries[n - 1]->term;
	}
	peer->sent_last = m->prev_log_index;
	peer->sent_term = m->prev_log_term;
	peer->sent_by = m->term;
	peer->sent_commit = part.append_entries.leader_commit;
	peer->late_ms = 0;
}

/* How many of the entries go into one message: at least one. */
static unsigned measure_part(const struct consensus *c,
			     struct entry *const *entries, unsigned n)
{
	size_t bytes = 0;
	unsigned i;

	for (i = 0; i < n; i++) {
		if (i > 0 && entries[i]->type == ENTRY_CHANGE &&
		    consensus_guard_on(c, CONSENSUS_GUARD_C)) {
			break;
		}
		bytes += sizeof(struct entry) + entries[i]->len;
		if (i > 0 && bytes > CONSENSUS_MESSAGE_BYTES) {
			break;
		}
	}
	return i;
}

/* Sends what the window holds of the message's entries, and the line takes. */
static void send_from_window(struct consensus *c, struct peer *peer,
			     struct raft_append_entries *m)
{
	struct entry *entries[PART_ENTRIES_MAX];
	uint64_t first;
	unsigned n;

	while (m->n_entries > 0 && !peer->full) {
		first = m->prev_log_index + 1;
		for (n = 0; n < m->n_entries && n < PART_ENTRIES_MAX; n++) {
			entries[n] = window_get(&c->window, first + n);
			if (entries[n] == NULL) {
				break;
			}
		}
		if (n == 0) {
			return;
		}
		send_append(c, peer, m, entries, measure_part(c, entries, n));
	}
}

/* True when the message is done with. */
static bool send_one(struct consensus *c, struct peer *peer,
		     struct raft_message *message)
{
	struct raft_append_entries *m = &message->append_entries;

	if (message->type != RAFT_APPEND_ENTRIES) {
		peer->full = !c->config.io.send(c->config.io.ctx, peer->id,
						message, NULL);
		return true;
	}
	if (!leads(c, m->term)) {
		return true; /* Its entries may have been replaced: lost. */
	}
	if (m->n_entries == 0) {
		send_append(c, peer, m, NULL, 0);
		return true;
	}
	send_from_window(c, peer, m);
	return m->n_entries == 0;
}

static void drop_head(struct peer *peer)
{
	struct outgoing *head = peer->queue;

	DL_DELETE(peer->queue, head);
	peer->queue_n--;
	free(head);
}

static void pump(struct consensus *c, struct peer *peer)
{
	struct raft_append_entries *m;

	while (peer->queue != NULL && !peer->fetching && !peer->full) {
		m = &peer->queue->message.append_entries;
		if (!send_one(c, peer, &peer->queue->message)) {
			if (peer->full) {
				return;
			}
			peer->fetching = true;
			c->config.io.fetch(c->config.io.ctx, peer->id,
					   m->prev_log_index + 1,
					   m->n_entries < PART_ENTRIES_MAX
						   ? m->n_entries
						   : PART_ENTRIES_MAX);
			return;
		}
		drop_head(peer);
	}
}

/*
 * Guard L: the core answers a pre-vote with the candidate's term, also when it
 * refuses because its own is higher. Who is not told that never catches up.
 */
static void tell_own_term(const struct consensus *c, struct raft_message *m)
{
	struct raft_request_vote_result *result = &m->request_vote_result;

	if (m->type == RAFT_REQUEST_VOTE_RESULT && result->pre_vote &&
	    !result->vote_granted &&
	    result->term < raft_current_term(&c->raft) &&
	    consensus_guard_on(c, CONSENSUS_GUARD_L)) {
		result->term = raft_current_term(&c->raft);
	}
}

/*
 * Guard M: the core refuses a message of an older term by the index before its
 * entries, and 0 is none. It leaves out what this node has.
 */
static void refuse_old_term(const struct consensus *c, struct raft_message *m)
{
	struct raft_append_entries_result *result = &m->append_entries_result;

	if (m->type != RAFT_APPEND_ENTRIES_RESULT || !c->outdated ||
	    !consensus_guard_on(c, CONSENSUS_GUARD_M)) {
		return;
	}
	result->last_log_index = raft_last_index((struct raft *)&c->raft);
	if (result->rejected == 0) {
		result->rejected = 1;
		result->last_log_index = 0;
	}
}

/* Guard X: the core never forgets that it was asked to take over. */
static void respect_leader(const struct consensus *c, struct raft_message *m)
{
	if (m->type == RAFT_REQUEST_VOTE && !c->invited &&
	    consensus_guard_on(c, CONSENSUS_GUARD_X)) {
		m->request_vote.disrupt_leader = false;
	}
}

/*
 * To one that does not answer the core sends all that it may lack with each
 * heartbeat. The newest of these is enough.
 */
static bool replaces(const struct raft_message *newer,
		     const struct raft_message *older)
{
	return newer->type == RAFT_APPEND_ENTRIES &&
	       older->type == RAFT_APPEND_ENTRIES &&
	       newer->append_entries.term == older->append_entries.term &&
	       newer->append_entries.prev_log_index ==
		       older->append_entries.prev_log_index;
}

void outbox_send(struct consensus *c, const struct raft_message *m)
{
	struct peer *peer = outbox_peer(c, m->server_id);
	struct outgoing *waiting;

	if (m->type == RAFT_INSTALL_SNAPSHOT) {
		c->config.io.checkpoint(c->config.io.ctx, m->server_id);
		return;
	}
	if (peer == NULL) {
		return;
	}
	if (peer->queue != NULL && replaces(m, &peer->queue->prev->message)) {
		peer->queue->prev->message.append_entries = m->append_entries;
		return;
	}
	if (peer->queue_n >= CONSENSUS_QUEUE_MAX) {
		return;
	}
	waiting = check_malloc(sizeof(*waiting));
	waiting->message = *m;
	waiting->message.server_address = NULL; /* The core's memory. */
	tell_own_term(c, &waiting->message);
	refuse_old_term(c, &waiting->message);
	respect_leader(c, &waiting->message);
	DL_APPEND(peer->queue, waiting);
	peer->queue_n++;
	pump(c, peer);
}

int consensus_fetched(struct consensus *c, uint64_t id, uint64_t first,
		      struct entry *const *entries, size_t n)
{
	struct peer *peer = outbox_peer(c, id);
	struct raft_append_entries *m;
	bool sent = false;
	unsigned part;

	if (c->failed != 0) {
		return c->failed;
	}
	if (peer == NULL || !peer->fetching) {
		return 0; /* The connection it was for is gone. */
	}
	peer->fetching = false;
	m = &peer->queue->message.append_entries;
	if (m->prev_log_index + 1 != first || !leads(c, m->term)) {
		n = 0;
	}
	while (n > 0 && m->n_entries > 0) {
		part = measure_part(c, entries,
				    n < m->n_entries ? (unsigned)n
						     : m->n_entries);
		send_append(c, peer, m, entries, part);
		entries += part;
		n -= part;
		sent = true;
	}
	if (!sent || m->n_entries == 0) {
		drop_head(peer); /* All sent, or forgotten meanwhile: lost. */
	}
	pump(c, peer);
	return 0;
}

void consensus_has_room(struct consensus *c, uint64_t id)
{
	struct peer *peer = outbox_peer(c, id);

	if (peer != NULL && c->failed == 0) {
		peer->full = false;
		pump(c, peer);
	}
}

void consensus_asked(struct consensus *c, uint64_t id, uint64_t now_ms)
{
	struct peer *peer = outbox_peer(c, id);

	if (peer != NULL) {
		peer->asked_ms = now_ms;
	}
}

/* It was not told of the newest commit, and can be. */
static bool is_behind(const struct consensus *c, const struct peer *peer)
{
	/* Before the first message of this term: no anchor yet. */
	return peer->sent_by == raft_current_term(&c->raft) &&
	       peer->sent_commit < raft_commit_index(&c->raft) &&
	       peer->queue == NULL && !peer->full &&
	       configuration_find(&c->raft.configuration, peer->id) != NULL;
}

/*
 * The next entries may tell it: it is late since this millisecond only, lacks
 * no change of members, and has not asked for anything lately.
 */
static bool may_wait(const struct consensus *c, const struct peer *peer,
		     uint64_t now_ms)
{
	return peer->late_ms == now_ms &&
	       peer->sent_commit >= c->raft.configuration_committed_index &&
	       now_ms - peer->asked_ms >= ASKED_MS;
}

bool consensus_flush(struct consensus *c, uint64_t now_ms)
{
	struct raft_append_entries m;
	bool left = false;
	size_t i;

	if (c->failed != 0 || c->raft.state != RAFT_LEADER) {
		return false;
	}
	for (i = 0; i < ARRAY_SIZE(c->peers); i++) {
		struct peer *peer = &c->peers[i];

		if (!is_behind(c, peer)) {
			continue;
		}
		peer->late_ms = peer->late_ms == 0 ? now_ms : peer->late_ms;
		if (may_wait(c, peer, now_ms)) {
			left = true;
			continue;
		}
		m = (struct raft_append_entries){
			.version = 0,
			.term = raft_current_term(&c->raft),
			.prev_log_index = peer->sent_last,
			.prev_log_term = peer->sent_term,
		};
		send_append(c, peer, &m, NULL, 0);
	}
	return left;
}
