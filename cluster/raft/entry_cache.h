/*
 * The newest entries of the log in memory, without gaps: what is not applied
 * yet, and before that what slow followers may still need.
 *
 * Thread: loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/format/entry.h"

struct window {
	struct entry **ring;
	size_t size;    /* Slots of the ring, a power of two. */
	uint64_t first; /* Index of the oldest entry held. */
	size_t n;
	size_t bytes; /* Of all that are held. */
};

/* Empty; the next entry pushed has index `first`. Owns: window_fini() it. */
void window_init(struct window *window, uint64_t first);
void window_fini(struct window *window);

/* Takes a reference. The index must be the next one (CHECK). */
void window_push(struct window *window, struct entry *entry);

/* Drops everything from `index` on; it is not below the first one (CHECK). */
void window_truncate(struct window *window, uint64_t index);

/*
 * Drops the oldest entries while more than bytes_max are held, but none beyond
 * `index`.
 */
void window_trim(struct window *window, uint64_t index, size_t bytes_max);

/* The entry, borrowed, or NULL: it is not held. */
struct entry *window_get(const struct window *window, uint64_t index);

/* Index of the newest entry; first - 1 when empty. */
uint64_t window_last(const struct window *window);
