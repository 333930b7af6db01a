/*
 * Computes the deadline of a read or write: the request timeout, counted from
 * the start of the request or from the loss of the leader, whichever came
 * first.
 *
 * Once the leader has been lost for a whole timeout, new requests therefore
 * fail at once. This also bounds a system call that makes several requests in a
 * row, such as an open(2) that looks a name up twice. A stalled log counts as a
 * lost leader (cluster/node/progress.h).
 *
 * Thread: any.
 */
#pragma once

#include <stdint.h>
#include <sys/param.h>

/* `lost_ms` is when the leader was lost, or 0 if there is a leader. */
static inline uint64_t request_deadline_ms(uint64_t now_ms, unsigned timeout_ms,
					   uint64_t lost_ms)
{
	uint64_t start_ms = lost_ms == 0 ? now_ms : MIN(lost_ms, now_ms);

	return MAX(start_ms + timeout_ms, now_ms);
}
