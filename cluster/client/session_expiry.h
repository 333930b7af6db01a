/*
 * On the leader, expires the sessions of nodes that have been disconnected for
 * longer than the session timeout. This releases their locks.
 *
 * A member's live connection keeps its session, so no log entries are written
 * while all nodes are up. A new leader does not know how long a node has been
 * disconnected, and gives each one the full timeout. The expiry itself is a
 * command in the log, so that all replicas agree on it. Time in which the
 * leader is paused or has no quorum does not count; see
 * cluster/replica/service_time.h.
 *
 * A node that is cut off cannot learn that the stored timeout was lowered, and
 * its programs may count on the old one. The old timeout therefore applies to
 * that node until it is heard again. Followers note the change too, because
 * they may come to lead.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section
 * 6.3.
 *
 * Thread: loop.
 */
#pragma once

#include <stdint.h>

#include "cluster/client/propose.h"
#include "cluster/loop/job.h"
#include "cluster/net/peer.h"
#include "store/base/logger.h"

enum { SESSION_EXPIRY_TICK_MS = 500 };

struct session_expiry_config {
	struct loop *loop;
	struct store *store;
	struct peers *peers;
	struct propose *propose;
	const struct logger *logger;
	uint64_t node_id;
	unsigned session_timeout_ms; /* Unless the cluster stores one. */
	const uint64_t *served_ms;   /* Timeouts have run until this time. */
};

/* A session, its node, and when that node was last seen connected. */
struct session_expiry_node {
	uint64_t session;
	uint64_t node_id;
	uint64_t seen_ms;
};

struct session_expiry {
	/* Constant. */
	struct session_expiry_config config;

	/* Owned by the loop. */
	uv_timer_t timer;
	bool leading;
	bool closing;
	uint64_t timeout_ms; /* The timeout in effect. */
	uint64_t lowered_ms; /* When it last became shorter. */
	/* When all earlier, longer timeouts have run out. */
	uint64_t spared_ms;
	/* nodes[i] is the node of the i-th session of the last listing. */
	struct session_expiry_node nodes[STORE_SESSIONS_MAX];
	size_t n_nodes;
	struct proposal proposal; /* COMMAND_SESSION_EXPIRE. */
	struct job job;           /* Lists the sessions. */

	/* Owned by the pool thread while the job is running. */
	struct store_session_info sessions[STORE_SESSIONS_MAX];
	size_t n_sessions;

	/* Shared. Set while `proposal` is in flight. */
	atomic_bool busy;
};

void session_expiry_init(struct session_expiry *expiry,
			 const struct session_expiry_config *config) ON_LOOP;
void session_expiry_stop(struct session_expiry *expiry) ON_LOOP;

/* Starts or stops the periodic check. Call it every second, in any role. */
void session_expiry_set_leading(struct session_expiry *expiry,
				bool leading) ON_LOOP;

/*
 * Restarts the timeout of a node that has forwarded commands. A connection may
 * be too brief for the periodic check to see it, and yet last long enough for
 * the node to obtain a lock.
 */
void session_expiry_renew(struct session_expiry *expiry,
			  uint64_t node_id) ON_LOOP;

/* Takes a gap out of the time for which each node has been disconnected. */
void session_expiry_postpone(struct session_expiry *expiry,
			     struct expiry_gap gap) ON_LOOP;
