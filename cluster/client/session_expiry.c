/*
 * The leader's periodic check for expired sessions. Every
 * SESSION_EXPIRY_TICK_MS a pool thread lists the sessions in the database, and
 * the loop checks how long each one's node has been disconnected.
 *
 * One session is expired at a time. A failed proposal is repeated at the next
 * tick, which is safe because expiring a session twice has no effect.
 *
 * Thread: loop, except proposal_done() and list_work().
 */
#include <string.h>

#include "cluster/client/session_expiry.h"
#include "store/base/check.h"

static void proposal_done(struct proposal *p, int status,
			  const struct command_result *result)
{
	struct session_expiry *expiry =
		CONTAINER_OF(p, struct session_expiry, proposal);

	(void)status;
	(void)result;
	atomic_store(&expiry->busy, false);
}

static struct session_expiry_node *find(struct session_expiry *expiry,
					uint64_t node_id)
{
	unsigned i;

	for (i = 0; i < expiry->n_nodes; i++) {
		if (expiry->nodes[i].node_id == node_id) {
			return &expiry->nodes[i];
		}
	}
	return NULL;
}

/*
 * Rebuilds `nodes` from the sessions. A disconnected node that is already known
 * keeps its time; every other node is seen now.
 */
static void refresh_nodes(struct session_expiry *expiry,
			  const struct store_session_info *sessions, size_t n,
			  uint64_t now_ms) ON_LOOP
{
	struct session_expiry_node nodes[STORE_SESSIONS_MAX];
	const struct session_expiry_node *known;
	unsigned n_nodes = 0;
	size_t i;

	for (i = 0; i < n; i++) {
		uint64_t node_id = sessions[i].node_id;
		bool is_connected = node_id == expiry->config.node_id ||
				    peers_is_up(expiry->config.peers, node_id);

		known = find(expiry, node_id);
		nodes[n_nodes++] = (struct session_expiry_node){
			node_id, is_connected || known == NULL
					 ? now_ms
					 : known->seen_ms};
	}
	memcpy(expiry->nodes, nodes, n_nodes * sizeof(nodes[0]));
	expiry->n_nodes = n_nodes;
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

static void list_work(uv_work_t *work)
{
	struct session_expiry *expiry =
		CONTAINER_OF(work, struct session_expiry, work);

	expiry->rv = store_sessions(expiry->config.store, expiry->sessions,
				    &expiry->n_sessions);
}

static void list_done_cb(uv_work_t *work, int status)
{
	struct session_expiry *expiry =
		CONTAINER_OF(work, struct session_expiry, work);
	const struct store_session_info *sessions = expiry->sessions;
	uint64_t now_ms = uv_now(&expiry->config.loop->uv);
	size_t i;

	assert_on_loop();
	expiry->working = false;
	/* The apply thread detects and reports a corrupt database. */
	if (status != 0 || expiry->rv != 0 || !expiry->leading ||
	    expiry->closing) {
		return;
	}
	refresh_nodes(expiry, sessions, expiry->n_sessions, now_ms);
	for (i = 0; i < expiry->n_sessions && !atomic_load(&expiry->busy);
	     i++) {
		if (now_ms - find(expiry, sessions[i].node_id)->seen_ms >
		    expiry->config.session_timeout_ms) {
			expire(expiry, sessions[i].session);
		}
	}
}

static void timer_cb(uv_timer_t *timer)
{
	struct session_expiry *expiry = timer->data;

	assert_on_loop();
	if (!expiry->working) {
		expiry->working = true;
		CHECK(uv_queue_work(&expiry->config.loop->uv, &expiry->work,
				    list_work, list_done_cb) == 0);
	}
}

void session_expiry_set_leading(struct session_expiry *expiry, bool leading)
{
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

void session_expiry_init(struct session_expiry *expiry,
			 const struct session_expiry_config *config)
{
	memset(expiry, 0, sizeof(*expiry));
	expiry->config = *config;
	CHECK(uv_timer_init(&config->loop->uv, &expiry->timer) == 0);
	expiry->timer.data = expiry;
}

void session_expiry_stop(struct session_expiry *expiry)
{
	expiry->closing = true;
	uv_close((uv_handle_t *)&expiry->timer, NULL);
}
