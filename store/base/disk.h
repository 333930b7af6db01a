/* The free space of a file system, taking quotas into account. */
#pragma once

#include <errno.h>
#include <stdint.h>

/* Returns whether the negative errno `rv` means a full disk or quota. */
static inline bool disk_is_full(int rv)
{
	return rv == -ENOSPC || rv == -EDQUOT;
}

/*
 * Gets the bytes that this process can still write below the directory `path`.
 * May block. Errors: -ENODATA (no size is reported, as on ramfs), -EIO...
 */
int disk_free_bytes(const char *path, uint64_t *out);

/* Returns the size of that file system, or 0 if it is unknown. May block. */
uint64_t disk_size_bytes(const char *path);

/* Returns false after an error. */
bool disk_is_btrfs(const char *path);
