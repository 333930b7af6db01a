/*
 * Between the connections and the layers of a node: what each message means to
 * whom.
 *
 *   consensus   VOTE, VOTE_RESULT, APPEND, APPEND_RESULT, TIMEOUT_NOW
 *   propose     FORWARD, FORWARD_REFUSED
 *   readindex   READ_REQUEST, READ_ANSWER, PING, PONG
 *   member      MEMBER_REQUEST, MEMBER_ANSWER
 *   transfer    CHECKPOINT_*
 *   repair      CHECKPOINT_REQUEST
 *
 * Thread: loop, but for fetch_work().
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/net/address.h"
#include "cluster/node/node_i.h"
#include "store/base/check.h"

enum { REQUEST_VOTE_VERSION = 2 };

static void fetch_done_cb(uv_work_t *work, int status) ON_LOOP;
static const struct peer *leader_of(struct node *node) ON_LOOP;
static bool forward(void *ctx, const uint8_t *batch, size_t len) ON_LOOP;
static void refuse_forwarded(void *ctx, uint64_t peer, uint64_t session,
			     uint64_t seq, int error) ON_LOOP;
static bool request_read(void *ctx, uint64_t id) ON_LOOP;
static void answer_read(void *ctx, uint64_t peer, uint64_t id,
			uint64_t index) ON_LOOP;
static void ping_voters(void *ctx, uint64_t term, uint64_t id) ON_LOOP;
static void receive_append(struct node *node, const struct peer *peer,
			   struct wire_message *m) ON_LOOP;
static void receive_raft(struct node *node, const struct peer *peer,
			 struct wire_message *m) ON_LOOP;
static void pong(struct node *node, const struct peer *peer,
		 const struct wire_ping *ping) ON_LOOP;
static void read_requested(struct node *node, uint64_t id,
			   const struct wire_read_request *request) ON_LOOP;
static void message_cb(void *ctx, struct peer *peer,
		       struct wire_message *m) ON_LOOP;
static void up_cb(void *ctx, const struct peer *peer) ON_LOOP;
static void client_answer_cb(struct membership_request *asked,
			     int status) ON_LOOP;
static void client_cb(void *ctx, uint64_t client,
		      const struct wire_member *request) ON_LOOP;

static void down_cb(void *ctx, const struct peer *peer) ON_LOOP;
static void told_cb(void *ctx, const struct peer *peer,
		    const struct wire_status *news) ON_LOOP;
static void refused_cb(void *ctx, uint64_t id, int error,
		       uint64_t term) ON_LOOP;

/* ---- To peers --------------------------------------------------------- */

static bool to_wire(const struct raft_message *from, struct wire_message *to)
{
	switch (from->type) {
	case RAFT_REQUEST_VOTE:
		to->type = WIRE_VOTE;
		to->vote = (struct wire_vote){
			.term = from->request_vote.term,
			.candidate = from->request_vote.candidate_id,
			.last_index = from->request_vote.last_log_index,
			.last_term = from->request_vote.last_log_term,
			.disrupt_leader = from->request_vote.disrupt_leader,
			.pre_vote = from->request_vote.pre_vote,
		};
		return true;
	case RAFT_REQUEST_VOTE_RESULT:
		to->type = WIRE_VOTE_RESULT;
		to->vote_result = (struct wire_vote_result){
			.term = from->request_vote_result.term,
			.granted = from->request_vote_result.vote_granted,
			.pre_vote = from->request_vote_result.pre_vote,
		};
		return true;
	case RAFT_APPEND_ENTRIES:
		to->type = WIRE_APPEND;
		to->append = (struct wire_append){
			.term = from->append_entries.term,
			.prev_index = from->append_entries.prev_log_index,
			.prev_term = from->append_entries.prev_log_term,
			.commit = from->append_entries.leader_commit,
			.n = from->append_entries.n_entries,
		};
		return true;
	case RAFT_APPEND_ENTRIES_RESULT:
		to->type = WIRE_APPEND_RESULT;
		to->append_result = (struct wire_append_result){
			.term = from->append_entries_result.term,
			.rejected = from->append_entries_result.rejected,
			.last_index =
				from->append_entries_result.last_log_index,
		};
		return true;
	case RAFT_TIMEOUT_NOW:
		to->type = WIRE_TIMEOUT_NOW;
		to->timeout_now = (struct wire_timeout_now){
			.term = from->timeout_now.term,
			.last_index = from->timeout_now.last_log_index,
			.last_term = from->timeout_now.last_log_term,
		};
		return true;
	default:
		return false; /* Checkpoints travel otherwise. */
	}
}

