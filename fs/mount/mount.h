/*
 * The mount: what the daemon's main() sees of it.
 *
 * fs.h is what main.c uses; fs_i.h is private to the operations.
 */
#pragma once

#include "cluster/node/node.h"
#include "fs/config/options.h"
#include "store/base/err.h"

struct fs;
struct mountpoint;

/*
 * Prepares; the node may call what follows from now on. Owns: fs_free().
 */
struct fs *fs_new(const struct options *options, const struct logger *logger);
void fs_free(struct fs *fs);

/* What struct node_config's is_open_cb, grant_cb and changed_cb are to do. */
bool fs_is_open(struct fs *fs, uint64_t ino);
void fs_granted(struct fs *fs, uint64_t session, uint64_t seq);
void fs_changed(struct fs *fs, const struct store_change *change);

/*
 * Mounts on options->mountpoint (in place of a dead mount of an earlier daemon,
 * see mountpoint.h) and starts serving `node`. Returns when the kernel has
 * answered INIT. Errors, with `err` filled: the mount point is missing, is not
 * a directory (ERR_EXIT_USAGE), is a live mount of ours (ERR_EXIT_IN_USE)...
 */
int fs_mount(struct fs *fs, struct node *node, struct mountpoint *mountpoint,
	     struct err *err);

/*
 * Called once, when the mount was ended from outside (fusermount3 -u); to be
 * said before fs_mount(). Runs on a thread of the mount: it must not call
 * fs_unmount(), but make somebody else do so.
 */
void fs_on_unmounted(struct fs *fs, void (*cb)(void *ctx), void *ctx);

/* Waits until no request is under way, but not longer than this. */
void fs_drain(struct fs *fs, unsigned timeout_ms);

/*
 * Unmounts (lazily when busy), waits for the workers. What is under way gets
 * its answer first as long as the node answers. To be called before
 * node_close(): what programs still had open is closed in the store.
 */
void fs_unmount(struct fs *fs);
