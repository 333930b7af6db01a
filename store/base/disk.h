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
 * What is free for files of ours on the disk that holds `path`, in bytes.
 * Errors: -ENOENT, -EIO... Thread: any that may block.
 */
int disk_free_bytes(const char *path, uint64_t *out);