bool traffic_send(void *ctx, uint64_t id, const struct raft_message *m,
		  struct entry *const *entries)
{
	struct node *node = ctx;
	struct wire_message wire = {0};
	const struct peer *peer;

	assert_on_loop();
	/* Not connected: to raft, it was lost. */
	if (!to_wire(m, &wire) ||
	    !peers_send(&node->peers, id, &wire, entries)) {
		return true;
	}
	peer = peers_find(&node->peers, id);
	return peer->connection == NULL ||
	       !connection_is_full(peer->connection);
}

/* Entries that have to be read from the log for a peer. */
struct fetch {
	uv_work_t work;
	struct node *node;
	uint64_t peer;
	uint64_t epoch;
	uint64_t first;
	size_t n;
	size_t got;
	struct entry **entries;
};

static void fetch_work(uv_work_t *work)
{
	struct fetch *fetch = CONTAINER_OF(work, struct fetch, work);
	struct node *node = fetch->node;

	/*
	 * Forgotten: nothing; the core asks again. Unreadable: the log has said
	 * so, and the node ends.
	 */
	if (log_read(node->log, fetch->first, fetch->n, CONSENSUS_MESSAGE_BYTES,
		     fetch->entries, &fetch->got) != 0) {
		fetch->got = 0;
	}
	mutex_lock(&node->lock);
	node->fetches--;
	cond_broadcast(&node->serving_cond);
	mutex_unlock(&node->lock);
}

static void fetch_done_cb(uv_work_t *work, int status)
{
	struct fetch *fetch = CONTAINER_OF(work, struct fetch, work);
	struct node *node = fetch->node;
	const struct peer *peer = peers_find(&node->peers, fetch->peer);
	size_t i;

	assert_on_loop();
	(void)status; /* Cancelled: nothing was read. */
	if (!node->closing && node->consensus != NULL && peer != NULL &&
	    peer->connection != NULL && peer->epoch == fetch->epoch) {
		driver_handle(node,
			      consensus_fetched(node->consensus, fetch->peer,
						fetch->first, fetch->entries,
						fetch->got));
	}
	for (i = 0; i < fetch->got; i++) {
		entry_unref(fetch->entries[i]);
	}
	free(fetch->entries);
	free(fetch);
}

void traffic_fetch(void *ctx, uint64_t peer, uint64_t first, size_t n)
{
	struct node *node = ctx;
	const struct peer *found = peers_find(&node->peers, peer);
	struct fetch *fetch = check_calloc(1, sizeof(*fetch));

	assert_on_loop();
	fetch->node = node;
	fetch->peer = peer;
	fetch->epoch = found == NULL ? 0 : found->epoch;
	fetch->first = first;
	fetch->n = n;
	fetch->entries = check_calloc(n, sizeof(struct entry *));
	mutex_lock(&node->lock);
	node->fetches++;
	mutex_unlock(&node->lock);
	CHECK(uv_queue_work(&node->loop.uv, &fetch->work, fetch_work,
			    fetch_done_cb) == 0);
}

void traffic_wait(struct node *node)
{
	mutex_lock(&node->lock);
	while (node->fetches > 0) {
		cond_wait(&node->serving_cond, &node->lock);
	}
	mutex_unlock(&node->lock);
}

/* The leader that is connected, or NULL. */
static const struct peer *leader_of(struct node *node)
{
	return node->propose.target == PROPOSE_FORWARD
		       ? peers_find(&node->peers, node->propose.target_leader)
		       : NULL;
}

static bool forward(void *ctx, const uint8_t *batch, size_t len)
{
	struct node *node = ctx;
	const struct peer *leader = leader_of(node);
	const struct wire_message m = {
		.type = WIRE_FORWARD, .data = batch, .data_len = len};

	return leader != NULL && peers_send(&node->peers, leader->id, &m, NULL);
}

