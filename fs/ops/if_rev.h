/*
 * Compare-and-swap by setxattr(2). Setting user.huffleraft.if_rev.N replaces a
 * file's contents with the value, if the file's revision is N.
 *
 * The kernel has checked that the caller may write to the inode, and the
 * command of fs/file/swap.h changes no other.
 *
 * Removing that attribute removes the file, on the same condition. Setting an
 * attribute never removes a file, because programs that copy attributes set
 * them, but never remove them. The kernel does not check the directory's
 * permissions for removexattr(2), so if_rev.c does.
 *
 * Unlike a write to .txn, the reply does not wait for the invalidations of -o
 * cache, because that could deadlock. The caller holds the inode's lock, and an
 * invalidation can need another lock whose holder waits for that inode.
 *
 * Thread: FUSE workers, the work queue, the loop and the apply thread.
 */
#pragma once

#include "fs/ops/context.h"

/* Returns true if the attribute's name asks for a compare-and-swap. */
bool if_rev_is_name(const char *name);

/*
 * Handles the SETXATTR of such a name.
 *
 * Errors: -ECANCELED another revision, or the file was removed or moved;
 * -EINVAL no number; -EISDIR; -EPERM a set-ID file; -EOPNOTSUPP a control file;
 * -ENAMETOOLONG the file's path is too long; and those of a WRITE.
 */
void if_rev_set(fuse_req_t req, uint64_t ino, const char *name,
		const char *value, size_t size);

/*
 * Returns whether removing this attribute asks to remove the file. An attribute
 * that was stored under such a name remains plain data (builtin_xattr.h).
 */
bool if_rev_is_removal(struct fs *fs, uint64_t ino, const char *name);

/*
 * Handles that REMOVEXATTR.
 *
 * Errors: as for if_rev_set(), except that -EPERM means a sticky directory;
 * -EACCES the permission on the directory is not proven; -EMLINK several links.
 */
void if_rev_remove(fuse_req_t req, uint64_t ino, const char *name);
