/*
 * Finds the current path of an inode. It checks no permissions.
 *
 * Each name on the way to the root comes from the store's name index.
 *
 * Thread: any that may read the store.
 */
#pragma once

#include "store/store.h"

/*
 * Writes a path from the root to `out`, as in "/a/b". The root's is empty.
 *
 * Errors: -ENOENT if the inode has no name or is not found; -ENAMETOOLONG;
 * -EBADMSG; -EIO.
 */
int paths_find(struct store *store, uint64_t ino, char *out, size_t size);
