/*
 * Lists the problems that this node knows of. .health, .status.json, the probes
 * and the metrics all print this list, and huffctl reads it from .status.json.
 *
 * To add a problem, give it a kind in store/base/problem.h, put it on the list
 * in health.c, and describe it under .health in huffleraft(8).
 *
 * Thread: any.
 */
#pragma once

#include <sys/types.h>

#include "cluster/node/node.h"
#include "store/base/problem.h"

enum {
	/* A log write that takes this long is not just due to a busy disk. */
	HEALTH_SLOW_DISK_MS = 1000,
	/* An idle event loop still runs four times a second. */
	HEALTH_BLOCKED_MS = 2000,
	/* A loop that is blocked this long, but not by the disk, is stuck. */
	HEALTH_STUCK_MS = 60 * 1000,
	HEALTH_PROBLEMS_MAX = 18,
};

/* Where programs expect the mount, and what it reports. */
struct health_mount {
	const char *path;
	_Atomic dev_t device; /* 0 until it is mounted. Set `path` first. */
	_Atomic bool is_cache_stale; /* An invalidation is overdue. */
};

/* The texts are printable UTF-8. Problems with one keyword are adjacent. */
struct health {
	struct problem problems[HEALTH_PROBLEMS_MAX];
	unsigned n;
};

/* Returns true if the named points leave no room, so that new ones are refused.
 */
bool health_history_is_full(const struct node_status *s);

/* Waits neither for the cluster nor for the node's event loop. */
void health_examine(const struct node_status *s,
		    const struct health_mount *mount, struct health *out);

/*
 * Returns the contents of .health: "ok", or a line "KEYWORD: DETAIL[; ADVICE]"
 * for each problem. Owns: free() it. Returns NULL without memory.
 */
char *health_text(const struct health *health);

/*
 * Stores the distinct keywords of the problems that have at least that impact,
 * and returns their number. Unlike the details, the keywords name no file.
 */
unsigned health_keywords(const struct health *health,
			 enum problem_impact impact,
			 const char *out[HEALTH_PROBLEMS_MAX]);
