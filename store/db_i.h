/*
 * What db.c and db_compact.c share.
 */
#pragma once

#include <rocksdb/c.h>

#include "store/db.h"

struct db {
	char *dir;
	enum db_use use;
	rocksdb_t *db;
	rocksdb_options_t *options;
	rocksdb_block_based_table_options_t *table_options;
	rocksdb_cache_t *cache;
	rocksdb_readoptions_t *newest;
	rocksdb_writeoptions_t *no_wal;

	/* Of whoever calls db_compact_prepare(). */
	uint64_t failures;   /* So many were seen to; */
	uint64_t relents_ms; /* by then that has worked. */
};

struct db_setting {
	const char *name;
	size_t value;
};

/* Of an open database. They are set, if not written down. */
void db_change_options(struct db *db, const struct db_setting *all, int n);
