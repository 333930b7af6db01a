/*
 * Keeps --bootstrap from creating a second cluster. A data directory may be
 * empty only because its disk is new or not mounted. So a node that has both
 * --bootstrap and --join first checks whether a cluster exists already.
 */
#pragma once

#include "cluster/membership/join.h"

/*
 * Returns false if a node in --join belongs to a cluster; this node then joins
 * it. Waits at most CONNECTION_HANDSHAKE_MS, plus the time to look up the
 * names.
 */
bool bootstrap_is_allowed(const struct join *join) OFF_LOOP;
