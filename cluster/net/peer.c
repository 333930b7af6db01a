/*
 * Connections, from the first word to the last:
 *
 *   tick()  dial() ------.                                .-> up_cb
 *                        |-> link -> on_hello() -> on_up()|-> client_cb
 *   stranger_accept_cb() '           admitted?            '-> adopt_cb, then
 *                                                             peers_adopted()
 *
 * Everything that was accepted is a stranger until it is up.
 *
 * Thread: loop.
 */
#include <errno.h>
#include <string.h>

#include <utlist.h>

#include "cluster/net/peer.h"
#include "cluster/net/stranger.h"
#include "store/base/check.h"

enum { BACKLOG = 128 };

static void end_invite(struct peers *peers, int error,
		       const struct wire_hello *hello);
static void end_ask(struct peers *peers, int error);

static struct peer *add_peer(struct peers *peers, uint64_t id) ON_LOOP;
static void become_peer(struct peers *peers, struct link *link) ON_LOOP;
static int on_hello(void *ctx, struct link *link) ON_LOOP;
static void on_up(void *ctx, struct link *link) ON_LOOP;
static void on_message(void *ctx, struct link *link,
		       struct wire_message *m) ON_LOOP;
static void on_ended(void *ctx, struct link *link, int error) ON_LOOP;
static void dial(struct peers *peers, struct peer *peer) ON_LOOP;
static void drop_idle_clients(struct peers *peers) ON_LOOP;
static void drop_unanswered(struct peers *peers) ON_LOOP;

static uint64_t now_ms(const struct peers *peers)
{
	return uv_now(peers->config.uv);
}

/* ---- The table ------------------------------------------------------- */

struct peer *peers_find(struct peers *peers, uint64_t id)
{
	size_t i;

	for (i = 0; id != 0 && i < PEERS_MAX; i++) {
		if (peers->slots[i].id == id) {
			return &peers->slots[i];
		}
	}
	return NULL;
}

static struct peer *add_peer(struct peers *peers, uint64_t id)
{
	struct peer *peer = peers_find(peers, id);
	size_t i;

	for (i = 0; peer == NULL && i < PEERS_MAX; i++) {
		if (peers->slots[i].id == 0) {
			peer = &peers->slots[i];
			*peer = (struct peer){
				.id = id,
				.lost_ms = now_ms(peers),
				.heard_ms = UINT64_MAX, /* Never. */
				.retry_ms = PEERS_RETRY_MS,
			};
		}
	}
	return peer;
}

static void forget_unwanted(struct peer *peer)
{
	if (!peer->wanted && peer->link == NULL && peer->dialling == NULL) {
		peer->id = 0;
	}
}

static void copy_text(char out[WIRE_TEXT], const char *text)
{
	size_t len = strnlen(text, WIRE_TEXT - 1);

	memcpy(out, text, len);
	memset(out + len, 0, WIRE_TEXT - len);
}

static void lost(struct peers *peers, struct peer *peer, int error)
{
	peer->heard_ms = peer->link->heard_ms;
	peer->link = NULL;
	peer->lost_ms = now_ms(peers);
	peer->retry_at_ms = peer->lost_ms;
	peer->retry_ms = PEERS_RETRY_MS;
	peer->error = error;
	logger_event(peers->config.logger, LOGGER_INFO, "peer-lost",
		     "peer=%016llx address=%s reason=\"%s\"",
		     (unsigned long long)peer->id, peer->address,
		     error == 0 ? "closed by peer" : strerror(-error));
	peers->config.down_cb(peers->config.ctx, peer);
	forget_unwanted(peer);
}

/* The one that both sides keep when there are two. */
static bool is_preferred(const struct peers *peers, const struct link *link)
{
	uint64_t self = peers->config.identity->node_id;

	return link->dialled == (self < link->hello.node_id);
}

