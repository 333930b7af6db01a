/* Keeps outages and pauses out of all timeouts; see service_time.h. */
#include "cluster/replica/service_time.h"

#include <stdlib.h>
#include <sys/param.h>

#include "cluster/replica/replica.h"
#include "store/format/record.h"

/* Returns when this node last heard from a connected member, or else 0. */
static ON_LOOP uint64_t heard_from(struct replica *r, uint64_t id)
{
	const struct peer *peer = peers_find(r->peers, id);

	if (id == r->datadir->node_id) {
		return uv_now(&r->loop->uv);
	}
	return peer != NULL && peer->connection != NULL
		       ? peer->connection->received_ms
		       : 0;
}

/* Returns the latest time since which a quorum has been heard, or 0. */
static ON_LOOP uint64_t heard_from_quorum(struct replica *r,
					  const struct consensus_view *view)
{
	uint64_t heard_ms[CONSENSUS_MEMBERS_MAX];
	unsigned n = 0;

	for (unsigned i = 0; i < view->n_members; i++) {
		if (view->members[i].voter) {
			heard_ms[n++] = heard_from(r, view->members[i].id);
		}
	}
	CHECK(n > 0);
	qsort(heard_ms, n, sizeof(heard_ms[0]), compare_ids);
	return heard_ms[(n - 1) / 2];
}

/*
 * A leader counts only its own stored entries: if its disk hangs, it accepts no
 * changes, although the others can still commit.
 */
static uint64_t completed_index(const struct consensus_view *view)
{
	return view->role == CONSENSUS_LEADER ? MIN(view->commit, view->stored)
					      : view->commit;
}

/* Returns the latest time at which the cluster is known to serve, or 0. */
static ON_LOOP uint64_t find_proof(struct replica *r,
				   const struct consensus_view *view)
{
	const uint64_t completed = completed_index(view);

	if (view->leader == 0 || (completed < view->last &&
				  completed == r->service_time.completed)) {
		return 0;
	}
	if (view->role != CONSENSUS_LEADER) {
		return heard_from(r, view->leader);
	}
	return view->established ? heard_from_quorum(r, view) : 0;
}

/* Takes the time up to `to_ms` out of all timeouts, except for `counted_ms`. */
static ON_LOOP void postpone(struct replica *r, uint64_t counted_ms,
			     uint64_t to_ms)
{
	struct service_time *service = &r->service_time;
	const struct expiry_gap gap = {
		.from_ms = MAX(service->served_ms, service->postponed_ms) +
			   counted_ms,
		.to_ms = to_ms,
	};

	if (gap.from_ms < gap.to_ms) {
		store_expiry_postpone(r->store, gap);
		session_expiry_postpone(&r->session_expiry, gap);
		service->postponed_ms = to_ms;
	}
}

void service_time_update(struct replica *r, const struct consensus_view *view)
{
	struct service_time *service = &r->service_time;
	const uint64_t proof_ms = find_proof(r, view);

	service->completed = completed_index(view);
	if (proof_ms > service->served_ms + SERVICE_OUTAGE_MS) {
		postpone(r, SERVICE_TICK_MS, proof_ms + SERVICE_GRACE_MS);
	} else {
		/* Allow for a skipped heartbeat and ticks without proof. */
		postpone(r, 2 * r->config.heartbeat_ms + 3 * SERVICE_TICK_MS,
			 proof_ms);
	}
	service->served_ms = MAX(service->served_ms, proof_ms);
}

static void timer_cb(uv_timer_t *timer)
{
	struct replica *r =
		CONTAINER_OF(timer, struct replica, service_time.timer);
	struct consensus_view view;

	assert_on_loop();
	if (r->phase == REPLICA_RUNNING) {
		consensus_view(r->consensus, &view);
		service_time_update(r, &view);
		file_expiry_check(&r->file_expiry);
	}
}

void service_time_attach(struct replica *r)
{
	uv_timer_t *timer = &r->service_time.timer;

	CHECK(uv_timer_init(&r->loop->uv, timer) == 0);
	CHECK(uv_timer_start(timer, timer_cb, SERVICE_TICK_MS,
			     SERVICE_TICK_MS) == 0);
}

void service_time_stop(struct replica *r)
{
	uv_close((uv_handle_t *)&r->service_time.timer, NULL);
}
