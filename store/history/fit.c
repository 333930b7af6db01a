/* Shrinks the history in a checkpoint; see fit.h. */
#include "store/history/fit.h"

#include <errno.h>
#include <stdio.h>
#include <sys/param.h>

#include "store/base/disk.h"
#include "store/history/prune_i.h"

enum {
	MEMORY_BYTES = 8 * 1024 * 1024, /* For the cache, and for writes. */
	INODE_BYTES = 256,              /* An inode and its names in a table. */
	/* For a compaction of the copy, and one of the original. */
	WORKING_BYTES = 256 * 1024 * 1024,
};

/*
 * Returns an upper bound on the size of the tables without a history. Both
 * estimates can be too high: the usage ignores compression, and the tables
 * include removed files.
 */
static uint64_t tree_bytes(const struct store_usage *usage, struct db *db)
{
	return MIN(usage->bytes + usage->orphan_bytes +
			   usage->inodes * INODE_BYTES,
		   minus_or_zero(db_disk_bytes(db),
				 db_disk_bytes_of(db, FAMILY_HISTORY)));
}

/* Returns how large the copy may be once it shares no tables with `store`. */
static uint64_t own_room(const struct store *store, const char *path)
{
	uint64_t bytes;

	if (disk_free_bytes(path, &bytes) != 0) {
		return UINT64_MAX;
	}
	return minus_or_zero(bytes, store->config.history.free_bytes_min +
					    WORKING_BYTES);
}

int history_fit_open(struct history_fit *fit, struct store *store,
		     uint64_t room, uint64_t history_min)
{
	struct db *db = store->checkpoint_source->db;
	char path[STORE_PATH_MAX];
	const struct store_config config = {
		.dir = path,
		.cache_bytes = MEMORY_BYTES,
		.write_buffer_bytes = MEMORY_BYTES,
		/* Their deletion cannot be interrupted. */
		.keeps_orphans = true,
		.history.retention_ms = store->config.history.retention_ms,
		.awaits_settings = atomic_load(&store->awaits_settings),
	};
	const uint64_t bytes = db_disk_bytes(db);
	struct store_usage usage;
	struct err err;
	uint64_t spare;
	uint64_t tree;

	fit->copy = NULL;
	store_usage(store, &usage);
	tree = tree_bytes(&usage, db);
	if (bytes <= room || MAX(usage.history_bytes,
				 minus_or_zero(bytes, tree)) <= history_min) {
		return 0;
	}
	checkpoint_path(store->checkpoint_source->dir, path);
	spare = own_room(store, path);
	if (spare < tree) {
		return -ENOSPC;
	}
	fit->history_bytes =
		MIN(MAX(minus_or_zero(room, tree), history_min), spare - tree);
	atomic_store(&store->history.lent_bytes, tree + fit->history_bytes);
	return store_open(&fit->copy, &config, &err);
}

int history_fit_run(struct history_fit *fit)
{
	struct db *db = fit->copy->newest.database->db;
	int rv = history_shrink(fit->copy, fit->history_bytes);

	if (rv == 0) {
		rv = db_flush(db, NULL);
	}
	if (rv != 0) {
		return rv;
	}
	if (!db_compact_prepare(db) ||
	    !db_compact(db, FAMILY_HISTORY, DB_COMPACT_ALL) ||
	    !db_compact(db, FAMILY_DATA, DB_COMPACT_ALL)) {
		rv = -EIO;
	}
	return atomic_load(&fit->copy->closing) ? -ECANCELED : rv;
}

void history_fit_stop(struct history_fit *fit)
{
	store_stop_waiting(fit->copy);
	store_reclaim_stop(fit->copy);
}

int history_fit_close(struct history_fit *fit)
{
	char path[STORE_PATH_MAX];

	if (fit->copy == NULL) {
		return 0;
	}
	(void)snprintf(path, sizeof(path), "%s",
		       fit->copy->newest.database->dir);
	store_close(fit->copy);
	fit->copy = NULL;
	return db_manifest_convert(path, NULL);
}

void history_make_room(struct store *store, uint64_t bytes)
{
	atomic_store(&store->history.wanted_free_bytes, bytes);
}
