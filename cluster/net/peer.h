/*
 * Maintains one connection to each other member and reconnects when it is lost.
 *
 * Of two nodes, the one with the lower id dials. The other dials only after a
 * delay, in case the first does not know its address. If both connect at once,
 * both keep the connection that the lower id dialled. Each connection gets a
 * new, higher epoch, so that callers can distinguish it from earlier
 * connections to the same peer.
 *
 * A follower whose connection to the leader is reset dials at once, whatever
 * its id. That repairs the connection, or shows that the leader's process has
 * ended.
 *
 * TCP doubles its pause after each loss, so a connection stays silent long
 * after its link has returned. When a connection has been silent for
 * PEERS_STALE_MS, a node therefore dials a second one, anew at each tick, and
 * keeps whichever delivers first. The old one wins if the link or the peer is
 * merely slow.
 *
 * A second connection with a member's id never replaces a live one, because it
 * may come from a copy of that member's data directory (duplicate.h).
 *
 * The module also handles connections that do not belong to a peer: handshakes
 * in progress, invitations to join a cluster, and clients with a membership
 * request. Their number is limited, and during a flood the most common kind is
 * evicted first.
 */
#pragma once

#include <errno.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/net/connection.h"
#include "store/base/err.h"

enum {
	PEERS_MAX = 32,
	PEERS_TICK_MS = 250,
	PEERS_STATUS_MS = 1000, /* Interval of the STATUS heartbeat. */
	/* A connection silent for this long is closed. */
	PEERS_SILENCE_MS = 5000,
	/* The shortest interval of peers_send_status_soon(). */
	PEERS_STATUS_MIN_MS = 50,
	/* After this much silence, a new connection may replace an old one. */
	PEERS_STALE_MS = 2500,
	/* Two nodes that use one id for this long are treated as clones. */
	PEERS_DUPLICATE_MS = 2000,
	PEERS_RETRY_MS = 100, /* Delay before redialling; doubles each time. */
	PEERS_RETRY_MAX_MS = 1000,
	PEERS_DIAL_DELAY_MS = 500, /* The higher id waits this long to dial. */
	PEERS_INBOUND_MAX = 64,    /* Beyond this, one is evicted. */
	/*
	 * How long broken connections stay counted. They stop once the write
	 * that caused them ends, and a user looks only later.
	 */
	PEERS_BREAKS_KEPT_MS = 5 * 60 * 1000,
	PEERS_CLIENT_IDLE_MS = 120000,
	PEERS_DROP_LOG_MS = 1000, /* Rate limit for logging drops. */
};

/* Error numbers of REFUSED; see huffleraft-protocol(7). */
enum {
	/* Another node has the receiver's id, and another address. */
	PEERS_DUPLICATE = ENOTUNIQ,
	/* Another node has both the receiver's id and its address. */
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
	uint64_t id; /* 0 if the slot is free. */
	uint64_t epoch;
	char address[WIRE_TEXT];
	char listed[WIRE_TEXT]; /* Its address in the Raft configuration. */
	char name[WIRE_TEXT];   /* From its last HELLO; "" if unknown. */
	struct connection *connection; /* NULL unless connected and up. */
	struct connection *dialling;
	bool is_member; /* Only members are dialled. */
	bool disk_full;
	/* From its last handshake; see struct node_member. */
	char release[WIRE_RELEASE_MAX];
	unsigned newest_version;
	bool encrypted;
	uint64_t round_trip_us;
	int64_t clock_offset_ms;
	uint64_t sent_bytes;
	uint64_t received_bytes;
	uint64_t retry_at_ms;
	unsigned retry_ms;
	uint64_t redial_at_ms; /* Limits the rate of immediate dials. */
	uint64_t lost_ms;
	unsigned breaks; /* Recent connections that timed out or were reset. */
	uint64_t break_ms;    /* The time of the last break. */
	uint64_t received_ms; /* While disconnected: the last contact. */
	int error;            /* Negative errno of the last failure, or 0. */
	/* The term of its last PING on this connection, or 0. */
	uint64_t term;
	bool has_status;   /* STATUS has arrived on this connection. */
	bool has_settings; /* SETTINGS has arrived too. */
	struct wire_settings settings;
	struct wire_check check; /* Its last CHECK, or zeros. */
	/* When a second connection first competed with this one, or 0. */
	uint64_t contested_ms;
	uint64_t attempt_ms;       /* When one last competed. */
	char contender[WIRE_TEXT]; /* The address of that connection's node. */
	/* What `address` resolved to when last reached, or AF_UNSPEC. */
	struct sockaddr_storage resolved;
	char tried[ADDRESS_MAX]; /* Details of `error`; see connection.h. */
};

