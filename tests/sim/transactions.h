/*
 * A simulated client of transactions and expiring files.
 *
 * The client transfers amounts between two accounts, comparing the revisions
 * that it has read from a node that may be behind. Every state of every node
 * must show the same sum. The client also creates files with a TTL, which no
 * node may remove early, and ephemeral files.
 */
#pragma once

#include <stdint.h>

struct event;

struct transactions_count {
	uint64_t transfers;
	uint64_t expired; /* Removals by TTL, summed over the nodes. */
};

/* Starts the client. Without it, the other functions do nothing. */
void transactions_start(uint64_t think_max_us);
void transactions_stop(void);
bool transactions_idle(void);
/* Checks that an event is not the early removal of a file with a TTL. */
void transactions_check_event(const struct event *event);
const struct transactions_count *transactions_count(void);
