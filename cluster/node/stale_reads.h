/*
 * Decides when a node with `without-quorum read-only` stops waiting for read
 * barriers. The callers of failed barriers then read the local tree.
 *
 * 1. Without a quorum, a barrier that has `may_be_stale` fails once an ordinary
 *    election would be over. With a quorum it has the whole request timeout.
 * 2. From the first such failure on, these barriers fail at once.
 * 3. That ends when a barrier of this module, the probe, passes: the node has a
 *    quorum again, and has caught up.
 */
#pragma once

#include <uv.h>

#include "cluster/client/read_index.h"

struct stale_reads {
	/* Owned by the loop. */
	uv_timer_t timer;
	struct read_barrier probe;
	bool is_probing;
	bool is_overdue; /* Rule 1 of this header applies. */

	/* Shared. */
	_Atomic uint64_t lost_ms; /* When the quorum was lost, or 0. */
	/* The outage's start while rule 2 applies, or 0. */
	_Atomic int64_t since_ns;
};

/* Owns: stale_reads_stop(). */
void stale_reads_start(struct node *node) ON_LOOP;
void stale_reads_stop(struct node *node) ON_LOOP;

/* Call it after publishing the node's status. */
void stale_reads_update(struct node *node) ON_LOOP;
