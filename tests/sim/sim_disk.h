/*
 * Access to the simulated log and vote, for invariant checks and scenarios.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/format/entry.h"

struct sim_host;

/* Called for each append, in order, before it changes the log. */
extern void (*sim_disk_append_cb)(struct sim_host *host,
				  struct entry *const *entries, size_t n);

/* Copies the log and the vote of a host that is off. There is one copy. */
void sim_disk_back_up(const struct sim_host *host);
/* Replaces the log and the vote of a host that is off with that copy. */
void sim_disk_roll_back(struct sim_host *host);

bool sim_disk_is_open(const struct sim_host *host);
/* Returns an entry of the log as the host's node sees it, or NULL. */
const struct entry *sim_disk_entry(const struct sim_host *host, uint64_t index);
/* Returns the last CHANGE up to `index` in that log, or NULL. */
const struct entry *sim_disk_last_change(const struct sim_host *host,
					 uint64_t index);
/* Whether the host would have the entry, or a later snapshot, after a crash. */
bool sim_disk_is_durable(const struct sim_host *host,
			 const struct entry *entry);
