/*
 * An in-memory cache of the end of the Raft log, without gaps. It holds every
 * entry that has not been applied yet, and some older ones for slow followers.
 *
 * Thread: loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/format/entry.h"

struct entry_cache {
	struct entry **ring;
	size_t size;    /* Slots in the ring; a power of two. */
	uint64_t first; /* Index of the oldest cached entry. */
	size_t n;
	size_t bytes; /* Memory used by the cached entries. */
};

/* Initialises an empty cache whose first entry will have index `first`. */
void entry_cache_init(struct entry_cache *cache, uint64_t first);
void entry_cache_fini(struct entry_cache *cache);

/* Appends an entry, which must have the next index, and takes a reference. */
void entry_cache_push(struct entry_cache *cache, struct entry *entry);

/* Drops the entries from `index` on. `index` must be at least `first`. */
void entry_cache_truncate(struct entry_cache *cache, uint64_t index);

/*
 * Drops the oldest entries until at most bytes_max are cached, but keeps every
 * entry after `index`.
 */
void entry_cache_trim(struct entry_cache *cache, uint64_t index,
		      size_t bytes_max);

/* Returns the entry without a new reference, or NULL if it is not cached. */
struct entry *entry_cache_get(const struct entry_cache *cache, uint64_t index);

/* Returns the index of the newest entry, or first - 1 if there is none. */
uint64_t entry_cache_last(const struct entry_cache *cache);
