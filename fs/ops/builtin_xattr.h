/*
 * The attributes named user.huffleraft.*, whose values are computed from a
 * file's state and not stored. listxattr(2) omits them, so copies of a file do
 * not receive them.
 *
 * Below CLUSTER_VERSION_EVENTS, users could store ordinary attributes under
 * these names. Such an attribute remains plain data, and hides the computed one
 * until it is removed.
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
	BUILTIN_LOCKED,
	BUILTIN_TREE,
	BUILTIN_TREE_TIME,
	BUILTIN_TTL,
	BUILTIN_EPHEMERAL,
	BUILTIN_UNKNOWN, /* Any other name with the prefix. */
};

enum { BUILTIN_VALUE_MAX = NODE_NAME_MAX + 32 };

enum builtin_xattr builtin_xattr_find(const char *name);

/* Returns whether every file has the attribute. */
bool builtin_xattr_always_exists(enum builtin_xattr xattr);

/*
 * Computes the attribute's value into `out`, and returns its length. `ino` is
 * the store's inode number, or the kernel's for a file under .rev.
 * Errors: -ENODATA, -ENOENT, -EBADMSG, -EIO.
 */
ssize_t builtin_xattr_get(struct fs *fs, enum builtin_xattr xattr, uint64_t ino,
			  char out[BUILTIN_VALUE_MAX]);

/*
 * Rewrites the request's SETXATTR or REMOVEXATTR to the command that the
 * attribute needs. Errors: -EINVAL (a bad value).
 */
int builtin_xattr_rewrite(struct request *r, enum builtin_xattr xattr);

/* Maps the status of the rewritten command to that of the system call. */
int builtin_xattr_status(struct request *r, enum builtin_xattr xattr,
			 int status);
