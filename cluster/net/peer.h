/*
 * The other nodes: one connection to each, made again when it is lost.
 *
 * Of two nodes the one with the lower id dials; the other dials only when it
 * has waited in vain (its partner may not know its address). Should both
 * connections be made, both sides keep the one that the lower id dialled. Each
 * connection has an epoch, which counts up: nothing of an old one is taken for
 * the new one's.
 *
 * A second connection with a member's id does not replace one that is alive: it
 * may come from a copy of that member's data directory (duplicate.h).
 *
 * Besides peers there are strangers that ask to be let in, and clients that
 * have a request; each kind is limited in number.
 *
 * Thread: loop.
 */
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/net/connection.h"
#include "store/base/err.h"

enum {
	PEERS_MAX = 32,
	PEERS_TICK_MS = 250,
	PEERS_NEWS_MS = 1000,    /* A sign of life on each connection. */
	PEERS_SILENCE_MS = 5000, /* Without any, it is given up. */
	/* The shortest interval of peers_tell_soon(). */
	PEERS_NEWS_MIN_MS = 50,
	/* After this much silence, a new connection may replace an old one. */
	PEERS_STALE_MS = 2500,
	/* Two connections that stay alive for this long have two senders. */
	PEERS_DUPLICATE_MS = 2000,
	/* An attempt this long after the first one starts a new contest. */
	PEERS_CONTEST_MS = 10000,
	PEERS_RETRY_MS = 100, /* The first try again; then doubled. */
	PEERS_RETRY_MAX_MS = 1000,
	PEERS_PATIENCE_MS = 500,  /* Of the one that need not dial. */
	PEERS_STRANGERS_MAX = 64, /* The oldest one has to go. */
	PEERS_CLIENT_IDLE_MS = 120000,
	PEERS_TURNED_AWAY_MS = 1000, /* Between two lines in the log. */
};

/* Error numbers of REFUSED; see huffleraft-protocol(7). */
enum {
	/* Another node has the receiver's id, and another address. */
	PEERS_DUPLICATE = ENOTUNIQ,
	/* Another node has the receiver's id and advertises its address. */
	PEERS_DUPLICATE_ADDRESS = EADDRINUSE,
	/* The sender is quarantined after a rollback, or for another cause. */
	PEERS_ROLLED_BACK = ENOTRECOVERABLE,
	PEERS_QUARANTINED = EHOSTDOWN,
};

struct peer_address {
	uint64_t id;
	const char *address;
};

struct peer {
	uint64_t id; /* 0: the slot is free. */
	uint64_t epoch;
	char address[WIRE_TEXT];
	char listed[WIRE_TEXT]; /* As the list of members said last. */
	char name[WIRE_TEXT];   /* As it said last; "" unknown. */
	struct link *link;      /* Up; NULL: not connected. */
	struct link *dialling;
	bool wanted; /* A member: to be dialled. */
	bool disk_full;
	uint64_t retry_at_ms;
	unsigned retry_ms;
	uint64_t lost_ms;
	uint64_t heard_ms; /* While it is not connected: when last. */
	int error;         /* Of the last try: negative errno, or 0. */
	uint64_t term;     /* Of its last PING on this connection, or 0. */
	bool has_news;     /* NEWS has arrived on this connection. */
	/* When a second connection first competed with this one; or 0. */
	uint64_t contested_ms;
	/* Where `address` was last reached; AF_UNSPEC: unknown. */
	struct sockaddr_storage resolved;
};

struct peers_config {
	uv_loop_t *uv;
	const struct logger *logger;
	struct link_identity *identity;
	void *ctx;
	/*
	 * May it be a peer (it is proved), or invite or be invited (it is
	 * not yet)? 0, or a positive errno to refuse it.
	 */
	int (*admit_cb)(void *ctx, const struct link *link);
	/*
	 * We are invited into this cluster: make that durable, then call
	 * peers_adopted().
	 */
	void (*adopt_cb)(void *ctx, uint64_t cluster_id);
	void (*up_cb)(void *ctx, const struct peer *peer);
	void (*down_cb)(void *ctx, const struct peer *peer);
	void (*message_cb)(void *ctx, struct peer *peer,
			   struct wire_message *m);
	void (*room_cb)(void *ctx, struct peer *peer);
	/*
	 * A request of a client; answer with peers_answer_client(). It has no
	 * other one until then.
	 */
	void (*client_cb)(void *ctx, uint64_t client,
			  const struct wire_member *request);
	/*
	 * This node, which is proved, does not want us: a positive errno.
	 * term: of its last PING on this connection, or 0.
	 */
	void (*refused_cb)(void *ctx, uint64_t id, int error, uint64_t term);
	/* The peer's sign of life; peer->disk_full is what it says. */
	void (*told_cb)(void *ctx, const struct peer *peer,
			const struct wire_news *news);
	/* What a sign of life says. */
	void (*news_cb)(void *ctx, struct wire_news *news);
};

