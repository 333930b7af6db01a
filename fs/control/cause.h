/*
 * Finds the cause of an error number that can have several, from the node's
 * state. Each text names one cause and, after a semicolon, what to do.
 *
 * Thread: any.
 */
#pragma once

#include "cluster/node/node.h"
#include "fs/control/last_error.h"

enum { CAUSE_MAX = 1024 };

/* The explanation of an error. */
struct cause {
	const char *text;
	const char *remedy; /* Or "". */
};

/* Describes the `error` of a node_member. Both texts are empty for 0. */
struct cause cause_of_member_error(int error);

/*
 * Writes the cause to `out` if the node's state explains the failure. Otherwise
 * returns false, and leaves `out` alone.
 */
bool cause_find(const struct failed_call *call,
		const struct node_status *status,
		const struct node_member *members, unsigned n,
		char out[CAUSE_MAX]);
