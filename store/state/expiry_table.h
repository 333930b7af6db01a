/*
 * The in-memory copy of all expiry records, and the time at which each TTL runs
 * out on this node's monotonic clock.
 *
 * The copy spares every write a read of the database. The times are not
 * replicated, and no rule reads them: they only tell the leader what to
 * propose. A binary heap orders them, so finding the due files costs no scan.
 *
 * Thread: apply, unless a prototype says otherwise.
 */
#pragma once

#include "store/base/hash_table.h"
#include "store/base/thread.h"
#include "store/format/expiry.h"

struct expiring_file {
	uint64_t ino;
	/* These three are written under the table's lock. */
	struct record_expiry record;
	uint64_t due_ms; /* UINT64_MAX without a TTL. */
	size_t position; /* In the heap. */
	UT_hash_handle hh;
};

struct expiry_count {
	size_t files;
	size_t ephemeral; /* Of those files. */
};

/* Exists while a record has this uid. */
struct expiry_user {
	uint32_t uid;
	struct expiry_count count;
	UT_hash_handle hh;
};

struct expiry_table {
	struct expiring_file *files; /* By inode number. */
	struct expiry_user *users;
	size_t n_ephemeral;

	/* The apply thread takes the lock only to change these. */
	struct mutex lock;
	struct expiring_file **heap; /* All files; the earliest is first. */
	size_t n;
	size_t size;
};

void expiry_table_init(struct expiry_table *table);
void expiry_table_fini(struct expiry_table *table);

/* Exchanges the contents with those of `other`, which no other thread uses. */
void expiry_table_swap(struct expiry_table *table, struct expiry_table *other);

/* Returns a copy of the file's record, or zeros if it has none. */
struct record_expiry expiry_table_get(const struct expiry_table *table,
				      uint64_t ino);

/* Counts the records that have this uid. */
struct expiry_count expiry_table_count(const struct expiry_table *table,
				       uint32_t uid);

/* Adds or replaces a record, and starts its TTL at `now_ms`. */
void expiry_table_put(struct expiry_table *table, uint64_t ino,
		      const struct record_expiry *record, uint64_t now_ms);

/* Returns whether the file had a record. */
bool expiry_table_remove(struct expiry_table *table, uint64_t ino);

/* Extends each TTL by the part of `gap` that came after the TTL started. */
void expiry_table_postpone(struct expiry_table *table,
			   struct expiry_gap gap) ANY_THREAD;

/* Lists files whose TTL has run out at `now_ms`, and returns their number. */
size_t expiry_table_due(struct expiry_table *table, uint64_t now_ms,
			uint64_t inos[EXPIRY_BATCH_MAX]) ANY_THREAD;
