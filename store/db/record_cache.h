/*
 * A cache of small records that were recently read or written, and of keys that
 * were found missing. One file operation reads the same inode several times,
 * and each read from RocksDB takes over 10,000 instructions.
 *
 * The cache holds only current values. A writer removes its keys before the
 * database changes, and adds the new values afterwards:
 *
 *   record_cache_begin_write()
 *   the write to the database
 *   record_cache_end_write()
 *
 * Both calls advance the cache's version. A reader takes the version before it
 * reads the database or opens a snapshot, and passes it to the cache. It is
 * given only records that have been current since that version, and may add a
 * record only if no write has been in progress since then.
 *
 * The cache also knows a few ranges without any key. A seek steps over each
 * deleted key until a compaction removes it, so a queue whose first name is
 * listed and removed would take quadratic time.
 *
 * Thread: any; one write at a time.
 */
#pragma once

#include <stdatomic.h>

#include <rocksdb/c.h>

#include "store/base/thread.h"
#include "store/db/db.h"

enum {
	/* Enough for an inode with inline contents; excludes full blocks. */
	RECORD_CACHE_VALUE_MAX = 2560,
	RECORD_CACHE_RANGES = 16,
	RECORD_CACHE_BOUND_MAX = 320, /* Enough for a directory entry's key. */
};

struct key_bound {
	size_t len;
	uint8_t bytes[RECORD_CACHE_BOUND_MAX];
};

/* No key has been at least `from` and below `to` since this version. */
struct empty_range {
	uint64_t since;
	struct key_bound from;
	struct key_bound to;
};

struct cached_record;

struct record_cache {
	size_t bytes_max;
	uint8_t excluded; /* As db_config.rarely_read. */

	struct mutex lock;
	/* Odd during a write. Written under `lock`. */
	_Atomic uint64_t version;
	struct cached_record *records GUARDED_BY(lock); /* Oldest first. */
	size_t bytes GUARDED_BY(lock);
	struct empty_range ranges[RECORD_CACHE_RANGES] GUARDED_BY(lock);
	unsigned ranges_n GUARDED_BY(lock);
};

void record_cache_init(struct record_cache *cache, size_t bytes_max,
		       uint8_t excluded);
void record_cache_fini(struct record_cache *cache);

uint64_t record_cache_version(const struct record_cache *cache);

/*
 * Returns 0 and a copy of the value, -ENOENT if the key is known to be missing,
 * or -EAGAIN if the database must be read. The caller frees out->copy.
 */
int record_cache_get(struct record_cache *cache, uint64_t version,
		     const void *key, size_t key_len, struct db_value *out);

/* Offers the result of reading the database. A NULL `value` means missing. */
void record_cache_add(struct record_cache *cache, uint64_t version,
		      const void *key, size_t key_len,
		      const struct db_value *value);

/* Returns false, and sets an empty bound, if the key is too long. */
bool key_bound_set(struct key_bound *bound, const void *key, size_t key_len);

/* If range->from is in a known range, sets range->to and returns true. */
bool record_cache_get_range(struct record_cache *cache, uint64_t version,
			    struct empty_range *range);

/* Offers a range that a seek has found empty at the version range->since. */
void record_cache_add_range(struct record_cache *cache,
			    const struct empty_range *range);

/* A NULL `batch` stands for changes to unknown keys, and empties the cache. */
void record_cache_begin_write(struct record_cache *cache,
			      rocksdb_writebatch_t *batch);

/* Takes the same `batch`, or NULL if the write failed. */
void record_cache_end_write(struct record_cache *cache,
			    rocksdb_writebatch_t *batch);
