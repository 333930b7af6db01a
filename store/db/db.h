/*
 * An ordered key-value database in its own directory: the interface between the
 * store and RocksDB.
 *
 *   db_open()
 *     db_get()  db_iter_...()       read the latest state or a snapshot
 *     db_write()                    write one batch atomically
 *     db_flush()  db_checkpoint()   make earlier writes durable
 *   db_close()
 *
 * There is no write-ahead log, so only a flush, explicit or automatic, makes
 * writes durable. After a crash the database is in the state after some batch,
 * no older than the last flush.
 *
 * Only store/db/ uses RocksDB. The simulator links another implementation,
 * tests/lib/fakes/db_map.c, because RocksDB's threads are not deterministic.
 *
 * Functions that can fail fill `err`, if it is not NULL, with a text that names
 * the directory and, if known, the file:
 *   -EBADMSG  a file is corrupt or missing.
 *   -ENOSPC   the disk is full.
 *   -EIO      any other error.
 *
 * Thread: any, unless stated otherwise.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"
#include "store/base/logger.h"

struct db;
struct db_snapshot;
struct db_iter;
struct db_batch;

enum db_mode {
	DB_READ_WRITE, /* Creates the database if it is missing. */
	DB_READ_ONLY,  /* The database must exist and is not modified. */
	/*
	 * Read-only, for reading every block once. Iterators also read the
	 * blocks of overwritten and deleted records.
	 */
	DB_VERIFY,
};

struct db_config {
	const char *dir; /* At most DB_DIR_MAX bytes. */
	enum db_mode mode;
	size_t cache_bytes;  /* Block cache. The record cache adds 1/8. */
	size_t buffer_bytes; /* Memtable size. */
	/*
	 * Keys with this first byte, unless 0, bypass the record cache. Keys of
	 * one or two bytes, which are few, are cached all the same.
	 */
	uint8_t rarely_read;
	/*
	 * Bit N promises that no range deletion has ever covered a key whose
	 * first byte is N. With an old RocksDB, other keys can be slower to
	 * scan.
	 */
	uint32_t rangeless;
	bool rewrite_tables; /* Convert other table formats; may take 20 s. */
	const struct logger *logger; /* NULL disables logging. */
};

enum { DB_DIR_MAX = 4000 };

/*
 * Opens a database. Errors, in addition: -EBUSY (already open), -EOPNOTSUPP
 * (written by a newer program or a newer RocksDB), -ENAMETOOLONG.
 * Reading a database of a newer RocksDB may need a small clone in $TMPDIR.
 * Owns: the caller, until db_close().
 */
int db_open(struct db **out, const struct db_config *config, struct err *err);

/*
 * May lose unflushed writes. Close all snapshots and iterators first. Can take
 * seconds if the disk has just been full. If the directory was replaced, the
 * process keeps the memory, and db_open() of that path fails with -EBUSY.
 */
void db_close(struct db *db);

/* Deletes a closed database if it exists. Returns 0 or a negative errno. */
int db_remove(const char *dir);

/*
 * Clones a closed database, if it exists, to the new directory `to`. A
 * `temporary` clone has symbolic links to the tables, so it may be on another
 * file system but needs the original. `from` must be absolute.
 */
int db_clone(const char *from, const char *to, bool temporary, struct err *err);

/* ---- Reading --------------------------------------------------------- */

/* Freezes the current state for reading. The caller closes the snapshot. */
struct db_snapshot *db_snapshot_open(struct db *db);
void db_snapshot_close(struct db *db, struct db_snapshot *snapshot);

/* A value, pinned in memory until db_value_free(). */
struct db_value {
	const uint8_t *bytes;
	size_t len;
	/* Private: one of these owns the bytes. */
	void *pin;
	void *copy;
};

/* Reads a value at the snapshot `at`, or the latest if NULL. May be -ENOENT. */
int db_get(struct db *db, const struct db_snapshot *at, const void *key,
	   size_t key_len, struct db_value *out, struct err *err);
void db_value_free(struct db_value *value);

/*
 * Opens an iterator over the keys with `prefix`, positioned before the first.
 * It sees the snapshot `at`, or if that is NULL, the state when it is opened.
 * The snapshot must outlive the iterator.
 */
struct db_iter *db_iter_open(struct db *db, const struct db_snapshot *at,
			     const void *prefix, size_t prefix_len);
