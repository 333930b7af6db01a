/* A hash table with first-in, first-out eviction; see record_cache.h. */
#include "store/db/record_cache.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/check.h"
#include "store/base/hash_table.h"

struct cached_record {
	UT_hash_handle hh;
	uint64_t since; /* The version at which it was added. */
	size_t len;
	bool exists;
	uint8_t bytes[]; /* The key, then the value. */
};

static size_t size_of(const struct cached_record *record)
{
	return sizeof(*record) + record->hh.keylen + record->len;
}

static bool is_excluded(const struct record_cache *cache, const void *key,
			size_t key_len)
{
	return cache->excluded != 0 && key_len > 2 &&
	       *(const uint8_t *)key == cache->excluded;
}

static struct cached_record *find(struct record_cache *cache, const void *key,
				  size_t key_len) REQUIRES(cache->lock)
{
	struct cached_record *record = NULL;

	if (!is_excluded(cache, key, key_len)) {
		HASH_FIND(hh, cache->records, key, (unsigned)key_len, record);
	}
	return record;
}

/* Accepts NULL. */
static void evict(struct record_cache *cache, struct cached_record *record)
	REQUIRES(cache->lock)
{
	if (record != NULL) {
		cache->bytes -= size_of(record);
		HASH_DEL(cache->records, record);
		free(record);
	}
}

static void shrink(struct record_cache *cache, size_t bytes)
	REQUIRES(cache->lock)
{
	while (cache->bytes > bytes) {
		/* The analyser misses that HASH_DEL advances the head. */
		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
		evict(cache, cache->records);
	}
}

/* Records the current value of a key, which is missing if `value` is NULL. */
static void set(struct record_cache *cache, const void *key, size_t key_len,
		const struct db_value *value) REQUIRES(cache->lock)
{
	const size_t len = value == NULL ? 0 : value->len;
	struct cached_record *record;

	evict(cache, find(cache, key, key_len));
	if (len > RECORD_CACHE_VALUE_MAX || is_excluded(cache, key, key_len)) {
		return;
	}
	record = check_malloc(sizeof(*record) + key_len + len);
	record->since = cache->version;
	record->len = len;
	record->exists = value != NULL;
	memcpy(record->bytes, key, key_len);
	if (len > 0) {
		memcpy(record->bytes + key_len, value->bytes, len);
	}
	HASH_ADD_KEYPTR(hh, cache->records, record->bytes, (unsigned)key_len,
			record);
	cache->bytes += size_of(record);
	shrink(cache, cache->bytes_max);
}

void record_cache_init(struct record_cache *cache, size_t bytes_max,
		       uint8_t excluded)
{
	*cache = (struct record_cache){.bytes_max = bytes_max,
				       .excluded = excluded};
	mutex_init(&cache->lock);
}

void record_cache_fini(struct record_cache *cache)
{
	mutex_lock(&cache->lock);
	shrink(cache, 0);
	mutex_unlock(&cache->lock);
	mutex_fini(&cache->lock);
}

/* ---- Reading --------------------------------------------------------- */

uint64_t record_cache_version(const struct record_cache *cache)
{
	return cache->version;
}

int record_cache_get(struct record_cache *cache, uint64_t version,
		     const void *key, size_t key_len, struct db_value *out)
{
	const struct cached_record *record;
	int rv = -EAGAIN;

	mutex_lock(&cache->lock);
	record = find(cache, key, key_len);
	if (record != NULL && record->since <= version) {
		rv = record->exists ? 0 : -ENOENT;
	}
	if (rv == 0) {
		void *copy = check_malloc(record->len);

		memcpy(copy, record->bytes + key_len, record->len);
		*out = (struct db_value){
			.bytes = copy, .len = record->len, .copy = copy};
	}
	mutex_unlock(&cache->lock);
	return rv;
}

void record_cache_add(struct record_cache *cache, uint64_t version,
		      const void *key, size_t key_len,
		      const struct db_value *value)
{
	mutex_lock(&cache->lock);
	if (version == cache->version && version % 2 == 0) {
		set(cache, key, key_len, value);
	}
	mutex_unlock(&cache->lock);
}

/* ---- Empty ranges ---------------------------------------------------- */

bool key_bound_set(struct key_bound *bound, const void *key, size_t key_len)
{
	bound->len = key_len <= sizeof(bound->bytes) ? key_len : 0;
	memcpy(bound->bytes, key, bound->len);
	return bound->len == key_len;
}

