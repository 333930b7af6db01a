/*
 * The peer table, the listener, and the routing of each connection by its
 * purpose.
 *
 *   dial() ------.                           .-> peer:       up_cb
 *                |-> on_hello() -> on_up() --|-> client:     client_cb
 *   accept_cb() -'                           '-> invitation: adopt_cb, then
 *                                                            peers_adopted()
 *
 * An accepted connection stays in the `inbound` list until it becomes a peer's
 * connection or ends. A periodic timer dials, sends heartbeats and closes
 * silent connections.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include <utlist.h>

#include "cluster/net/listen_address.h"
#include "cluster/net/peer.h"
#include "store/base/check.h"
#include "store/format/version.h"

enum { BACKLOG = 128 };

static void dial(struct peers *peers, struct peer *peer) ON_LOOP;

static uint64_t now_ms(const struct peers *peers)
{
	return uv_now(peers->config.uv);
}

/* Closes the connection in *c, if there is one, without any callback. */
static void close_and_clear(struct connection **c) ON_LOOP
{
	if (*c != NULL) {
		connection_close(*c, 0);
		*c = NULL;
	}
}

/* ---- The peer table --------------------------------------------------- */

struct peer *peers_find(struct peers *peers, uint64_t id)
{
	for (size_t i = 0; id != 0 && i < PEERS_MAX; i++) {
		if (peers->slots[i].id == id) {
			return &peers->slots[i];
		}
	}
	return NULL;
}

static struct peer *add_peer(struct peers *peers, uint64_t id) ON_LOOP
{
	struct peer *peer = peers_find(peers, id);

	for (size_t i = 0; peer == NULL && i < PEERS_MAX; i++) {
		if (peers->slots[i].id == 0) {
			peer = &peers->slots[i];
			*peer = (struct peer){
				.id = id,
				.lost_ms = now_ms(peers),
				.received_ms = UINT64_MAX, /* Never. */
				.retry_ms = PEERS_RETRY_MS,
			};
		}
	}
	return peer;
}

static void release_if_unused(struct peer *peer)
{
	if (!peer->is_member && peer->connection == NULL &&
	    peer->dialling == NULL) {
		peer->id = 0;
	}
}

static void copy_text(char out[WIRE_TEXT], const char *text)
{
	size_t len = strnlen(text, WIRE_TEXT - 1);

	memcpy(out, text, len);
	memset(out + len, 0, WIRE_TEXT - len);
}

/* Moves the byte counts of the peer's connection to the peer. */
static void count_traffic(struct peer *peer)
{
	struct connection *c = peer->connection;

	if (c != NULL) {
		peer->sent_bytes += c->sent_bytes;
		peer->received_bytes += c->received_bytes;
		c->sent_bytes = 0;
		c->received_bytes = 0;
	}
}

static void count_break(const struct peers *peers, struct peer *peer)
{
	peer->breaks++;
	peer->break_ms = now_ms(peers);
}

static void on_peer_lost(struct peers *peers, struct peer *peer, int error)
{
	if (error == -ETIMEDOUT || error == -ECONNRESET) {
		count_break(peers, peer);
	}
	count_traffic(peer);
	peer->round_trip_us = 0;
	peer->received_ms = peer->connection->received_ms;
	peer->connection = NULL;
	peer->lost_ms = now_ms(peers);
	peer->retry_at_ms = peer->lost_ms;
	peer->retry_ms = PEERS_RETRY_MS;
	peer->error = error;
	peer->tried[0] = '\0';
	logger_event(peers->config.logger, LOGGER_INFO, "peer-lost",
		     "peer=%016llx address=%s reason=\"%s\"",
		     (unsigned long long)peer->id, peer->address,
		     error == 0 ? "closed by peer" : strerror(-error));
	peers->config.down_cb(peers->config.ctx, peer);
	release_if_unused(peer);
}

/*
 * Closes a silent connection with a reset. Otherwise its queued data could
 * still reach the peer, which would take this node's next connection for a
 * clone's.
 */
static void drop_silent(struct peers *peers, struct peer *peer) ON_LOOP
{
	connection_reset(peer->connection);
	on_peer_lost(peers, peer, -ETIMEDOUT);
}

/* Returns whether the lower id dialled: that connection wins a tie. */
static bool is_preferred(const struct peers *peers, const struct connection *c)
{
	uint64_t self = peers->config.identity->node_id;

	return c->dialled == (self < c->hello.node_id);
}

static bool is_silent(const struct peers *peers, const struct connection *c,
		      uint64_t limit_ms)
{
	return c != NULL && now_ms(peers) - c->received_ms > limit_ms;
}

static void log_duplicate(const struct peers *peers, uint64_t id,
			  const char *address, const char *original)
{
	logger_event(peers->config.logger, LOGGER_ERROR, "duplicate-id",
		     "id=%016llx address=%s original=%s",
		     (unsigned long long)id, address, original);
}

