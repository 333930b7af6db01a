/*
 * Finds the current path of an inode. It checks no permissions.
 *
 * Each name on the way to the root comes from the store's name index. Below
 * CLUSTER_VERSION_EVENTS there is no index, so directories are listed instead.
 * `struct paths` keeps the listed names, so that one listing serves many calls.
 *
 * Thread: one at a time, which may read the store.
 */
#pragma once

#include "store/store.h"

enum { PATHS_LISTED_MAX = 100 * 1000 }; /* Bounds a search and its memory. */

struct paths {
	struct store *store;
	struct listed_name *names; /* By inode number, and in listing order. */
	struct listed_name *next;  /* Where the search for files continues. */
	size_t names_left;
};

void paths_init(struct paths *paths, struct store *store);
void paths_fini(struct paths *paths);

/*
 * Writes a path from the root to `out`, as in "/a/b". The root's is empty.
 *
 * Without the index, a directory is always found. Any other file is found only
 * if it was among the PATHS_LISTED_MAX names closest to the root when `paths`
 * listed them.
 *
 * Errors: -ENOENT if the inode has no name or is not found; -ENAMETOOLONG;
 * -EBADMSG; -EIO.
 */
int paths_find(struct paths *paths, uint64_t ino, char *out, size_t size);
