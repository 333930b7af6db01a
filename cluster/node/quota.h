/*
 * Reports whether --quota-bytes or --max-inodes is exhausted.
 *
 * The leader's limits count, and they travel in its entries. Every member
 * applies the same entries with the same results, so all report the same. A new
 * leader may not write for a long time, so the limits that it has announced
 * take precedence. Stored settings override both.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

#include "cluster/node/node.h"

struct quota {
	/* Written by the apply thread, read by any. */
	_Atomic uint64_t bytes_max; /* Of the last entry; 0: no limit. */
	_Atomic uint64_t inodes_max;
	/* The usage at which a write was refused; 0 once the usage changes. */
	_Atomic uint64_t refused_bytes;

	/* Written by the loop, read by any. */
	_Atomic bool is_announced;
	_Atomic uint64_t announced_bytes_max;
	_Atomic uint64_t announced_inodes_max;
};

/* Takes note of the leader's settings, or with NULL that they are unknown. */
void quota_set_leader(struct quota *quota,
		      const struct wire_settings *settings);

/* Takes note of an applied entry, its n results, and the usage after it. */
void quota_applied(struct quota *quota, const struct entry *entry,
		   const struct command_result *results, uint32_t n,
		   const struct store_usage *usage);

struct node_quota quota_status(const struct quota *quota,
			       const struct store_usage *usage) ANY_THREAD;
