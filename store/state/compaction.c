/*
 * Flushes the database and schedules its compactions, within the free disk
 * space.
 *
 * A flush or compaction that runs out of space makes RocksDB refuse writes, so
 * each starts only if its output is likely to fit. This file chooses the mode
 * of automatic compaction, derives a write rate limit from the backlog, and
 * runs manual compactions that drop deleted file contents and names.
 */
#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/disk.h"
#include "store/state/store_i.h"
#include "store/state/undo.h"

enum {
	INODE_BYTES = 1024, /* Estimated size of an inode and its names. */
	/* Space for the manifest and other small files. */
	MARGIN_BYTES = 1024 * 1024,
	/* Temporary space that a typical manual compaction needs. */
	RECLAIM_BYTES = 64 * 1024 * 1024,
	/* Retry a failed compaction once this much is deleted or freed. */
	RETRY_BYTES = 16 * 1024 * 1024,
	/* Otherwise it is retried with exponential backoff. */
	BACKOFF_MS_MIN = 30 * 1000,
	BACKOFF_MS_MAX = 3600 * 1000,
	STUCK_MS = 3000, /* See note_progress(). */
	/* Space for the Raft log and for a flush during a compaction. */
	CONCURRENT_BYTES = 64 * 1024 * 1024,
	/* Largest deferred backlog: one maximum-size file and a margin. */
	BACKLOG_BYTES = STORE_VALUE_BYTES + STORE_VALUE_BYTES / 8,
	/* A smaller backlog means that compaction has caught up. */
	CAUGHT_UP_BYTES = 256 * 1024 * 1024,
	/* Free space needed for lenient mode, and for deferring compaction. */
	LENIENT_GIB = 4,
	DEFER_GIB = 8,
	/*
	 * The write rate limit, in bytes per millisecond, for each level-0 file
	 * by which the backlog is below DB_LENIENT_FILES.
	 */
	RATE_PER_FILE = 256,
	RATE_MIN = 4096,
	/*
	 * Fewer deleted names are not worth a compaction: a listing passes this
	 * many tombstones in a few milliseconds.
	 */
	DELETED_NAMES_MIN = 16 * 1024,
};

/*
 * Returns the free space, or UINT64_MAX if it is unknown. Callers treat an
 * unknown amount as sufficient, but not as plentiful.
 */
static uint64_t free_space(const struct database *database)
{
	uint64_t bytes;

	return disk_free_bytes(database->dir, &bytes) == 0 ? bytes : UINT64_MAX;
}

/*
 * Estimates the space needed to rewrite `bytes`. Deleted data is not rewritten,
 * so the live data is an upper bound and deleting files always helps.
 */
static uint64_t space_needed(struct store *store, uint64_t bytes)
{
	struct store_usage usage;
	uint64_t in_use;

	store_usage(store, &usage);
	in_use = usage.bytes + usage.orphan_bytes + usage.history_bytes +
		 (usage.inodes + usage.orphan_inodes) * INODE_BYTES;
	return MIN(in_use, bytes);
}

static bool has_space(struct store *store, const struct database *database,
		      uint64_t bytes)
{
	return free_space(database) >=
	       space_needed(store, bytes) + MARGIN_BYTES;
}

/*
 * The check comes before the flush, because RocksDB refuses even deletions once
 * a flush has run out of space.
 */
int compaction_check_flush_space(struct store *store, struct database *database)
{
	struct err err;

	if (has_space(store, database, db_unflushed_bytes(database->db))) {
		return 0;
	}
	err_set(&err, ERR_EXIT_FAILURE, "%s: %s", database->dir,
		strerror(ENOSPC));
	return store_note_error(store, -ENOSPC, &err);
}

/*
 * Returns whether compaction may be deferred. Once it has started, it must
 * clear the backlog before it is deferred again.
 */
