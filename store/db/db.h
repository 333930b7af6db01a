/*
 * The database below the store: a map of bytes to bytes, in the order of the
 * keys' bytes, in a directory of its own.
 *
 *   db_open()
 *     db_get()  db_iter_...()       any thread, of now or of a snapshot
 *     db_write()                    one batch, all of it or nothing
 *     db_flush()  db_checkpoint()   what was written by then is durable
 *   db_close()
 *
 * Nothing is durable but by a flush, one that was asked for or one of the
 * database's own: after a crash it is as it was after some batch, that of the
 * last flush or a later one.
 *
 * Only the files db*.c know RocksDB. The simulator has a map of its own
 * behind this header (tests/lib/fakes/db_map.c), since nobody outside can say
 * when RocksDB's threads do what.
 *
 * Functions that can fail fill `err`, if it is not NULL, with a text that names
 * the directory, and the file if that is known:
 *   -EBADMSG  a file is damaged, or missing.
 *   -ENOSPC   there is no room.
 *   -EIO      anything else.
 *
 * Thread: any, if nothing else is said.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"
#include "store/base/logger.h"

struct db;
struct db_snapshot;
struct db_iter;
struct db_batch;

enum db_use {
	DB_CHANGE, /* It is made if it is missing. */
	DB_LOOK,   /* It must exist; nothing in it is changed. */
	/*
	 * As DB_LOOK, to read every byte once. Walks read what is hidden as
	 * well: records that newer ones replace, and deleted ones.
	 */
	DB_VERIFY,
};

struct db_config {
	const char *dir; /* At most DB_DIR_MAX bytes. */
	enum db_use use;
	size_t cache_bytes;  /* Of what was read. */
	size_t buffer_bytes; /* Of what was not flushed. */
	bool rewrite_tables; /* Those of another format; may take 20 s. */
	const struct logger *logger; /* NULL: nothing is logged. */
};

enum { DB_DIR_MAX = 4000 };

/*
 * Errors besides: -EBUSY somebody has it open; -EOPNOTSUPP a newer program or a
 * newer RocksDB made it; -ENAMETOOLONG. Owns: db_close() it.
 */
int db_open(struct db **out, const struct db_config *config, struct err *err);

/* What was not flushed may be lost. All that was opened in it is closed. */
void db_close(struct db *db);

/* Removes a database that nobody has open, if it exists. Errors: -EIO... */
int db_remove(const char *dir);

/* ---- Reading --------------------------------------------------------- */

/* Nothing that is written from now on is seen by it. Owns: close it. */
struct db_snapshot *db_snapshot_open(struct db *db);
void db_snapshot_close(struct db *db, struct db_snapshot *snapshot);

/* Bytes that stay where they are until db_value_free(). */
struct db_value {
	const uint8_t *bytes;
	size_t len;
	void *pin;
};

/* `at` NULL: of now. Errors besides: -ENOENT. */
int db_get(struct db *db, const struct db_snapshot *at, const void *key,
	   size_t key_len, struct db_value *out, struct err *err);
void db_value_free(struct db_value *value);

/*
 * A walk over the keys that begin with `prefix`; it stands before the first.
 * It sees one state: that of `at`, or of now.
 */
struct db_iter *db_iter_open(struct db *db, const struct db_snapshot *at,
			     const void *prefix, size_t prefix_len);
void db_iter_close(struct db_iter *iter);

struct db_record {
	const uint8_t *key;
	size_t key_len;
	const uint8_t *value;
	size_t len;
};

/*
 * Goes to the next record. Returns 1: *out has it, until the next call; 0:
 * there is none; or an error.
 */
int db_iter_next(struct db_iter *iter, struct db_record *out, struct err *err);

/* Before the first key that is not less than this one, which has the prefix. */
void db_iter_seek(struct db_iter *iter, const void *key, size_t key_len);

/* ---- Writing --------------------------------------------------------- */

/* Changes come in the order in which they were put in. */
struct db_batch *db_batch_new(void);
void db_batch_free(struct db_batch *batch);
void db_batch_put(struct db_batch *batch, const void *key, size_t key_len,
		  const void *value, size_t len);
void db_batch_delete(struct db_batch *batch, const void *key, size_t key_len);
/*
 * All keys from `first` on that are less than `end`, of the same length. Every
 * read looks at such deletions until they are compacted: for many keys only.
 */
void db_batch_delete_range(struct db_batch *batch, const void *first,
			   const void *end, size_t key_len);

/* One at a time. After an error nothing was written. */
int db_write(struct db *db, const struct db_batch *batch, struct err *err);

/* ---- Disk ------------------------------------------------------------ */

/* What a flush would have to write, at the most: about. */
uint64_t db_unflushed_bytes(struct db *db);

/* Makes all durable that was written before the call. */
int db_flush(struct db *db, struct err *err);

/*
 * Makes a copy in `dir`, which does not exist, of a state that is not older
 * than the call. Its files are links to the same data where they can be.
 */
int db_checkpoint(struct db *db, const char *dir, struct err *err);

/* Bytes of its files; and, about, of what keys that begin with `first` take. */
uint64_t db_disk_bytes(struct db *db);
uint64_t db_disk_bytes_of(struct db *db, uint8_t first);

/*
 * A number that grows with each write; and whether a snapshot is open that was
 * made before it had come so far.
 */
uint64_t db_sequence(struct db *db);
bool db_has_snapshot_before(struct db *db, uint64_t sequence);

/*
 * Before db_compact(), by the same thread. False: one has failed, and it takes
 * some seconds more until another can run. It may flush, and delete keys that
 * begin with 0xff: those are its own.
 */
bool db_compact_prepare(struct db *db);

/*
 * Gives back the room of what was deleted or replaced below keys that begin
 * with `first`. Takes as long as there is some, and some room meanwhile.
 * False: it failed, or anything else did since db_compact_prepare().
 */
enum db_compact {
	DB_COMPACT_NEW, /* Not what a snapshot kept from an earlier one. */
	DB_COMPACT_ALL, /* That, too: all is written anew. */
};
bool db_compact(struct db *db, uint8_t first, enum db_compact what);
/* Ends that early, and those that come; which is no failure. */
void db_compact_stop(struct db *db);

/* Whether it does so by itself when enough was written; it begins without. */
enum db_itself {
	DB_ITSELF_NOT,
	/* Writes get slower with each flush from DB_STRICT_FILES on; */
	DB_ITSELF_STRICT,
	DB_ITSELF_LENIENT, /* from DB_LENIENT_FILES on. */
};
void db_compact_itself(struct db *db, enum db_itself how);

/* What waits for the next one that it begins by itself. */
struct db_backlog {
	uint64_t bytes;       /* About the room that it takes, at most. */
	unsigned files;       /* One a flush; a read looks at each. */
	uint64_t files_bytes; /* They are compacted in one piece. */
};
struct db_backlog db_backlog(struct db *db);

enum { DB_STRICT_FILES = 20, DB_LENIENT_FILES = 160 };
