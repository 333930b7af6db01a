/*
 * Detects that this node runs on a copy of a running member's data directory.
 * Two nodes with one id could vote twice in a term, and each would end the
 * other's session.
 *
 * A node that starts at a new address has either moved or been cloned, so it
 * first asks its previous address. If it cannot reach the original there, the
 * other members still refuse it while they hear the original (peer.c).
 */
#pragma once

#include <stdint.h>

#include "store/base/thread.h"

struct node;

enum { DUPLICATE_CHECK_MS = 2000 };

/*
 * Quarantines the node if its id answers at its previous address. Waits at most
 * DUPLICATE_CHECK_MS. Call it before the node has any peer.
 */
void duplicate_check(struct node *node) OFF_LOOP;

/* Handles PEERS_DUPLICATE or PEERS_DUPLICATE_ADDRESS from a member. */
void duplicate_refused(struct node *node, uint64_t member, int error) ON_LOOP;
