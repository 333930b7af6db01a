/*
 * RocksDB's compactions: those that are asked for, and its own.
 *
 * Failure modes: after one that found no room RocksDB refuses those whose input
 * does not fit twice, though they might write nothing at all. Every 5 s it
 * looks whether the input of the last one that it began would fit, and only
 * then relents: on a full disk never. The C API cannot tell it to, so it is
 * given a last one that is tiny.
 *
 * Thread: any; db_compact_prepare() and db_compact() one at a time.
 */
#include <inttypes.h>

#include <rocksdb/c.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/disk.h"
#include "store/base/thread.h"
#include "store/db/db_i.h"

enum {
	/* So many new files after writes were slowed, they stop. */
	STOP_FILES = 16,
	BOTTOM_FORCE_OPTIMIZED = 3, /* The C API has no name for it. */
	RELENT_MS = 7000,           /* It has looked by then. */
};

/* The C API tells neither which job failed nor why. */
uint64_t db_log_failures(struct db *db)
{
	uint64_t logged = atomic_load(&db->failures_logged);
	uint64_t failures = 0;
	uint64_t free_bytes = 0;

	(void)rocksdb_property_int(db->db, "rocksdb.background-errors",
				   &failures); /* Else it stays 0. */
	if (failures > logged &&
	    atomic_compare_exchange_strong(&db->failures_logged, &logged,
					   failures)) {
		(void)disk_free_bytes(db->dir, &free_bytes);
		logger_event(&db->logger, LOGGER_WARNING, "compaction-failed",
			     "dir=%s free_bytes=%" PRIu64 " reason=\"%" PRIu64
			     " compactions or flushes failed\"",
			     db->dir, free_bytes, failures - logged);
	}
	return failures;
}

static void log_error(struct db *db, const char *reason)
{
	logger_event(&db->logger, LOGGER_WARNING, "compaction-failed",
		     "dir=%s reason=\"%s\"", db->dir, reason);
}

/*
 * Of a file that holds only the deletion of a key behind all others. If a write
 * gets into that file, too, all new files are compacted with it or that is one
 * more failure; the next key lies further behind.
 */
static void compact_nothing(struct db *db)
{
	uint8_t bytes[1 + sizeof(uint64_t)] = {UINT8_MAX};
	const char *key = (const char *)bytes;
	char *message = NULL;
	struct err err;

	if (db_flush(db, &err) != 0) {
		log_error(db, err.text);
		return; /* It relents when it gets over that. */
	}
	bytes_put_be64(bytes + 1, db_sequence(db));
	rocksdb_delete(db->db, db->no_wal, key, sizeof(bytes), &message);
	if (message != NULL) {
		log_error(db, message);
		rocksdb_free(message);
		return;
	}
	rocksdb_compact_range(db->db, key, sizeof(bytes), key, sizeof(bytes));
	(void)db_log_failures(db);
}

bool db_compact_prepare(struct db *db)
{
	uint64_t failures = db_log_failures(db);

	if (failures != db->failures) {
		db->failures = failures;
		compact_nothing(db);
		db->relents_ms = clock_ms() + RELENT_MS;
	}
	return clock_ms() >= db->relents_ms;
}

/*
 * Deletions of whole ranges weigh nothing for RocksDB when it chooses what to
 * compact, and when nothing is written it does not choose: without this the
 * room would come back only after so many writes, and on a full disk never.
 */
bool db_compact(struct db *db, uint8_t first, enum db_compact what)
{
	const uint8_t after = first + 1;
	rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();

	CHECK(first < UINT8_MAX);
	/* Else it would wait for what RocksDB compacts itself, and stop it. */
	rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0);
	if (what == DB_COMPACT_ALL) {
		rocksdb_compactoptions_set_bottommost_level_compaction(
			options, BOTTOM_FORCE_OPTIMIZED);
	}
	rocksdb_compact_range_opt(db->db, options, (const char *)&first, 1,
				  (const char *)&after, 1);
	rocksdb_compactoptions_destroy(options);
	return db_log_failures(db) == db->failures;
}

void db_compact_stop(struct db *db)
{
	rocksdb_disable_manual_compaction(db->db);
}

void db_compact_itself(struct db *db, enum db_itself how)
{
	const size_t files =
		how == DB_ITSELF_LENIENT ? DB_LENIENT_FILES : DB_STRICT_FILES;
	const struct db_setting all[] = {
		{"disable_auto_compactions", how == DB_ITSELF_NOT},
		{"level0_slowdown_writes_trigger", files},
		{"level0_stop_writes_trigger", files + STOP_FILES},
	};

	db_change_options(db, all, ARRAY_SIZE(all));
}

struct db_backlog db_backlog(struct db *db)
{
	const rocksdb_livefiles_t *files = rocksdb_livefiles(db->db);
	int count = rocksdb_livefiles_count(files);
	struct db_backlog backlog = {0};
	int i;

	/* Before each flush: RocksDB's own compactions may fail too. */
	(void)db_log_failures(db);
	/*
	 * All new files, with what they overlap. Deeper down it is bounded by
	 * the options of db.c, and less.
	 */
	for (i = 0; i < count; i++) {
		int level = rocksdb_livefiles_level(files, i);

		if (level <= 1) {
			backlog.bytes += rocksdb_livefiles_size(files, i);
		}
		if (level == 0) {
			backlog.files++;
			backlog.files_bytes += rocksdb_livefiles_size(files, i);
		}
	}
	rocksdb_livefiles_destroy(files);
	return backlog;
}
