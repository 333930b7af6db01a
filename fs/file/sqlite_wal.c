/*
 * See wal.h.
 */
#include "fs/file/sqlite_wal.h"

#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "store/base/check.h"

#define WAL_INDEX_SUFFIX "-shm"

enum { WAL_USER_BYTE = 128 }; /* UNIX_SHM_DMS in SQLite's os_unix.c. */

struct wal_index {
	uint64_t ino;
	uint64_t lookups;
	UT_hash_handle hh;
};

void wal_init(struct wal_indexes *indexes)
{
	mutex_init(&indexes->lock);
}

static struct wal_index *find(struct wal_indexes *indexes, uint64_t ino)
	REQUIRES(indexes->lock)
{
	struct wal_index *index;

	HASH_FIND(hh, indexes->by_ino, &ino, sizeof(ino), index);
	return index;
}

/* The analyser takes uthash's links for dangling. NOLINTBEGIN(*-analyzer-*) */
static void remove_index(struct wal_indexes *indexes, struct wal_index *index)
	REQUIRES(indexes->lock)
{
	HASH_DEL(indexes->by_ino, index);
	free(index);
}

void wal_fini(struct wal_indexes *indexes)
{
	mutex_lock(&indexes->lock);
	while (indexes->by_ino != NULL) {
		remove_index(indexes, indexes->by_ino);
	}
	mutex_unlock(&indexes->lock);
	mutex_fini(&indexes->lock);
}
/* NOLINTEND(*-analyzer-*) */

void wal_lookup(struct wal_indexes *indexes, uint64_t ino, const char *name)
{
	const char *suffix = strrchr(name, '-');
	struct wal_index *index;

	if (suffix == NULL || strcmp(suffix, WAL_INDEX_SUFFIX) != 0) {
		return;
	}
	mutex_lock(&indexes->lock);
	index = find(indexes, ino);
	if (index == NULL) {
		index = check_calloc(1, sizeof(*index));
		index->ino = ino;
		HASH_ADD(hh, indexes->by_ino, ino, sizeof(ino), index);
	}
	index->lookups++;
	mutex_unlock(&indexes->lock);
}

void wal_forget(struct wal_indexes *indexes, uint64_t ino, uint64_t lookups)
{
	struct wal_index *index;

	mutex_lock(&indexes->lock);
	index = find(indexes, ino);
	if (index != NULL && index->lookups > lookups) {
		index->lookups -= lookups;
	} else if (index != NULL) {
		remove_index(indexes, index);
	}
	mutex_unlock(&indexes->lock);
}

bool wal_is_user_lock(struct wal_indexes *indexes, uint64_t ino,
		      const struct store_lock *lock)
{
	bool found;

	if (lock->kind != LOCK_KIND_POSIX || lock->start != WAL_USER_BYTE ||
	    lock->end != WAL_USER_BYTE) {
		return false;
	}
	mutex_lock(&indexes->lock);
	found = find(indexes, ino) != NULL;
	mutex_unlock(&indexes->lock);
	return found;
}
