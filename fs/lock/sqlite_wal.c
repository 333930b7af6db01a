/* The table of inodes that are SQLite WAL indexes; see sqlite_wal.h. */
#include "fs/lock/sqlite_wal.h"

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

void sqlite_wal_init(struct sqlite_wal *wal)
{
	mutex_init(&wal->lock);
}

static struct wal_index *find(struct sqlite_wal *wal, uint64_t ino)
	REQUIRES(wal->lock)
{
	struct wal_index *index;

	HASH_FIND(hh, wal->by_ino, &ino, sizeof(ino), index);
	return index;
}

/* The analyser misreads uthash's links. NOLINTBEGIN(*-analyzer-*) */
static void remove_index(struct sqlite_wal *wal, struct wal_index *index)
	REQUIRES(wal->lock)
{
	HASH_DEL(wal->by_ino, index);
	free(index);
}

void sqlite_wal_fini(struct sqlite_wal *wal)
{
	mutex_lock(&wal->lock);
	while (wal->by_ino != NULL) {
		remove_index(wal, wal->by_ino);
	}
	mutex_unlock(&wal->lock);
	mutex_fini(&wal->lock);
}
/* NOLINTEND(*-analyzer-*) */

void sqlite_wal_lookup(struct sqlite_wal *wal, uint64_t ino, const char *name)
{
	const char *suffix = strrchr(name, '-');
	struct wal_index *index;

	if (suffix == NULL || strcmp(suffix, WAL_INDEX_SUFFIX) != 0) {
		return;
	}
	mutex_lock(&wal->lock);
	index = find(wal, ino);
	if (index != NULL) {
		index->lookups++;
	} else if (HASH_COUNT(wal->by_ino) < SQLITE_WAL_INDEXES_MAX) {
		index = check_malloc(sizeof(*index));
		*index = (struct wal_index){.ino = ino, .lookups = 1};
		HASH_ADD(hh, wal->by_ino, ino, sizeof(ino), index);
	} else {
		wal->overflowed = true;
	}
	mutex_unlock(&wal->lock);
}

void sqlite_wal_forget(struct sqlite_wal *wal, uint64_t ino, uint64_t lookups)
{
	struct wal_index *index;

	mutex_lock(&wal->lock);
	index = find(wal, ino);
	if (index != NULL && index->lookups > lookups) {
		index->lookups -= lookups;
	} else if (index != NULL) {
		remove_index(wal, index);
	}
	mutex_unlock(&wal->lock);
}

bool sqlite_wal_is_user_lock(struct sqlite_wal *wal, uint64_t ino,
			     const struct store_lock *lock)
{
	bool found;

	if (lock->kind != LOCK_KIND_POSIX || lock->start != WAL_USER_BYTE ||
	    lock->end != WAL_USER_BYTE) {
		return false;
	}
	mutex_lock(&wal->lock);
	found = wal->overflowed || find(wal, ino) != NULL;
	mutex_unlock(&wal->lock);
	return found;
}
