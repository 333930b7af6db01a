/*
 * Making the state durable, copying it, and showing it.
 * Thread: a pool thread.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "store/base/disk.h"
#include "store/state/store_i.h"

enum {
	INODE_BYTES = 1024,         /* With its names: about. */
	MARGIN_BYTES = 1024 * 1024, /* For the manifest, and others. */
	/* What most compactions take before they give anything back. */
	RECLAIM_BYTES = 64 * 1024 * 1024,
	/* Removed or made free, for one that failed to be tried again; */
	RETRY_BYTES = 16 * 1024 * 1024,
	/* else after a pause that grows: its cause may have passed. */
	PAUSE_MS_MIN = 30 * 1000,
	PAUSE_MS_MAX = 3600 * 1000,
	/* What is written beside one: the log, a flush. */
	BESIDE_BYTES = 64 * 1024 * 1024,
	/* What may wait for one: a whole value, and what was there. */
	BACKLOG_BYTES = STORE_VALUE_BYTES + STORE_VALUE_BYTES / 8,
	/* With less waiting the database has caught up. */
	BEHIND_BYTES = 256 * 1024 * 1024,
	/* GiB that are free, for a backlog to be borne; to be made. */
	LENIENT_GIB = 4,
	LATER_GIB = 8,
	/* Bytes a millisecond for each file that it may still fall behind. */
	PACE_PER_FILE = 256,
	PACE_MIN = 4096,
};

/* ---- Durable -------------------------------------------------------- */

/* A disk that does not tell is taken to have room, but none to spare. */
static uint64_t free_of(const struct database *database)
{
	uint64_t bytes;

	return disk_free_bytes(database->dir, &bytes) == 0 ? bytes : UINT64_MAX;
}

/*
 * The room for something that writes `bytes` anew. What was removed is not
 * written: so after enough of that there is room.
 */
static uint64_t room_for(struct store *store, uint64_t bytes)
{
	struct store_usage usage;
	uint64_t in_use;

	store_usage(store, &usage);
	in_use = usage.bytes + usage.nameless_bytes +
		 (usage.inodes + usage.nameless_inodes) * INODE_BYTES;
	return MIN(in_use, bytes);
}

static bool has_room(struct store *store, const struct database *database,
		     uint64_t bytes)
{
	return free_of(database) >= room_for(store, bytes) + MARGIN_BYTES;
}

/*
 * A flush that finds no room makes RocksDB refuse all writes, those that remove
 * something, too.
 */
static int find_flush_room(struct store *store, struct database *database)
{
	struct err err;

	if (has_room(store, database, db_unflushed_bytes(database->db))) {
		return 0;
	}
	err_set(&err, ERR_EXIT_FAILURE, "%s: %s", database->dir,
		strerror(ENOSPC));
	return store_failed(store, -ENOSPC, &err);
}

/* What was put off is worked off before anything is put off again. */
static bool may_wait(const struct database *database, struct db_backlog backlog)
{
	if (database->compacts != DB_ITSELF_NOT) {
		return backlog.bytes < BEHIND_BYTES &&
		       backlog.files < DB_STRICT_FILES;
	}
	return backlog.bytes < BACKLOG_BYTES &&
	       backlog.files < DB_LENIENT_FILES / 2;
}

/* A limit that is passed already would halt writes for a whole compaction. */
static bool may_be_strict(const struct database *database,
			  struct db_backlog backlog)
{
	return database->compacts == DB_ITSELF_STRICT ||
	       backlog.files < DB_STRICT_FILES;
}

/*
 * RocksDB's own brake is each node's, so that they drift apart, and in a long
 * compaction it brings writes to a halt. This one is the leader's, and steady.
 */
static unsigned pace_of(enum db_itself compacts, struct db_backlog backlog)
{
	unsigned left = DB_LENIENT_FILES - MIN(backlog.files, DB_LENIENT_FILES);

	if (compacts == DB_ITSELF_NOT || backlog.files < DB_STRICT_FILES) {
		return 0;
	}
	return MAX(left * PACE_PER_FILE, PACE_MIN);
}