/*
 * Decides between a peer's connection and a new one with the same id. Returns 0
 * if the new one replaces the old one, or the errno to refuse it with.
 *
 * The old connection of a member that has restarted or moved is reset or falls
 * silent, so that member succeeds with one of its next attempts.
 */
static int arbitrate(struct peers *peers, struct peer *peer,
		     const struct connection *c)
{
	const struct connection *old = peer->connection;
	bool same = strcmp(old->hello.address, c->hello.address) == 0;

	if (is_silent(peers, old, PEERS_STALE_MS)) {
		return 0;
	}
	/* Both sides dialled at once. */
	if (same && old->dialled != c->dialled &&
	    now_ms(peers) < old->deadline_ms) {
		return is_preferred(peers, c) ? 0 : EALREADY;
	}
	if (c->purpose == WIRE_INVITE) {
		/* A member was invited at a second address: not a clone. */
		return EALREADY;
	}
	/*
	 * Only repeated attempts show a clone. A single one may have come from
	 * the member itself.
	 */
	if (peer->contested_ms == 0 ||
	    now_ms(peers) - peer->attempt_ms >= PEERS_DUPLICATE_MS ||
	    strcmp(peer->contender, c->hello.address) != 0) {
		peer->contested_ms = now_ms(peers);
		copy_text(peer->contender, c->hello.address);
	}
	peer->attempt_ms = now_ms(peers);
	if (old->received_ms < peer->contested_ms + PEERS_DUPLICATE_MS) {
		return EALREADY;
	}
	log_duplicate(peers, peer->id, c->hello.address, peer->address);
	return same ? PEERS_DUPLICATE_ADDRESS : PEERS_DUPLICATE;
}

/* Records what the handshake has told about the peer. */
static void describe_peer(struct peer *peer, const struct connection *c)
{
	if (c->dialled) {
		peer->resolved = c->target;
	} else if (strcmp(peer->address, c->hello.address) != 0) {
		peer->resolved.ss_family = AF_UNSPEC;
	}
	copy_text(peer->address, c->hello.address);
	copy_text(peer->name, c->hello.name);
	memcpy(peer->release, c->release, sizeof(peer->release));
	peer->newest_version = c->newest_version;
	peer->encrypted = c->tls != NULL;
	peer->round_trip_us = 0;
}

static void send_settings(const struct peers *peers,
			  struct connection *c) ON_LOOP
{
	const struct wire_message m = {
		.type = WIRE_SETTINGS,
		.settings = peers->config.identity->settings,
	};

	connection_send(c, &m, NULL);
}

/* Makes an authenticated connection the peer's connection, or refuses it. */
static void become_peer(struct peers *peers, struct connection *c) ON_LOOP
{
	struct peer *peer = add_peer(peers, c->hello.node_id);
	int error = peers->isolated;

	if (peers->probe == c) {
		peers->probe = NULL;
	}
	if (peer == NULL) {
		connection_close(c, EBUSY);
		return;
	}
	if (peer->dialling == c) {
		peer->dialling = NULL;
	}
	if (error == 0 && peer->connection != NULL) {
		error = arbitrate(peers, peer, c);
	}
	if (error != 0) {
		connection_close(c, (uint32_t)error);
		release_if_unused(peer);
		return;
	}
	if (peer->connection != NULL) {
		/* The remote side has reconnected: drop the old connection. */
		count_break(peers, peer);
		count_traffic(peer);
		close_and_clear(&peer->connection);
		peers->config.down_cb(peers->config.ctx, peer);
	}
	c->data = peer;
	c->is_peer = true;
	peer->connection = c;
	peer->epoch = ++peers->next_epoch;
	peer->retry_ms = PEERS_RETRY_MS;
	peer->error = 0;
	peer->term = 0;
	peer->disk_full = false;
	peer->has_status = false;
	peer->has_settings = false;
	peer->contested_ms = 0;
	describe_peer(peer, c);
	logger_event(peers->config.logger, LOGGER_INFO, "peer-connected",
		     "peer=%016llx name=%s address=%s host=%s dialled=%d",
		     (unsigned long long)peer->id, peer->name, peer->address,
		     c->host, c->dialled);
	peers->config.up_cb(peers->config.ctx, peer);
	send_settings(peers, c);
	peers->status_ms = 0; /* Send STATUS at the next tick. */
}

bool peers_send(struct peers *peers, uint64_t id, const struct wire_message *m,
		struct entry *const *entries)
{
	struct peer *peer = peers_find(peers, id);

	if (peer == NULL || peer->connection == NULL) {
		return false;
	}
	connection_send(peer->connection, m, entries);
	return true;
}

/* ---- Inbound connections that are not peers --------------------------- */

