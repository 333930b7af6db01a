/*
 * The cache of recent log entries, as a ring that doubles when it is full. An
 * entry's slot is its index modulo the size of the ring.
 */
#include <stdlib.h>

#include "cluster/raft/entry_cache.h"
#include "store/base/check.h"

enum { RING_SIZE_MIN = 64 };

void entry_cache_init(struct entry_cache *cache, uint64_t first)
{
	*cache = (struct entry_cache){
		.ring = check_calloc(RING_SIZE_MIN, sizeof(struct entry *)),
		.size = RING_SIZE_MIN,
		.first = first,
	};
}

void entry_cache_fini(struct entry_cache *cache)
{
	entry_cache_truncate(cache, cache->first);
	free(cache->ring);
	cache->ring = NULL;
}

static struct entry **slot(const struct entry_cache *cache, uint64_t index)
{
	return &cache->ring[index & (cache->size - 1)];
}

static size_t bytes_of(const struct entry *entry)
{
	return sizeof(*entry) + entry->len;
}

static void grow(struct entry_cache *cache)
{
	struct entry_cache larger = *cache;

	larger.size = cache->size * 2;
	larger.ring = check_calloc(larger.size, sizeof(struct entry *));
	for (uint64_t index = cache->first; index <= entry_cache_last(cache);
	     index++) {
		*slot(&larger, index) = *slot(cache, index);
	}
	free(cache->ring);
	*cache = larger;
}

void entry_cache_push(struct entry_cache *cache, struct entry *entry)
{
	CHECK(entry->index == cache->first + cache->n);
	if (cache->n == cache->size) {
		grow(cache);
	}
	*slot(cache, entry->index) = entry_ref(entry);
	cache->n++;
	cache->bytes += bytes_of(entry);
}

static void drop(struct entry_cache *cache, uint64_t index)
{
	struct entry **at = slot(cache, index);

	cache->bytes -= bytes_of(*at);
	entry_unref(*at);
	*at = NULL;
	cache->n--;
}

void entry_cache_truncate(struct entry_cache *cache, uint64_t index)
{
	CHECK(index >= cache->first);
	while (cache->n > 0 && entry_cache_last(cache) >= index) {
		drop(cache, entry_cache_last(cache));
	}
}

void entry_cache_trim(struct entry_cache *cache, uint64_t index,
		      size_t bytes_max)
{
	while (cache->n > 0 && cache->first <= index &&
	       cache->bytes > bytes_max) {
		drop(cache, cache->first);
		cache->first++;
	}
}

struct entry *entry_cache_get(const struct entry_cache *cache, uint64_t index)
{
	if (index < cache->first || index > entry_cache_last(cache)) {
		return NULL;
	}
	return *slot(cache, index);
}

uint64_t entry_cache_last(const struct entry_cache *cache)
{
	return cache->first + cache->n - 1;
}