static bool is_below(const void *key, size_t len, const struct key_bound *bound)
{
	const int order = memcmp(key, bound->bytes, MIN(len, bound->len));

	return order != 0 ? order < 0 : len < bound->len;
}

static bool contains(const struct empty_range *range, const void *key,
		     size_t len)
{
	return !is_below(key, len, &range->from) &&
	       is_below(key, len, &range->to);
}

bool record_cache_get_range(struct record_cache *cache, uint64_t version,
			    struct empty_range *range)
{
	bool is_known = false;

	mutex_lock(&cache->lock);
	for (unsigned i = 0; i < cache->ranges_n && !is_known; i++) {
		const struct empty_range *known = &cache->ranges[i];

		is_known = known->since <= version &&
			   contains(known, range->from.bytes, range->from.len);
		if (is_known) {
			range->to = known->to;
		}
	}
	mutex_unlock(&cache->lock);
	return is_known;
}

/* Returns the slot of the range that `range` extends, or else the oldest. */
static struct empty_range *find_slot(struct record_cache *cache,
				     const struct empty_range *range)
	REQUIRES(cache->lock)
{
	struct empty_range *oldest = cache->ranges;

	for (unsigned i = 0; i < cache->ranges_n; i++) {
		struct empty_range *known = &cache->ranges[i];

		if (contains(range, known->from.bytes, known->from.len)) {
			return known;
		}
		if (known->since < oldest->since) {
			oldest = known;
		}
	}
	return cache->ranges_n < RECORD_CACHE_RANGES
		       ? &cache->ranges[cache->ranges_n++]
		       : oldest;
}

void record_cache_add_range(struct record_cache *cache,
			    const struct empty_range *range)
{
	mutex_lock(&cache->lock);
	if (range->since == cache->version && range->since % 2 == 0) {
		*find_slot(cache, range) = *range;
	}
	mutex_unlock(&cache->lock);
}

/* Ends each range that contains a new key before that key. */
static void shorten_ranges(struct record_cache *cache, const void *key,
			   size_t key_len) REQUIRES(cache->lock)
{
	for (unsigned i = 0; i < cache->ranges_n; i++) {
		if (contains(&cache->ranges[i], key, key_len)) {
			(void)key_bound_set(&cache->ranges[i].to, key, key_len);
		}
	}
}

/* ---- Writing --------------------------------------------------------- */

/* The callbacks of rocksdb_writebatch_iterate() run with the lock held. */

static void evict_cb(void *ctx, const char *key, size_t key_len)
	REQUIRES(((struct record_cache *)ctx)->lock)
{
	evict(ctx, find(ctx, key, key_len));
}

static void evict_put_cb(void *ctx, const char *key, size_t key_len,
			 const char *, size_t)
	REQUIRES(((struct record_cache *)ctx)->lock)
{
	evict_cb(ctx, key, key_len);
	shorten_ranges(ctx, key, key_len);
}

static void set_missing_cb(void *ctx, const char *key, size_t key_len)
	REQUIRES(((struct record_cache *)ctx)->lock)
{
	set(ctx, key, key_len, NULL);
}

static void set_cb(void *ctx, const char *key, size_t key_len,
		   const char *bytes, size_t len)
	REQUIRES(((struct record_cache *)ctx)->lock)
{
	const struct db_value value = {.bytes = (const uint8_t *)bytes,
				       .len = len};

	set(ctx, key, key_len, &value);
}

void record_cache_begin_write(struct record_cache *cache,
			      rocksdb_writebatch_t *batch)
{
	mutex_lock(&cache->lock);
	cache->version++;
	if (batch == NULL) {
		shrink(cache, 0);
		cache->ranges_n = 0;
	} else {
		rocksdb_writebatch_iterate(batch, cache, evict_put_cb,
					   evict_cb);
	}
	mutex_unlock(&cache->lock);
}

void record_cache_end_write(struct record_cache *cache,
			    rocksdb_writebatch_t *batch)
{
	mutex_lock(&cache->lock);
	cache->version++;
	if (batch != NULL) {
		rocksdb_writebatch_iterate(batch, cache, set_cb,
					   set_missing_cb);
	}
	mutex_unlock(&cache->lock);
}