static struct inbound *find_inbound(struct peers *peers,
				    const struct connection *c) ON_LOOP
{
	struct inbound *inbound;

	DL_FOREACH (peers->inbound, inbound) {
		if (inbound->connection == c) {
			return inbound;
		}
	}
	return NULL;
}

/* Unlinks and frees the entry. Does not close its connection. */
static void remove_inbound(struct peers *peers, struct inbound *inbound) ON_LOOP
{
	DL_DELETE(peers->inbound, inbound);
	peers->inbound_n--;
	free(inbound);
}

/* Logs recent drops, at a limited rate so that a flood cannot fill the log. */
static void log_drops(struct peers *peers) ON_LOOP
{
	if (peers->drops == 0 ||
	    now_ms(peers) - peers->drops_logged_ms < PEERS_DROP_LOG_MS) {
		return;
	}
	logger_event(peers->config.logger, LOGGER_WARNING, "connection-refused",
		     "address=unknown host=%s connections=%u reason=\"%s\"",
		     peers->drop_host, peers->drops, peers->drop_reason);
	peers->drops = 0;
	peers->drops_logged_ms = now_ms(peers);
}

/* Counts a connection that was dropped without a REFUSED frame. */
static void count_drop(struct peers *peers, const struct connection *c,
		       const char *why) ON_LOOP
{
	peers->drops++;
	peers->drop_reason = why;
	memcpy(peers->drop_host, c->host, sizeof(peers->drop_host));
	log_drops(peers);
}

/*
 * Counts the inbound connections that have come exactly as far in the handshake
 * as this one. A connection from the same host weighs as much as a full list of
 * others.
 */
static unsigned count_alike(const struct peers *peers,
			    const struct inbound *inbound)
{
	const struct connection *c = inbound->connection;
	const struct inbound *other;
	unsigned n = 0;

	DL_FOREACH (peers->inbound, other) {
		if (other->connection->expected == c->expected &&
		    other->connection->is_up == c->is_up) {
			n += IN6_ARE_ADDR_EQUAL(&other->host, &inbound->host)
				     ? PEERS_INBOUND_MAX
				     : 1;
		}
	}
	return n;
}

/*
 * Closes the oldest connection of the most common kind. Closing the oldest of
 * all would let a flood end every handshake that takes a few round trips.
 */
static void evict_inbound(struct peers *peers) ON_LOOP
{
	struct inbound *victim = peers->inbound;
	struct inbound *inbound;
	unsigned most = 0;

	DL_FOREACH (peers->inbound, inbound) {
		const unsigned n = count_alike(peers, inbound);

		if (n > most) {
			most = n;
			victim = inbound;
		}
	}
	count_drop(peers, victim->connection, "too many non-peer connections");
	connection_close(victim->connection, 0);
	remove_inbound(peers, victim);
}

static void accept_cb(uv_stream_t *listener, int status)
{
	struct peers *peers = listener->data;
	struct inbound *inbound;
	struct connection *c;

	assert_on_loop();
	if (status != 0 || peers->closing) {
		return;
	}
	c = connection_accept(&peers->connection_config, listener);
	if (c == NULL) {
		return;
	}
	if (peers->inbound_n >= PEERS_INBOUND_MAX) {
		evict_inbound(peers);
	}
	inbound = check_calloc(1, sizeof(*inbound));
	inbound->connection = c;
	inbound->host = connection_remote_host(c);
	DL_APPEND(peers->inbound, inbound);
	peers->inbound_n++;
}

/*
 * Delivers a client's request. Refuses a client that has a request or an
 * unread answer outstanding, because either could pile up without limit.
 */
static void on_client_request(struct peers *peers, struct inbound *inbound,
			      const struct wire_member *request) ON_LOOP
{
	if (inbound->has_request ||
	    connection_has_unsent(inbound->connection)) {
		connection_refuse(
			inbound->connection, EPROTO,
			"request sent before the last answer was read");
		return;
	}
	inbound->has_request = true;
	peers->config.client_cb(peers->config.ctx, inbound->client, request);
}

static struct inbound *find_client(struct peers *peers, uint64_t client)
{
	struct inbound *inbound;

	DL_SEARCH_SCALAR(peers->inbound, inbound, client, client);
	return inbound;
}

void peers_note_foreign(struct peers *peers, const char address[WIRE_TEXT])
{
	copy_text(peers->foreign_address, address);
	peers->foreign_ms = now_ms(peers);
}

const struct wire_hello *peers_client_hello(struct peers *peers,
					    uint64_t client)
{
	return &find_client(peers, client)->connection->hello;
}

void peers_answer_client(struct peers *peers, uint64_t client, uint64_t id,
			 int error)
{
	struct wire_message m = {.type = WIRE_MEMBER_ANSWER};
	struct inbound *inbound = find_client(peers, client);

	m.member.id = id;
	m.member.error = (uint32_t)-error;
	if (inbound != NULL) {
		inbound->has_request = false;
		connection_send(inbound->connection, &m, NULL);
	}
}

