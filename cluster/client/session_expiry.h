/*
 * The leader ends the sessions of nodes that nobody hears of.
 *
 * It needs no log entries while all is well: a connection is a sign of life.
 * A new leader gives every node a full period, since it has not listened
 * before.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section
 * 6.3 (expiry has to be agreed on: it is a command like others).
 *
 * Thread: loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/client/propose.h"
#include "cluster/loop/loop.h"
#include "cluster/net/peer.h"
#include "store/base/logger.h"

enum { LIVENESS_TICK_MS = 500 };

struct liveness_config {
	struct loop *loop;
	struct store *store;
	struct peers *peers;
	struct propose *propose;
	const struct logger *logger;
	uint64_t node_id;
	unsigned session_timeout_ms;
};

/* A node with a session, and when a sign of life came last. */
struct liveness_node {
	uint64_t node_id;
	uint64_t heard_ms;
};

struct liveness {
	/* Constant. */
	struct liveness_config config;

	/* Owned by the loop. */
	uv_timer_t timer;
	bool leading;
	bool closing;
	struct liveness_node nodes[STORE_SESSIONS_MAX];
	unsigned n_nodes;
	struct proposal proposal; /* SESSION_EXPIRE. */
	uv_work_t work;
	bool working;

	/* Of the pool thread while `working`. */
	struct store_session_info sessions[STORE_SESSIONS_MAX];
	size_t n_sessions;
	int rv;

	/* Shared: the apply thread says that it was answered. */
	atomic_bool busy;
};

void liveness_init(struct liveness *liveness,
		   const struct liveness_config *config) ON_LOOP;
void liveness_stop(struct liveness *liveness) ON_LOOP;

/* This node leads (or not any more). */
void liveness_set_leading(struct liveness *liveness, bool leading) ON_LOOP;
