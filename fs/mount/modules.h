/*
 * Connects the modules of the mount to each other, and drives their timers.
 *
 * Thread: any; the timers run on the work queue.
 */
#pragma once

#include "fs/ops/context.h"

/*
 * Initialises a zeroed context and starts no thread. The node's callbacks may
 * run from now on, before fs_attach().
 */
void fs_init(struct fs *fs, const struct options *options,
	     const struct logger *logger);
void fs_fini(struct fs *fs);

/* Sets the node. Must precede the first request. */
void fs_attach(struct fs *fs, struct node *node);

/* Passes an applied change to the caches, as store_config.changed_cb. */
void fs_note_change(struct fs *fs, const struct store_change *change);