struct peers_config {
	uv_loop_t *uv;
	const struct logger *logger;
	struct connection_identity *identity;
	bool may_lack_address; /* Listen even if the machine lacks it. */
	void *ctx;
	/*
	 * Decides whether to accept a connection. For a peer it is called after
	 * authentication, for an invitation when the HELLO arrives (and, on the
	 * invited node, again after authentication). Returns 0, or a positive
	 * errno to refuse the connection: ENOTEMPTY if this node was removed.
	 */
	int (*admit_cb)(void *ctx, const struct connection *connection);
	/*
	 * Called when this node is invited into a cluster. The callee must save
	 * the cluster id durably and then call peers_adopted().
	 */
	void (*adopt_cb)(void *ctx, uint64_t cluster_id);
	void (*up_cb)(void *ctx, const struct peer *peer);
	void (*down_cb)(void *ctx, const struct peer *peer);
	/*
	 * Called when the leader is disconnected and its address has reset a
	 * new connection too. Silence and REFUSED frames do not count.
	 */
	void (*leader_gone_cb)(void *ctx, const struct peer *peer);
	void (*message_cb)(void *ctx, struct peer *peer,
			   struct wire_message *m);
	void (*drain_cb)(void *ctx, struct peer *peer);
	/*
	 * Delivers a client's request. Answer it with peers_answer_client().
	 * The client cannot send another request until then.
	 */
	void (*client_cb)(void *ctx, uint64_t client,
			  const struct wire_member *request);
	/*
	 * Called when the authenticated node `id` refuses this node with a
	 * positive errno. `term` is the term of its last PING, or 0.
	 */
	void (*refused_cb)(void *ctx, uint64_t id, int error, uint64_t term);
	/* Delivers a peer's STATUS, after peer->disk_full has been updated. */
	void (*status_cb)(void *ctx, const struct peer *peer,
			  const struct wire_status *status);
	/* Fills in an outgoing STATUS. */
	void (*fill_status_cb)(void *ctx, struct wire_status *status);
};

/* The result of an invitation or request is 0 or a negative errno. */
typedef void (*peers_invited_cb)(void *ctx, int error,
				 const struct wire_hello *hello);
typedef void (*peers_answer_cb)(void *ctx, int error);

/* An accepted connection that does not belong to a peer, or not yet. */
struct inbound {
	struct connection *connection;
	struct in6_addr host; /* Where it comes from. */
	uint64_t client;  /* The id of an authenticated client, otherwise 0. */
	bool has_request; /* Its request has not been answered yet. */
	bool adopting;    /* An invitation that waits for peers_adopted(). */
	struct inbound *prev;
	struct inbound *next;
};

struct peers {
	struct peers_config config;
	struct connection_config connection_config;
	uv_tcp_t listener;
	bool listening;
	uv_timer_t timer;
	bool closing;
	uint64_t leader; /* See peers_set_leader(). */
	uint64_t next_epoch;
	uint64_t next_client;
	uint64_t status_ms;
	bool status_due;
	uint64_t clocks_ms; /* When the peers were last asked for the time. */
	int isolated;       /* The error that refuses new peers, or 0. */
	struct peer slots[PEERS_MAX];
	struct inbound *inbound; /* Oldest first. */
	unsigned inbound_n;
	unsigned drops; /* Dropped inbound connections not yet logged. */
	const char *drop_reason;     /* The reason for the latest drop. */
	char drop_host[ADDRESS_MAX]; /* The caller of the latest drop. */
	uint64_t drops_logged_ms;    /* When drops were last logged. */
	/* The last caller from another cluster. It may be unauthenticated. */
	char foreign_address[WIRE_TEXT];
	uint64_t foreign_ms; /* Time of that call, or 0. */

	struct connection *invite;
	peers_invited_cb invited_cb;
	void *invited_ctx;
	struct connection *probe;  /* To an address whose node id is unknown. */
	struct connection *client; /* Opened by peers_request(). */
	bool client_was_answered;  /* The node answered; no network error. */
	struct wire_member request;
	peers_answer_cb answer_cb;
	void *answer_ctx;
};

/*
 * Starts the module and listens on `address`, unless that is NULL.
 * Errors: those of bind(2) and listen(2), such as -EADDRINUSE.
 * Owns: the caller, until peers_stop().
 */
