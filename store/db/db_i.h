/* struct db and the functions that the files of store/db/ share. */
#pragma once

#include <limits.h>
#include <stdatomic.h>

#include <rocksdb/c.h>

#include "store/base/file.h"
#include "store/db/db.h"
#include "store/db/record_cache.h"

struct db {
	char *dir;
	struct file_id dir_id; /* Unknown for a read-only database. */
	char *clone; /* A temporary clone that is open instead, or NULL. */
	enum db_mode mode;
	uint32_t rangeless; /* As in db_config. */
	/* Bit N is set before any range deletion over the first byte N. */
	_Atomic uint32_t ranged;
	rocksdb_t *db;
	rocksdb_options_t *options;
	rocksdb_block_based_table_options_t *table_options;
	rocksdb_cache_t *cache;
	struct record_cache records;
	rocksdb_readoptions_t *newest;
	rocksdb_writeoptions_t *no_wal;
	struct logger logger;
	_Atomic uint64_t failures_logged;
	struct db *next_abandoned;

	/* Owned by the caller of db_compact_prepare(). */
	uint64_t failures;     /* Failures already handled. */
	uint64_t recovered_ms; /* When RocksDB has recovered from them. */
};

/*
 * Returns how many flushes and compactions have failed or were refused since
 * the database was opened, and logs those that are new.
 */
uint64_t db_log_failures(struct db *db);

/* ---- table_format.c -------------------------------------------------- */

enum { DB_TABLE_PATH_MAX = DB_DIR_MAX + NAME_MAX + 2 };

void db_table_pin_format(rocksdb_block_based_table_options_t *options);

/* Finds a table in `dir` that matches, and writes its path to `out`. */
bool db_table_find(const char *dir, bool (*matches)(const char *path),
		   char out[DB_TABLE_PATH_MAX]);
bool db_table_is_truncated(const char *path);
/* Returns whether the table has a newer format than the pinned one. */
bool db_table_is_newer(const char *path);

/*
 * Reads from each table of another format, because RocksDB opens most tables
 * only at their first use. Returns RocksDB's error message, or NULL.
 */
char *db_table_check_readable(struct db *db);

/* Rewrites tables of other formats, as far as time and free space allow. */
void db_table_rewrite(struct db *db);