/* ---- Round trips and clocks ------------------------------------------- */

static uint64_t wall_ms(void)
{
	struct timespec now;

	CHECK(clock_gettime(CLOCK_REALTIME, &now) == 0);
	return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void send_clock(struct connection *c, bool is_answer,
		       uint64_t asked_us) ON_LOOP
{
	const struct wire_message m = {
		.type = WIRE_CLOCK,
		.clock = {is_answer, asked_us, wall_ms()},
	};

	/* Send only on an empty queue, or the frame would measure the queue. */
	if (c != NULL && !connection_has_unsent(c)) {
		connection_send(c, &m, NULL);
	}
}

static void ask_clocks(struct peers *peers) ON_LOOP
{
	peers->clocks_ms = now_ms(peers);
	for (size_t i = 0; i < PEERS_MAX; i++) {
		send_clock(peers->slots[i].connection, false,
			   uv_hrtime() / 1000);
	}
}

/* Assumes that the peer read its clock halfway through the round trip. */
static void on_clock(struct peer *peer, const struct wire_clock *clock) ON_LOOP
{
	const uint64_t now_us = uv_hrtime() / 1000;

	if (!clock->is_answer) {
		send_clock(peer->connection, true, clock->asked_us);
	} else if (clock->asked_us < now_us) {
		peer->round_trip_us = now_us - clock->asked_us;
		peer->clock_offset_ms = (int64_t)(clock->wall_ms - wall_ms() +
						  peer->round_trip_us / 2000);
	}
}

/* ---- Connection callbacks --------------------------------------------- */

/* Returns false if this node is in a cluster other than the inviter's. */
static bool may_adopt(const struct peers *peers, const struct connection *c)
{
	uint64_t own = peers->config.identity->cluster_id;

	return own == 0 || own == c->hello.cluster_id;
}

/* Handles the HELLO of a second connection to a peer. Returns as hello_cb. */
static int on_second_hello(struct peers *peers, struct peer *peer) ON_LOOP
{
	if (!is_silent(peers, peer->connection, PEERS_STALE_MS)) {
		return -EALREADY;
	}
	/*
	 * Reset the old connection first. If the peer still heard it, the peer
	 * would refuse the new one.
	 */
	drop_silent(peers, peer);
	return 0;
}

static int on_hello(void *ctx, struct connection *c) ON_LOOP
{
	struct peers *peers = ctx;
	const struct connection_identity *self = peers->config.identity;
	const struct wire_hello *hello = &c->hello;
	struct peer *peer = c->data;

	if (peers->isolated != 0 && c->purpose != WIRE_CLIENT) {
		return -peers->isolated; /* Not logged: peers retry often. */
	}
	if (hello->node_id == self->node_id) {
		return c->purpose == WIRE_INVITE ? EEXIST : EINVAL;
	}
	if (peer != NULL && peer->id != hello->node_id) {
		return ESTALE; /* Another node has taken over that address. */
	}
	if (c == peers->probe) {
		peer = peers_find(peers, hello->node_id);
		if (peer != NULL && peer->connection != NULL) {
			return EALREADY;
		}
	}
	switch ((enum wire_purpose)c->purpose) {
	case WIRE_PEER:
		if (hello->cluster_id != self->cluster_id ||
		    self->cluster_id == 0) {
			if (!c->dialled) {
				peers_note_foreign(peers, hello->address);
			}
			return ENOTEMPTY;
		}
		if (peer != NULL && peer->connection != NULL) {
			return on_second_hello(peers, peer);
		}
		/* admit_cb runs only after authentication. */
		return 0;
	case WIRE_INVITE:
		if (c->dialled ? hello->cluster_id != 0 &&
					 hello->cluster_id != self->cluster_id
			       : !may_adopt(peers, c)) {
			return ENOTEMPTY;
		}
		if (!c->dialled && hello->cluster_id == 0) {
			return EPROTO;
		}
		return peers->config.admit_cb(peers->config.ctx, c);
	case WIRE_CLIENT:
		return 0;
	}
	return EPROTO;
}

static void on_up(void *ctx, struct connection *c) ON_LOOP
{
	struct peers *peers = ctx;
	struct inbound *inbound = find_inbound(peers, c);
	struct wire_message m = {.type = WIRE_MEMBER_REQUEST};
	int error;

	if (c->purpose == WIRE_CLIENT && inbound != NULL) {
		inbound->client = ++peers->next_client;
	} else if (c->purpose == WIRE_CLIENT) {
		m.member = peers->request;
		connection_send(c, &m, NULL);
	} else if (c->purpose == WIRE_INVITE && inbound != NULL) {
		/* This node may have joined or been removed since HELLO. */
		error = may_adopt(peers, c)
				? peers->config.admit_cb(peers->config.ctx, c)
				: ENOTEMPTY;
		if (error != 0) {
			connection_refuse(c, error, strerror(error));
			return;
		}
		inbound->adopting = true;
		peers->config.adopt_cb(peers->config.ctx, c->hello.cluster_id);
	} else if (c->purpose == WIRE_PEER) {
		error = peers->config.admit_cb(peers->config.ctx, c);
		if (error != 0) {
			connection_refuse(c, error,
					  error == ENOTEMPTY
						  ? "this node was removed"
						  : strerror(error));
			return;
		}
		if (inbound != NULL) {
			remove_inbound(peers, inbound);
		}
		become_peer(peers, c);
	}
	/* An outgoing invitation now waits for ADOPTED. */
}

void peers_adopted(struct peers *peers, int rv)
{
	const struct wire_message m = {.type = WIRE_ADOPTED};
	struct inbound *inbound;
	struct inbound *next;
	struct connection *c;
	int error;

	DL_FOREACH_SAFE (peers->inbound, inbound, next) {
		if (!inbound->adopting) {
			continue;
		}
		c = inbound->connection;
		remove_inbound(peers, inbound);
		error = -rv;
		if (error == 0 && !may_adopt(peers, c)) {
			error = ENOTEMPTY;
		}
		if (error != 0) {
			connection_close(c, (uint32_t)error);
			continue;
		}
		connection_send(c, &m, NULL);
		become_peer(peers, c);
	}
}

static void on_peer_message(struct peers *peers, struct peer *peer,
			    struct wire_message *m) ON_LOOP
{
	if (m->type == WIRE_STATUS) {
		peer->disk_full = m->status.disk_full;
		peer->has_status = true;
		peers->config.status_cb(peers->config.ctx, peer, &m->status);
	} else if (m->type == WIRE_SETTINGS) {
		peer->settings = m->settings;
		peer->has_settings = true;
	} else if (m->type == WIRE_CLOCK) {
		on_clock(peer, &m->clock);
	} else {
		if (m->type == WIRE_PING) {
			peer->term = m->ping.term;
		}
		peers->config.message_cb(peers->config.ctx, peer, m);
	}
}

static void on_message(void *ctx, struct connection *c,
		       struct wire_message *m) ON_LOOP
{
	struct peers *peers = ctx;
	struct peer *peer = c->data;
	struct inbound *inbound = find_inbound(peers, c);

	if (c == peers->invite && m->type == WIRE_ADOPTED) {
		struct wire_hello hello = c->hello;

		peers->invite = NULL;
		become_peer(peers, c);
		peers->invited_cb(peers->invited_ctx, 0, &hello);
	} else if (c == peers->client && m->type == WIRE_MEMBER_ANSWER) {
		close_and_clear(&peers->client);
		peers->client_was_answered = true;
		peers->answer_cb(peers->answer_ctx,
				 -(int)(m->member.error & 0xfff));
	} else if (inbound != NULL && inbound->client != 0 &&
		   m->type == WIRE_MEMBER_REQUEST) {
		on_client_request(peers, inbound, &m->member);
	} else if (peer != NULL && peer->connection == c) {
		on_peer_message(peers, peer, m);
	}
}

static void on_drain(void *ctx, struct connection *c)
{
	struct peers *peers = ctx;
	struct peer *peer = c->data;

	if (peer != NULL && peer->connection == c) {
		peers->config.drain_cb(peers->config.ctx, peer);
	}
}

/* Logs that a member is quarantined, unless its last refusal said the same. */
static void log_quarantined(const struct peers *peers, const struct peer *peer,
			    int refused)
{
	if ((refused == PEERS_ROLLED_BACK || refused == PEERS_QUARANTINED) &&
	    peer->error != -refused) {
		logger_event(peers->config.logger, LOGGER_ERROR,
			     "member-quarantined",
			     "peer=%016llx address=%s reason=\"%s\"",
			     (unsigned long long)peer->id, peer->address,
			     refused == PEERS_ROLLED_BACK
				     ? "rolled-back: its data directory is an "
				       "old copy; remove and replace it"
				     : "see its .health");
	}
}

/* Returns the error for an invitation or request whose connection has ended. */
static int request_error(int error)
{
	if (error == -CONNECTION_LOOKUP_FAILED) {
		return -EHOSTUNREACH;
	}
	return error == 0 ? -ECONNRESET : error;
}

/*
 * Returns whether the leader is disconnected, and `error` is one that the
 * kernel causes on behalf of a process that has ended.
 */
static bool leader_has_reset(const struct peers *peers, const struct peer *peer,
			     int error)
{
	return peer->is_member && peer->id == peers->leader &&
	       peer->connection == NULL &&
	       (error == 0 || error == -ECONNRESET || error == -EPIPE ||
		error == -ECONNREFUSED);
}

static void on_dial_failed(struct peers *peers, struct peer *peer,
			   int error) ON_LOOP
{
	const bool has_opened = peer->dialling->opened;

	memcpy(peer->tried, peer->dialling->tried, sizeof(peer->tried));
	peer->dialling = NULL;
	if (peer->connection != NULL) {
		return;
	}
	if (has_opened) {
		/* The address may belong to another machine now. */
		peer->resolved.ss_family = AF_UNSPEC;
	}
	peer->error = error;
	if (leader_has_reset(peers, peer, error)) {
		peers->config.leader_gone_cb(peers->config.ctx, peer);
	}
	release_if_unused(peer);
}

static void redial_leader(struct peers *peers, struct peer *peer) ON_LOOP
{
	if (leader_has_reset(peers, peer, peer->error) &&
	    peer->dialling == NULL && now_ms(peers) >= peer->redial_at_ms) {
		peer->redial_at_ms = now_ms(peers) + PEERS_RETRY_MS;
		dial(peers, peer);
	}
}

/* Handles the end of any connection, whether established or not. */
static void on_ended(void *ctx, struct connection *c, int error) ON_LOOP
{
	struct peers *peers = ctx;
	struct peer *peer = c->data;
	struct inbound *inbound = find_inbound(peers, c);
	int refused = error > 0 ? error : 0;
	uint64_t term = peer != NULL && peer->connection == c ? peer->term : 0;

	if (error > 0) {
		error = -error;
	}
	if (c->is_up && c->purpose == WIRE_CLIENT &&
	    refused == PEERS_DUPLICATE) {
		/* A clone of this node has detected it; see duplicate.c. */
		log_duplicate(peers, peers->config.identity->node_id,
			      c->hello.address,
			      peers->config.identity->address);
		refused = 0;
	}
	if (inbound != NULL) {
		remove_inbound(peers, inbound);
		if (!c->is_up && refused == 0 && error == -ETIMEDOUT) {
			count_drop(peers, c, "handshake timed out");
		}
	} else if (c == peers->invite) {
		peers->invite = NULL;
		peers->invited_cb(peers->invited_ctx, request_error(error),
				  NULL);
	} else if (c == peers->client) {
		peers->client = NULL;
		peers->answer_cb(peers->answer_ctx, request_error(error));
	} else if (c == peers->probe) {
		peers->probe = NULL;
	} else if (peer != NULL && peer->dialling == c) {
		log_quarantined(peers, peer, refused);
		on_dial_failed(peers, peer, error);
	} else if (peer != NULL && peer->connection == c) {
		log_quarantined(peers, peer, refused);
		on_peer_lost(peers, peer, error);
		redial_leader(peers, peer);
	}
	if (refused != 0 && c->is_up) {
		peers->config.refused_cb(peers->config.ctx, c->hello.node_id,
					 refused, term);
	}
}

/* ---- Dialling and heartbeats ------------------------------------------ */

static void dial(struct peers *peers, struct peer *peer) ON_LOOP
{
	peer->dialling = connection_dial(&peers->connection_config,
					 peer->address, WIRE_PEER);
	peer->dialling->data = peer;
	connection_set_fallback(peer->dialling, &peer->resolved);
	peer->retry_at_ms = now_ms(peers) + peer->retry_ms;
	peer->retry_ms = MIN(peer->retry_ms * 2, PEERS_RETRY_MAX_MS);
}

void peers_probe(struct peers *peers, const char *address)
{
	if (peers->probe == NULL && !peers->closing && peers->isolated == 0) {
		peers->probe = connection_dial(&peers->connection_config,
					       address, WIRE_PEER);
	}
}

static bool must_dial(const struct peers *peers, const struct peer *peer)
{
	uint64_t delay_ms = peers->config.identity->node_id < peer->id
				    ? 0
				    : PEERS_DIAL_DELAY_MS;

	return peers->isolated == 0 && peer->is_member &&
	       peer->connection == NULL && peer->dialling == NULL &&
	       now_ms(peers) >= peer->retry_at_ms &&
	       now_ms(peers) >= peer->lost_ms + delay_ms;
}

static void dial_beside(struct peers *peers, struct peer *peer) ON_LOOP
{
	if (peer->dialling != NULL) {
		connection_redial(peer->dialling);
	} else if (peer->is_member) {
		dial(peers, peer);
	}
}

void peers_send_status(struct peers *peers)
{
	struct wire_message m = {.type = WIRE_STATUS};

	peers->status_ms = now_ms(peers);
	peers->status_due = false;
	peers->config.fill_status_cb(peers->config.ctx, &m.status);
	for (size_t i = 0; i < PEERS_MAX; i++) {
		if (peers->slots[i].connection != NULL) {
			connection_send(peers->slots[i].connection, &m, NULL);
		}
	}
}

void peers_send_status_soon(struct peers *peers)
{
	if (now_ms(peers) - peers->status_ms >= PEERS_STATUS_MIN_MS) {
		peers_send_status(peers);
	} else {
		peers->status_due = true;
	}
}

static void drop_idle_clients(struct peers *peers) ON_LOOP
{
	struct inbound *inbound;
	struct inbound *next;

	DL_FOREACH_SAFE (peers->inbound, inbound, next) {
		if (inbound->client != 0 &&
		    is_silent(peers, inbound->connection,
			      PEERS_CLIENT_IDLE_MS)) {
			connection_close(inbound->connection, 0);
			remove_inbound(peers, inbound);
		}
	}
}

/* Times out an invitation or request: the remote machine may have vanished. */
static void expire_unanswered(struct peers *peers) ON_LOOP
{
	if (is_silent(peers, peers->invite, PEERS_SILENCE_MS) &&
	    peers->invite->opened) {
		close_and_clear(&peers->invite);
		peers->invited_cb(peers->invited_ctx, -ETIMEDOUT, NULL);
	}
	if (is_silent(peers, peers->client, PEERS_CLIENT_IDLE_MS)) {
		close_and_clear(&peers->client);
		peers->answer_cb(peers->answer_ctx, -ETIMEDOUT);
	}
}

static void review_connections(struct peers *peers) ON_LOOP
{
	struct inbound *inbound;
	struct inbound *next;

	for (size_t i = 0; i < PEERS_MAX; i++) {
		connection_review(peers->slots[i].connection);
	}
	DL_FOREACH_SAFE (peers->inbound, inbound, next) {
		connection_review(inbound->connection);
	}
	connection_review(peers->invite);
	connection_review(peers->client);
}

static void timer_cb(uv_timer_t *timer)
{
	struct peers *peers = timer->data;
	struct peer *peer;

	assert_on_loop();
	review_connections(peers);
	for (size_t i = 0; i < PEERS_MAX; i++) {
		peer = &peers->slots[i];
		if (peer->id == 0) {
			continue;
		}
		count_traffic(peer);
		/*
		 * Forget the breaks if the port is closed: then the process has
		 * ended, and the link is not at fault.
		 */
		if (peer->error == -ECONNREFUSED ||
		    now_ms(peers) - peer->break_ms >= PEERS_BREAKS_KEPT_MS) {
			peer->breaks = 0;
		}
		if (is_silent(peers, peer->connection, PEERS_SILENCE_MS)) {
			drop_silent(peers, peer);
		} else if (is_silent(peers, peer->connection, PEERS_STALE_MS)) {
			dial_beside(peers, peer);
		} else if (must_dial(peers, peer)) {
			dial(peers, peer);
		}
	}
	if (peers->status_due ||
	    now_ms(peers) - peers->status_ms >= PEERS_STATUS_MS) {
		peers_send_status(peers);
	}
	if (now_ms(peers) - peers->clocks_ms >= PEERS_STATUS_MS) {
		ask_clocks(peers);
	}
	drop_idle_clients(peers);
	expire_unanswered(peers);
	log_drops(peers);
}

/*
 * Records a peer's address from the Raft configuration. The address in its
 * HELLO takes precedence, unless the configured one changes while the peer is
 * disconnected.
 */
static void set_listed_address(struct peer *peer, const char *listed)
{
	char text[WIRE_TEXT];

	copy_text(text, listed);
	if (strcmp(text, peer->listed) == 0) {
		return;
	}
	memcpy(peer->listed, text, WIRE_TEXT);
	if (peer->connection == NULL) {
		memcpy(peer->address, text, WIRE_TEXT);
		peer->resolved.ss_family = AF_UNSPEC;
		peer->retry_ms = PEERS_RETRY_MS;
		peer->retry_at_ms = 0;
	}
}

void peers_set_members(struct peers *peers, const struct peer_address *members,
		       size_t n)
{
	uint64_t self = peers->config.identity->node_id;
	struct peer *peer;

	for (size_t i = 0; i < PEERS_MAX; i++) {
		peers->slots[i].is_member = false;
	}
	for (size_t i = 0; i < n; i++) {
		/* PEERS_MAX is large enough for all members. */
		peer = members[i].id == self ? NULL
					     : add_peer(peers, members[i].id);
		if (peer != NULL) {
			peer->is_member = true;
			set_listed_address(peer, members[i].address);
		}
	}
	for (size_t i = 0; i < PEERS_MAX; i++) {
		peer = &peers->slots[i];
		if (!peer->is_member) {
			close_and_clear(&peer->dialling);
		}
		release_if_unused(peer);
	}
}

void peers_dial_members(struct peers *peers)
{
	for (size_t i = 0; i < PEERS_MAX && peers->isolated == 0; i++) {
		struct peer *peer = &peers->slots[i];

		if (peer->is_member && peer->connection == NULL &&
		    peer->dialling == NULL) {
			dial(peers, peer);
		}
	}
}

void peers_set_leader(struct peers *peers, uint64_t id)
{
	peers->leader = id;
}

void peers_refuse(struct peers *peers, uint64_t id, uint32_t error)
{
	struct peer *peer = peers_find(peers, id);

	if (peer != NULL && peer->connection != NULL) {
		connection_close(peer->connection, error);
		on_peer_lost(peers, peer, -(int)error);
	}
}

void peers_disconnect_all(struct peers *peers)
{
	for (size_t i = 0; i < PEERS_MAX; i++) {
		peers_refuse(peers, peers->slots[i].id, 0);
	}
}

void peers_refuse_new(struct peers *peers, int error)
{
	peers->isolated = error;
}

void peers_isolate(struct peers *peers, int error)
{
	peers_refuse_new(peers, error);
	for (size_t i = 0; i < PEERS_MAX && error != 0; i++) {
		peers_refuse(peers, peers->slots[i].id, (uint32_t)error);
		peers->slots[i].error = 0; /* The peer is not at fault. */
	}
}

void peers_exclude(struct peers *peers, uint64_t id, uint64_t term)
{
	const struct wire_message m = {.type = WIRE_PING, .ping = {term, 0}};

	(void)peers_send(peers, id, &m, NULL);
	peers_refuse(peers, id, EIDRM);
}

/* ---- Invitations and requests ---------------------------------------- */

int peers_invite(struct peers *peers, const char *address, peers_invited_cb cb,
		 void *ctx)
{
	if (peers->invite != NULL || peers->closing) {
		return -EBUSY;
	}
	peers->invited_cb = cb;
	peers->invited_ctx = ctx;
	peers->invite = connection_dial(&peers->connection_config, address,
					WIRE_INVITE);
	return 0;
}

void peers_cancel_invite(struct peers *peers)
{
	close_and_clear(&peers->invite);
}

int peers_request(struct peers *peers, const char *address,
		  const struct wire_member *request, peers_answer_cb cb,
		  void *ctx)
{
	if (peers->client != NULL || peers->closing || peers->isolated != 0) {
		return -EBUSY;
	}
	peers->request = *request;
	peers->client_was_answered = false;
	peers->answer_cb = cb;
	peers->answer_ctx = ctx;
	peers->client = connection_dial(&peers->connection_config, address,
					WIRE_CLIENT);
	return 0;
}

void peers_cancel_request(struct peers *peers)
{
	close_and_clear(&peers->client);
}

/* ---- Opening and closing ---------------------------------------------- */

static int start_listening(struct peers *peers, const struct sockaddr *address)
{
	int rv;
	int fd;

	CHECK(uv_tcp_init(peers->config.uv, &peers->listener) == 0);
	peers->listener.data = peers;
	peers->listening = true;
	rv = uv_tcp_bind(&peers->listener, address, 0);
	if (rv == -EADDRNOTAVAIL && peers->config.may_lack_address &&
	    uv_fileno((uv_handle_t *)&peers->listener, &fd) == 0) {
		listen_address_allow_missing(fd);
		rv = uv_tcp_bind(&peers->listener, address, 0);
	}
	if (rv == 0) {
		rv = uv_listen((uv_stream_t *)&peers->listener, BACKLOG,
			       accept_cb);
	}
	return rv;
}

int peers_start(struct peers *peers, const struct peers_config *config,
		const struct sockaddr *address)
{
	int rv = 0;

	memset(peers, 0, sizeof(*peers));
	peers->config = *config;
	peers->connection_config = (struct connection_config){
		.uv = config->uv,
		.logger = config->logger,
		.identity = config->identity,
		.ctx = peers,
		.hello_cb = on_hello,
		.up_cb = on_up,
		.message_cb = on_message,
		.drain_cb = on_drain,
		.ended_cb = on_ended,
	};
	CHECK(uv_timer_init(config->uv, &peers->timer) == 0);
	peers->timer.data = peers;
	CHECK(uv_timer_start(&peers->timer, timer_cb, PEERS_TICK_MS,
			     PEERS_TICK_MS) == 0);
	if (address != NULL) {
		rv = start_listening(peers, address);
	}
	if (rv != 0) {
		peers_stop(peers);
	}
	return rv;
}

void peers_stop(struct peers *peers)
{
	struct inbound *inbound;

	if (peers->closing) {
		return;
	}
	peers->closing = true;
	while ((inbound = peers->inbound) != NULL) {
		connection_close(inbound->connection, 0);
		remove_inbound(peers, inbound);
	}
	for (size_t i = 0; i < PEERS_MAX; i++) {
		close_and_clear(&peers->slots[i].connection);
		close_and_clear(&peers->slots[i].dialling);
		peers->slots[i] = (struct peer){0};
	}
	close_and_clear(&peers->invite);
	close_and_clear(&peers->probe);
	close_and_clear(&peers->client);
	if (peers->listening) {
		uv_close((uv_handle_t *)&peers->listener, NULL);
	}
	uv_close((uv_handle_t *)&peers->timer, NULL);
}