static void refuse_forwarded(void *ctx, uint64_t peer, uint64_t session,
			     uint64_t seq, int error)
{
	struct node *node = ctx;
	const struct wire_message m = {
		.type = WIRE_FORWARD_REFUSED,
		.forward_refused = {session, seq, (uint32_t)error},
	};

	(void)peers_send(&node->peers, peer, &m, NULL);
}

static bool request_read(void *ctx, uint64_t id)
{
	struct node *node = ctx;
	const struct wire_message m = {
		.type = WIRE_READ_REQUEST,
		.read_request = {id, consensus_term(node->consensus)},
	};

	return peers_send(&node->peers, node->readindex.leader.id, &m, NULL);
}

static void answer_read(void *ctx, uint64_t peer, uint64_t id, uint64_t index)
{
	struct node *node = ctx;
	const struct wire_message m = {.type = WIRE_READ_ANSWER,
				       .read = {id, index}};

	(void)peers_send(&node->peers, peer, &m, NULL);
}

static void ping_voters(void *ctx, uint64_t term, uint64_t id)
{
	struct node *node = ctx;
	const struct wire_message m = {.type = WIRE_PING, .ping = {term, id}};
	unsigned i;

	for (i = 0; i < node->readindex.n_voters; i++) {
		if (node->readindex.voters[i] != node->datadir.node_id) {
			(void)peers_send(&node->peers,
					 node->readindex.voters[i], &m, NULL);
		}
	}
}

const struct propose_io traffic_propose_io = {
	.submit = driver_submit,
	.forward = forward,
	.refuse = refuse_forwarded,
	.session_lost = driver_session_lost,
};

const struct read_index_io traffic_readindex_io = {
	.ping = ping_voters,
	.request = request_read,
	.answer = answer_read,
};

/* ---- From peers ------------------------------------------------------- */

/*
 * The disk is slower than the leader. What cannot be kept is as good as lost,
 * and comes again.
 */
static bool is_behind(const struct node *node)
{
	return log_queued_bytes(node->log) >= LOG_QUEUE_BYTES_MAX ||
	       applier_queued_bytes(node->applier) >= APPLIER_QUEUE_BYTES_MAX;
}

static void receive_append(struct node *node, const struct peer *peer,
			   struct wire_message *m)
{
	struct raft_message raft = {
		.type = RAFT_APPEND_ENTRIES,
		.server_id = peer->id,
		.server_address = peer->address,
		.append_entries = {
			.term = m->append.term,
			.prev_log_index = m->append.prev_index,
			.prev_log_term = m->append.prev_term,
			.leader_commit = m->append.commit,
			.n_entries = m->append.n,
		}};
	struct entry **entries =
		check_calloc(m->append.n, sizeof(struct entry *));
	uint32_t n = 0;
	uint32_t i;
	int rv = 0;

	while (rv == 0 && n < m->append.n) {
		rv = wire_append_next(m, m->append.prev_index + 1 + n,
				      &entries[n]);
		n += rv == 0 ? 1 : 0;
	}
	if (rv == 0 && m->data_len == 0) {
		if (is_behind(node)) {
			raft.append_entries.n_entries = 0; /* It is heard. */
		}
		driver_handle(node,
			      consensus_receive(node->consensus, peer->id,
						peer->epoch, &raft, entries,
						uv_now(&node->loop.uv)));
		if (consensus_has_diverged(node->consensus)) {
			quarantine_enter(node, QUARANTINE_DIVERGED,
					 "the leader sent entries that "
					 "conflict with committed ones");
		}
	} else {
		peers_refuse(&node->peers, peer->id, EPROTO);
	}
	for (i = 0; i < n; i++) {
		entry_unref(entries[i]);
	}
	free(entries);
}

static void receive_raft(struct node *node, const struct peer *peer,
			 struct wire_message *m)
{
	struct raft_message raft = {.server_id = peer->id,
				    .server_address = peer->address};

