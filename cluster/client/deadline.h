/*
 * How long a call waits for a leader: the request timeout, counted from its
 * beginning or from the moment the leader was lost, whichever was first.
 *
 * So once the loss is as old as that, calls fail at once. It bounds the calls
 * of programs, too, which are more than one to us: an open(2) may look a name
 * up twice. A stalled log counts like a lost leader; see progress.h.
 *
 * Thread: any.
 */
#pragma once

#include <stdint.h>

/* @lost_ms: since when there is no leader; 0: there is one. */
static inline uint64_t
patience_deadline_ms(uint64_t now_ms, unsigned timeout_ms, uint64_t lost_ms)
{
	uint64_t deadline_ms =
		(lost_ms == 0 || lost_ms > now_ms ? now_ms : lost_ms) +
		timeout_ms;

	return deadline_ms < now_ms ? now_ms : deadline_ms;
}
