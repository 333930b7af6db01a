/*
 * Finds the current path of a directory.
 *
 * A directory's inode has its parent, but not its name. Finding the name means
 * listing the parent, so a table keeps recent names as hints. Each hint is
 * checked against the store before it is used.
 *
 * Thread: any that may read the store.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/thread.h"
#include "store/store.h"

enum { DIR_PATH_HINTS_MAX = 64 * 1024 };

struct dir_paths {
	struct store *store; /* Constant. */
	struct mutex lock;
	char **hints GUARDED_BY(lock); /* By inode number. */
};

void dir_path_init(struct dir_paths *paths, struct store *store);
void dir_path_fini(struct dir_paths *paths);

/* Records that the directory `ino` probably has this name. */
void dir_path_hint(struct dir_paths *paths, uint64_t ino, const char *name);

/*
 * Writes the path from the root to `out`, as in "/a/b". The root's is empty.
 * Errors: -ENOENT if `ino` is not a directory, or no longer exists; -EAGAIN if
 * the tree changed meanwhile; -ENAMETOOLONG; -EBADMSG; -EIO.
 */
int dir_path_find(struct dir_paths *paths, uint64_t ino, char *out,
		  size_t size);
