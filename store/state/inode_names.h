/* Lists an inode's hard links from the name index. Thread: any. */
#pragma once

#include "store/store.h"

/*
 * Reads up to `max` names, the primary one first, and returns their number.
 * `view` must not be NULL. Errors: -EBADMSG, -EIO.
 */
int inode_names(struct store *store, const struct store_view *view,
		uint64_t ino, struct store_name *out, int max);
