/* Names the node and the user of a change. */
#pragma once

#include <stdint.h>

#include "fs/huffctl/client/report.h"

/*
 * Both return NULL if the change has no such author, as when a TTL removed the
 * file. The same user ID may be another account on another machine, so a user
 * of another node is shown as a number, unless it is root. The next call of
 * author_user() overwrites its result.
 */
const char *author_node(const struct report *report, const char *node);
const char *author_user(const struct report *report, const char *node,
			int64_t uid);

/* Prints the columns of the time, the node and the user. Returns the width. */
int author_print(const struct report *report, int64_t time_ns, const char *node,
		 int64_t uid);

/* Returns those three columns as a new object. Owns: the caller releases it. */
json_t *author_json(const struct report *report, int64_t time_ns,
		    const char *node, int64_t uid);
