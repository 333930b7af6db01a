/*
 * Lists the problems of a node and its mount. .health, .status.json, the probes
 * and the metrics all print this list, and huffctl reads it from .status.json.
 *
 * Thread: any.
 */
#pragma once

#include <sys/types.h>

#include "cluster/node/health.h"

/* The mount's path and state, for the health checks. */
struct health_mount {
	const char *path;
	_Atomic dev_t device; /* 0 until it is mounted. Set `path` first. */
	_Atomic bool is_cache_stale; /* An invalidation is overdue. */
};

/* Lists the problems of the node and of the mount, with printable texts. */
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
