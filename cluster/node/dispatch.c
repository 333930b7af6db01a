/*
 * Routes the messages and connection events of net/peer.h to the modules.
 *
 *   MEMBER_*                 membership/change.h
 *   SNAPSHOT_REQUEST, _ACK   snapshot/send.h
 *   other SNAPSHOT_*         snapshot/receive.h
 *   status messages          quarantine/rollback.h, snapshot/repair.h, status.h
 *   CHECK                    status.h
 *   all others               replica/rpc.h: Raft, forwarded writes, ReadIndex
 *
 * Without a consensus core the node drops messages, as if the network had lost
 * them. The exceptions are CHECK and, during a repair, the messages that carry
 * the snapshot.
 *
 * Thread: loop.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/node/node_i.h"
#include "cluster/quarantine/duplicate.h"
#include "cluster/replica/rpc.h"

/* ---- Messages ---------------------------------------------------------- */

static ON_LOOP int route_append(struct node *node, const struct peer *peer,
				struct wire_message *m)
{
	int rv;

	rollback_on_append(&node->rollback, peer, &m->append);
	if (node->quarantine.active) {
		return 0;
	}
	rv = rpc_receive(&node->replica, peer, m);
	if (consensus_has_diverged(node->replica.consensus)) {
		quarantine_enter(&node->quarantine, QUARANTINE_DIVERGED,
				 "the leader sent entries that conflict with "
				 "committed ones");
	}
	return rv;
}

/* Returns 0 unless the message violates the protocol. */
static ON_LOOP int route(struct node *node, const struct peer *peer,
			 struct wire_message *m)
{
	int rv;

	switch (m->type) {
	case WIRE_APPEND:
		return route_append(node, peer, m);
	case WIRE_APPEND_RESULT:
		rv = rpc_receive(&node->replica, peer, m);
		rollback_update(&node->rollback);
		return rv;
	case WIRE_TIMEOUT_NOW:
		if (node->hung_database.is_hung) {
			return 0;
		}
		return rpc_receive(&node->replica, peer, m);
	case WIRE_MEMBER_REQUEST:
		membership_on_request(&node->membership, peer->id, &m->member);
		return 0;
	case WIRE_MEMBER_ANSWER:
		membership_on_answer(&node->membership, &m->member);
		return 0;
	case WIRE_SNAPSHOT_REQUEST:
		if (repair_can_serve(&node->repair, m->snapshot.index)) {
			snapshot_sender_start(&node->sender, peer->id);
		}
		return 0;
	case WIRE_SNAPSHOT_ACK:
		snapshot_sender_on_ack(&node->sender, peer, &m->snapshot);
		return 0;
	case WIRE_SNAPSHOT_OFFER:
	case WIRE_SNAPSHOT_BEGIN:
	case WIRE_SNAPSHOT_FILE:
	case WIRE_SNAPSHOT_CHUNK:
	case WIRE_SNAPSHOT_END:
		return snapshot_receiver_on_message(&node->receiver, peer, m);
	default:
		return rpc_receive(&node->replica, peer, m);
	}
}

static bool is_for_receiver(enum wire_type type)
{
	return type == WIRE_SNAPSHOT_OFFER ||
	       (type >= WIRE_SNAPSHOT_BEGIN && type <= WIRE_SNAPSHOT_END);
}

static void message_cb(void *ctx, struct peer *peer, struct wire_message *m)
{
	struct node *node = ctx;
	const uint64_t id = peer->id;
	int rv = 0;

	assert_on_loop();
	if (m->type == WIRE_CHECK) {
		peer->check = m->check;
		replica_mark_changed(&node->replica);
	} else if (node->replica.phase == REPLICA_RUNNING) {
		rv = route(node, peer, m);
	} else if (node->replica.phase == REPLICA_REPAIRING &&
		   is_for_receiver(m->type)) {
		node->repair.received_ms = uv_now(&node->loop.uv);
		rv = route(node, peer, m);
	}
	if (rv != 0) {
		peers_refuse(&node->peers, id, EPROTO);
	}
}

