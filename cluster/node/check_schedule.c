/* Times the leader's checks; see check_schedule.h. */
#include "cluster/node/check_schedule.h"

#include <sys/param.h>

void check_schedule_request(struct check_schedule *s, uint64_t now_ms)
{
	if (s->due_ms == 0 || s->due_ms > now_ms + CHECK_DELAY_MS) {
		s->due_ms = now_ms + CHECK_DELAY_MS;
	}
}

void check_schedule_update(struct check_schedule *s,
			   const struct check_progress *p, uint64_t now_ms)
{
	if (p->index != s->last.index) {
		s->due_ms = now_ms + CHECK_PERIOD_MS;
		s->rest_end_ms = MAX(s->rest_end_ms, now_ms + CHECK_DELAY_MS);
	}
	if (!s->last.is_hashing) {
		s->hashed_ms = 0;
		s->progress_ms = now_ms;
	} else if (!p->is_hashing || p->bytes != s->last.bytes) {
		s->hashed_ms += MIN(now_ms - s->progress_ms,
				    (uint64_t)CHECK_STEP_MAX_MS);
		s->progress_ms = now_ms;
		s->rest_end_ms = MAX(s->rest_end_ms,
				     now_ms + s->hashed_ms * CHECK_REST_FACTOR);
	}
	s->last = *p;
	if (p->is_unsettled && !p->is_hashing && now_ms >= s->rest_end_ms) {
		check_schedule_request(s, now_ms);
	}
}

bool check_schedule_is_due(const struct check_schedule *s, uint64_t now_ms)
{
	return s->due_ms != 0 && now_ms >= MAX(s->due_ms, s->rest_end_ms) &&
	       !s->last.is_hashing;
}
