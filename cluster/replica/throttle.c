/*
 * Computes the leader's delay between entries; see throttle.h.
 */
#include <string.h>
#include <sys/param.h>

#include "cluster/replica/throttle.h"

/* Throttling a queue of constant length costs at most 1/4 of the timeout. */
enum { TIMEOUT_PARTS = 4 };

static void mark(struct apply_throttle *throttle, const struct entry *entry)
{
	throttle->bytes += entry->len;
	if (throttle->bytes >= THROTTLE_MARK_BYTES) {
		throttle->bytes = 0;
		memmove(throttle->marks, throttle->marks + 1,
			sizeof(throttle->marks) - sizeof(throttle->marks[0]));
		throttle->marks[THROTTLE_MARKS - 1] = entry->index;
	}
}

/* A voter that needs compacted entries is ignored: it may be down for good. */
static bool voter_lags(const struct apply_throttle *throttle,
		       const struct throttle_input *input)
{
	const struct consensus_view *view = &input->view;

	for (unsigned i = 0; i < view->n_members; i++) {
		const struct consensus_member *m = &view->members[i];

		if (m->voter && m->id != view->leader &&
		    m->match < throttle->marks[0] &&
		    m->match + 1 >= input->log_first) {
			return true;
		}
	}
	return false;
}

bool throttle_count(struct apply_throttle *throttle, const struct entry *entry,
		    uint64_t now_ms)
{
	mark(throttle, entry);
	if (throttle->pending_bytes == 0) {
		throttle->since_ms = now_ms;
	}
	throttle->pending_bytes += entry->len;
	return throttle->pending_bytes >= THROTTLE_BATCH_BYTES;
}

void throttle_delay(struct apply_throttle *throttle,
		    const struct throttle_input *input)
{
	uint64_t bytes = throttle->pending_bytes;
	uint64_t ms = input->store_throttle_rate == 0
			      ? 0
			      : bytes / input->store_throttle_rate;
	uint64_t most_ms = input->timeout_ms / TIMEOUT_PARTS * bytes /
			   MAX(input->waiting, bytes);

	if (voter_lags(throttle, input)) {
		ms = MAX(ms, bytes / THROTTLE_LAGGING_RATE);
	}
	throttle->next_ms =
		MAX(throttle->next_ms, throttle->since_ms) + MIN(ms, most_ms);
	throttle->pending_bytes = 0;
}
