/*
 * Checks what linearizable reads rest on, at the step that could break it,
 * whether or not a client reads just then. A node "can show" the entries that
 * it may apply without a further message.
 *
 * 1. A leader answers a request for a read or a lease only if a quorum has
 *    confirmed its term since the request.
 * 2. The read index of the newest leader covers all that any node can show.
 * 3. No node can show more than a lease holder has promised to apply, or than a
 *    sole member that reads without barriers has applied.
 * 4. A lease exists only if every later leader will wait for its end.
 */
#pragma once

#include "tests/sim/machine.h"

void read_checks_init(void);
/* Call it after each loop event of a machine that has a consensus core. */
void read_checks_step(const struct machine *m);
/* Call it for each message that such a machine sends. */
void read_checks_message(const struct machine *from, const struct machine *to,
			 const struct wire_message *message);
/* Call it when a read barrier has succeeded. */
void read_checks_barrier(const struct machine *m,
			 const struct read_barrier *barrier);
