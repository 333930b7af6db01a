/*
 * Finds the paths of inodes. The store has no index from inodes to names, so
 * this searches the tree, breadth first and within a limit. It checks no
 * permissions.
 *
 * Thread: any that may read the store.
 */
#pragma once

#include "store/store.h"

struct wanted_path {
	uint64_t ino;
	char *path; /* From the root, as in "/dir/file"; NULL: not found. */
};

/*
 * Sets `path` to one of the paths of each inode that it finds among the first
 * `names_max` names, if that path is shorter than PATH_MAX bytes.
 * `wanted` must be in strictly ascending order, with all paths NULL.
 * Errors: -EBADMSG, -EIO. Owns: the caller frees the paths, even after an
 * error.
 */
int paths_find(struct store *store, struct wanted_path *wanted, size_t n,
	       size_t names_max);
