/*
 * Mounts and unmounts the FUSE session.
 *
 * A daemon that is killed or fails leaves a dead mount, on which every call
 * fails with ENOTCONN. That is useful: it keeps programs from writing to the
 * directory underneath. A privileged daemon therefore replaces a dead mount
 * without uncovering that directory.
 *
 * Thread: any.
 */
#pragma once

#include <sys/types.h>

#include "fs/config/options.h"
#include "fs/mount/keeper_link.h"
#include "store/base/err.h"
#include "store/base/logger.h"

struct fuse_session;

/* The caller sets the first three fields, and zeroes the rest. */
struct mountpoint {
	const struct options *options;
	const struct logger *logger;
	const struct keeper_link *keeper; /* NULL: there is none. */
	bool is_resumed; /* It serves the mount of an earlier daemon. */
	int channel_fd;  /* With a keeper: see keeper_link.h. */
	dev_t device;    /* Device of this daemon's mount; 0: not mounted. */
	dev_t covered;   /* Device of a dead mount left below it; 0: none. */
	/*
	 * Leave a dead mount instead of unmounting, because this start can
	 * still fail, or another start follows.
	 */
	bool must_stay;
};

/*
 * Checks that `path` is a directory or a dead mount. If several dead mounts are
 * stacked there, detaches all but the lowest. Waits at most a few seconds for
 * an unresponsive file system.
 *
 * Errors, with `err` filled: -EBUSY if a running daemon is mounted there
 * (ERR_EXIT_IN_USE); -ENOTDIR, -ENOENT, -EACCES, -ETIMEDOUT (ERR_EXIT_USAGE).
 */
int mountpoint_check(const char *path, struct err *err);

/*
 * Takes the mount over from the keeper, if that holds one, and then sets
 * is_resumed.
 */
void mountpoint_resume(struct mountpoint *mp);

/*
 * Mounts `session` on a path that passed mountpoint_check(), in place of a dead
 * mount if there is one. After an error, a dead mount still covers the path if
 * one did before. Errors fill `err`. The keeper, if any, gets the connection.
 * A resumed mount is only attached to `session`.
 */
int mountpoint_mount(struct mountpoint *mp, struct fuse_session *session,
		     struct err *err);

/*
 * Marks the start-up as successful. Until then, mountpoint_unmount() does not
 * remove a mount that replaced a dead one, so that a failed start leaves the
 * directory covered.
 */
void mountpoint_commit(struct mountpoint *mp);

/*
 * Detaches this daemon's mount, even if it is busy, and then the dead mount
 * below it. Leaves all other mounts at the path alone. With `force`, system
 * calls that are blocked in the mount fail, so that their programs can exit.
 */
void mountpoint_unmount(const struct mountpoint *mp, bool force);

/* Opens the directory of `device` in fusectl. Returns -1 on error. */
int mountpoint_open_fusectl(dev_t device);

/*
 * Opens the `abort` file of `device` in fusectl. Writing a byte to it makes the
 * mount a dead one, whoever has its connection open. Returns -1 on error.
 */
int mountpoint_open_abort(dev_t device);

/* Detaches the dead mount that an external umount(8) has uncovered, if any. */
void mountpoint_remove_covered(const struct mountpoint *mp);

/*
 * Sets the flags in `mask` (enum mount_flag) of the mount at `path` to their
 * values in `flags`, and keeps the other flags.
 *
 * Errors, with `err` filled: -EINVAL if huffleraft is not mounted there
 * (ERR_EXIT_USAGE); -EBUSY if it should become read-only while files are open
 * for writing, and -EPERM (both ERR_EXIT_FAILURE).
 */
int mountpoint_remount(const char *path, unsigned flags, unsigned mask,
		       struct err *err);

/*
 * Detaches the topmost mount at `path`, even if it is busy. Without privileges
 * it runs fusermount3, and waits at most a few seconds for it.
 */
void mountpoint_detach(const char *path);
