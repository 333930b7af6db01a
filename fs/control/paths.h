/*
 * Finds the current paths of an inode. It checks no permissions.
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

enum { PATHS_LINKS_MAX = 64, PATHS_BUDGET = 16 * 1024 };

/*
 * Returns true if the event has changed a file that has another name at or
 * below `top`, and writes that name to `out`. Both have the form of an event's
 * path.
 *
 * It subtracts the length of each examined path from *budget. If that runs out,
 * the file has over PATHS_LINKS_MAX names, or a read fails, it returns true and
 * the path ".".
 */
bool paths_find_link(struct store *store, const struct event *event,
		     const char *top, int *budget,
		     char out[EVENT_PATH_MAX + 1]);
