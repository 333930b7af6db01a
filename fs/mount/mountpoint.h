/*
 * Mounting and unmounting. A dead mount, left by a daemon that was killed or
 * that failed, protects the directory below it from writes. A privileged daemon
 * replaces it without uncovering that directory.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

#include "fs/config/options.h"
#include "store/base/err.h"
#include "store/base/logger.h"

struct fuse_session;

/* The caller sets `options` and `logger`, and zeroes the rest. */
struct mountpoint {
	const struct options *options;
	const struct logger *logger;
	dev_t device;  /* Of this daemon's mount; 0: not mounted. */
	dev_t covered; /* Of a dead mount that remains below it; 0: none. */
	/* The mount replaced a dead one, and the start can still fail. */
	bool must_stay;
};

/*
 * Checks that `path` is a directory or a dead mount. Of several stacked dead
 * mounts it detaches all but the lowest. It waits a few seconds at most for a
 * file system that does not answer.
 *
 * Errors, with `err` filled: -EBUSY a running daemon is mounted there
 * (ERR_EXIT_IN_USE); -ENOTDIR, -ENOENT, -EACCES, -ETIMEDOUT (ERR_EXIT_USAGE).
 */
int mountpoint_check(const char *path, struct err *err);

/*
 * Mounts `session` on a path that passed mountpoint_check(), in place of a dead
 * mount if there is one. After an error, a dead mount still covers the path if
 * one did before. Errors fill `err`.
 */
int mountpoint_mount(struct mountpoint *mp, struct fuse_session *session,
		     struct err *err);

/*
 * Declares the start successful. Until then, mountpoint_unmount() leaves a
 * mount in place that replaced a dead one.
 */
void mountpoint_commit(struct mountpoint *mp);

/*
 * Detaches this daemon's mount, however busy it is, and then the dead mount
 * below it. It leaves all other mounts at the path alone. With `force`, the
 * calls that wait in the mount fail, so that their programs can end.
 */
void mountpoint_unmount(const struct mountpoint *mp, bool force);

/* Detaches the dead mount that an external umount(8) has uncovered, if any. */
void mountpoint_remove_covered(const struct mountpoint *mp);

/*
 * Sets the flags in `mask` (enum mount_flag) of the mount at `path` to their
 * values in `flags`, and keeps the other flags.
 *
 * Errors, with `err` filled: -EINVAL huffleraft is not mounted there
 * (ERR_EXIT_USAGE); -EBUSY it is to be read-only, and files are open to be
 * written; -EPERM (ERR_EXIT_FAILURE).
 */
int mountpoint_remount(const char *path, unsigned flags, unsigned mask,
		       struct err *err);

/*
 * Detaches the topmost mount at `path`, however busy it is. An unprivileged
 * caller waits a few seconds at most for fusermount3.
 */
void mountpoint_detach(const char *path);
