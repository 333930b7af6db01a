/* Compares paths as text, without a lookup. Thread: any. */
#pragma once

#include <stddef.h>
#include <string.h>

/*
 * Returns whether `path` is `top` or lies below it. `top` must not end with a
 * slash, so a caller handles its own spelling of the root.
 */
static inline bool is_subpath(const char *path, size_t len, const char *top,
			      size_t top_len)
{
	return len >= top_len && memcmp(path, top, top_len) == 0 &&
	       (len == top_len || path[top_len] == '/');
}
