/* Times a witness's leadership transfers; see witness.h. */
#include "cluster/node/witness.h"

#include <sys/param.h>

bool witness_poll_transfer(struct witness *w, const struct consensus_view *view,
			   uint64_t transferee, uint64_t election_timeout_ms,
			   uint64_t now_ms)
{
	const uint64_t pause_max_ms = WITNESS_PAUSE_MAX * election_timeout_ms;

	if (!view->established) {
		w->leads_since_ms = 0;
		return false;
	}
	if (w->leads_since_ms == 0) {
		w->leads_since_ms = now_ms;
	}
	if (transferee == 0 || view->transferring ||
	    now_ms < w->leads_since_ms + WITNESS_SETTLE_MS ||
	    now_ms < w->attempt_ms + w->pause_ms) {
		return false;
	}
	/*
	 * Only a long quiet time resets the pause, and a successful transfer
	 * does not. A member that takes over and soon loses leadership disturbs
	 * as much as one that fails to take over.
	 */
	if (w->pause_ms == 0 || now_ms >= w->attempt_ms + 2 * pause_max_ms) {
		w->pause_ms = WITNESS_PAUSE_MIN * election_timeout_ms;
	} else {
		w->pause_ms = MIN(2 * w->pause_ms, pause_max_ms);
	}
	w->attempt_ms = now_ms;
	return true;
}
