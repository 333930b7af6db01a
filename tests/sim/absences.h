/*
 * Checks that a session expires only if its node has been disconnected from a
 * leader that was running and could reach a quorum. The simulator's own state
 * of the hosts and links says when that was so, and not the leader's clock.
 */
#pragma once

#include <stdint.h>

void absences_start(void);
void absences_stop(void);

/* Call it when a node applies the expiry of a session. */
void absences_check_expiry(uint64_t session);
