/*
 * Produces the .locks control file: the holders of the cluster's file locks and
 * the waiting requests, as this node's store has them, and the locks that this
 * node's programs have lost.
 *
 * Thread: any that may read the store.
 */
#pragma once

#include "fs/control/control.h"

enum { LOCKS_LISTED_MAX = 1000, LOCKS_LOST_MAX = 100 };

/*
 * Gets the file's contents as the user `uid` sees them: only root and the
 * daemon's user see paths. Does not wait for the cluster.
 * Errors: -EIO, -ENOMEM. Owns: the caller frees *text.
 */
int locks_json(const struct control *control, uid_t uid, char **text);

struct store_lock;

/*
 * Says which node holds a claim, and why. Returns NULL if memory is short.
 * Owns: the caller frees it.
 */
char *locks_explain_claim(struct node *node, const struct store_lock *claim);

/* Logs the locks that this node's programs hold, before a stop ends them. */
void locks_log_own(struct node *node, const struct logger *logger);