static bool is_silent(const struct peers *peers, const struct link *link,
		      uint64_t limit_ms)
{
	return link != NULL && now_ms(peers) - link->heard_ms > limit_ms;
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
		     const struct link *link)
{
	const struct link *old = peer->link;
	bool same = strcmp(old->hello.address, link->hello.address) == 0;

	if (is_silent(peers, old, PEERS_STALE_MS)) {
		return 0;
	}
	/* Both sides dialled at once. */
	if (same && old->dialled != link->dialled &&
	    now_ms(peers) < old->deadline_ms) {
		return is_preferred(peers, link) ? 0 : EALREADY;
	}
	if (link->purpose == WIRE_INVITE) {
		return EALREADY; /* A member under another name is no clone. */
	}
	if (peer->contested_ms == 0 ||
	    now_ms(peers) - peer->contested_ms > PEERS_CONTEST_MS) {
		peer->contested_ms = now_ms(peers);
	}
	if (old->heard_ms < peer->contested_ms + PEERS_DUPLICATE_MS) {
		return EALREADY;
	}
	log_duplicate(peers, peer->id, link->hello.address, peer->address);
	return same ? PEERS_DUPLICATE_ADDRESS : PEERS_DUPLICATE;
}

/* A link that is proved becomes the peer's. */
static void become_peer(struct peers *peers, struct link *link)
{
	struct peer *peer = add_peer(peers, link->hello.node_id);
	int error = peers->isolated;

	if (peer == NULL) {
		peers->probe = peers->probe == link ? NULL : peers->probe;
		link_close(link, EBUSY);
		return;
	}
	if (peer->dialling == link) {
		peer->dialling = NULL;
	}
	if (peers->probe == link) {
		peers->probe = NULL;
	}
	if (error == 0 && peer->link != NULL) {
		error = arbitrate(peers, peer, link);
	}
	if (error != 0) {
		link_close(link, (uint32_t)error);
		forget_unwanted(peer);
		return;
	}
	if (peer->link != NULL) {
		/* Replaced: its other end has made a new one. */
		link_close(peer->link, 0);
		peer->link = NULL;
		peers->config.down_cb(peers->config.ctx, peer);
	}
	link->data = peer;
	link->is_peer = true;
	peer->link = link;
	peer->epoch = ++peers->next_epoch;
	peer->retry_ms = PEERS_RETRY_MS;
	peer->error = 0;
	peer->term = 0;
	peer->disk_full = false;
	peer->has_news = false;
	peer->contested_ms = 0;
	if (link->dialled) {
		peer->resolved = link->target;
	} else if (strcmp(peer->address, link->hello.address) != 0) {
		peer->resolved.ss_family = AF_UNSPEC;
	}
	copy_text(peer->address, link->hello.address);
	copy_text(peer->name, link->hello.name);
	logger_event(peers->config.logger, LOGGER_INFO, "peer-connected",
		     "peer=%016llx name=%s address=%s dialled=%d",
		     (unsigned long long)peer->id, peer->name, peer->address,
		     link->dialled);
	peers->config.up_cb(peers->config.ctx, peer);
	peers->news_ms = 0; /* It wants to know how we are. */
}

bool peers_send(struct peers *peers, uint64_t id, const struct wire_message *m,
		struct entry *const *entries)
{
	struct peer *peer = peers_find(peers, id);

	if (peer == NULL || peer->link == NULL) {
		return false;
	}
	link_send(peer->link, m, entries);
	return true;
}

/* ---- Links ------------------------------------------------------------ */

