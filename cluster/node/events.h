/*
 * Logs changes of the node's state: elections, leaders, quorum, members,
 * stalls, the quota and other clusters. Only changes are logged, so a node that
 * stays alone for hours writes a few lines in all.
 *
 * Thread: loop.
 */
#pragma once

#include "cluster/node/node.h"
#include "cluster/raft/consensus.h"

/* The state that was logged last. */
struct events {
	uint64_t leader;
	uint64_t term;
	uint64_t quorum_lost_ms; /* 0: no loss was logged. */
	unsigned members;
	unsigned voters;
	bool election;
	bool stalled;
	bool quota;
	bool other_cluster;

	_Atomic uint64_t leader_changes; /* Any thread may read it. */
};

/* Logs what has changed in the published status. */
void events_log(struct node *node, const struct consensus_view *view) ON_LOOP;
