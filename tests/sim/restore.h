/*
 * Scenarios in which a member starts from an older copy of its data directory.
 * Each fails unless that member is quarantined before it can vote, stays
 * quarantined after a restart, and can then be removed.
 */
#pragma once

#include "tests/sim/story.h"

extern const struct story restore_scenarios[];
extern const unsigned restore_scenarios_n;