static bool may_defer(const struct database *database,
		      struct db_backlog backlog)
{
	if (database->auto_compaction != DB_AUTO_OFF) {
		return backlog.bytes < CAUGHT_UP_BYTES &&
		       backlog.files < DB_STRICT_FILES;
	}
	return backlog.bytes < BACKLOG_BYTES &&
	       backlog.files < DB_LENIENT_FILES / 2;
}

/*
 * Returns whether strict mode is safe. Entering it with too many files would
 * stall writes for a whole compaction.
 */
static bool may_be_strict(const struct database *database,
			  struct db_backlog backlog)
{
	return database->auto_compaction == DB_AUTO_STRICT ||
	       backlog.files < DB_STRICT_FILES;
}

/*
 * Returns the write rate limit for a backlog. RocksDB's own throttling acts on
 * each node separately, so replicas drift apart, and it stalls writes during a
 * long compaction. This limit is applied by the leader and changes smoothly.
 */
static unsigned throttle_rate_for(enum db_auto_compaction mode,
				  struct db_backlog backlog)
{
	unsigned left = DB_LENIENT_FILES - MIN(backlog.files, DB_LENIENT_FILES);

	if (mode == DB_AUTO_OFF || backlog.files < DB_STRICT_FILES) {
		return 0;
	}
	return MAX(left * RATE_PER_FILE, RATE_MIN);
}

/*
 * Chooses the mode of automatic compaction. A compaction needs free space for a
 * second copy of the backlog.
 */
static void choose_auto_compaction(struct store *store,
				   struct database *database)
{
	enum db_auto_compaction mode = DB_AUTO_OFF;
	struct db_backlog backlog;
	uint64_t free_bytes = free_space(database);
	uint64_t free_gib = free_bytes == UINT64_MAX ? 0 : free_bytes >> 30;

	mutex_lock(&store->compact_lock);
	backlog = db_backlog(database->db);
	if (store->compact_wanted == STORE_COMPACT_DEFERRED &&
	    (free_gib < DEFER_GIB || !may_defer(database, backlog))) {
		store->compact_wanted = STORE_COMPACT_ON;
	}
	if (store->compact_wanted == STORE_COMPACT_DEFERRED) {
		atomic_store(&database->was_deferred, true);
	}
	if (store->compact_wanted == STORE_COMPACT_ON &&
	    free_bytes >=
		    space_needed(store, backlog.bytes) + CONCURRENT_BYTES) {
		bool is_strict = free_gib < LENIENT_GIB &&
				 may_be_strict(database, backlog);

		mode = is_strict ? DB_AUTO_STRICT : DB_AUTO_LENIENT;
	}
	atomic_store(&store->throttle_rate, throttle_rate_for(mode, backlog));
	if (mode != database->auto_compaction) {
		database->auto_compaction = mode;
		db_set_auto_compaction(database->db, mode);
	}
	mutex_unlock(&store->compact_lock);
}

int store_flush(struct store *store, uint64_t *index)
{
	uint64_t applied = store_applied_index(store);
	uint64_t sweeps = atomic_load(&store->sweeps);
	struct database *database;
	struct err err;
	int rv;

	if (applied == atomic_load(&store->flushed_index) && applied != 0 &&
	    sweeps == atomic_load(&store->flushed_sweeps)) {
		*index = applied;
		return 0;
	}
	database = database_ref(store);
	choose_auto_compaction(store, database);
	rv = compaction_check_flush_space(store, database);
	if (rv == 0) {
		rv = db_flush(database->db, &err);
		rv = store_note_error(store, rv, &err);
	}
	database_unref(store, database);
	if (rv == 0) {
		atomic_store(&store->flushed_index, applied);
		atomic_store(&store->flushed_sweeps, sweeps);
		*index = applied;
	}
	return rv;
}

/*
 * Returns whether to wait for old read views to close, because deleted data
 * that a view pins is expensive to reclaim later (DB_COMPACT_ALL). Only the
 * views that were open at the first attempt count, or constant deletions and
 * readers could make the wait endless.
 */
