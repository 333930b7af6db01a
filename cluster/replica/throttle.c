/*
 * Pace: an entry that was offered is paid for with time before the next one.
 *
 * Thread: loop.
 */
#include <string.h>
#include <sys/param.h>

#include "cluster/replica/throttle.h"

/* A line that keeps its length takes this part of the time-out at most. */
enum { TIMEOUT_PARTS = 4 };

static void mark(struct pace *pace, const struct entry *entry)
{
	pace->bytes += entry->len;
	if (pace->bytes >= PACE_MARK_BYTES) {
		pace->bytes = 0;
		memmove(pace->marks, pace->marks + 1,
			sizeof(pace->marks) - sizeof(pace->marks[0]));
		pace->marks[PACE_MARKS - 1] = entry->index;
	}
}

/* Not one whom the log no longer reaches: it may be gone for good. */
static bool voter_lags(const struct pace *pace, const struct pace_facts *facts)
{
	const struct consensus_view *view = &facts->view;

	for (unsigned i = 0; i < view->n_members; i++) {
		const struct consensus_member *m = &view->members[i];

		if (m->voter && m->id != view->leader &&
		    m->match < pace->marks[0] &&
		    m->match + 1 >= facts->log_first) {
			return true;
		}
	}
	return false;
}

bool pace_offered(struct pace *pace, const struct entry *entry, uint64_t now_ms)
{
	mark(pace, entry);
	if (pace->unpaid == 0) {
		pace->since_ms = now_ms;
	}
	pace->unpaid += entry->len;
	return pace->unpaid >= PACE_DUE_BYTES;
}

void pace_pay(struct pace *pace, const struct pace_facts *facts)
{
	uint64_t bytes = pace->unpaid;
	uint64_t ms = facts->store_throttle_rate == 0
			      ? 0
			      : bytes / facts->store_throttle_rate;
	uint64_t most_ms = facts->timeout_ms / TIMEOUT_PARTS * bytes /
			   MAX(facts->waiting, bytes);

	if (voter_lags(pace, facts)) {
		ms = MAX(ms, bytes / PACE_LAGGING);
	}
	pace->next_ms = MAX(pace->next_ms, pace->since_ms) + MIN(ms, most_ms);
	pace->unpaid = 0;
}
