/*
 * Recognises the index of an SQLite write-ahead log, so that only one node at a
 * time can use it.
 *
 * The connections to a database in WAL mode share a mapping of DATABASE-shm.
 * Two machines cannot share memory: each would overwrite the transactions of
 * the other, without any error. Every connection holds a shared POSIX lock on
 * byte 128 of that file, and takes it before it maps the file. fs/ops/lock.c
 * refuses this lock, and the F_GETLK before it, while another node holds it.
 *
 * A lock request carries no name. This table therefore holds the inodes that
 * the kernel has looked up under such a name, until the kernel forgets them.
 * Once the table has overflowed, every file is taken for an index.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/base/thread.h"
#include "store/store.h"

enum { SQLITE_WAL_INDEXES_MAX = 65536 };

struct sqlite_wal {
	struct mutex lock;
	struct wal_index *by_ino GUARDED_BY(lock);
	bool overflowed GUARDED_BY(lock);
};

void sqlite_wal_init(struct sqlite_wal *wal);
void sqlite_wal_fini(struct sqlite_wal *wal);

/* Counts a kernel reference before a LOOKUP or CREATE returns `ino`. */
void sqlite_wal_lookup(struct sqlite_wal *wal, uint64_t ino, const char *name);
/* Drops kernel references, for FORGET. */
void sqlite_wal_forget(struct sqlite_wal *wal, uint64_t ino, uint64_t lookups);

/* Returns true if `lock` is on the byte that marks users of a WAL index. */
bool sqlite_wal_is_user_lock(struct sqlite_wal *wal, uint64_t ino,
			     const struct store_lock *lock);