static int on_hello(void *ctx, struct link *link)
{
	struct peers *peers = ctx;
	const struct link_identity *self = peers->config.identity;
	const struct wire_hello *hello = &link->hello;
	const struct peer *peer = link->data;

	if (peers->isolated != 0 && link->purpose != WIRE_CLIENT) {
		return -peers->isolated; /* Members try again every second. */
	}
	if (hello->node_id == self->node_id) {
		return link->purpose == WIRE_INVITE ? EEXIST : EINVAL;
	}
	if (peer != NULL && peer->id != hello->node_id) {
		return ESTALE; /* Another node lives there now. */
	}
	if (link == peers->probe) {
		peer = peers_find((struct peers *)peers, hello->node_id);
		if (peer != NULL && peer->link != NULL) {
			return EALREADY;
		}
	}
	switch ((enum wire_purpose)link->purpose) {
	case WIRE_PEER:
		if (hello->cluster_id != self->cluster_id ||
		    self->cluster_id == 0) {
			if (!link->dialled) {
				copy_text(peers->foreign_address,
					  hello->address);
				peers->foreign_ms = now_ms(peers);
			}
			return ENOTEMPTY;
		}
		/* Who is a member is said to those who are proved. */
		return 0;
	case WIRE_INVITE:
		if (link->dialled
			    ? hello->cluster_id != 0 &&
				      hello->cluster_id != self->cluster_id
			    : self->cluster_id != 0 &&
				      hello->cluster_id != self->cluster_id) {
			return ENOTEMPTY;
		}
		if (!link->dialled && hello->cluster_id == 0) {
			return EPROTO;
		}
		return peers->config.admit_cb(peers->config.ctx, link);
	case WIRE_CLIENT:
		return 0;
	}
	return EPROTO;
}

/* On a link that we accepted; another may have invited us first. */
static bool is_of_our_cluster(const struct peers *peers,
			      const struct link *link)
{
	uint64_t own = peers->config.identity->cluster_id;

	return own == 0 || own == link->hello.cluster_id;
}

static void on_up(void *ctx, struct link *link)
{
	struct peers *peers = ctx;
	struct stranger *stranger = stranger_find(peers, link);
	struct wire_message m = {.type = WIRE_MEMBER_REQUEST};
	int error;

	if (link->purpose == WIRE_CLIENT && stranger != NULL) {
		stranger->client = ++peers->next_client;
	} else if (link->purpose == WIRE_CLIENT) {
		m.member = peers->request;
		link_send(link, &m, NULL);
	} else if (link->purpose == WIRE_INVITE && stranger != NULL) {
		/* It may have been removed since it said hello. */
		error = is_of_our_cluster(peers, link)
				? peers->config.admit_cb(peers->config.ctx,
							 link)
				: ENOTEMPTY;
		if (error != 0) {
			link_refuse(link, error, strerror(error));
			return;
		}
		stranger->adopting = true;
		peers->config.adopt_cb(peers->config.ctx,
				       link->hello.cluster_id);
	} else if (link->purpose == WIRE_PEER) {
		error = peers->config.admit_cb(peers->config.ctx, link);
		if (error != 0) {
			link_refuse(link, error, strerror(error));
			return;
		}
		if (stranger != NULL) {
			stranger_remove(peers, stranger);
		}
		become_peer(peers, link);
	}
	/* One that we invited answers with ADOPTED. */
}

void peers_adopted(struct peers *peers, int rv)
{
	const struct wire_message m = {.type = WIRE_ADOPTED};
	struct stranger *stranger;
	struct stranger *next;
	struct link *link;
	int error;

	DL_FOREACH_SAFE (peers->strangers, stranger, next) {
		if (!stranger->adopting) {
			continue;
		}
		link = stranger->link;
		stranger_remove(peers, stranger);
		error = -rv;
		if (error == 0 && !is_of_our_cluster(peers, link)) {
			error = ENOTEMPTY;
		}
		if (error != 0) {
			link_close(link, (uint32_t)error);
			continue;
		}
		link_send(link, &m, NULL);
		become_peer(peers, link);
	}
}

static void hear_news(struct peers *peers, struct peer *peer,
		      const struct wire_news *news)
{
	peer->disk_full = news->disk_full;
	peer->has_news = true;
	peers->config.told_cb(peers->config.ctx, peer, news);
}