	switch (m->type) {
	case WIRE_VOTE:
		raft.type = RAFT_REQUEST_VOTE;
		raft.request_vote = (struct raft_request_vote){
			.version = REQUEST_VOTE_VERSION,
			.term = m->vote.term,
			.candidate_id = m->vote.candidate,
			.last_log_index = m->vote.last_index,
			.last_log_term = m->vote.last_term,
			.disrupt_leader = m->vote.disrupt_leader,
			.pre_vote = m->vote.pre_vote,
		};
		break;
	case WIRE_VOTE_RESULT:
		raft.type = RAFT_REQUEST_VOTE_RESULT;
		raft.request_vote_result = (struct raft_request_vote_result){
			.version = REQUEST_VOTE_VERSION,
			.term = m->vote_result.term,
			.vote_granted = m->vote_result.granted,
			.pre_vote = m->vote_result.pre_vote,
		};
		break;
	case WIRE_APPEND_RESULT:
		raft.type = RAFT_APPEND_ENTRIES_RESULT;
		raft.append_entries_result =
			(struct raft_append_entries_result){
				.term = m->append_result.term,
				.rejected = m->append_result.rejected,
				.last_log_index = m->append_result.last_index,
			};
		break;
	default:
		CHECK(m->type == WIRE_TIMEOUT_NOW);
		raft.type = RAFT_TIMEOUT_NOW;
		raft.timeout_now = (struct raft_timeout_now){
			.term = m->timeout_now.term,
			.last_log_index = m->timeout_now.last_index,
			.last_log_term = m->timeout_now.last_term,
		};
		break;
	}
	driver_handle(node,
		      consensus_receive(node->consensus, peer->id, peer->epoch,
					&raft, NULL, uv_now(&node->loop.uv)));
	if (m->type == WIRE_APPEND_RESULT) {
		rollback_update(node);
	}
}

/* A voter answers for the term it is in: it has elected nobody since. */
static void pong(struct node *node, const struct peer *peer,
		 const struct wire_ping *ping)
{
	const struct wire_message m = {.type = WIRE_PONG, .ping = *ping};

	if (ping->term == consensus_term(node->consensus)) {
		(void)peers_send(&node->peers, peer->id, &m, NULL);
	}
}

static void read_requested(struct node *node, uint64_t id,
			   const struct wire_read_request *request)
{
	const struct read_index_remote remote = {
		.peer = id, .id = request->id, .term = request->term};

	consensus_note_request(node->consensus, id, uv_now(&node->loop.uv));
	read_index_receive_request(&node->readindex, &remote);
}

static void receive_forward(struct node *node, uint64_t id,
			    const struct wire_message *m) ON_LOOP;

static void receive_forward(struct node *node, uint64_t id,
			    const struct wire_message *m)
{
	/* This node may lead since a moment ago: they know it already. */
	driver_catch_up(node);
	consensus_note_request(node->consensus, id, uv_now(&node->loop.uv));
	if (propose_forwarded(&node->propose, id, m->data, m->data_len) != 0) {
		peers_refuse(&node->peers, id, EPROTO);
	}
}

static void message_cb(void *ctx, struct peer *peer, struct wire_message *m)
{
	struct node *node = ctx;
	uint64_t id = peer->id;

	if (node->consensus == NULL) {
		/* A checkpoint is being installed: else, as good as lost. */
		repair_heard(node, peer, m);
		return;
	}
	switch (m->type) {
	case WIRE_APPEND:
		rollback_on_append(node, peer, &m->append);
		if (!node->quarantine.active) {
			receive_append(node, peer, m);
		}
		break;
	case WIRE_VOTE:
	case WIRE_VOTE_RESULT:
	case WIRE_APPEND_RESULT:
	case WIRE_TIMEOUT_NOW:
		receive_raft(node, peer, m);
		break;
	case WIRE_FORWARD:
		receive_forward(node, id, m);
		break;
	case WIRE_FORWARD_REFUSED:
		propose_refused(&node->propose, m->forward_refused.session,
				m->forward_refused.seq,
				(int)(m->forward_refused.error & 0xfff));
		break;
	case WIRE_READ_REQUEST:
		read_requested(node, id, &m->read_request);
		break;
	case WIRE_READ_ANSWER:
		if (id == node->readindex.leader.id) {
			read_index_receive_answer(&node->readindex, m->read.id,
						  m->read.index);
		}
		break;
	case WIRE_PING:
		pong(node, peer, &m->ping);
		break;
	case WIRE_PONG:
		read_index_receive_pong(&node->readindex, id, m->ping.term,
					m->ping.id);
		break;
	case WIRE_MEMBER_REQUEST:
		membership_on_request(&node->membership, id, &m->member);
		break;
	case WIRE_MEMBER_ANSWER:
		membership_on_answer(&node->membership, &m->member);
		break;
	case WIRE_SNAPSHOT_REQUEST:
		repair_asked(node, peer, m->snapshot.index);
		break;
	case WIRE_SNAPSHOT_BEGIN:
	case WIRE_SNAPSHOT_FILE:
	case WIRE_SNAPSHOT_CHUNK:
	case WIRE_SNAPSHOT_END:
		if (snapshot_receiver_on_message(&node->receiver, peer, m) !=
		    0) {
			peers_refuse(&node->peers, id, EPROTO);
		}
		break;
	case WIRE_SNAPSHOT_ACK:
		snapshot_sender_on_ack(&node->sender, peer, &m->snapshot);
		break;
	default:
		peers_refuse(&node->peers, id, EPROTO);
		break;
	}
}

