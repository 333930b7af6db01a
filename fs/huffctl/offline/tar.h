/* Writes the tree of a store as a tar archive in the pax format. */
#pragma once

#include "store/store.h"

/* Errors, with `err` filled: -EINVAL stdout is a terminal, or closed. */
int tar_check_stdout(struct err *err);

/*
 * Writes an archive of `path` and all below it to `fd`. The path starts at the
 * root and follows no symbolic link. Sockets and files that cannot be read are
 * left out, each with a line on stderr. The store must not change meanwhile.
 *
 * Errors, with `err` filled: -ENOENT there is no such path, and no output;
 * -EBADMSG the archive is valid but lacks unreadable files (ERR_EXIT_CORRUPT);
 * -EINTR, -EIO the archive is truncated.
 */
int tar_write(struct store *store, const char *path, int fd, struct err *err);