static void on_message(void *ctx, struct link *link, struct wire_message *m)
{
	struct peers *peers = ctx;
	struct peer *peer = link->data;
	struct stranger *stranger = stranger_find(peers, link);

	if (link == peers->invite && m->type == WIRE_ADOPTED) {
		struct wire_hello hello = link->hello;

		peers->invite = NULL;
		become_peer(peers, link);
		end_invite(peers, 0, &hello);
	} else if (link == peers->ask && m->type == WIRE_MEMBER_ANSWER) {
		peers->ask = NULL;
		link_close(link, 0);
		end_ask(peers, -(int)(m->member.error & 0xfff));
	} else if (stranger != NULL && stranger->client != 0 &&
		   m->type == WIRE_MEMBER_REQUEST) {
		stranger_ask(peers, stranger, &m->member);
	} else if (peer != NULL && peer->link == link && m->type == WIRE_NEWS) {
		hear_news(peers, peer, &m->news);
	} else if (peer != NULL && peer->link == link) {
		peer->term = m->type == WIRE_PING ? m->ping.term : peer->term;
		peers->config.message_cb(peers->config.ctx, peer, m);
	}
}

static void on_room(void *ctx, struct link *link)
{
	struct peers *peers = ctx;
	struct peer *peer = link->data;

	if (peer != NULL && peer->link == link) {
		peers->config.room_cb(peers->config.ctx, peer);
	}
}

/* Logs that a member refuses because it is quarantined, once in a row. */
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

/* The error of an invitation or a request whose connection has ended. */
static int request_error(int error)
{
	if (error == -LINK_LOOKUP_FAILED) {
		return -EHOSTUNREACH;
	}
	return error == 0 ? -ECONNRESET : error;
}

/* An attempt of ours, or of theirs, has failed; or the connection is lost. */
static void on_ended(void *ctx, struct link *link, int error)
{
	struct peers *peers = ctx;
	struct peer *peer = link->data;
	struct stranger *stranger = stranger_find(peers, link);
	int refused = error > 0 ? error : 0;
	uint64_t term = peer != NULL && peer->link == link ? peer->term : 0;

	error = error > 0 ? -error : error;
	if (link->is_up && link->purpose == WIRE_CLIENT &&
	    refused == PEERS_DUPLICATE) {
		/* A copy of this node has found it; see duplicate.c. */
		log_duplicate(peers, peers->config.identity->node_id,
			      link->hello.address,
			      peers->config.identity->address);
		refused = 0;
	}
	if (stranger != NULL) {
		stranger_remove(peers, stranger);
		if (!link->is_up && refused == 0 && error == -ETIMEDOUT) {
			stranger_turn_away(peers, "it did not say who it is");
		}
	} else if (link == peers->invite) {
		peers->invite = NULL;
		end_invite(peers, request_error(error), NULL);
	} else if (link == peers->ask) {
		peers->ask = NULL;
		end_ask(peers, request_error(error));
	} else if (link == peers->probe) {
		peers->probe = NULL;
	} else if (peer != NULL && peer->dialling == link) {
		log_quarantined(peers, peer, refused);
		if (link->opened) {
			/* The address may belong to another machine now. */
			peer->resolved.ss_family = AF_UNSPEC;
		}
		peer->dialling = NULL;
		peer->error = error;
		forget_unwanted(peer);
	} else if (peer != NULL && peer->link == link) {
		log_quarantined(peers, peer, refused);
		lost(peers, peer, error);
	}
	if (refused != 0 && link->is_up) {
		peers->config.refused_cb(peers->config.ctx, link->hello.node_id,
					 refused, term);
	}
}

/* ---- Dialling --------------------------------------------------------- */

static void dial(struct peers *peers, struct peer *peer)
{
	peer->dialling =
		link_dial(&peers->link_config, peer->address, WIRE_PEER);
	peer->dialling->data = peer;
	link_set_fallback(peer->dialling, &peer->resolved);
	peer->retry_at_ms = now_ms(peers) + peer->retry_ms;
	peer->retry_ms = peer->retry_ms * 2 < PEERS_RETRY_MAX_MS
				 ? peer->retry_ms * 2
				 : PEERS_RETRY_MAX_MS;
}