/* ---- Connections ------------------------------------------------------ */

static void up_cb(void *ctx, const struct peer *peer)
{
	struct node *node = ctx;
	struct wire_message m = {.type = WIRE_PING};

	node->role_changed = true;
	rollback_connected(node, peer);
	if (node->consensus == NULL) {
		return;
	}
	consensus_connected(node->consensus, peer->id, peer->epoch);
	m.ping.term = node->readindex.leader.term;
	m.ping.id = read_index_pending_ping(&node->readindex);
	if (m.ping.id != 0) {
		(void)peers_send(&node->peers, peer->id, &m, NULL);
	}
}

static void down_cb(void *ctx, const struct peer *peer)
{
	struct node *node = ctx;

	node->role_changed = true;
	snapshot_sender_peer_lost(&node->sender, peer->id);
	snapshot_receiver_peer_lost(&node->receiver, peer->id);
	if (node->consensus != NULL) {
		consensus_connected(node->consensus, peer->id, 0);
		rollback_update(node);
	}
}

void traffic_reconnect(struct node *node)
{
	size_t i;

	for (i = 0; i < PEERS_MAX; i++) {
		const struct peer *peer = &node->peers.slots[i];

		if (peer->id != 0 && peer->connection != NULL) {
			consensus_connected(node->consensus, peer->id,
					    peer->epoch);
		}
	}
}

/* Only the leader knows how far each member is. */
static void told_cb(void *ctx, const struct peer *peer,
		    const struct wire_status *news)
{
	struct node *node = ctx;

	if (rollback_on_news(node, peer, news) || node->quarantine.active) {
		return;
	}
	if (news->n_matches > 0 && peer->id == node->propose.target_leader) {
		memcpy(node->told_matches, news->matches,
		       sizeof(node->told_matches));
		node->n_told_matches = news->n_matches;
	}
	node->role_changed = true; /* What .join says grows old. */
	repair_told(node, peer, news);
}

static void room_cb(void *ctx, struct peer *peer)
{
	struct node *node = ctx;

	if (node->consensus != NULL) {
		consensus_peer_writable(node->consensus, peer->id);
	}
}

static int admit_cb(void *ctx, const struct connection *connection)
{
	const struct node *node = ctx;

	if (node->consensus == NULL &&
	    (!node->repair.begun || connection->purpose != WIRE_PEER)) {
		return EAGAIN;
	}
	/* One that was removed has to be wiped before it comes back. */
	return connection->purpose == WIRE_INVITE && !connection->dialled &&
			       node->removed
		       ? ENOTEMPTY
		       : 0;
}

/*
 * There is a newer leader, as the end of the log shows, or who is followed. One
 * that does not know it yet does not know either whom that one has added.
 */
static bool is_outdated(const struct consensus_view *view, uint64_t id,
			uint64_t term)
{
	return term < view->last_term ||
	       (term < view->term && view->leader != 0 && view->leader != id);
}

/*
 * Who was only about to be added, by a leader that lost the lead, is no member
 * yet, and can be asked again.
 */
