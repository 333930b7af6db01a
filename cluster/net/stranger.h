/*
 * Those who have called this node and are no peers, or not yet: a list, of
 * which the oldest has to go when it is full. Clients are among them. Private
 * to peer.c.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/net/peer.h"

/* Of the listener: takes the connection, and whoever made it is a stranger. */
void stranger_accept_cb(uv_stream_t *listener, int status);

/* NULL: the link is none of a stranger. */
struct stranger *stranger_find(struct peers *peers,
			       const struct link *link) ON_LOOP;

/* Takes it from the list and frees it; its link stays as it is. */
void stranger_remove(struct peers *peers, struct stranger *stranger) ON_LOOP;

/*
 * Hands on the request of a client. One that asks again before it was answered,
 * or while answers wait for it, is refused: both would pile up here.
 */
void stranger_ask(struct peers *peers, struct stranger *stranger,
		  const struct wire_member *request) ON_LOOP;

/*
 * Counts one that has lost its connection, and was told no reason. A thousand
 * of them would fill the log: a line has all since the one before.
 */
void stranger_turn_away(struct peers *peers, const char *why) ON_LOOP;
/* Writes that line, if there is something to say and it is time. */
void stranger_log_refused(struct peers *peers) ON_LOOP;
