/*
 * Produces the .health control file, which lists the problems that this node
 * knows of.
 *
 * The file holds "ok", or one line per problem in the form "KEYWORD:
 * explanation". The keyword is for programs and stays the same between
 * versions. The explanation is for people and may change.
 *
 * Thread: any.
 */
#pragma once

#include "cluster/node/node.h"

enum {
	/* A log write that takes this long is not just due to a busy disk. */
	HEALTH_SLOW_DISK_MS = 1000,
	/* An idle event loop still runs four times a second. */
	HEALTH_BLOCKED_MS = 2000,
	/* A loop that is blocked this long, but not by the disk, is stuck. */
	HEALTH_STUCK_MS = 60 * 1000,
	HEALTH_KEYWORDS_MAX = 256,
};

/* Returns the contents of .health (caller frees), or NULL without memory. */
char *health_text(const struct node_status *s);

/*
 * Writes one line for each distinct keyword of .health, or "" if there is no
 * problem. Unlike the explanations, the keywords name no file.
 * Errors: -ENOMEM, with "" in `out`.
 */
int health_keywords(const struct node_status *s, char out[HEALTH_KEYWORDS_MAX]);

/*
 * Returns the line with the keyword of a problem that restarting the daemon
 * would solve, or NULL. A restart mends neither a quorum nor a disk.
 */
const char *health_restart_reason(const struct node_status *s);
