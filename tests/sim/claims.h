/*
 * Simulated clients that append marks to one file. Most of them take the file's
 * claim first, and write several marks in its session. A client dies with its
 * node.
 *
 * Between two marks of one claim, the file has no mark of another node.
 *
 * Without claims_start(), the functions do nothing and draw no random number.
 */
#pragma once

#include <stdint.h>

struct store;

void claims_start(uint64_t think_max_us);
/* Starts no further request. A claim that is held stays. */
void claims_stop(void);
bool claims_idle(void);

void claims_check_end(struct store *store);

/* Returns how many writes a claim has refused. */
uint64_t claims_refusals(void);
