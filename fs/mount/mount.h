/*
 * Mounts a node's file tree through FUSE, and serves it until it is unmounted.
 * Thread: one at a time and never a FUSE worker, except for the node callbacks.
 */
#pragma once

#include "cluster/node/node.h"
#include "fs/config/options.h"
#include "fs/saved/record.h"
#include "store/base/err.h"

enum {
	MOUNT_WORKERS = 4,
	/* The limit on asynchronous kernel requests, such as RELEASE. */
	MOUNT_BACKGROUND_MAX = 256,
	/*
	 * mount_save() writes MOUNT_STATE_VERSION. mount_restore() reads the
	 * versions from MOUNT_STATE_VERSION_OLDEST up to that one.
	 */
	MOUNT_STATE_VERSION = SAVED_VERSION,
	MOUNT_STATE_VERSION_OLDEST = 1,
};

struct control;
struct mount;
struct mountpoint;

/*
 * Creates a mount that is ready for the node's callbacks. Owns: mount_free().
 */
struct mount *mount_new(const struct options *options,
			const struct logger *logger);
void mount_free(struct mount *mount);

/* Returns its counters and health, valid until mount_free(). */
struct control *mount_control(struct mount *mount);

/* Implement node_config's is_open_cb, grant_cb and changed_cb. */
bool mount_is_open(struct mount *mount, uint64_t ino);
void mount_granted(struct mount *mount, uint64_t session, uint64_t seq);
void mount_changed(struct mount *mount, const struct store_change *change);

/*
 * Reads the state that the previous daemon saved. Must precede node_open().
 * `epoch` counts the daemons of this keeper, and is 0 without one. `fd` has the
 * output of mount_save(), or is -1 unless this is a reload. Errors: `err` is
 * filled.
 */
int mount_restore(struct mount *mount, uint64_t epoch, int fd, struct err *err);

/* Returns node_config.inherited, which is valid until mount_start(). */
const struct node_memory *mount_inherited(const struct mount *mount);

/*
 * Stops serving without unmounting, halts the node, and writes to the empty
 * memfd `fd` what the next daemon needs. Only mount_channel() and node_close()
 * may follow. Errors: -ETIMEDOUT a request does not end; those of mmap(2).
 */
int mount_save(struct mount *mount, int fd);

/* Returns the descriptor from which the requests are read. */
int mount_channel(struct mount *mount);

/*
 * Call it after the FUSE connection has ended. Returns true if the connection
 * was aborted rather than unmounted, which shows in the file system still being
 * mounted or open somewhere. May wait for a second.
 */
bool mount_was_aborted(struct mount *mount);

/*
 * Mounts on options->mountpoint, replacing a dead daemon's mount, and serves
 * `node`. Returns once the kernel's INIT has arrived. A mount that was taken
 * over from the keeper is served as it is.
 * Errors: `err` is filled, with ERR_EXIT_USAGE if the mount point is missing or
 * not a directory, and ERR_EXIT_IN_USE if it is a live huffleraft mount.
 */
int mount_start(struct mount *mount, struct node *node,
		struct mountpoint *mountpoint, struct err *err);

/*
 * Sets a callback for an external unmount (fusermount3 -u). Must precede
 * mount_start(). `cb` runs once, on a worker, and must not call mount_stop().
 */
void mount_on_unmounted(struct mount *mount, void (*cb)(void *ctx), void *ctx);

/* Waits until no request is in flight, or until the timeout. */
void mount_drain(struct mount *mount, unsigned timeout_ms);

/*
 * Writes back the stores to mappings, and takes their pages away. A mapping
 * would otherwise outlive the mount, and lose stores in silence. Must precede
 * node_leave().
 */
void mount_write_back(struct mount *mount);

/*
 * Unmounts, lazily if busy, and joins the workers. Requests in flight get their
 * replies first if the node completes them. Must precede node_close(), because
 * it closes the files that programs still had open.
 */
void mount_stop(struct mount *mount);
