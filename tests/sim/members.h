/*
 * Membership changes and leadership transfers in a simulation.
 */
#pragma once

#include "tests/sim/machine.h"

void members_begin(void);
/* Starts random changes, one at a time, until members_end(). */
void members_start_random(void);
void members_end(void);

/*
 * Submits the request at `m`. Once members_idle() is true, members_status()
 * returns its result.
 */
void members_request(struct machine *m, enum node_change_op op,
		     const struct machine *target);
/* Submits a request beside any others. Its result is only counted. */
void members_overlap(struct machine *m, enum node_change_op op,
		     const struct machine *target);
bool members_idle(void);
int members_status(void);
/* Returns the number of successful requests. */
uint64_t members_changes(void);

/* Submits a random change of `m` or `other` that the guards must reject. */
void members_try_guarded_change(struct machine *m, const struct machine *other);
