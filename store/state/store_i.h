/*
 * struct store, and what the sources of store/ tell each other. Private to
 * store/.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>

#include <uthash.h>

#include "store/base/check.h"
#include "store/db/db.h"
#include "store/format/record.h"
#include "store/store.h"

enum {
	STORE_CACHE_BYTES = 32 * 1024 * 1024,
	STORE_WRITE_BUFFER_BYTES = 32 * 1024 * 1024,
	STORE_VALUE_BYTES = 1024 * 1024 * 1024,
	STORE_PATH_MAX = 4096,
	/* Numbers below are for the system; 1 is the root. */
	STORE_FIRST_INO = 2,
};

/* No file may be larger, whatever is configured: its blocks are counted. */
#define STORE_VALUE_BYTES_LIMIT ((uint64_t)1 << 40)
/* Nor all files together, so that their sum is a number; */
#define STORE_BYTES_LIMIT ((uint64_t)1 << 60)
/* nor may there be more of them, so that a directory's links are one. */
#define STORE_INODES_LIMIT ((uint64_t)1 << 31)

/* A session as the apply thread keeps it; the database has the same. */
struct session {
	uint64_t id;
	struct record_session record;
	bool dirty; /* Not in the database yet. */
	UT_hash_handle hh;
};

/*
 * An open database. It is replaced when a checkpoint is installed; the old one
 * is closed when the last view of it is, and the copy that was made of it.
 */
struct database {
	struct db *db;
	char *dir;
	unsigned refs; /* Under store->database_lock. */
	bool obsolete; /* The directory is to be removed in the end. */
	enum db_itself compacts; /* Under store->compact_lock. */
	atomic_bool put_off;     /* That was, since it was opened. */
	/* Blocks, or holes, deleted since it was opened and not reclaimed. */
	atomic_uint_fast64_t dropped;

	/* Of whoever calls store_reclaim(). */
	uint64_t awaited;       /* db_sequence() when it began to wait, or 0; */
	uint64_t due;           /* `dropped` at that time. */
	bool kept;              /* A view kept something from the last one. */
	uint64_t pause_ms;      /* After the last one, if it failed; else 0. */
	uint64_t retry_ms;      /* When that ends. */
	uint64_t tried_free;    /* It began with so many bytes free, */
	uint64_t tried_dropped; /* and this `dropped`. */
};

/* What is read, and as of when. */
struct store_view {
	struct database *database;
	struct db_snapshot *snapshot; /* NULL: now. */
};

/* Has no name any more; the database has its record. */
struct nameless {
	uint64_t ino;
	uint64_t due_ms; /* When to ask whether it is open; 0: not known yet. */
	struct nameless *prev;
	struct nameless *next;
};

struct store {
	/* Constant. */
	struct store_config config; /* But for `dir`. */

	/*
	 * Owned by the apply thread once the store is open. `newest` is for
	 * its own reads; others take a reference, see view_newest().
	 */
	struct store_view newest;
	struct session *sessions;
	struct record_state state;
	int failed; /* What stopped it; 0 as long as it works. */
	struct store_grant *grants; /* Of the last entry. */
	size_t n_grants;
	size_t size_grants;
	struct nameless *nameless; /* The next one to be asked for first. */

	/* Written by the apply thread, read by any. */
	atomic_uint_fast64_t applied_index;
	atomic_uint_fast64_t applied_term;
	atomic_uint_fast64_t usage_bytes;
	atomic_uint_fast64_t usage_inodes;
	atomic_uint_fast64_t nameless_bytes;
	atomic_uint_fast64_t nameless_inodes;
	atomic_uint_fast64_t sweeps; /* That have deleted something. */

	atomic_uint_fast64_t installs; /* Written by store_replace(). */
	atomic_uint views;             /* Open views and directories. */
	atomic_bool closing;           /* store_stop_waiting() was called. */

