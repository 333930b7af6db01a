/*
 * Stops the old members of a cluster that `huffctl recover` has replaced. Two
 * of them could otherwise form a quorum and serve a second history.
 *
 * The recovered node refuses them like any node of another cluster, before the
 * handshake authenticates it. So a member that is refused in this way asks the
 * node at that address, on an authenticated connection, whether it was
 * recovered from the member's cluster. At its start it asks all members at
 * once, which normally settles the matter before an election.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/membership/inquiry.h"
#include "cluster/quarantine/quarantine.h"

struct superseded {
	struct quarantine *quarantine; /* Constant; the caller sets it. */

	struct inquiry inquiries[PEERS_MAX]; /* One for each slot of `peers`. */
	uint64_t asked_ms;                   /* 0 before the first round. */
};

/* Call it at least once a second, as soon as the members are known. */
void superseded_update(struct superseded *s) ON_LOOP;
void superseded_stop(struct superseded *s) ON_LOOP;

/*
 * Answers WIRE_MEMBER_SUPERSEDED. Returns 0 if this node was recovered from the
 * cluster with this id, and otherwise -ENOENT. A restored node does not count,
 * because a backup may be restored for a trial while its cluster lives.
 */
int superseded_answer(const struct superseded *s, const char *cluster) ON_LOOP;
