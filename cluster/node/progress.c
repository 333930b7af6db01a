/*
 * Tracks stalls and lag; see progress.h. Each condition can end without a new
 * request, so a node that refuses all requests cannot keep itself in that
 * state.
 *
 * Thread: loop.
 */
#include <sys/param.h>

#include "cluster/node/progress.h"

static void track(uint64_t *since_ms, bool holds, uint64_t now_ms)
{
	if (!holds) {
		*since_ms = 0;
	} else if (*since_ms == 0) {
		*since_ms = now_ms;
	}
}

/*
 * The node counts as lagging until it applies a target index within `limit_ms`
 * of that index becoming due. Reaching an old target is not enough, because the
 * leader may have moved far beyond it.
 */
static void track_lag(struct progress *p, const struct progress_input *in,
		      uint64_t due, uint64_t limit_ms)
{
	p->target = MIN(p->target, due);
	if (in->applied >= p->target) {
		if (in->now_ms - p->target_ms < limit_ms) {
			p->since.lag_ms = 0;
		}
		p->target = due;
		p->target_ms = in->now_ms;
	}
	track(&p->since.lag_ms, in->applied < due, in->now_ms);
}

/*
 * Returns since when the leader has left a proposal unanswered, or 0. A
 * follower can tell that its leader has stopped appending only from a proposal
 * that timed out with no progress since. That evidence lapses after one
 * timeout, so that a later proposal is sent and tests the leader again.
 */
static uint64_t unanswered_since_ms(const struct progress *p,
				    const struct progress_input *in)
{
	if (in->expired_ms <= p->applied_ms ||
	    in->now_ms - in->expired_ms >= in->timeout_ms) {
		return 0;
	}
	return in->expired_ms -
	       MIN(in->timeout_ms, in->expired_ms - p->applied_ms);
}

static uint64_t if_older(uint64_t since_ms, uint64_t limit_ms, uint64_t now_ms)
{
	return now_ms - since_ms >= limit_ms ? since_ms : 0;
}

struct progress_since progress_update(struct progress *p,
				      const struct progress_input *in)
{
	const uint64_t now_ms = in->now_ms;
	const uint64_t limit_ms =
		MIN(in->timeout_ms / 2, (unsigned)PROGRESS_DELAY_MAX_MS);
	uint64_t leader_stored = in->leader_stored;
	uint64_t write_ms;
	uint64_t due;

	if (in->term != 0 && in->term != p->term) {
		/* A new or returning leader gets a whole timeout. */
		*p = (struct progress){.term_ms = now_ms, .applied_ms = now_ms};
	}
	p->term = in->term;
	if (now_ms - p->term_ms < PROGRESS_LEADER_REPORT_MS) {
		leader_stored = 0; /* It may come from the previous leader. */
	}
	if (in->applied != p->applied) {
		p->applied = in->applied;
		p->applied_ms = now_ms;
		p->since.read_ms = 0;
		p->since.write_ms = 0;
	}
	if (leader_stored != p->leader_stored) {
		p->leader_stored = leader_stored;
		p->since.leader_log_ms = 0;
	}
	due = leader_stored > in->log_last ? leader_stored : in->commit;
	track_lag(p, in, due, limit_ms);
	track(&p->since.read_ms,
	      in->applied < due || in->installing || in->blocked, now_ms);
	track(&p->since.write_ms,
	      in->applied < in->log_last || p->since.read_ms != 0, now_ms);
	track(&p->since.leader_log_ms,
	      leader_stored != 0 && leader_stored < in->log_last, now_ms);
	track(&p->since.session_ms, !in->has_session, now_ms);
	write_ms =
		progress_earlier(p->since.write_ms, unanswered_since_ms(p, in));
	return (struct progress_since){
		.read_ms = if_older(p->since.read_ms, limit_ms, now_ms),
		.write_ms = if_older(write_ms, limit_ms, now_ms),
		.lag_ms = if_older(p->since.lag_ms, limit_ms, now_ms),
		.leader_log_ms = if_older(
			p->since.leader_log_ms,
			MAX(limit_ms, 2 * (uint64_t)PROGRESS_LEADER_REPORT_MS),
			now_ms),
		.session_ms = if_older(p->since.session_ms, limit_ms, now_ms),
	};
}
