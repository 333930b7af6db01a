/*
 * What is wrong with this node, as far as it knows: .health.
 *
 * "ok", or one line for each reason: a word that does not change between
 * versions, for programs, then a colon and the rest of the sentence, for
 * people.
 *
 * Thread: any.
 */
#pragma once

#include "cluster/node/node.h"

enum {
	/* The log has waited for its disk so long: that is no busy disk. */
	HEALTH_SLOW_DISK_MS = 1000,
	/* An idle event loop still runs four times a second. */
	HEALTH_BLOCKED_MS = 2000,
};

/* NULL: no memory. Owns: the caller. */
char *health_text(const struct node_status *s);
