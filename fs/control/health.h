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
};

/* Returns the contents of .health (caller frees), or NULL without memory. */
char *health_text(const struct node_status *s);
