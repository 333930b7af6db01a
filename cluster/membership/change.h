/*
 * Membership changes: adding and removing members, changing a member's address,
 * transferring leadership, and raising the cluster version.
 *
 * Any node can submit a request. It is forwarded to the leader, which runs one
 * operation at a time, and is sent again if the leader changes.
 *
 *   requester  membership_submit()       for a local user or a client
 *                 | MEMBER_REQUEST       (a direct call on the leader)
 *   leader     membership_on_request()
 *                 |  ADD       add a voter, or with ADD_LEARNER a learner
 *                 |  PROMOTE   make a learner a voter once it has caught up
 *                 |  UPGRADE   raise the cluster version to the requester's
 *                 |            newest, if all members support that
 *                 |  REMOVE    remove a member
 *                 |  REPLACE   remove a member that has lost its data
 *                 |  TRANSFER  transfer leadership
 *                 |  MOVE      change the requester's address (members only)
 *                 | MEMBER_ANSWER
 *   requester  request->cb
 *
 * The configuration changes only after the new node has answered, so a mistyped
 * address cannot cost the quorum. If a leader fails and leaves a standby
 * behind, the next leader promotes it, or removes it if it has lost its data.
 * A learner that has lost its data is removed only when the node at its address
 * is to be added.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), chapter 4.
 */
#pragma once

#include <stdint.h>

#include "cluster/loop/loop.h"
#include "cluster/net/peer.h"
#include "cluster/raft/consensus.h"

enum {
	MEMBERSHIP_TICK_MS = 50, /* Polling interval while work is pending. */
	/* An operation fails after this long without progress. */
	MEMBERSHIP_STALLED_MS = 30000,
	/*
	 * How long to wait for connections to the other members before a
	 * removal, promotion or upgrade. It allows for PEERS_DIAL_DELAY_MS.
	 */
	MEMBERSHIP_CONNECT_WAIT_MS = 1000,
	MEMBERSHIP_REQUESTS_MAX = 64,
};

struct membership_request;
/*
 * Reports the result of a request: 0 or a negative errno.
 *
 *   -EEXIST     the node is already a member, or the learner a voter
 *   -ENOENT     there is no such member
 *   -EBUSY      another operation is running, or the quorum would be lost
 *   -EINVAL     the argument is invalid, or several members have that name; for
 *               a transfer or promotion also that there is no such member
 *   -EAGAIN     the target of a leadership transfer or promotion lags, or a
 *               voter that the quorum needs after a removal; or leadership has
 *               moved on before the target of a transfer answered
 *   -EMLINK     there would be too many voters or members
 *   -EADDRNOTAVAIL  the new node is on loopback, and a member is not
 *   -EADDRINUSE the member to be replaced is online
 *   -EROFS      no leader received the request, so it had no effect
 *   -ETIMEDOUT  the outcome is unknown
 *   -EINTR      the request was cancelled
 *   -EHOSTDOWN  a member that is needed is not connected to the leader
 *   -EPROTONOSUPPORT  the program of a member or of the new node is too old
 *
 * The errors of peers_invite() are also possible.
 */
typedef void (*membership_cb)(struct membership_request *request, int status);

/* A request submitted on this node. It must stay valid until cb is called. */
struct membership_request {
	struct wire_member message; /* The caller sets op and argument. */
	membership_cb cb;
	uint64_t request_id; /* For membership_cancel(), or 0. */

	/* Private. */
	struct membership_request *prev;
	struct membership_request *next;
	bool sent;
	bool done; /* Succeeded, but not yet in the local configuration. */
	bool redirected; /* The presumed leader answered "not leader". */
	/*
	 * How many terms it has lasted, up to TERMS_MAX in request.c. It is 0
	 * until the request asks a leader to hand over.
	 */
	unsigned terms;
	/* When the current wait began, or 0 while a leader has the request. */
	uint64_t waiting_since_ms;
};

struct membership_config {
	struct loop *loop;
	struct consensus **consensus;
	struct peers *peers;
	const struct logger *logger;
	uint64_t node_id;
	unsigned request_timeout_ms;
	unsigned election_timeout_ms;
	void *ctx;
	/* Returns snapshot_sender_progress(). */
	uint64_t (*snapshot_progress_cb)(void *ctx);
	/* Returns the cluster version once `index` is applied, else 0. */
	unsigned (*version_at_cb)(void *ctx, uint64_t index);
	/* Returns cluster_version_raise(). */
	int (*raise_version_cb)(void *ctx, unsigned version);
	void (*fault_cb)(void *ctx, int rv);
};

/* The table in change.c describes the phases. */
enum membership_phase {
	MEMBERSHIP_IDLE,
	MEMBERSHIP_INVITING,
	MEMBERSHIP_ADDING,
	MEMBERSHIP_CATCHING_UP,
	MEMBERSHIP_REPLACING,
	MEMBERSHIP_AWAITING_QUORUM,
	MEMBERSHIP_REMOVING,
	MEMBERSHIP_STEPPING_DOWN,
	MEMBERSHIP_TRANSFERRING,
	MEMBERSHIP_PROMOTING,
	MEMBERSHIP_CHECKING_VERSIONS,
	MEMBERSHIP_RAISING_VERSION,
};

struct membership {
	struct membership_config config;
	uv_timer_t timer;
	bool closing;

	/* Leader side: the current operation. */
	enum membership_phase phase;
	struct wire_member operation;
	uint64_t origin;   /* The requesting peer, or 0 for this node. */
	uint64_t target;   /* The member that the operation is about. */
	uint64_t progress; /* Changes while a standby is catching up. */
	uint64_t progress_ms;
	/*
	 * The end of the Raft log when the operation began, or when it added
	 * the member. For a removal, the commit index when it began.
	 */
	uint64_t index;
	uint64_t chosen_term; /* A term that a user asked this node to lead. */

	/* Requester side. */
	struct membership_request *requests; /* Oldest first. */
	unsigned n_requests;
	uint64_t next_id;
	/* From the last membership_update(). */
	uint64_t term;
	uint64_t leader;
	uint64_t epoch;
};

void membership_init(struct membership *membership,
		     const struct membership_config *config) ON_LOOP;
/* Fails all pending requests and closes the timer. */
void membership_stop(struct membership *membership) ON_LOOP;

/* Submits a request. request->cb is called once, possibly within this call. */
void membership_submit(struct membership *membership,
		       struct membership_request *request) ON_LOOP;

/* Completes a request with -EINTR. The operation may still take effect. */
void membership_cancel(struct membership *membership,
		       uint64_t request_id) ON_LOOP;

/* Handles a MEMBER_REQUEST from `peer`, which is 0 for this node. */
void membership_on_request(struct membership *membership, uint64_t peer,
			   const struct wire_member *message) ON_LOOP;
/* Handles a MEMBER_ANSWER. */
void membership_on_answer(struct membership *membership,
			  const struct wire_member *answer) ON_LOOP;

/*
 * Reports a change of role, configuration, leader or connections. `leader` is
 * this node's id if it leads, and 0 if no leader is connected. `epoch` is that
 * of the connection to the leader.
 */
void membership_update(struct membership *membership, uint64_t term,
		       uint64_t leader, uint64_t epoch) ON_LOOP;
