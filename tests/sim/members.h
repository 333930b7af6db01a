/*
 * Membership changes and leadership transfers in a simulation, one at a time.
 */
#pragma once

#include <stdbool.h>

#include "tests/sim/machine.h"

void members_begin(void);
/* Starts random changes, which go on until members_end(). */
void members_start_random(void);
void members_end(void);

/*
 * Submits the request at `m`. Once members_idle() is true, members_status()
 * returns its result.
 */
void members_request(struct machine *m, enum node_change_op op,
		     const struct machine *target);
bool members_idle(void);
int members_status(void);
/* Returns the number of successful requests. */
uint64_t members_changes(void);
