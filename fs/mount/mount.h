/*
 * The mount: what the daemon's main() sees of it.
 */
#pragma once

#include "cluster/node/node.h"
#include "fs/config/options.h"
#include "store/base/err.h"

enum {
	MOUNT_WORKERS = 4,
	/* Requests that the kernel sends without waiting: RELEASE, ... */
	MOUNT_BACKGROUND_MAX = 256,
};

struct mount;
struct mountpoint;

/*
 * Prepares; the node may call what follows from now on. Owns: mount_free().
 */
struct mount *mount_new(const struct options *options,
			const struct logger *logger);
void mount_free(struct mount *mount);

/* What struct node_config's is_open_cb, grant_cb and changed_cb are to do. */
bool mount_is_open(struct mount *mount, uint64_t ino);
void mount_granted(struct mount *mount, uint64_t session, uint64_t seq);
void mount_changed(struct mount *mount, const struct store_change *change);

/*
 * Mounts on options->mountpoint (in place of a dead mount of an earlier daemon,
 * see mountpoint.h) and starts serving `node`. Returns when the kernel has
 * answered INIT. Errors, with `err` filled: the mount point is missing, is not
 * a directory (ERR_EXIT_USAGE), is a live mount of ours (ERR_EXIT_IN_USE)...
 */
int mount_start(struct mount *mount, struct node *node,
		struct mountpoint *mountpoint, struct err *err);

/*
 * Called once, when the mount was ended from outside (fusermount3 -u); to be
 * said before mount_start(). Runs on a thread of the mount: it must not call
 * mount_stop(), but make somebody else do so.
 */
void mount_on_unmounted(struct mount *mount, void (*cb)(void *ctx), void *ctx);

/* Waits until no request is under way, but not longer than this. */
void mount_drain(struct mount *mount, unsigned timeout_ms);

/*
 * Unmounts (lazily when busy), waits for the workers. What is under way gets
 * its answer first as long as the node answers. To be called before
 * node_close(): what programs still had open is closed in the store.
 */
void mount_stop(struct mount *mount);