void peers_probe(struct peers *peers, const char *address)
{
	if (peers->probe == NULL && !peers->closing && peers->isolated == 0) {
		peers->probe =
			link_dial(&peers->link_config, address, WIRE_PEER);
	}
}

static bool must_dial(const struct peers *peers, const struct peer *peer)
{
	uint64_t patience_ms = peers->config.identity->node_id < peer->id
				       ? 0
				       : PEERS_PATIENCE_MS;

	return peers->isolated == 0 && peer->wanted && peer->link == NULL &&
	       peer->dialling == NULL && now_ms(peers) >= peer->retry_at_ms &&
	       now_ms(peers) >= peer->lost_ms + patience_ms;
}

void peers_tell(struct peers *peers)
{
	struct wire_message m = {.type = WIRE_NEWS};
	size_t i;

	peers->news_ms = now_ms(peers);
	peers->news_due = false;
	peers->config.news_cb(peers->config.ctx, &m.news);
	for (i = 0; i < PEERS_MAX; i++) {
		if (peers->slots[i].id != 0 && peers->slots[i].link != NULL) {
			link_send(peers->slots[i].link, &m, NULL);
		}
	}
}

void peers_tell_soon(struct peers *peers)
{
	if (now_ms(peers) - peers->news_ms >= PEERS_NEWS_MIN_MS) {
		peers_tell(peers);
	} else {
		peers->news_due = true;
	}
}

static void drop_idle_clients(struct peers *peers)
{
	struct stranger *stranger;
	struct stranger *next;

	DL_FOREACH_SAFE (peers->strangers, stranger, next) {
		if (stranger->client != 0 &&
		    is_silent(peers, stranger->link, PEERS_CLIENT_IDLE_MS)) {
			link_close(stranger->link, 0);
			stranger_remove(peers, stranger);
		}
	}
}

/* Whoever was to answer may be gone without a word. */
static void drop_unanswered(struct peers *peers)
{
	if (is_silent(peers, peers->invite, PEERS_SILENCE_MS) &&
	    peers->invite->opened) {
		link_close(peers->invite, 0);
		peers->invite = NULL;
		end_invite(peers, -ETIMEDOUT, NULL);
	}
	if (is_silent(peers, peers->ask, PEERS_CLIENT_IDLE_MS)) {
		link_close(peers->ask, 0);
		peers->ask = NULL;
		end_ask(peers, -ETIMEDOUT);
	}
}

static void timer_cb(uv_timer_t *timer)
{
	struct peers *peers = timer->data;
	struct peer *peer;
	size_t i;

	assert_on_loop();
	for (i = 0; i < PEERS_MAX; i++) {
		peer = &peers->slots[i];
		if (peer->id == 0) {
			continue;
		}
		if (is_silent(peers, peer->link, PEERS_SILENCE_MS)) {
			link_close(peer->link, 0);
			lost(peers, peer, -ETIMEDOUT);
		} else if (must_dial(peers, peer)) {
			dial(peers, peer);
		}
	}
	if (peers->news_due ||
	    now_ms(peers) - peers->news_ms >= PEERS_NEWS_MS) {
		peers_tell(peers);
	}
	drop_idle_clients(peers);
	drop_unanswered(peers);
	stranger_log_refused(peers);
}

