/*
 * Hooks through which the invariant checks observe the simulated applier.
 */
#pragma once

#include <stdint.h>

#include "store/store.h"

struct sim_host;

/* Called for each committed entry, before it is applied. */
extern void (*sim_apply_committed_cb)(struct sim_host *host,
				      const struct entry *entry);
/* Called after the entry has been applied. */
extern void (*sim_apply_applied_cb)(struct sim_host *host, struct store *store,
				    const struct entry *entry,
				    const struct command_result *results,
				    uint32_t n);

/* Sets the result of store_cluster_version(). Undo it before the next entry. */
void sim_apply_feign_version(struct store *store, unsigned version);
