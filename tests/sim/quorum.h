/*
 * Checks that a bare quorum makes progress. Each other voter is dead, cut off,
 * full, hung or slow, and the links within the quorum may have a low rate.
 *
 * 1. Every member of the quorum writes and reads in bounded time.
 * 2. A file with a TTL expires, and so do the sessions of absent nodes.
 * 3. Large writes succeed, cause no election, and cross each link once.
 * 4. Reads need no disk: they go on if a writing follower dies, and leaves the
 *    leader with a voter that answers but stores nothing. A voter that is stuck
 *    installing a snapshot does not answer.
 */
#pragma once

#include "tests/sim/sim.h"

enum fate {
	HEALTHY,
	DEAD,
	CUT_OFF,
	FULL,
	HUNG_LOG,
	HUNG_DATABASE,
	SLOW,
	FATES
};

extern const char *const fate_names[FATES];

struct quorum_plan {
	unsigned voters; /* Bit i: host i is a voter. */
	enum fate fates[SIM_HOSTS_MAX];
	bool has_slow_links;
};

/* No fault may be active. The caller must heal the faults afterwards. */
void quorum_check(const struct quorum_plan *plan);
void quorum_check_random(unsigned voters);