static bool waits_for_view(struct database *database)
{
	if (database->wait_sequence == 0) {
		database->wait_sequence = db_sequence(database->db);
		database->wait_deleted_blocks =
			atomic_load(&database->deleted_blocks);
		database->wait_released_bytes =
			atomic_load(&database->released_bytes);
	}
	if (!db_has_snapshot_before(database->db, database->wait_sequence)) {
		database->wait_sequence = 0;
	}
	return database->wait_sequence != 0;
}

/*
 * Counts FAMILY_DATA and the history together, because the history keeps a
 * removed file's blocks in FAMILY_DATA.
 */
static uint64_t contents_bytes(struct db *db)
{
	return db_disk_bytes_of(db, FAMILY_DATA) +
	       db_disk_bytes_of(db, FAMILY_HISTORY);
}

/*
 * Returns a lower bound on the deleted data within contents_bytes(). Holes and
 * compression hide some of it.
 */
static uint64_t garbage_bytes(struct store *store, struct db *db)
{
	const uint64_t files = contents_bytes(db);
	struct store_usage usage;

	store_usage(store, &usage);
	return files - MIN(files, usage.bytes + usage.orphan_bytes +
					  usage.history_bytes);
}

static bool has_much_garbage(struct store *store, struct db *db)
{
	return garbage_bytes(store, db) > contents_bytes(db) / 4;
}

/*
 * Returns whether a manual compaction is likely to fit on the disk. A deferred
 * backlog is rewritten in one piece, and the estimate assumes the best case,
 * that all deleted data lies in it. A backlog from before the restart does not
 * count, because its live part is unknown.
 */
static bool has_reclaim_space(struct store *store,
			      const struct database *database)
{
	uint64_t bytes = RECLAIM_BYTES;

	if (atomic_load(&database->was_deferred)) {
		uint64_t backlog = db_backlog(database->db).files_bytes;
		uint64_t removed = store_reclaimable(store);

		bytes = MAX(bytes, backlog - MIN(backlog, removed));
	}
	return has_space(store, database, bytes);
}

/* Returns whether to skip a retry, which would briefly fill the disk. */
static bool would_fail_again(const struct database *database)
{
	uint64_t free_bytes;
	uint64_t removed;

	if (database->backoff_ms == 0 || clock_ms() >= database->retry_ms) {
		return false;
	}
	free_bytes = free_space(database);
	removed = atomic_load(&database->deleted_blocks) -
		  database->attempt_deleted_blocks;
	return free_bytes - MIN(free_bytes, database->attempt_free_bytes) <
		       RETRY_BYTES &&
	       removed * BLOCK_SIZE < RETRY_BYTES;
}

static bool compact(struct database *database, enum family family,
		    enum db_compact what)
{
	database->attempt_free_bytes = free_space(database);
	database->attempt_deleted_blocks =
		atomic_load(&database->deleted_blocks);
	if (db_compact(database->db, (uint8_t)family, what)) {
		return true;
	}
	database->backoff_ms =
		MIN(2 * database->backoff_ms + BACKOFF_MS_MIN, BACKOFF_MS_MAX);
	database->retry_ms = clock_ms() + database->backoff_ms;
	return false;
}

/*
 * Runs the manual compaction. Returns false if it failed, or if an open view
 * may still pin data that was deleted while waits_for_view() waited for older
 * views.
 */
static bool reclaim(struct store *store, struct database *database)
{
	struct db *db = database->db;
	uint64_t deleted = atomic_load(&database->deleted_blocks);
	bool is_pinned = deleted > database->wait_deleted_blocks &&
			 db_has_snapshot_before(db, db_sequence(db));

	if (!compact(database, FAMILY_DATA, DB_COMPACT_NEW)) {
		database->was_pinned = database->was_pinned || is_pinned;
		return false;
	}
	if (database->wait_released_bytes > 0 &&
	    !compact(database, FAMILY_HISTORY, DB_COMPACT_NEW)) {
		return false;
	}
	if (has_much_garbage(store, db) &&
	    !compact(database, FAMILY_HISTORY, DB_COMPACT_ALL)) {
		return false;
	}
	if ((database->was_pinned ||
	     (!is_pinned && has_much_garbage(store, db))) &&
	    has_reclaim_space(store, database) &&
	    !compact(database, FAMILY_DATA, DB_COMPACT_ALL)) {
		return false;
	}
	(void)atomic_fetch_sub(&database->released_bytes,
			       database->wait_released_bytes);
	(void)atomic_fetch_sub(&database->deleted_blocks,
			       is_pinned ? database->wait_deleted_blocks
					 : deleted);
	database->was_pinned = is_pinned;
	database->backoff_ms = 0;
	return !is_pinned;
}