/* The end of an invitation or request; error: 0 or negative errno. */
typedef void (*peers_invited_cb)(void *ctx, int error,
				 const struct wire_hello *hello);
typedef void (*peers_asked_cb)(void *ctx, int error);

struct stranger {
	struct link *link;
	uint64_t client; /* Not 0: it is up, and this is its number. */
	bool asking;     /* It has a request that is not answered. */
	bool adopting;
	struct stranger *prev;
	struct stranger *next;
};

struct peers {
	struct peers_config config;
	struct link_config link_config;
	uv_tcp_t listener;
	bool listening;
	uv_timer_t timer;
	bool closing;
	uint64_t next_epoch;
	uint64_t next_client;
	uint64_t news_ms;
	bool news_due;
	int isolated; /* The error of peers_isolate(); or 0. */
	struct peer slots[PEERS_MAX];
	struct stranger *strangers; /* Accepted, oldest first. */
	unsigned strangers_n;
	unsigned turned_away; /* Strangers that no line in the log tells of. */
	const char *turned_away_why; /* The last one of them. */
	uint64_t turned_away_ms;     /* When there was such a line. */
	/* The last foreign node that dialled; not authenticated. */
	char foreign_address[WIRE_TEXT];
	uint64_t foreign_ms; /* 0: none has dialled. */

	struct link *invite;
	peers_invited_cb invited_cb;
	void *invited_ctx;
	struct link *probe; /* To an address, whoever is there. */
	struct link *ask;
	struct wire_member request;
	peers_asked_cb asked_cb;
	void *asked_ctx;
};

/*
 * Listens on HOST:PORT (looked up already); NULL: does not listen.
 * Errors: -EADDRINUSE, -EADDRNOTAVAIL, ... Owns: peers_stop().
 */
int peers_start(struct peers *peers, const struct peers_config *config,
		const struct sockaddr *address) ON_LOOP;

/* Closes everything; no callback comes any more. */
void peers_stop(struct peers *peers) ON_LOOP;

/* These are the members (this node may be among them). */
void peers_set_members(struct peers *peers, const struct peer_address *members,
		       size_t n) ON_LOOP;

/* Tells a peer that it is refused, and closes. */
void peers_refuse(struct peers *peers, uint64_t id, uint32_t error) ON_LOOP;

/* As the leader of this term: tells a peer that it is no member, and closes. */
void peers_exclude(struct peers *peers, uint64_t id, uint64_t term) ON_LOOP;

/* A sign of life to all, now. */
void peers_tell(struct peers *peers) ON_LOOP;

/* The same, but at the next tick if the last one was sent a moment ago. */
void peers_tell_soon(struct peers *peers) ON_LOOP;

/*
 * Closes all peer connections with this error, a positive errno, and neither
 * makes nor accepts new ones. Clients can still connect.
 */
void peers_isolate(struct peers *peers, int error) ON_LOOP;

/* Dials a peer whose id is not known. Nothing, if one is being dialled. */
void peers_probe(struct peers *peers, const char *address) ON_LOOP;

struct peer *peers_find(struct peers *peers, uint64_t id) ON_LOOP;

/* Whether it is connected. This node is not, to itself. */
static inline bool peers_is_up(struct peers *peers, uint64_t id) ON_LOOP;

static inline bool peers_is_up(struct peers *peers, uint64_t id)
{
	const struct peer *peer = peers_find(peers, id);

	return peer != NULL && peer->link != NULL;
}

/* False: there is no connection, nothing was sent. */
bool peers_send(struct peers *peers, uint64_t id, const struct wire_message *m,
		struct entry *const *entries) ON_LOOP;

/*
 * Answers config.adopt_cb; rv: 0, and the identity says which cluster, or
 * negative errno. Those who invited us into another one are refused.
 */
void peers_adopted(struct peers *peers, int rv) ON_LOOP;

/*
 * Calls on the node at this address to join this one's cluster. It has adopted
 * the cluster, and is connected as a peer, when cb says 0. One at a time.
 * Errors: -EBUSY. Through cb: -EINVAL no address, -ECONNREFUSED,
 * -EHOSTUNREACH, -ETIMEDOUT, -ENOTEMPTY it is of another cluster,
 * -EKEYREJECTED, -EPROTO.
 */
int peers_invite(struct peers *peers, const char *address, peers_invited_cb cb,
		 void *ctx) ON_LOOP;
/* Ends that, if it goes on, without its callback. */
void peers_uninvite(struct peers *peers) ON_LOOP;

/*
 * Asks the node at this address, whoever it is. One at a time, -EBUSY. Through
 * cb: as above, or what it answered.
 */
int peers_ask(struct peers *peers, const char *address,
	      const struct wire_member *request, peers_asked_cb cb,
	      void *ctx) ON_LOOP;
void peers_answer_client(struct peers *peers, uint64_t client, uint64_t id,
			 int error) ON_LOOP;
