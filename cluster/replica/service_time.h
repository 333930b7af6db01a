/*
 * Decides which time counts against TTLs and session timeouts: only the time in
 * which this node runs and the cluster serves, because only then can a program
 * renew a file or a node reconnect.
 *
 * Every node looks for proof of service once per tick. The proof is that
 *
 * - a leader has heard from a quorum, or a follower from its leader, and
 * - the log is committed to its end, or the commit index has risen. A leader
 *   counts only the entries that its own disk has.
 *
 * Timeouts are compared with the time of the last proof, never with the present
 * time, so none ends during an outage or just after a pause. The next proof
 * shows how long the gap was, and all running timeouts are postponed:
 *
 *   gap                        what counts
 *   a few heartbeats           all of it
 *   up to SERVICE_OUTAGE_MS    a few heartbeats
 *   longer: an outage          one tick, and nothing of the SERVICE_GRACE_MS
 *                              that follow, in which nodes reconnect
 *
 * An outage is a gap of over 1.5 s, and its grace lasts 2 s. By default, a
 * shorter gap uses up at most 0.5 s of a timeout.
 *
 * Some of each gap counts, so that repeated stalls cannot keep the locks of a
 * dead node for ever. Followers keep the time too, so that a new leader goes on
 * with each TTL where the old one left off.
 *
 * Thread: loop.
 */
#pragma once

#include <uv.h>

#include "cluster/net/peer.h"
#include "cluster/raft/consensus.h"

enum {
	SERVICE_TICK_MS = 100,
	/* A working connection is not silent for this long. */
	SERVICE_OUTAGE_MS = PEERS_STATUS_MS + 2 * PEERS_TICK_MS,
	SERVICE_GRACE_MS = 2 * PEERS_RETRY_MAX_MS,
};

struct replica;

struct service_time {
	uv_timer_t timer;
	uint64_t served_ms;    /* The time of the last proof, or 0. */
	uint64_t postponed_ms; /* The end of the last uncounted period. */
	uint64_t completed;    /* The commit index at the last update. */
};

/* Starts the timer. Owns: service_time_stop() closes it. */
void service_time_attach(struct replica *r) ON_LOOP;
void service_time_stop(struct replica *r) ON_LOOP;

/* Looks for proof now. Call it when the leader changes, to end an outage. */
void service_time_update(struct replica *r,
			 const struct consensus_view *view) ON_LOOP;