/*
 * Pruning counts released_bytes as free space. If compaction is stuck for
 * STUCK_MS, this resets that count, so that pruning deletes more history and
 * the compaction gets smaller.
 */
static void note_progress(struct database *database, bool is_stuck)
{
	if (!is_stuck) {
		database->stuck_ms = 0;
	} else if (database->stuck_ms == 0) {
		database->stuck_ms = clock_ms();
	} else if (clock_ms() - database->stuck_ms >= STUCK_MS) {
		database->stuck_ms = 0;
		database->wait_released_bytes = 0;
		atomic_store(&database->released_bytes, 0);
	}
}

bool store_reclaim(struct store *store)
{
	struct database *database = database_ref(store);
	const bool fits = has_reclaim_space(store, database) &&
			  !would_fail_again(database);
	const bool is_done = fits && !waits_for_view(database) &&
			     db_compact_prepare(database->db) &&
			     reclaim(store, database);

	note_progress(database, !fits || database->backoff_ms != 0);
	database_unref(store, database);
	return is_done;
}

/* Returns whether a compaction that frees little space may run now. */
static bool can_spare_compaction(struct store *store, struct database *database)
{
	bool is_on;

	mutex_lock(&store->compact_lock);
	is_on = database->auto_compaction != DB_AUTO_OFF;
	mutex_unlock(&store->compact_lock);
	return is_on && free_space(database) >=
				db_backlog(database->db).bytes + RECLAIM_BYTES +
					CONCURRENT_BYTES +
					undo_free_bytes_min(store);
}

void store_compact_names(struct store *store)
{
	struct database *database = database_ref(store);
	/*
	 * The compaction rewrites all names, so a large tree waits for more
	 * removals.
	 */
	const uint64_t due =
		DELETED_NAMES_MIN + atomic_load(&store->usage_inodes) / 16;

	if (atomic_load(&database->deleted_names) >= due &&
	    can_spare_compaction(store, database) &&
	    db_compact_prepare(database->db)) {
		atomic_store(&database->deleted_names, 0);
		/* db_compact() logs a failure, which costs only speed. */
		(void)db_compact(database->db, FAMILY_DENTRY, DB_COMPACT_ALL);
	}
	database_unref(store, database);
}

/*
 * Takes the larger of two estimates, because deleted_blocks counts only the
 * deletions since the database was opened.
 */
uint64_t store_reclaimable(struct store *store)
{
	struct database *database = database_ref(store);
	uint64_t files = db_disk_bytes_of(database->db, FAMILY_DATA);
	uint64_t deleted = atomic_load(&database->deleted_blocks) * BLOCK_SIZE;
	uint64_t unused = garbage_bytes(store, database->db);

	database_unref(store, database);
	return MAX(unused, MIN(files, deleted));
}

void store_reclaim_stop(struct store *store)
{
	struct database *database = database_ref(store);

	db_compact_stop(database->db);
	database_unref(store, database);
}

void store_set_auto_compaction(struct store *store,
			       enum store_auto_compaction wanted)
{
	struct database *database = database_ref(store);

	mutex_lock(&store->compact_lock);
	store->compact_wanted = wanted;
	mutex_unlock(&store->compact_lock);
	choose_auto_compaction(store, database);
	database_unref(store, database);
}

unsigned store_throttle_rate(struct store *store)
{
	return atomic_load(&store->throttle_rate);
}
