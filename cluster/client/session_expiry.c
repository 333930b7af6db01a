/*
 * Every LIVENESS_TICK_MS: who has a session (the pool asks the database), and
 * is its node connected?
 *
 * One session is expired at a time; a proposal that fails is made again at the
 * next tick, and expiring a session twice does nothing.
 *
 * Thread: loop, but for answered() and list_work().
 */
#include <string.h>

#include "cluster/client/session_expiry.h"
#include "store/base/check.h"

static void renew(struct liveness *liveness,
		  const struct store_session_info *sessions, size_t n,
		  uint64_t now_ms) ON_LOOP;
static void expire(struct liveness *liveness, uint64_t session) ON_LOOP;

static void answered(struct proposal *p, int status,
		     const struct command_result *result)
{
	struct liveness *liveness = CONTAINER_OF(p, struct liveness, proposal);

	(void)status;
	(void)result;
	atomic_store(&liveness->busy, false);
}

static struct liveness_node *find(struct liveness *liveness, uint64_t node_id)
{
	unsigned i;

	for (i = 0; i < liveness->n_nodes; i++) {
		if (liveness->nodes[i].node_id == node_id) {
			return &liveness->nodes[i];
		}
	}
	return NULL;
}

/* Takes over what is known of nodes that still have a session. */
static void renew(struct liveness *liveness,
		  const struct store_session_info *sessions, size_t n,
		  uint64_t now_ms)
{
	struct liveness_node nodes[STORE_SESSIONS_MAX];
	const struct liveness_node *known;
	unsigned n_nodes = 0;
	size_t i;

	for (i = 0; i < n; i++) {
		uint64_t node_id = sessions[i].node_id;
		bool is_heard = node_id == liveness->config.node_id ||
				peers_is_up(liveness->config.peers, node_id);

		known = find(liveness, node_id);
		nodes[n_nodes++] = (struct liveness_node){
			node_id,
			is_heard || known == NULL ? now_ms : known->heard_ms};
	}
	memcpy(liveness->nodes, nodes, n_nodes * sizeof(nodes[0]));
	liveness->n_nodes = n_nodes;
}

static void expire(struct liveness *liveness, uint64_t session)
{
	struct proposal *p = &liveness->proposal;

	logger_event(liveness->config.logger, LOGGER_WARNING, "session-expired",
		     "session=%016llx", (unsigned long long)session);
	p->command = (struct command){
		.type = COMMAND_SESSION_EXPIRE,
		.target = session,
	};
	p->cb = answered;
	atomic_store(&liveness->busy, true);
	propose_add(liveness->config.propose, p,
		    uv_now(&liveness->config.loop->uv));
}

static void list_work(uv_work_t *work)
{
	struct liveness *liveness = CONTAINER_OF(work, struct liveness, work);

	liveness->rv =
		store_sessions(liveness->config.store, liveness->sessions,
			       &liveness->n_sessions);
}

static void list_done_cb(uv_work_t *work, int status)
{
	struct liveness *liveness = CONTAINER_OF(work, struct liveness, work);
	const struct store_session_info *sessions = liveness->sessions;
	uint64_t now_ms = uv_now(&liveness->config.loop->uv);
	size_t i;

	assert_on_loop();
	liveness->working = false;
	/* Damage is found and told by those who apply. */
	if (status != 0 || liveness->rv != 0 || !liveness->leading ||
	    liveness->closing) {
		return;
	}
	renew(liveness, sessions, liveness->n_sessions, now_ms);
	for (i = 0; i < liveness->n_sessions && !atomic_load(&liveness->busy);
	     i++) {
		if (now_ms - find(liveness, sessions[i].node_id)->heard_ms >
		    liveness->config.session_timeout_ms) {
			expire(liveness, sessions[i].session);
		}
	}
}

static void timer_cb(uv_timer_t *timer)
{
	struct liveness *liveness = timer->data;

	assert_on_loop();
	if (!liveness->working) {
		liveness->working = true;
		CHECK(uv_queue_work(&liveness->config.loop->uv, &liveness->work,
				    list_work, list_done_cb) == 0);
	}
}

void liveness_set_leading(struct liveness *liveness, bool leading)
{
	if (liveness->leading == leading || liveness->closing) {
		return;
	}
	liveness->leading = leading;
	liveness->n_nodes = 0;
	if (leading) {
		CHECK(uv_timer_start(&liveness->timer, timer_cb,
				     LIVENESS_TICK_MS, LIVENESS_TICK_MS) == 0);
	} else {
		CHECK(uv_timer_stop(&liveness->timer) == 0);
	}
}

void liveness_init(struct liveness *liveness,
		   const struct liveness_config *config)
{
	memset(liveness, 0, sizeof(*liveness));
	liveness->config = *config;
	CHECK(uv_timer_init(&config->loop->uv, &liveness->timer) == 0);
	liveness->timer.data = liveness;
}

void liveness_stop(struct liveness *liveness)
{
	liveness->closing = true;
	uv_close((uv_handle_t *)&liveness->timer, NULL);
}
