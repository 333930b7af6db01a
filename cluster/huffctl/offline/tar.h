/* Writes the tree of a store as a tar archive in the pax format. */
#pragma once

#include "store/store.h"

/*
 * Writes the archive to `fd`. Sockets and files that cannot be read are left
 * out, each with a line on stderr. The store must not change meanwhile.
 *
 * Errors, with `err` filled: -EBADMSG the archive is valid but lacks unreadable
 * files (ERR_EXIT_CORRUPT); -EINTR, -EIO the archive is truncated.
 */
int tar_write(struct store *store, int fd, struct err *err);