/* What it says itself is newer; but a list that has changed is newer still. */
static void hear_address(struct peer *peer, const char *listed)
{
	char text[WIRE_TEXT];

	copy_text(text, listed);
	if (strcmp(text, peer->listed) == 0) {
		return;
	}
	memcpy(peer->listed, text, WIRE_TEXT);
	if (peer->link == NULL) {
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
	size_t i;

	for (i = 0; i < PEERS_MAX; i++) {
		peers->slots[i].wanted = false;
	}
	for (i = 0; i < n; i++) {
		if (members[i].id == self) {
			continue;
		}
		peer = add_peer(peers, members[i].id);
		if (peer == NULL) {
			continue; /* There are more slots than members. */
		}
		peer->wanted = true;
		hear_address(peer, members[i].address);
	}
	for (i = 0; i < PEERS_MAX; i++) {
		peer = &peers->slots[i];
		if (peer->id != 0 && !peer->wanted && peer->dialling != NULL) {
			link_close(peer->dialling, 0);
			peer->dialling = NULL;
		}
		forget_unwanted(peer);
	}
}

void peers_refuse(struct peers *peers, uint64_t id, uint32_t error)
{
	struct peer *peer = peers_find(peers, id);

	if (peer != NULL && peer->link != NULL) {
		link_close(peer->link, error);
		lost(peers, peer, -(int)error);
	}
}

void peers_isolate(struct peers *peers, int error)
{
	peers->isolated = error;
	for (size_t i = 0; i < PEERS_MAX; i++) {
		peers_refuse(peers, peers->slots[i].id, (uint32_t)error);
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
	peers->invite = link_dial(&peers->link_config, address, WIRE_INVITE);
	return 0;
}

void peers_uninvite(struct peers *peers)
{
	if (peers->invite != NULL) {
		link_close(peers->invite, 0);
		peers->invite = NULL;
	}
}

static void end_invite(struct peers *peers, int error,
		       const struct wire_hello *hello)
{
	peers->invited_cb(peers->invited_ctx, error, hello);
}

int peers_ask(struct peers *peers, const char *address,
	      const struct wire_member *request, peers_asked_cb cb, void *ctx)
{
	if (peers->ask != NULL || peers->closing || peers->isolated != 0) {
		return -EBUSY;
	}
	peers->request = *request;
	peers->asked_cb = cb;
	peers->asked_ctx = ctx;
	peers->ask = link_dial(&peers->link_config, address, WIRE_CLIENT);
	return 0;
}

static void end_ask(struct peers *peers, int error)
{
	peers->asked_cb(peers->asked_ctx, error);
}

/* ---- Opening and closing ---------------------------------------------- */

static int start_listening(struct peers *peers, const struct sockaddr *address)
{
	int rv;

	CHECK(uv_tcp_init(peers->config.uv, &peers->listener) == 0);
	peers->listener.data = peers;
	peers->listening = true;
	rv = uv_tcp_bind(&peers->listener, address, 0);
	if (rv == 0) {
		rv = uv_listen((uv_stream_t *)&peers->listener, BACKLOG,
			       stranger_accept_cb);
	}
	return rv;
}

int peers_start(struct peers *peers, const struct peers_config *config,
		const struct sockaddr *address)
{
	int rv = 0;

	memset(peers, 0, sizeof(*peers));
	peers->config = *config;
	peers->link_config = (struct link_config){
		.uv = config->uv,
		.logger = config->logger,
		.identity = config->identity,
		.ctx = peers,
		.hello_cb = on_hello,
		.up_cb = on_up,
		.message_cb = on_message,
		.room_cb = on_room,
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
	struct stranger *stranger;
	size_t i;

	if (peers->closing) {
		return;
	}
	peers->closing = true;
	while ((stranger = peers->strangers) != NULL) {
		link_close(stranger->link, 0);
		stranger_remove(peers, stranger);
	}
	for (i = 0; i < PEERS_MAX; i++) {
		if (peers->slots[i].link != NULL) {
			link_close(peers->slots[i].link, 0);
		}
		if (peers->slots[i].dialling != NULL) {
			link_close(peers->slots[i].dialling, 0);
		}
		peers->slots[i] = (struct peer){0};
	}
	peers_uninvite(peers);
	if (peers->probe != NULL) {
		link_close(peers->probe, 0);
		peers->probe = NULL;
	}
	if (peers->ask != NULL) {
		link_close(peers->ask, 0);
		peers->ask = NULL;
	}
	if (peers->listening) {
		uv_close((uv_handle_t *)&peers->listener, NULL);
	}
	uv_close((uv_handle_t *)&peers->timer, NULL);
}
