/*
 * One question to a node that need not be in this node's cluster. It is sent as
 * a MEMBER_REQUEST on a client connection, after both sides have authenticated.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/replica/replica.h"

struct inquiry {
	/* Constant while it is open; the caller sets them. */
	const struct replica *replica;
	struct wire_member request;
	/* Sees `hello` first. A negative errno ends the inquiry unsent. */
	int (*screen_cb)(struct inquiry *inquiry);
	/*
	 * `answer` is 0 or a negative errno. Only 0 is surely authenticated: an
	 * error may be a refusal during the handshake.
	 */
	void (*done_cb)(struct inquiry *inquiry, int answer);
	void *ctx;

	struct wire_hello hello; /* Of the other node, once it is known. */
	struct connection *connection; /* NULL unless it is open. */
};

/* Dials `address`. done_cb runs once, later. The inquiry must not be open. */
void inquiry_start(struct inquiry *inquiry, const char *address) ON_LOOP;

/* Ends an inquiry whose answer is overdue. Call it periodically. */
void inquiry_expire(struct inquiry *inquiry) ON_LOOP;

/* Closes the inquiry, if it is open, without a callback. */
void inquiry_cancel(struct inquiry *inquiry) ON_LOOP;
