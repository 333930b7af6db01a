/*
 * How much room a disk has.
 */
#pragma once

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>

/* Whether the negative errno `rv` means that a disk or a quota is full. */
static inline bool disk_is_full(int rv)
{
	return rv == -ENOSPC || rv == -EDQUOT;
}

/*
 * The bytes that this process can still write below the directory `path`.
 * Errors: -ENODATA the file system reports no size, as ramfs does; -ENOENT,
 * -EIO... Thread: any that may block.
 */
int disk_free_bytes(const char *path, uint64_t *out);