/* Like db_iter_open(), for a long scan: it does not fill the block cache. */
struct db_iter *db_iter_open_uncached(struct db *db,
				      const struct db_snapshot *at,
				      const void *prefix, size_t prefix_len);
void db_iter_close(struct db_iter *iter);

struct db_record {
	const uint8_t *key;
	size_t key_len;
	const uint8_t *value;
	size_t len;
};

/* Returns 1 and a record valid until the next call, 0 at the end, or < 0. */
int db_iter_next(struct db_iter *iter, struct db_record *out, struct err *err);

/* Moves before the first key >= `key`, which must have the prefix. */
void db_iter_seek(struct db_iter *iter, const void *key, size_t key_len);

/* ---- Writing --------------------------------------------------------- */

/* The changes in a batch take effect in the order they were added. */
struct db_batch *db_batch_new(void);
void db_batch_free(struct db_batch *batch);
void db_batch_put(struct db_batch *batch, const void *key, size_t key_len,
		  const void *value, size_t len);
void db_batch_delete(struct db_batch *batch, const void *key, size_t key_len);
/*
 * Deletes the keys in [first, end), where first < end and both have `key_len`
 * bytes. This slows every read until it is compacted, so use it only for many
 * keys. The range must respect db_config.rangeless.
 */
void db_batch_delete_range(struct db_batch *batch, const void *first,
			   const void *end, size_t key_len);

/* Writes a batch; on error nothing is written. One call at a time. */
int db_write(struct db *db, const struct db_batch *batch, struct err *err);

/* ---- Disk ------------------------------------------------------------ */

/* Returns an approximate upper bound on the bytes that a flush would write. */
uint64_t db_unflushed_bytes(struct db *db);

/* Makes all earlier writes durable. */
int db_flush(struct db *db, struct err *err);

/*
 * Creates a copy of the database, including all earlier writes, in `dir`, which
 * must not exist. Files are hard-linked where possible.
 */
int db_checkpoint(struct db *db, const char *dir, struct err *err);

/*
 * Atomically makes the manifest of the closed database in `dir` readable by
 * RocksDB 7.8, as db_checkpoint() does for its copy. Errors: -ENOSPC, -EIO.
 */
int db_manifest_convert(const char *dir, struct err *err);

/* Returns the size of all table files. */
uint64_t db_disk_bytes(struct db *db);
/* Estimates the size of the records whose keys begin with the byte `first`. */
uint64_t db_disk_bytes_of(struct db *db, uint8_t first);

/* Returns the write sequence number, which grows with each write. */
uint64_t db_sequence(struct db *db);
/* Returns whether an open snapshot is older than `sequence`. */
bool db_has_snapshot_before(struct db *db, uint64_t sequence);

/*
 * Must precede db_compact(), on the same thread. Returns false for some seconds
 * after a failed compaction, while RocksDB recovers. It may flush, and may
 * delete keys that begin with 0xff, which are reserved for it.
 */
bool db_compact_prepare(struct db *db);

enum db_compact {
	DB_COMPACT_NEW, /* Skips data that a snapshot pinned earlier. */
	DB_COMPACT_ALL, /* Rewrites all tables, including that data. */
};

/*
 * Compacts the keys whose first byte is `first`, to release the space of
 * deleted and overwritten records. Blocks, and needs temporary space. Returns
 * false if any compaction or flush failed since db_compact_prepare().
 */
bool db_compact(struct db *db, uint8_t first, enum db_compact what);
/* Cancels the running db_compact() and later ones. That is not a failure. */
void db_compact_stop(struct db *db);

/* Modes of automatic compaction. It is off after db_open(). */
enum db_auto_compaction {
	DB_AUTO_OFF,
	DB_AUTO_STRICT,  /* Slows writes from DB_STRICT_FILES on. */
	DB_AUTO_LENIENT, /* Slows writes from DB_LENIENT_FILES on. */
};
void db_set_auto_compaction(struct db *db, enum db_auto_compaction how);

/* The input of the next automatic compaction. */
struct db_backlog {
	uint64_t bytes; /* Approximate upper bound on the space needed. */
	unsigned files; /* Level-0 files: one per flush; each slows reads. */
	uint64_t files_bytes; /* Their size. They are compacted together. */
};
struct db_backlog db_backlog(struct db *db);

enum { DB_STRICT_FILES = 20, DB_LENIENT_FILES = 160 };