int peers_start(struct peers *peers, const struct peers_config *config,
		const struct sockaddr *address) ON_LOOP;

/* Closes all connections. No callback runs afterwards. */
void peers_stop(struct peers *peers) ON_LOOP;

/* Sets the members to stay connected to. The list may include this node. */
void peers_set_members(struct peers *peers, const struct peer_address *members,
		       size_t n) ON_LOOP;

/* Dials the disconnected members at once, whatever their ids. */
void peers_dial_members(struct peers *peers) ON_LOOP;

/* Sets the id of the leader that this node follows, or 0. */
void peers_set_leader(struct peers *peers, uint64_t id) ON_LOOP;

/* Sends REFUSED with a positive errno to a peer and disconnects it. */
void peers_refuse(struct peers *peers, uint64_t id, uint32_t error) ON_LOOP;

/* Closes the connections to all peers, without a REFUSED frame. */
void peers_disconnect_all(struct peers *peers) ON_LOOP;

/*
 * Notifies a peer that it is not a member, and disconnects it. Only the leader
 * of `term` may call this.
 */
void peers_exclude(struct peers *peers, uint64_t id, uint64_t term) ON_LOOP;

/* Sends STATUS to all peers now. */
void peers_send_status(struct peers *peers) ON_LOOP;

/* Sends STATUS now, or at the next tick if one was sent a moment ago. */
void peers_send_status_soon(struct peers *peers) ON_LOOP;

/*
 * Refuses all peers with `error`, a positive errno, and stops dialling and
 * accepting them. Clients can still connect. An `error` of 0 ends that.
 */
void peers_isolate(struct peers *peers, int error) ON_LOOP;

/* Like peers_isolate(), but keeps the connections that exist. */
void peers_refuse_new(struct peers *peers, int error) ON_LOOP;

/* Dials a peer whose id is unknown. Does nothing while a probe is in flight. */
void peers_probe(struct peers *peers, const char *address) ON_LOOP;

/* Returns the peer with this id, connected or not, or NULL. */
struct peer *peers_find(struct peers *peers, uint64_t id) ON_LOOP;

/* Returns whether the peer is connected. Returns false for this node's id. */
static inline bool peers_is_up(struct peers *peers, uint64_t id) ON_LOOP
{
	const struct peer *peer = peers_find(peers, id);

	return peer != NULL && peer->connection != NULL;
}

/* Sends a message. Returns false if the peer is not connected. */
bool peers_send(struct peers *peers, uint64_t id, const struct wire_message *m,
		struct entry *const *entries) ON_LOOP;

/*
 * Completes adopt_cb. rv is a negative errno, or 0 once the identity holds the
 * new cluster id. Pending invitations into any other cluster are refused.
 */
void peers_adopted(struct peers *peers, int rv) ON_LOOP;

/*
 * Invites the node at `address` into this node's cluster. When cb reports 0,
 * that node has adopted the cluster and is connected as a peer.
 * Errors: -EBUSY if another invitation is in flight. Through cb: -EINVAL
 * (malformed address), -ECONNREFUSED, -EHOSTUNREACH, -ETIMEDOUT, -ENOTEMPTY (it
 * belongs to another cluster), -EKEYREJECTED, -EPROTO, -CONNECTION_TOO_OLD.
 */
int peers_invite(struct peers *peers, const char *address, peers_invited_cb cb,
		 void *ctx) ON_LOOP;
/* Cancels the invitation in flight, if any, without calling its callback. */
void peers_cancel_invite(struct peers *peers) ON_LOOP;

/*
 * Connects to `address` as a client and sends a membership request. Errors:
 * -EBUSY if another request is in flight, or this node is isolated or stopping.
 * Through cb: those of peers_invite(), or the error in the answer.
 */
int peers_request(struct peers *peers, const char *address,
		  const struct wire_member *request, peers_answer_cb cb,
		  void *ctx) ON_LOOP;
/* Cancels the request in flight, if any, without calling its callback. */
void peers_cancel_request(struct peers *peers) ON_LOOP;
/* Records that another cluster has called this node as one of its members. */
void peers_note_foreign(struct peers *peers,
			const char address[WIRE_TEXT]) ON_LOOP;

/* Returns the HELLO of a client; only during its client_cb. */
const struct wire_hello *peers_client_hello(struct peers *peers,
					    uint64_t client) ON_LOOP;
/* Answers request `id` of a client with 0 or a negative errno. */
void peers_answer_client(struct peers *peers, uint64_t client, uint64_t id,
			 int error) ON_LOOP;
