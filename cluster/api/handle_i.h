/* The state behind the library's handle of a node. */
#pragma once

#include <stdatomic.h>

#include "cluster/api/config.h"
#include "cluster/huffleraft.h"
#include "cluster/node/node.h"
#include "store/base/workqueue.h"

struct huffle_node {
	struct huffle_node *next_open; /* Belongs to host.c. */

	/* Keeps `node` open for the calls that only read its status. */
	struct mutex status_lock;
	/* Constant until handle_stop(), which sets `node` to NULL. */
	struct node *node;
	struct store *store;
	struct config_keys keys;

	struct workqueue worker; /* One thread. */

	struct mutex lock;
	struct cond cond; /* Signals the end of a call. */
	struct pending_change *changes GUARDED_BY(lock); /* For cancellation. */
	unsigned in_flight GUARDED_BY(lock);             /* See call_begin(). */
	bool closing GUARDED_BY(lock); /* New calls are rejected. */

	/*
	 * Separate from `lock`, for which the loop and the apply thread wait.
	 */
	struct mutex watchers_lock;
	struct huffle_watcher *watchers GUARDED_BY(watchers_lock);
	/* One for the open node, each watcher and each call of status.c. */
	atomic_uint references;
};

/* Drops a reference. The last one frees the handle. Thread: any. */
void handle_release(struct huffle_node *h);

/* Rejects new calls, and waits for the last callback. */
void handle_drain(struct huffle_node *h);

/* Stops the watchers and closes the node, after handle_drain(). */
void handle_stop(struct huffle_node *h);

/* Cancels the pending membership changes. */
void handle_cancel_changes(struct huffle_node *h) REQUIRES(h->lock);

/* Stops all watchers, so that none of them uses h->node any more. */
void handle_stop_watchers(struct huffle_node *h);