static void refused_cb(void *ctx, uint64_t id, int error, uint64_t term)
{
	struct node *node = ctx;
	struct consensus_view view;

	if (error == PEERS_DUPLICATE || error == PEERS_DUPLICATE_ADDRESS) {
		duplicate_refused(node, id, error);
	}
	if (error != EIDRM || node->removed) {
		return;
	}
	if (node->consensus == NULL) {
		repair_removed(node, id, term);
		return;
	}
	consensus_view(node->consensus, &view);
	if (is_outdated(&view, id, term) || !view.admitted) {
		return;
	}
	logger_event(&node->logger, LOGGER_WARNING, "removed",
		     "said_by=%016llx", (unsigned long long)id);
	node->removed = true;
	node->role_changed = true;
}

static void news_cb(void *ctx, struct wire_status *news)
{
	struct node *node = ctx;
	struct consensus_view view;
	unsigned i;

	_Static_assert((int)CONSENSUS_MEMBERS_MAX <= (int)WIRE_MATCHES_MAX,
		       "all members fit");
	news->disk_full = node->log_full || node->space.full;
	/* What .join says grows old; and it is compaction's clock. */
	node->role_changed = true;
	if (node->consensus == NULL) {
		return;
	}
	consensus_view(node->consensus, &view);
	if (view.role != CONSENSUS_LEADER) {
		return;
	}
	for (i = 0; i < view.n_members; i++) {
		const struct consensus_member *m = &view.members[i];

		news->matches[i] = (struct wire_match){
			.id = m->id,
			.index = m->id == node->datadir.node_id ? view.stored
								: m->match,
		};
	}
	news->n_matches = (uint8_t)view.n_members;
}

/* ---- Clients ---------------------------------------------------------- */

struct client_asked {
	struct membership_request asked;
	struct node *node;
	uint64_t client;
	uint64_t id;
};

static void client_answer_cb(struct membership_request *asked, int status)
{
	struct client_asked *c =
		CONTAINER_OF(asked, struct client_asked, asked);

	if (!c->node->closing) {
		peers_answer_client(&c->node->peers, c->client, c->id, status);
	}
	free(c);
}

static void client_cb(void *ctx, uint64_t client,
		      const struct wire_member *request)
{
	struct node *node = ctx;
	struct client_asked *c = check_calloc(1, sizeof(*c));

	c->node = node;
	c->client = client;
	c->id = request->id;
	c->asked.message = *request;
	c->asked.cb = client_answer_cb;
	if (node->consensus == NULL || node->quarantine.active) {
		client_answer_cb(&c->asked, -EAGAIN);
	} else if (request->op == WIRE_MEMBER_MOVE) {
		client_answer_cb(&c->asked, -EINVAL); /* It is no member. */
	} else {
		membership_submit(&node->membership, &c->asked);
	}
}

/* ---- Start and stop --------------------------------------------------- */

/* Warns if the configured text hides that other machines cannot connect. */
static void check_listen(struct node *node, const struct sockaddr *address)
{
	const char *listen = node->config.listen;

	if (address_resolved_is_loopback(address) &&
	    !address_is_loopback(listen)) {
		logger_event(
			&node->logger, LOGGER_WARNING, "address-unreachable",
			"address=%s reason=\"it resolves to a loopback "
			"address, which other machines cannot reach; "
			"check /etc/hosts or give --listen an IP address\"",
			listen);
	} else if (address_resolved_is_wildcard(address) &&
		   strcmp(listen, node->address) == 0) {
		logger_event(&node->logger, LOGGER_WARNING,
			     "address-unreachable",
			     "address=%s reason=\"it resolves to a wildcard, "
			     "which other machines cannot reach; give "
			     "--advertise\"",
			     listen);
	}
}

int traffic_start(struct node *node, const struct sockaddr *address)
{
	const struct peers_config config = {
		.uv = &node->loop.uv,
		.logger = &node->logger,
		.identity = &node->identity,
		.ctx = node,
		.admit_cb = admit_cb,
		.adopt_cb = joining_adopt,
		.up_cb = up_cb,
		.down_cb = down_cb,
		.message_cb = message_cb,
		.drain_cb = room_cb,
		.status_cb = told_cb,
		.client_cb = client_cb,
		.refused_cb = refused_cb,
		.fill_status_cb = news_cb,
	};
	int rv = peers_start(&node->peers, &config, address);

	if (rv == 0 && address != NULL) {
		check_listen(node, address);
	}
	if (rv == 0) {
		joining_start(node);
	}
	return rv;
}

void traffic_stop(struct node *node)
{
	peers_stop(&node->peers);
	joining_stop(node);
}
