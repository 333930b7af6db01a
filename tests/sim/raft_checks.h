/*
 * Checks what Raft's safety rests on, at the step that could break it. A wrong
 * commit or configuration harms a client only after further faults, which a
 * random run seldom supplies.
 *
 * 1. A newly committed entry is on a quorum of disks, and of the current term.
 * 2. Every node that could be elected has that entry.
 * 3. A node uses the last CHANGE in its log, and would fall back to the one
 *    before, which is committed.
 * 4. The commit index of a running core never decreases.
 * 5. A term begins with a candidate's vote for itself, and so does a
 * leadership.
 * 6. A node acknowledges or announces only entries that are on its disk. It
 *    announces them only to a node that forms a quorum with it.
 * 7. A node's term and vote are on its disk, except while it saves them.
 */
#pragma once

#include "tests/sim/machine.h"

void raft_checks_init(void);
/* Call it after each loop event of a machine that has a consensus core. */
void raft_checks_step(const struct machine *m);
/* Call it for each message that such a machine sends. */
void raft_checks_message(const struct machine *from, const struct machine *to,
			 const struct wire_message *message);
