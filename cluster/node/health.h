/*
 * Lists the problems that a node knows of. The daemon's probes and the
 * library's huffle_wait() both judge by this list, so that they agree.
 *
 * To add a problem, give it a kind in store/base/problem.h, put it on the list
 * in health.c, and describe it under .health in huffleraft-status(7).
 *
 * Thread: any.
 */
#pragma once

#include "cluster/node/node.h"
#include "store/base/problem.h"

enum {
	/* A log write that takes this long is not just due to a busy disk. */
	HEALTH_SLOW_DISK_MS = 1000,
	/* An idle event loop still runs four times a second. */
	HEALTH_BLOCKED_MS = 2000,
	/* After this long the loop is stuck, unless it waits for the disk. */
	HEALTH_STUCK_MS = 60 * 1000,
	HEALTH_PROBLEMS_MAX = 18,
};

/* Problems that share a keyword are adjacent in the array. */
struct health {
	struct problem problems[HEALTH_PROBLEMS_MAX];
	unsigned n;
};

/* Returns true if the named points leave no room for new ones. */
bool health_history_is_full(const struct node_status *s);

/* Appends a problem, which the caller fills. */
struct problem *health_add(struct health *h);

/* Waits neither for the cluster nor for the node's event loop. */
void health_examine_node(const struct node_status *s, struct health *out);

/* On this node, that command would ask for a version that the leader lacks. */
#define HEALTH_UPGRADE_ADVICE "run huffctl upgrade finish on the leader"

/*
 * Returns whether the node serves nothing only because an older leader keeps
 * the cluster below CLUSTER_VERSION_OLDEST.
 */
bool health_awaits_upgrade(const struct node_status *status);
