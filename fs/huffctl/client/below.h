/* Opens paths in a tree whose symbolic links must not be followed. */
#pragma once

#include <sys/stat.h>

/*
 * Like openat(2), for a path in a mount. Without a quorum, O_PATH can fail with
 * ENOMEM, which this turns into ETIMEDOUT; see "Nested mounts" in
 * docs/reference/kernel.md.
 */
int path_openat(int dir, const char *path, int flags);

/*
 * Opens a path below `root`, without a time limit, and follows no symbolic
 * link in it. Returns the descriptor or a negative errno.
 */
int path_open(const char *root, const char *relative, int flags);
int path_open_below(int root, const char *relative, int flags);

/* Like lstat(2), on what path_open_below() finds. Returns -errno or 0. */
int path_stat_below(int root, const char *relative, struct stat *out);
