/*
 * One connection between two nodes: frames on a stream, and the proof of who
 * is there before anything else is believed.
 *
 *   dialled                         accepted
 *      HELLO  ---------------------->
 *             <----------------------  HELLO, PROOF      (or REFUSED)
 *      PROOF  ---------------------->
 *                 up            up
 *
 * PROOF is HMAC-SHA256 under the cluster's token of both HELLOs and the side
 * that speaks; so nobody without the token gets further, and no recorded
 * connection can be played again: both sides brought a fresh nonce. (A
 * challenge and response in both directions as in ISO/IEC 9798-4.)
 *
 * A stranger costs its connection and a line in the log: it has
 * LINK_HANDSHAKE_MS; and without a token everybody is proved, so the bodies of
 * all that are no peers are limited to WIRE_STRANGER_MAX.
 *
 * Thread: loop.
 */
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/net/address.h"
#include "cluster/net/tcp.h"
#include "cluster/net/wire.h"
#include "store/base/logger.h"

enum {
	LINK_HANDSHAKE_MS = 5000, /* Starts after the name lookup. */
	/* The resolver waits 5 seconds for each name server that is down. */
	LINK_LOOKUP_MS = 30000,
	LINK_LOOKUP_FAILED = ENXIO, /* Resolver errors have no errno. */
	/* An address of several that does not answer: the next one's turn. */
	LINK_ATTEMPT_MS = 1000,
	LINK_TOKEN_MAX = 4096, /* Bytes; NODE_TOKEN_MAX. */
	LINK_LINGER_MS = 200,
};

struct link;

/* Who this node is; the same for all its links. Outlives them. */
struct link_identity {
	uint64_t cluster_id; /* 0: of none yet. */
	uint64_t node_id;
	char address[WIRE_TEXT];
	char name[WIRE_TEXT];
	uint8_t token[LINK_TOKEN_MAX];
	size_t token_len; /* 0: there is none. */
};

struct link_config {
	uv_loop_t *uv;
	const struct logger *logger;
	const struct link_identity *identity;
	void *ctx;
	/*
	 * The other side says who it is (it is not proved yet, if it
	 * dialled). Returns 0, or a positive errno to refuse it with; a
	 * negative one refuses it without a line in the log.
	 */
	int (*hello_cb)(void *ctx, struct link *link);
	/* It is proved. */
	void (*up_cb)(void *ctx, struct link *link);
	/* A message; after up_cb only. It is gone when this returns. */
	void (*message_cb)(void *ctx, struct link *link,
			   struct wire_message *m);
	/* It is not full any more; see link_is_full(). */
	void (*room_cb)(void *ctx, struct link *link);
	/*
	 * It ended: 0 by the other side, -errno; positive: the errno that the
	 * other side refused us with. Once, unless link_close() was called
	 * before; the link is freed afterwards.
	 */
	void (*ended_cb)(void *ctx, struct link *link, int error);
};

struct link {
	/* For the owner's use. */
	void *data;
	/* Of the owner: a member. Others have nothing long to say. */
	bool is_peer;
	/* Read only. */
	bool dialled; /* By us. */
	bool is_up;
	uint8_t purpose;         /* enum wire_purpose */
	struct wire_hello hello; /* Of the other side; after hello_cb. */
	uint64_t heard_ms;       /* uv_now() when the last bytes came. */
	bool opened;             /* Dialled, and the TCP connection was made. */
	struct sockaddr_storage target; /* Dialled: the address tried last. */
	uint64_t deadline_ms;           /* To be up by then. */

	/* Private. */
	struct link_config config;
	struct stream *stream;
	uv_timer_t timer;
	uv_getaddrinfo_t lookup;
	char host[ADDRESS_MAX];
	bool looking_up;
	int lookup_rv; /* Why it cannot be looked up; or 0. */
	/* An address that needs no lookup; AF_UNSPEC: none. */
	struct sockaddr_storage direct;
	struct addrinfo *found;      /* What the name stands for. */
	const struct addrinfo *next; /* Of these, to be tried next. */
	bool closed;
	bool inside; /* A callback of the owner's runs. */
	struct wire_hello own;
	bool heard_hello;
	bool toggles_cr; /* Proofs add or drop a CR at the end of the token. */
	uint8_t *buf;    /* The beginning of a frame. */
	size_t len;
	size_t size;
};

/*
 * Dials HOST:PORT (or [IPV6]:PORT), all addresses that the name stands for, one
 * after the other; everything else comes by callbacks, never from inside this
 * call. Owns: nobody; see ended_cb and link_close().
 */
struct link *link_dial(const struct link_config *config, const char *address,
		       enum wire_purpose purpose) ON_LOOP;

/*
 * Directly after link_dial(): an address to try while the name lookup is slow,
 * and after it has failed. AF_UNSPEC is ignored.
 */
void link_set_fallback(struct link *link,
		       const struct sockaddr_storage *address) ON_LOOP;

/* Takes one connection from the listener, if there is one. NULL: there is not.
 */
struct link *link_accept(const struct link_config *config,
			 uv_stream_t *listener) ON_LOOP;

/* To be called when the link is up only. */
void link_send(struct link *link, const struct wire_message *m,
	       struct entry *const *entries) ON_LOOP;

/* STREAM_FULL_BYTES or more were sent and wait: room_cb comes. */
bool link_is_full(const struct link *link) ON_LOOP;

/* Something was sent and waits: the other side does not read. */
bool link_has_unsent(const struct link *link) ON_LOOP;

/*
 * Ends it because of `error`, a positive errno: the other side, the log (`why`)
 * and ended_cb (-error) are told.
 */
void link_refuse(struct link *link, int error, const char *why) ON_LOOP;

/* Ends it without ended_cb; says why first, if refused is not 0. */
void link_close(struct link *link, uint32_t refused) ON_LOOP;
