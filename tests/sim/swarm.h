/*
 * Random faults and requests that follow protocol events. Most bugs of the
 * protocol need several faults within a round trip, and those of faults.h are
 * seconds apart.
 *
 * Each run draws a few reactions: "after this kind of message, do some of the
 * things in actions.h to its sender, its receiver or a third member". It leaves
 * out about half of the actions, because one fault can hide another's effect.
 *
 * The idea of such subsets is known as swarm testing.
 */
#pragma once

#include "tests/sim/machine.h"

/* A longer run also has longer faults. */
void swarm_begin(unsigned voters, uint64_t duration_us);
void swarm_end(void);

/* Call it for each message. It only schedules events. */
void swarm_note_message(struct machine *from, struct machine *to,
			const struct wire_message *message,
			struct entry *const *entries);
