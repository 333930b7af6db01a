/* Detects that the leader's disk hangs; see hung_disk.h. */
#include "cluster/node/hung_disk.h"

#include <sys/param.h>

static bool quorum_is_ahead(const struct consensus_view *view)
{
	unsigned voters = 0;
	unsigned ahead = 0;

	for (unsigned i = 0; i < view->n_members; i++) {
		if (view->members[i].voter) {
			voters++;
			ahead += view->members[i].match > view->stored;
		}
	}
	return ahead > voters / 2;
}

bool hung_disk_poll_transfer(struct hung_disk *h,
			     const struct consensus_view *view,
			     uint64_t last_write_ms, uint64_t now_ms)
{
	const uint64_t limit_ms =
		MIN(HUNG_DISK_MIN_MS + HUNG_DISK_WRITES * last_write_ms,
		    HUNG_DISK_MAX_MS);

	if (!quorum_is_ahead(view)) {
		h->since_ms = 0;
		return false;
	}
	if (h->since_ms == 0 || h->stored != view->stored) {
		*h = (struct hung_disk){view->stored, now_ms};
	}
	if (now_ms - h->since_ms < limit_ms) {
		return false;
	}
	h->since_ms = now_ms;
	return true;
}

void hung_database_update(struct hung_database *h, uint64_t applied,
			  uint64_t pushed, uint64_t now_ms)
{
	if (applied >= pushed) {
		h->since_ms = 0;
	} else if (h->since_ms == 0 || h->applied != applied) {
		h->applied = applied;
		h->since_ms = now_ms;
	}
	h->is_hung =
		h->since_ms != 0 && now_ms - h->since_ms >= HUNG_DATABASE_MS;
}
