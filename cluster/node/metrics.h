/*
 * The counters and histograms of a node's modules. All count from the opening
 * of the node, except `locks_held` and `watchers`.
 */
#pragma once

#include "cluster/node/node.h"
#include "store/base/histogram.h"

struct node_metrics {
	uint64_t read_barriers; /* Only those that had to wait. */
	uint64_t leader_changes;
	uint64_t proposals_failed; /* Neither applied nor cancelled. */
	uint64_t read_barriers_failed;
	uint64_t lease_reads; /* Read barriers that a lease has saved. */
	uint64_t sessions_lost;
	uint64_t locks_held; /* Now, in the whole cluster. */
	uint64_t watchers;   /* Now, at this node. */
	uint64_t watch_gaps;
	struct histogram_totals log_syncs;
	struct histogram_totals applies;
	struct histogram_totals snapshots_sent;
	struct histogram_totals snapshots_installed;
};

/* Takes no lock and does not read the disk. */
void node_metrics(struct node *node, struct node_metrics *out) ANY_THREAD;
