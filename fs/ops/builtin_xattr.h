/*
 * The attributes named user.huffleraft.*, whose values are computed from a
 * file's state and not stored. listxattr(2) omits them, so copies of a file do
 * not receive them.
 *
 * An attribute that was stored under such a name below CLUSTER_VERSION_EVENTS
 * remains plain data, and hides the computed one until it is removed.
 *
 * Thread: any that may read the store.
 */
#pragma once

#include "fs/ops/context.h"

enum builtin_xattr {
	BUILTIN_NONE, /* An ordinary name. */
	BUILTIN_REV,
	BUILTIN_MOD_BY,
	BUILTIN_FENCE,
	BUILTIN_TREE,
	BUILTIN_TREE_TIME,
	BUILTIN_TTL,
	BUILTIN_EPHEMERAL,
	BUILTIN_UNKNOWN, /* Any other name with the prefix. */
};

enum { BUILTIN_VALUE_MAX = NODE_NAME_MAX + 32 };

/* Classifies a name, without regard to the cluster version. */
enum builtin_xattr builtin_xattr_find(const char *name);

/* Returns whether every file has the attribute at this cluster version. */
bool builtin_xattr_always_exists(struct fs *fs, enum builtin_xattr xattr);

/*
 * Computes a value for the store's inode `ino`, or for the kernel's under .rev,
 * and returns its length.
 * Errors: -ENODATA, -ENOENT, -EBADMSG, -EIO.
 */
ssize_t builtin_xattr_get(struct fs *fs, enum builtin_xattr xattr, uint64_t ino,
			  char out[BUILTIN_VALUE_MAX]);

/*
 * Rewrites the request's SETXATTR or REMOVEXATTR to the command that the
 * attribute needs. Errors: -EINVAL (a bad value), -EOPNOTSUPP (the cluster
 * version is too low).
 */
int builtin_xattr_rewrite(struct request *r, enum builtin_xattr xattr);

/* Maps the status of that command to the status of the call. */
int builtin_xattr_status(struct request *r, enum builtin_xattr xattr,
			 int status);
