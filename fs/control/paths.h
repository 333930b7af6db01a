/*
 * Finds the paths of inodes. The store has no index from inodes to names, so
 * this searches the tree, breadth first and within limits. It checks no
 * permissions.
 *
 * Thread: any that may read the store.
 */
#pragma once

#include "store/store.h"

enum { PATHS_NAMES_MAX = 200 * 1000, PATHS_TIMEOUT_MS = 1000 };

struct wanted_path {
	uint64_t ino;
	char *path; /* From the root, as in "/dir/file"; NULL: not found. */
};

/*
 * Sets `path` to one of the paths of each inode that it finds among the first
 * PATHS_NAMES_MAX names, within PATHS_TIMEOUT_MS and below PATH_MAX bytes.
 * `wanted` must be in strictly ascending order, with all paths NULL.
 * Errors: -EBADMSG, -EIO. Owns: the caller frees the paths, even after an
 * error.
 */
int paths_find(struct store *store, struct wanted_path *wanted, size_t n);
