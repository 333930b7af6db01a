/* Begins and ends a period of stale reads; see stale_reads.h. */
#include <inttypes.h>
#include <sys/param.h>

#include "cluster/node/node_i.h"

/* Noticing a lost leader, electing one, and a split vote take one each. */
enum { ELECTION_TIMEOUTS = 3 };

static bool is_enabled(const struct node *node)
{
	return store_mode(node->replica.store, SETTING_WITHOUT_QUORUM,
			  &node->config.modes);
}

bool node_may_read_stale(struct node *node)
{
	return is_enabled(node) &&
	       !atomic_load(&node->comparison.is_outvoted) &&
	       node_check_local_tree(node) == 0;
}

bool node_reads_stale(struct node *node)
{
	return atomic_load(&node->stale_reads.since_ns) != 0;
}

void node_begin_stale_reads(struct node *node)
{
	const uint64_t lost_ms = atomic_load(&node->stale_reads.lost_ms);
	const int64_t age_ms =
		lost_ms == 0 ? 0 : (int64_t)(clock_ms() - lost_ms);
	int64_t none = 0;

	if (atomic_compare_exchange_strong(&node->stale_reads.since_ns, &none,
					   clock_realtime_ns() -
						   age_ms * 1000000)) {
		logger_event(&node->logger, LOGGER_WARNING, "stale-reads-began",
			     "revision=%" PRIu64,
			     store_revision(node->replica.store));
	}
}

static void probe_cb(struct read_barrier *probe, int status)
{
	struct node *node = CONTAINER_OF(probe, struct node, stale_reads.probe);

	node->stale_reads.is_probing = false;
	if (status == 0) {
		atomic_store(&node->stale_reads.since_ns, 0);
		logger_event(&node->logger, LOGGER_INFO, "stale-reads-ended",
			     "revision=%" PRIu64,
			     store_revision(node->replica.store));
	}
}

static void timer_cb(uv_timer_t *timer)
{
	assert_on_loop();
	stale_reads_update(CONTAINER_OF(timer, struct node, stale_reads.timer));
}

/*
 * Returns when barriers with `may_be_stale` begin to fail. The wait counts from
 * the loss of the quorum, or from the start of the oldest waiting read if that
 * is earlier.
 */
static ON_LOOP uint64_t due_ms_of(const struct node *node, uint64_t lost_ms)
{
	const struct read_index *reads = &node->replica.read_index;
	const uint64_t deadline_ms = read_index_deadline_ms(reads);
	uint64_t start_ms = lost_ms;

	if (deadline_ms != 0) {
		start_ms = MIN(start_ms, deadline_ms - reads->timeout_ms);
	}
	return start_ms +
	       MAX(NODE_STALE_DELAY_MS,
		   ELECTION_TIMEOUTS * node->config.election_timeout_ms);
}

void stale_reads_update(struct node *node)
{
	assume_sole_writer();
	struct stale_reads *s = &node->stale_reads;
	const uint64_t now_ms = uv_now(&node->loop.uv);
	/* events.quorum_lost_ms may be earlier: it survives a reload. */
	const uint64_t lost_ms = progress_earlier(node->status.quorum_lost_ms,
						  node->events.quorum_lost_ms);
	const bool has_quorum = lost_ms == 0;

	if (node->stage < OPENED_PORT ||
	    node->replica.phase == REPLICA_CLOSING) {
		return;
	}
	atomic_store(&s->lost_ms, lost_ms);
	if (has_quorum || !is_enabled(node)) {
		s->is_overdue = false;
	} else if (now_ms >= due_ms_of(node, lost_ms)) {
		s->is_overdue = true;
	} else {
		CHECK(uv_timer_start(&s->timer, timer_cb,
				     due_ms_of(node, lost_ms) - now_ms,
				     0) == 0);
	}
	if (s->is_overdue || node_reads_stale(node)) {
		read_index_expire_stale(&node->replica.read_index);
	}
	if (has_quorum && node_reads_stale(node) && !s->is_probing) {
		s->is_probing = true;
		s->probe = (struct read_barrier){.cb = probe_cb,
						 .needs_quorum = true};
		read_index_add(&node->replica.read_index, &s->probe, now_ms);
	}
}

void stale_reads_start(struct node *node)
{
	CHECK(uv_timer_init(&node->loop.uv, &node->stale_reads.timer) == 0);
}

void stale_reads_stop(struct node *node)
{
	uv_close((uv_handle_t *)&node->stale_reads.timer, NULL);
}