/* A compaction takes the room of all that waits a second time. */
static void choose_compacting(struct store *store, struct database *database)
{
	enum db_itself compacts = DB_ITSELF_NOT;
	struct db_backlog backlog;
	uint64_t free_bytes = free_of(database);
	uint64_t free_gib = free_bytes == UINT64_MAX ? 0 : free_bytes >> 30;

	mutex_lock(&store->compact_lock);
	backlog = db_backlog(database->db);
	if (store->compact_wanted == STORE_COMPACT_LATER &&
	    (free_gib < LATER_GIB || !may_wait(database, backlog))) {
		store->compact_wanted = STORE_COMPACT_NOW;
	}
	if (store->compact_wanted == STORE_COMPACT_LATER) {
		atomic_store(&database->put_off, true);
	}
	if (store->compact_wanted == STORE_COMPACT_NOW &&
	    free_bytes >= room_for(store, backlog.bytes) + BESIDE_BYTES) {
		bool is_strict = free_gib < LENIENT_GIB &&
				 may_be_strict(database, backlog);

		compacts = is_strict ? DB_ITSELF_STRICT : DB_ITSELF_LENIENT;
	}
	atomic_store(&store->pace, pace_of(compacts, backlog));
	if (compacts != database->compacts) {
		database->compacts = compacts;
		db_compact_itself(database->db, compacts);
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
	choose_compacting(store, database);
	rv = find_flush_room(store, database);
	if (rv == 0) {
		rv = store_failed(store, db_flush(database->db, &err), &err);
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
 * What a view keeps from going is costly to get at later: see db_compact().
 * Removals and readers may come without a pause, so only the views count that
 * were open at the first attempt.
 */
static bool waits_for_view(struct database *database)
{
	if (database->awaited == 0) {
		database->awaited = db_sequence(database->db);
		database->due = atomic_load(&database->dropped);
	}
	if (!db_has_snapshot_before(database->db, database->awaited)) {
		database->awaited = 0;
	}
	return database->awaited != 0;
}

/* Of so many bytes on disk, at least: holes and what compresses hide some. */
static uint64_t unused_of(struct store *store, uint64_t files)
{
	struct store_usage usage;

	store_usage(store, &usage);
	return files - MIN(files, usage.bytes + usage.nameless_bytes);
}

/*
 * What was put off is written anew in one piece; at best all that was removed
 * lay in it. Of a backlog from before the start nobody knows what is left: that
 * is tried.
 */
static bool has_reclaim_room(struct store *store,
			     const struct database *database)
{
	uint64_t bytes = RECLAIM_BYTES;

	if (atomic_load(&database->put_off)) {
		uint64_t backlog = db_backlog(database->db).files_bytes;
		uint64_t removed = store_reclaimable(store);

		bytes = MAX(bytes, backlog - MIN(backlog, removed));
	}
	return has_room(store, database, bytes);
}

/* One that fails takes the last byte of the disk for a moment. */
static bool would_fail_again(const struct database *database)
{
	uint64_t free_bytes;
	uint64_t removed;

	if (database->pause_ms == 0 || clock_ms() >= database->retry_ms) {
		return false;
	}
	free_bytes = free_of(database);
	removed = atomic_load(&database->dropped) - database->tried_dropped;
	return free_bytes - MIN(free_bytes, database->tried_free) <
		       RETRY_BYTES &&
	       removed * BLOCK_SIZE < RETRY_BYTES;
}

static bool compact(struct database *database, enum db_compact what)
{
	database->tried_free = free_of(database);
	database->tried_dropped = atomic_load(&database->dropped);
	if (db_compact(database->db, FAMILY_DATA, what)) {
		return true;
	}
	database->pause_ms =
		MIN(2 * database->pause_ms + PAUSE_MS_MIN, PAUSE_MS_MAX);
	database->retry_ms = clock_ms() + database->pause_ms;
	return false;
}

/* False also if a newer view may have kept what was removed during the wait. */
static bool reclaim(struct store *store, struct database *database)
{
	struct db *db = database->db;
	uint64_t dropped = atomic_load(&database->dropped);
	bool keeps = dropped > database->due &&
		     db_has_snapshot_before(db, db_sequence(db));
	uint64_t files;

	if (!compact(database, DB_COMPACT_NEW)) {
		database->kept = database->kept || keeps;
		return false;
	}
	files = db_disk_bytes_of(db, FAMILY_DATA);
	if ((database->kept ||
	     (!keeps && unused_of(store, files) > files / 4)) &&
	    has_reclaim_room(store, database) &&
	    !compact(database, DB_COMPACT_ALL)) {
		return false;
	}
	(void)atomic_fetch_sub(&database->dropped,
			       keeps ? database->due : dropped);
	database->kept = keeps;
	database->pause_ms = 0;
	return !keeps;
}

bool store_reclaim(struct store *store)
{
	struct database *database = database_ref(store);
	bool is_done =
		has_reclaim_room(store, database) &&
		!would_fail_again(database) && !waits_for_view(database) &&
		db_compact_prepare(database->db) && reclaim(store, database);

	database_unref(store, database);
	return is_done;
}

/* The greater of two guesses: one knows nothing of before the last start. */
uint64_t store_reclaimable(struct store *store)
{
	struct database *database = database_ref(store);
	uint64_t files = db_disk_bytes_of(database->db, FAMILY_DATA);
	uint64_t dropped = atomic_load(&database->dropped) * BLOCK_SIZE;
	uint64_t unused = unused_of(store, files);

	database_unref(store, database);
	return MAX(unused, MIN(files, dropped));
}

void store_reclaim_stop(struct store *store)
{
	struct database *database = database_ref(store);

	db_compact_stop(database->db);
	database_unref(store, database);
}

void store_compact_itself(struct store *store, enum store_compacting wanted)
{
	struct database *database = database_ref(store);

	mutex_lock(&store->compact_lock);
	store->compact_wanted = wanted;
	mutex_unlock(&store->compact_lock);
	choose_compacting(store, database);
	database_unref(store, database);
}

unsigned store_pace(struct store *store)
{
	return atomic_load(&store->pace);
}

/* ---- Copies --------------------------------------------------------- */

void snapshot_path(const char *dir, char path[STORE_PATH_MAX])
{
	/* RocksDB leaves alone what it does not know in its directory. */
	int n = snprintf(path, STORE_PATH_MAX, "%s/%s", dir, SNAPSHOT_COPY);

	CHECK(n > 0 && n < STORE_PATH_MAX);
}

/* Makes it in `path`, in the place of what a failure left there. */
static int copy_database(struct store *store, const char *path)
{
	struct database *database = store->copied;
	struct err err;
	int rv = db_remove(path);

	if (rv != 0) {
		return rv == -ENOSPC ? rv : -EIO;
	}
	rv = find_flush_room(store, database); /* It flushes first. */
	return rv != 0 ? rv
		       : store_failed(store,
				      db_checkpoint(database->db, path, &err),
				      &err);
}

int store_checkpoint(struct store *store, int *dir_fd, uint64_t *index)
{
	uint64_t applied = store_applied_index(store);
	char path[STORE_PATH_MAX];
	int fd = -1;
	int rv;

	CHECK(store->copied == NULL);
	store->copied = database_ref(store);
	snapshot_path(store->copied->dir, path);
	rv = copy_database(store, path);
	if (rv == 0) {
		fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		rv = fd < 0 ? -EIO : 0;
	}
	if (rv != 0) {
		store_checkpoint_end(store);
		return rv;
	}
	*dir_fd = fd;
	*index = applied;
	return 0;
}

void store_checkpoint_end(struct store *store)
{
	struct database *database = store->copied;
	char path[STORE_PATH_MAX];

	if (database == NULL) {
		return;
	}
	snapshot_path(database->dir, path);
	(void)db_remove(path); /* Else the next one will. */
	store->copied = NULL;
	database_unref(store, database);
}

/* ---- Dump ----------------------------------------------------------- */

static void dump_hex(FILE *file, const uint8_t *bytes, size_t len)
{
	size_t i;

	for (i = 0; i < len; i++) {
		(void)fprintf(file, "%02x", bytes[i]);
	}
}

/* But for what is this node's own. */
static int dump_family(struct store *store, const struct store_view *view,
		       const struct nameless_list *own, enum family family,
		       FILE *file)
{
	struct walk walk;
	int rv;

	walk_begin(&walk, store, view, family, NULL);
	while ((rv = walk_next(&walk)) > 0) {
		if (nameless_is_own(own, family, &walk.key)) {
			continue;
		}
		(void)fprintf(file, "%s ", family_names[family]);
		dump_hex(file, walk.key.bytes, walk.key.len);
		(void)fputc(' ', file);
		dump_hex(file, walk.value, walk.len);
		(void)fputc('\n', file);
	}
	walk_end(&walk);
	return rv;
}

int store_dump(struct store *store, int fd)
{
	struct nameless_list own;
	struct store_view *view;
	int copy = dup(fd);
	FILE *file = copy < 0 ? NULL : fdopen(copy, "w");
	int rv;
	int i;

	if (file == NULL) {
		if (copy >= 0) {
			(void)close(copy);
		}
		return -EIO;
	}
	view = store_view_open(store);
	rv = nameless_get_list(store, view, &own);
	for (i = 0; rv == 0 && i < FAMILY_COUNT; i++) {
		rv = dump_family(store, view, &own, (enum family)i, file);
	}
	free(own.inos);
	store_view_close(store, view);
	if (ferror(file)) {
		rv = rv != 0 ? rv : -EIO;
	}
	if (fclose(file) != 0 && rv == 0) {
		rv = -EIO;
	}
	return rv;
}