	struct mutex database_lock;
	struct database *database GUARDED_BY(database_lock);

	struct mutex compact_lock;
	enum store_compacting compact_wanted GUARDED_BY(compact_lock);
	atomic_uint pace; /* Written under it. */

	/* Of whoever calls store_flush(), one at a time. */
	atomic_uint_fast64_t flushed_index;
	atomic_uint_fast64_t flushed_sweeps;

	/* Of whoever calls store_checkpoint(): what it is of, until its end. */
	struct database *copied;

	struct mutex fault_lock;
	char dir[STORE_PATH_MAX] GUARDED_BY(fault_lock);
	struct err fault GUARDED_BY(fault_lock);
};

/*
 * Keeps for store_fault() why a call of the database failed. Returns rv, which
 * may be no fault: 0, -ENOENT, 1. Thread: any.
 */
int store_failed(struct store *store, int rv, const struct err *err);

/*
 * Notes that the record of a key is damaged, for store_fault().
 * Returns -EBADMSG. Thread: any.
 */
int store_damaged(struct store *store, enum family family,
		  const struct key *key);

/*
 * Reads one record, which the caller frees. Errors: -ENOENT, -EBADMSG, -EIO.
 * Thread: any.
 */
int store_get(struct store *store, const struct store_view *view,
	      enum family family, const struct key *key, struct db_value *out);

/*
 * A walk over the records of a family, in the order of their keys:
 *
 *   walk_begin()  while ((rv = walk_next()) > 0) {...}  walk_end()
 *
 * Thread: any; one at a time.
 */
struct walk {
	/* The record. A key longer than KEY_MAX is cut; key_len is as it is. */
	struct key key;
	size_t key_len;
	const uint8_t *value; /* Until the next call. */
	size_t len;

	/* Its own. */
	struct store *store;
	enum family family;
	struct db_iter *iter;
};

/* `prefix` NULL: all of the family. The view stays open until walk_end(). */
void walk_begin(struct walk *walk, struct store *store,
		const struct store_view *view, enum family family,
		const struct key *prefix);
/* 1: it has the next record; 0: there is none; -EBADMSG, -EIO. */
int walk_next(struct walk *walk);
/* What comes next is the first record whose key is not less than this. */
void walk_seek(struct walk *walk, const struct key *key);
void walk_end(struct walk *walk);

/* A view of the newest state, whatever that is: one record at a time. */
void view_newest(struct store *store, struct store_view *view);
void view_newest_close(struct store *store, struct store_view *view);

/* One reference less, or more; the last one closes. */
struct database *database_ref(struct store *store);
void database_unref(struct store *store, struct database *database);

/* What store_fault() says from now on. Thread: any. */
void store_set_fault(struct store *store, const struct err *err);

/*
 * The next session of a walk over those with KEY_SESSION: 1, 0 at the end, or
 * -EBADMSG, -EIO.
 */
int session_next(struct walk *walk, uint64_t *id, struct record_session *out);
/* Fills store->sessions when the store is opened. */
int session_load(struct store *store);
void session_unload(struct store *store);

/* Deletes all files without a name, when the store is opened. */
int nameless_clear(struct store *store);
/* Frees what is kept in memory of them. */
void nameless_unload(struct store *store);

/* The inodes without a name, ascending. */
struct nameless_list {
	uint64_t *inos;
	size_t n;
	size_t size;
};

/* Errors: -EBADMSG, -EIO. Owns: the caller frees list->inos, in any case. */
int nameless_get_list(struct store *store, const struct store_view *view,
		      struct nameless_list *list);
/* Whether a record is of one of them: it is not replicated. */
bool nameless_is_own(const struct nameless_list *list, enum family family,
		     const struct key *key);

/* Where store_checkpoint() puts its copy: in the database's own directory. */
#define SNAPSHOT_COPY "copy"
void snapshot_path(const char *dir, char path[STORE_PATH_MAX]);
