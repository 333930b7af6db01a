/*
 * The network side of a replica: translates between wire messages and the
 * consensus core, proposals (forwarding to the leader), ReadIndex and leases.
 *
 * A message to a peer that is not connected is dropped. Raft, propose.h and
 * read_index.h all send again after a new connection or a timeout.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/replica/replica.h"

/* The callbacks of struct consensus_io. Here and below, ctx is the replica. */
bool rpc_send(void *ctx, uint64_t peer, const struct raft_message *m,
	      struct entry *const *entries);
void rpc_fetch(void *ctx, uint64_t peer, uint64_t first, size_t n);

/* The callbacks of struct propose_io. */
bool rpc_forward(void *ctx, const uint8_t *batch, size_t len);
void rpc_refuse_forwarded(void *ctx, uint64_t peer, uint64_t session,
			  uint64_t seq, int error);

/* The callbacks of struct read_index_io. */
void rpc_ping_voters(void *ctx, uint64_t term, uint64_t id);
bool rpc_request_read(void *ctx, uint64_t id);
void rpc_answer_read(void *ctx, const struct read_index_remote *remote,
		     uint64_t index);

/*
 * Makes the leader send this follower each new commit index at once, for about
 * a second; see consensus_note_request(). Cheap enough for every entry.
 */
void rpc_await_commits(struct replica *r) ON_LOOP;

/* The next three functions may be called only in the phase RUNNING. */

/* Fails if the message is malformed, or of a type for another module. */
int rpc_receive(struct replica *r, const struct peer *peer,
		struct wire_message *m) ON_LOOP;

/* Announces a new connection to the core and repeats an unanswered PING. */
void rpc_connected(struct replica *r, const struct peer *peer) ON_LOOP;

/*
 * At the leader, adds each member's match index to a status message and returns
 * true.
 */
bool rpc_add_matches(const struct replica *r,
		     struct wire_status *status) ON_LOOP;

/* Calls consensus_message_arriving() for each incomplete frame. */
void rpc_note_arrivals(struct replica *r) ON_LOOP;
