/*
 * The leader's periodic check for expired sessions. Every
 * SESSION_EXPIRY_TICK_MS a pool thread lists the sessions in the database, and
 * the loop checks how long each one's node has been disconnected.
 *
 * One session is expired at a time. A failed proposal is repeated at the next
 * tick, which is safe because expiring a session twice has no effect.
 *
 * Thread: loop, except proposal_done() and list_sessions().
 */
#include <string.h>
#include <sys/param.h>

#include "cluster/client/session_expiry.h"
#include "store/base/check.h"

static void proposal_done(struct proposal *p, int,
			  const struct command_result *)
{
	struct session_expiry *expiry =
		CONTAINER_OF(p, struct session_expiry, proposal);

	atomic_store(&expiry->busy, false);
}

/* Returns when a session's node was last seen connected; now for a new one. */
static uint64_t last_seen_ms(const struct session_expiry *expiry,
			     const struct store_session_info *info,
			     uint64_t now_ms) ON_LOOP
{
	const struct peer *peer =
		peers_find(expiry->config.peers, info->node_id);

	/* Ignore a removed node's connection: it cannot release its locks. */
	if (info->node_id == expiry->config.node_id ||
	    (peer != NULL && peer->is_member && peer->connection != NULL)) {
		return now_ms;
	}
	for (size_t i = 0; i < expiry->n_nodes; i++) {
		if (expiry->nodes[i].session == info->session) {
			return expiry->nodes[i].seen_ms;
		}
	}
	return now_ms;
}

/* Rebuilds `nodes` from `sessions`. */
static void refresh_nodes(struct session_expiry *expiry,
			  uint64_t now_ms) ON_LOOP
{
	struct session_expiry_node nodes[STORE_SESSIONS_MAX];

	for (size_t i = 0; i < expiry->n_sessions; i++) {
		nodes[i].session = expiry->sessions[i].session;
		nodes[i].node_id = expiry->sessions[i].node_id;
		nodes[i].seen_ms =
			last_seen_ms(expiry, &expiry->sessions[i], now_ms);
	}
	expiry->n_nodes = expiry->n_sessions;
	memcpy(expiry->nodes, nodes, expiry->n_nodes * sizeof(nodes[0]));
}

static void update_timeout(struct session_expiry *expiry) ON_LOOP
{
	const struct session_expiry_config *config = &expiry->config;
	const uint64_t timeout_ms =
		store_setting(config->store, SETTING_SESSION_TIMEOUT,
			      config->session_timeout_ms);

	if (timeout_ms < expiry->timeout_ms) {
		expiry->lowered_ms = uv_now(&config->loop->uv);
		expiry->spared_ms = MAX(expiry->spared_ms,
					expiry->lowered_ms + PEERS_SILENCE_MS +
						expiry->timeout_ms);
	}
	expiry->timeout_ms = timeout_ms;
}

static bool is_due(const struct session_expiry *expiry,
		   const struct session_expiry_node *node) ON_LOOP
{
	const struct peer *peer =
		peers_find(expiry->config.peers, node->node_id);
	const uint64_t served_ms = *expiry->config.served_ms;
	const bool missed_change = peer != NULL && peer->is_member &&
				   (peer->received_ms == UINT64_MAX ||
				    peer->received_ms < expiry->lowered_ms);

	return served_ms > node->seen_ms + expiry->timeout_ms &&
	       (!missed_change || served_ms > expiry->spared_ms);
}

static void expire(struct session_expiry *expiry, uint64_t session) ON_LOOP
{
	struct proposal *p = &expiry->proposal;

	logger_event(expiry->config.logger, LOGGER_WARNING, "session-expired",
		     "session=%016llx", (unsigned long long)session);
	p->command = (struct command){
		.type = COMMAND_SESSION_EXPIRE,
		.target = session,
	};
	p->cb = proposal_done;
	atomic_store(&expiry->busy, true);
	propose_add(expiry->config.propose, p,
		    uv_now(&expiry->config.loop->uv));
}

static int list_sessions(struct job *job)
{
	struct session_expiry *expiry =
		CONTAINER_OF(job, struct session_expiry, job);

	return store_sessions(expiry->config.store, expiry->sessions,
			      &expiry->n_sessions);
}

static void list_done(struct job *job, int rv)
{
	struct session_expiry *expiry =
		CONTAINER_OF(job, struct session_expiry, job);
	uint64_t now_ms = uv_now(&expiry->config.loop->uv);

	assert_on_loop();
	/* The apply thread detects and reports a corrupt database. */
	if (rv != 0 || !expiry->leading || expiry->closing) {
		return;
	}
	refresh_nodes(expiry, now_ms);
	if (!expiry->config.propose->session_open) {
		return; /* An unapplied entry may still change the timeout. */
	}
	update_timeout(expiry);
	for (size_t i = 0;
	     i < expiry->n_sessions && !atomic_load(&expiry->busy); i++) {
		if (is_due(expiry, &expiry->nodes[i])) {
			expire(expiry, expiry->sessions[i].session);
		}
	}
}

static void timer_cb(uv_timer_t *timer)
{
	struct session_expiry *expiry = timer->data;

	assert_on_loop();
	if (!expiry->job.running) {
		job_start(&expiry->job, expiry->config.loop, list_sessions,
			  list_done);
	}
}

void session_expiry_set_leading(struct session_expiry *expiry, bool leading)
{
	update_timeout(expiry);
	if (expiry->leading == leading || expiry->closing) {
		return;
	}
	expiry->leading = leading;
	expiry->n_nodes = 0;
	if (leading) {
		CHECK(uv_timer_start(&expiry->timer, timer_cb,
				     SESSION_EXPIRY_TICK_MS,
				     SESSION_EXPIRY_TICK_MS) == 0);
	} else {
		CHECK(uv_timer_stop(&expiry->timer) == 0);
	}
}

void session_expiry_renew(struct session_expiry *expiry, uint64_t node_id)
{
	for (size_t i = 0; i < expiry->n_nodes; i++) {
		if (expiry->nodes[i].node_id == node_id) {
			expiry->nodes[i].seen_ms =
				uv_now(&expiry->config.loop->uv);
		}
	}
}

void session_expiry_postpone(struct session_expiry *expiry,
			     struct expiry_gap gap)
{
	for (size_t i = 0; i < expiry->n_nodes; i++) {
		expiry->nodes[i].seen_ms +=
			expiry_gap_since(gap, expiry->nodes[i].seen_ms);
	}
}

void session_expiry_init(struct session_expiry *expiry,
			 const struct session_expiry_config *config)
{
	*expiry = (struct session_expiry){.config = *config};
	CHECK(uv_timer_init(&config->loop->uv, &expiry->timer) == 0);
	expiry->timer.data = expiry;
}

void session_expiry_stop(struct session_expiry *expiry)
{
	expiry->closing = true;
	uv_close((uv_handle_t *)&expiry->timer, NULL);
}
