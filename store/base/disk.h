/* The free space of a file system, taking quotas into account. */
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

/* Returns whether the negative errno `rv` means a full disk or quota. */
static inline bool disk_is_full(int rv)
{
	return rv == -ENOSPC || rv == -EDQUOT;
}

/*
 * Returns the bytes that this process can still write below the directory
 * `path`.
 * Errors: -ENODATA if the file system reports no size, as ramfs does; -ENOENT,
 * -EIO... Thread: any that may block.
 */
int disk_free_bytes(const char *path, uint64_t *out);
