/*
 * Finds the cause of an error number that can have several, from the node's
 * state. Each text names one cause and, after a semicolon, what to do.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>

#include "cluster/node/node.h"
#include "fs/control/last_error.h"

enum { CAUSE_MAX = 1024 };

/* Together they have at most 61 bytes, for the huffctl of older releases. */
struct cause {
	const char *text;
	const char *remedy; /* Or "". */
};

/* Describes the `error` of a node_member. Both texts are empty for 0. */
struct cause cause_of_member_error(int error);

/* Returns false, and leaves `out` alone, unless the state explains the call. */
bool cause_find(const struct failed_call *call,
		const struct node_status *status,
		const struct node_member *members, unsigned n,
		char out[CAUSE_MAX]);
