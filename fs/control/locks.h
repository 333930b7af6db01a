/*
 * Produces the .locks control file: the holders of the cluster's file locks and
 * the waiting requests, as this node's store has them.
 *
 * Thread: any that may read the store.
 */
#pragma once

#include "cluster/node/node.h"

enum { LOCKS_LISTED_MAX = 1000 };

/*
 * Gets the file's contents as the user `uid` sees them: only root and the
 * daemon's user see paths. Does not wait for the cluster.
 * Errors: -EIO, -ENOMEM. Owns: the caller frees *text.
 */
int locks_json(struct node *node, uid_t uid, char **text);

/* Logs the locks that this node's programs hold, before a stop ends them. */
void locks_log_own(struct node *node, const struct logger *logger);
