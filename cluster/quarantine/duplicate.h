/*
 * Detects that this node runs on a copy of a running member's data directory.
 * Two nodes with one id could vote twice in a term, and each would end the
 * other's session.
 *
 * A node that starts at a new address has either moved or been cloned, so it
 * first asks its previous address. If it cannot reach the original there, the
 * other members still refuse it while connected to the original (net/peer.c).
 *
 * The node is a clone if the answer has its own id and another address. It then
 * connects to no member.
 */
#pragma once

#include "cluster/quarantine/quarantine.h"

enum { DUPLICATE_CHECK_MS = 2000 };

/*
 * Quarantines a node at a new address if its id still answers at the previous
 * one. Waits at most DUPLICATE_CHECK_MS. Call it before the node has any peer.
 */
void duplicate_check(struct quarantine *q,
		     const struct connection_identity *identity) OFF_LOOP;

/*
 * Handles PEERS_DUPLICATE or PEERS_DUPLICATE_ADDRESS from a member. `moved`:
 * this node runs at a new address.
 */
void duplicate_refused(struct quarantine *q, uint64_t member, int error,
		       bool moved) ON_LOOP;