static void status_received_cb(void *ctx, const struct peer *peer,
			       const struct wire_status *status)
{
	struct node *node = ctx;

	assert_on_loop();
	if (rollback_on_status(&node->rollback, peer, status) ||
	    node->quarantine.active) {
		return;
	}
	/* Only the leader knows the match indexes. */
	if (status->n_matches > 0 &&
	    peer->id == node->replica.propose.target_leader) {
		memcpy(node->status.matches, status->matches,
		       sizeof(node->status.matches));
		node->status.n_matches = status->n_matches;
	}
	replica_mark_changed(&node->replica);
	repair_on_status(&node->repair, peer, status);
}

static void fill_status_cb(void *ctx, struct wire_status *status)
{
	struct node *node = ctx;

	assert_on_loop();
	status->disk_full = disk_full_here(&node->disk_full);
	if (node->replica.phase == REPLICA_RUNNING) {
		(void)rpc_add_matches(&node->replica, status);
	}
}

/* ---- Connections ------------------------------------------------------- */

static int admit_cb(void *ctx, const struct connection *connection)
{
	const struct replica *r = &((struct node *)ctx)->replica;

	if (r->phase != REPLICA_RUNNING && (r->phase != REPLICA_REPAIRING ||
					    connection->purpose != WIRE_PEER)) {
		return EAGAIN;
	}
	/* A removed node must be emptied before it can be added again. */
	return r->removed ? ENOTEMPTY : 0;
}

static void adopt_cb(void *ctx, uint64_t cluster_id)
{
	assert_on_loop();
	join_adopt(&((struct node *)ctx)->join, cluster_id);
}

static void up_cb(void *ctx, const struct peer *peer)
{
	struct node *node = ctx;

	assert_on_loop();
	replica_mark_changed(&node->replica);
	rollback_send_floors(&node->rollback, peer,
			     disk_full_here(&node->disk_full));
	comparison_connected(&node->comparison, peer->id);
	tree_check_send(&node->tree_check, peer);
	if (node->replica.phase == REPLICA_RUNNING) {
		rpc_connected(&node->replica, peer);
	}
}

static void down_cb(void *ctx, const struct peer *peer)
{
	struct node *node = ctx;

	assert_on_loop();
	replica_mark_changed(&node->replica);
	snapshot_sender_peer_lost(&node->sender, peer->id);
	snapshot_receiver_peer_lost(&node->receiver, peer->id);
	if (node->replica.phase == REPLICA_RUNNING) {
		consensus_connected(node->replica.consensus, peer->id, 0);
		rollback_update(&node->rollback);
	}
}

static void leader_gone_cb(void *ctx, const struct peer *peer)
{
	struct replica *r = &((struct node *)ctx)->replica;

	assert_on_loop();
	if (r->phase == REPLICA_RUNNING) {
		replica_check(r, consensus_peer_gone(r->consensus, peer->id,
						     uv_now(&r->loop->uv)));
	}
}

static void writable_cb(void *ctx, struct peer *peer)
{
	const struct replica *r = &((struct node *)ctx)->replica;

	if (r->phase == REPLICA_RUNNING) {
		consensus_peer_writable(r->consensus, peer->id);
	}
}

/*
 * Whether to believe the leader of `term` that this node is no member. An
 * outdated leader does not know the members that its successor has added. A
 * node whose addition was never committed is not removed: it can be added
 * again.
 */
static ON_LOOP bool accepts_removal(const struct node *node, uint64_t leader,
				    uint64_t term)
{
	struct consensus_view view;

	if (node->replica.phase != REPLICA_RUNNING) {
		return node->replica.phase == REPLICA_REPAIRING &&
		       repair_accepts_removal(&node->repair, term);
	}
	consensus_view(node->replica.consensus, &view);
	return view.admitted && term >= view.last_term &&
	       (term >= view.term || view.leader == 0 || view.leader == leader);
}

