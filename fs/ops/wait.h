/*
 * Lets any user wait for a change: getxattr(2) of
 * user.huffleraft.wait.REVISION.
 *
 * The value is "N changed" as soon as an event after REVISION affects the file
 * (event_affects(), paths_find_link()), if that cannot be found out soon, or if
 * REVISION is 0. Otherwise it is "N quiet", after at most WAIT_MAX_MS and a
 * read barrier. The next wait takes N.
 *
 * The kernel has checked the permission to read the file, and holds no lock
 * meanwhile. Nothing is kept between two waits, so a reload only ends them.
 *
 * Thread: FUSE workers, the work queue and the watch's thread.
 */
#pragma once

#include "fs/ops/context.h"

enum {
	WAIT_MAX_MS = 30 * 1000,
	/* The limit for going through old events, which delays a reload. */
	WAIT_CATCH_UP_MS = 1000,
};

/*
 * Returns true if reading the attribute is a wait. One that was stored under
 * such a name remains plain data (builtin_xattr.h), so that copying never
 * waits.
 */
bool wait_is_call(struct fs *fs, uint64_t ino, const char *name);

/*
 * Answers the GETXATTR. A size of 0 does not wait.
 * Errors: -EINVAL a bad REVISION; -ERANGE; -ENFILE the user's share is used up;
 * -ESTALE the file was already removed at REVISION; -ENAMETOOLONG; -EINTR;
 * -ENOTCONN the mount is stopping; -ETIMEDOUT as soon as watchers go offline,
 * so that the caller knows of each outage; those of a read barrier.
 */
void wait_get(fuse_req_t req, uint64_t ino, const char *name, size_t size);

/*
 * Ends the present waits as if their time had run out, or after
 * requests_shutdown() with -ENOTCONN.
 */
void waits_expire(struct waits *waits);
