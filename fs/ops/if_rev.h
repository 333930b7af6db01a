/*
 * Compare-and-swap by setxattr(2). Setting user.huffleraft.if_rev.N replaces a
 * file's contents with the value, if the file's revision is N.
 *
 * The kernel has checked that the caller may write to the inode, and the
 * command of fs/file/swap.h changes no other.
 *
 * Unlike .txn, the reply does not wait for the invalidations of -o cache: they
 * can need a lock whose holder waits for the inode, which the caller has
 * locked.
 *
 * Thread: FUSE workers, the work queue, the loop and the apply thread.
 */
#pragma once

#include "fs/ops/context.h"

/* Returns whether the name of an extended attribute asks for this. */
bool if_rev_is_name(const char *name);

/*
 * Handles the SETXATTR of such a name.
 *
 * Errors: -ECANCELED another revision, or the file was removed or moved;
 * -EINVAL no number; -EISDIR; -EPERM a set-ID file; -EOPNOTSUPP a control file,
 * or the cluster version; -ENAMETOOLONG the path; and those of a WRITE.
 */
void if_rev_set(fuse_req_t req, uint64_t ino, const char *name,
		const char *value, size_t size);