static void refused_cb(void *ctx, uint64_t id, int error, uint64_t term)
{
	struct node *node = ctx;

	assert_on_loop();
	if (error == PEERS_DUPLICATE || error == PEERS_DUPLICATE_ADDRESS) {
		duplicate_refused(&node->quarantine, id, error,
				  node->address_change.pending);
	} else if (error == EIDRM && !node->replica.removed &&
		   accepts_removal(node, id, term)) {
		logger_event(&node->logger, LOGGER_WARNING, "removed",
			     "said_by=%016llx", (unsigned long long)id);
		replica_mark_removed(&node->replica);
		/* Another leader may have begun to add this node again. */
		peers_disconnect_all(&node->peers);
	}
}

/* ---- Membership requests of nodes that are not peers ------------------- */

struct client_request {
	struct membership_request request;
	struct node *node;
	uint64_t client;
	uint64_t id;
};

static void client_done_cb(struct membership_request *request, int status)
{
	struct client_request *c =
		CONTAINER_OF(request, struct client_request, request);

	assert_on_loop();
	if (c->node->replica.phase != REPLICA_CLOSING) {
		peers_answer_client(&c->node->peers, c->client, c->id, status);
	}
	free(c);
}

/* Only a node whose cluster lists this node's address sends this request. */
static ON_LOOP int answer_superseded(struct node *node, uint64_t client,
				     const char *cluster)
{
	const int rv = superseded_answer(&node->superseded, cluster);

	if (rv != 0) {
		other_cluster_note_caller(
			&node->other_cluster,
			peers_client_hello(&node->peers, client));
	}
	return rv;
}

/* Returns this node's answer, or 1 if the request is for the leader. */
static ON_LOOP int answer_locally(struct node *node, uint64_t client,
				  const struct wire_member *message)
{
	if (node->replica.phase != REPLICA_RUNNING ||
	    node->peers.isolated != 0) {
		return -EAGAIN;
	}
	if (message->op == WIRE_MEMBER_EXPECT) {
		return formation_answer(&node->formation, message->argument);
	}
	if (message->op == WIRE_MEMBER_SUPERSEDED) {
		return answer_superseded(node, client, message->argument);
	}
	if (!other_cluster_is_settled(&node->other_cluster)) {
		return -EAGAIN;
	}
	if (node->identity.cluster_id == 0 ||
	    atomic_load(&node->is_second_cluster)) {
		return -EROFS; /* The client should ask another node. */
	}
	/* Only a member may send MOVE, so refuse it from a client. */
	return message->op == WIRE_MEMBER_MOVE ? -EINVAL : 1;
}

static void client_cb(void *ctx, uint64_t client,
		      const struct wire_member *message)
{
	struct node *node = ctx;
	struct client_request *c = check_calloc(1, sizeof(*c));
	int rv;

	assert_on_loop();
	c->node = node;
	c->client = client;
	c->id = message->id;
	c->request.message = *message;
	c->request.cb = client_done_cb;
	rv = answer_locally(node, client, message);
	if (rv <= 0) {
		client_done_cb(&c->request, rv);
	} else {
		membership_submit(&node->membership, &c->request);
	}
}

int dispatch_start(struct node *node, const struct sockaddr *address)
{
	const struct peers_config config = {
		.uv = &node->loop.uv,
		.logger = &node->logger,
		.identity = &node->identity,
		.may_lack_address = node->address_change.is_unchanged,
		.ctx = node,
		.admit_cb = admit_cb,
		.adopt_cb = adopt_cb,
		.up_cb = up_cb,
		.down_cb = down_cb,
		.leader_gone_cb = leader_gone_cb,
		.message_cb = message_cb,
		.drain_cb = writable_cb,
		.status_cb = status_received_cb,
		.client_cb = client_cb,
		.refused_cb = refused_cb,
		.fill_status_cb = fill_status_cb,
	};

	return peers_start(&node->peers, &config, address);
}
