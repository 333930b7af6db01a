/*
 * Simulated clients that append numbers to one file, and truncate it with
 * COMMAND_CUT some time after they have opened it.
 *
 * 1. Once a truncation is acknowledged, no number that its open saw is left.
 * 2. An acknowledged append stays, unless such an open has seen it.
 *
 * The cluster may begin at CLUSTER_VERSION_OLDEST. The clients then have the
 * leader raise the version at a random time.
 */
#pragma once

#include <stdint.h>

/* Call it before the cluster is bootstrapped. */
void cuts_init(bool begins_old);
void cuts_start(uint64_t think_max_us);
/* Starts no further write, but goes on until the version is raised. */
void cuts_stop(void);
bool cuts_idle(void);

/* Returns how many acknowledged truncations have kept appended numbers. */
uint64_t cuts_kept(void);
