/*
 * Implements db.h on RocksDB, with one column family and no write-ahead log.
 * The C API flushes one column family at a time, so with several a crash could
 * leave each at a different log index.
 *
 * RocksDB's error strings become errno values here. After a flush runs out of
 * space, RocksDB refuses all writes and retries the flush every 5 s. It never
 * recovers from EDQUOT, which is therefore reported as -EIO, not -ENOSPC.
 *
 * Before RocksDB 8.7 (SCANS_DROP_ERRORS), an iterator that applies range
 * deletions can drop a read error, and go on without the rest of that level;
 * see facebook/rocksdb pull requests 11782 and 11786. There, our iterators
 * ignore range deletions, and look up each key that one may cover. Most
 * databases have none, and then need no lookups.
 *
 * Thread: any; db_compact_prepare() and db_compact() one at a time. RocksDB
 * starts its own threads on open.
 */
#include <dirent.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/disk.h"
#include "store/base/histogram.h"
#include "store/base/random.h"
#include "store/base/thread.h"
#include "store/db/db_i.h"

enum {
	BLOOM_BITS = 10,
	CACHE_SHARD_BITS = 2,
	/* The size of the block cache, divided by that of the record cache. */
	RECORD_CACHE_DIVISOR = 8,
	TABLE_BYTES = 16 * 1024 * 1024,
	/* Size of level 1, all of which each level-0 compaction rewrites. */
	LEVEL_BYTES = 16 * 1024 * 1024,
	/* Small enough for a compaction to fit on a nearly full disk. */
	COMPACTION_BYTES = 64 * 1024 * 1024,
	/* Sync new tables incrementally, to avoid a burst of I/O at the end. */
	SYNC_BYTES = 1024 * 1024,
	BACKGROUND_JOBS = 2,
	OPEN_FILES_MAX = 256,
	INFO_LOG_HEADERS = 5, /* RocksDB's HEADER_LEVEL. */
	INFO_LOG_FILES = 2,
	MANIFEST_BYTES = 4 * 1024 * 1024,
	READ_AHEAD_BYTES = 2 * 1024 * 1024,
	/* RocksDB retries a failed flush only with this much free space. */
	FLUSH_RETRY_BYTES = 1024 * 1024,
	SETTINGS_MAX = 3,
	/* Writes stop this many level-0 files after they begin to slow. */
	STOP_FILES = 16,
	BOTTOM_FORCE_OPTIMIZED = 3, /* The C API has no name for it. */
	/* After a failure, RocksDB rechecks the free space within this time. */
	RECOVERY_MS = 7000,
	/*
	 * The pause in flush_before_close(). RocksDB 9 spends 1 s on each flush
	 * that it refuses, and recovers only while none is queued.
	 */
	RECOVERY_POLL_MS = 1750,
	RENEWAL_RECORDS = 16 * 1024,
	SLOW_SEEK_US = 20, /* It may have passed a hundred deleted keys. */
};

struct db_snapshot {
	const rocksdb_snapshot_t *snapshot;
	rocksdb_readoptions_t *options;
	uint64_t cache_version;
};

struct db_iter {
	struct db *db;
	rocksdb_readoptions_t *options;
	rocksdb_iterator_t *it;
	uint64_t cache_version;
	bool has_snapshot;
	struct db_snapshot *own_snapshot; /* Or NULL. */
	bool looks_up_keys; /* `it` may return keys of deleted ranges. */
	unsigned records;   /* Read so far. */
	bool positioned;
	bool on_record; /* The current record was already returned. */
	size_t prefix_len;
	size_t end_len;   /* 0 if there is no upper bound. */
	uint8_t *end;     /* Upper bound of the keys with the prefix. */
	uint8_t prefix[]; /* RocksDB borrows `prefix` and `end`. */
};

struct db_batch {
	rocksdb_writebatch_t *batch;
	/*
	 * It has a range deletion, at which rocksdb_writebatch_iterate() stops.
	 */
	bool has_range;
	uint32_t range_bits; /* The bits of db.rangeless that it contradicts. */
};

/* ---- Errors --------------------------------------------------------- */

static bool starts_with(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static int errno_of_message(const char *message)
{
	if (starts_with(message, "Corruption") ||
	    strstr(message, "No such file or directory") != NULL) {
		return -EBADMSG; /* A missing file is corruption too. */
	}
	if (strstr(message, "No space left on device") != NULL) {
		return -ENOSPC;
	}
	return -EIO;
}

/*
 * Rewrites an error message to name the right file. For a missing table,
 * RocksDB reports the legacy name .ldb instead of .sst. For a missing manifest,
 * it does not mention CURRENT, which may be the corrupt file.
 */
static void clarify_message(const char *message, char *out, size_t size)
{
	bool lacks_manifest = strstr(message, "No such file") != NULL &&
			      strstr(message, "/MANIFEST-") != NULL &&
			      strstr(message, ".ldb") == NULL;
	char *ending;

	(void)snprintf(out, size, "%s%s", message,
		       lacks_manifest ? ", which CURRENT names" : "");
	ending = strstr(out, ".ldb");
	if (ending != NULL) {
		ending[1] = 's';
		ending[2] = 's';
		ending[3] = 't';
	}
}

/* Converts a RocksDB error message to an errno and frees it. NULL gives 0. */
static int convert_error(const struct db *db, char *message, struct err *err)
{
	char text[ERR_TEXT_MAX];
	int rv;

	if (message == NULL) {
		return 0;
	}
	rv = errno_of_message(message);
	clarify_message(message, text, sizeof(text));
	err_set(err, rv == -EBADMSG ? ERR_EXIT_CORRUPT : ERR_EXIT_FAILURE,
		"%s: %s", db->dir, text);
	rocksdb_free(message);
	return rv;
}

/* ---- Opening -------------------------------------------------------- */

/*
 * Fails if there are tables but no CURRENT, because RocksDB would create an
 * empty database over them. A manifest without tables is harmless: it remains
 * from a crash during creation, before any flush.
 */
static int check_current(const struct db *db, struct err *err)
{
	DIR *dir = opendir(db->dir);
	const struct dirent *entry;
	bool has_current = false;
	bool has_tables = false;

	if (dir == NULL) {
		if (errno == ENOENT && db->mode == DB_READ_WRITE) {
			return 0;
		}
		err_set(err,
			errno == ENOENT ? ERR_EXIT_CORRUPT : ERR_EXIT_FAILURE,
			"%s: %s", db->dir, strerror(errno));
		return errno == ENOENT ? -EBADMSG : -EIO;
	}
	while ((entry = readdir(dir)) != NULL) {
		size_t len = strlen(entry->d_name);

		has_current |= strcmp(entry->d_name, "CURRENT") == 0;
		has_tables |=
			len > 4 && strcmp(entry->d_name + len - 4, ".sst") == 0;
	}
	(void)closedir(dir);
	if (has_tables && !has_current) {
		return FAIL_WITH(
			-EBADMSG, err, ERR_EXIT_CORRUPT,
			"%s/CURRENT: missing, although the database has table "
			"files",
			db->dir);
	}
	return 0;
}

struct db_setting {
	const char *name;
	size_t value;
};

/* Changes options of the open database, even if RocksDB cannot save them. */
static void change_options(struct db *db, const struct db_setting *all, int n)
{
	char texts[SETTINGS_MAX][24];
	const char *names[SETTINGS_MAX];
	const char *values[SETTINGS_MAX];
	char *message = NULL;

	CHECK(n <= SETTINGS_MAX);
	for (int i = 0; i < n; i++) {
		(void)snprintf(texts[i], sizeof(texts[i]), "%zu", all[i].value);
		names[i] = all[i].name;
		values[i] = texts[i];
	}
	rocksdb_set_options(db->db, n, names, values, &message);
	rocksdb_free(message);
}

/*
 * Sets the memtable's real size, and adds a filter that lets reads of other
 * keys skip it. A memtable with a filter cannot grow, so the filter cannot be
 * set before opening, and the first memtable has none.
 */
static void tune_memtable(struct db *db, size_t bytes)
{
	const char *const name = "memtable_prefix_bloom_size_ratio";
	const char *const ratio = "0.01";
	const struct db_setting buffer = {"write_buffer_size", bytes};
	char *message = NULL;

	change_options(db, &buffer, 1);
	rocksdb_set_options(db->db, 1, &name, &ratio, &message);
	rocksdb_free(message);
}

static void set_options(struct db *db, const struct db_config *config)
{
	rocksdb_options_t *o = db->options;
	char *message = NULL;

	/* db_close() decides whether to flush. The C API has no setter. */
	rocksdb_get_options_from_string(o, "avoid_flush_during_shutdown=true",
					o, &message);
	CHECK(message == NULL);
	rocksdb_options_set_create_if_missing(o, 1);
	rocksdb_options_set_paranoid_checks(o, 1);
	rocksdb_options_set_db_write_buffer_size(o, config->buffer_bytes);
	/*
	 * Open with a small write buffer; db_open() enlarges it afterwards.
	 * RocksDB takes the size at open as the free space that it needs before
	 * retrying a failed flush, however small the flush is.
	 */
	rocksdb_options_set_write_buffer_size(
		o, MIN(config->buffer_bytes, (size_t)FLUSH_RETRY_BYTES));
	/* db_flush() relies on there being only two memtables. */
	rocksdb_options_set_max_write_buffer_number(o, 2);
	rocksdb_options_set_memtable_whole_key_filtering(o, 1);
	rocksdb_options_set_max_open_files(o, OPEN_FILES_MAX);
	rocksdb_options_set_max_background_jobs(o, BACKGROUND_JOBS);
	rocksdb_options_set_disable_auto_compactions(o, 1);
	rocksdb_options_set_target_file_size_base(o, TABLE_BYTES);
	rocksdb_options_set_max_bytes_for_level_base(o, LEVEL_BYTES);
	rocksdb_options_set_max_compaction_bytes(o, COMPACTION_BYTES);
	/* RocksDB 7's default, which db_backlog() relies on. */
	rocksdb_options_set_level_compaction_dynamic_level_bytes(o, 0);
	rocksdb_options_set_max_manifest_file_size(o, MANIFEST_BYTES);
	/*
	 * Debian builds RocksDB with assertions. If a write to its info log
	 * fails on a full disk, the next one aborts the process. So log only
	 * the headers at open; errors still reach us as return values.
	 */
	rocksdb_options_set_info_log_level(o, INFO_LOG_HEADERS);
	rocksdb_options_set_keep_log_file_num(o, INFO_LOG_FILES);
	rocksdb_options_set_stats_dump_period_sec(o, 0);
	rocksdb_options_set_stats_persist_period_sec(o, 0);
	rocksdb_options_set_max_file_opening_threads(o, 1);
	rocksdb_options_set_skip_stats_update_on_db_open(o, 1);
	rocksdb_options_set_avoid_unnecessary_blocking_io(o, 1);
	rocksdb_options_set_compression(o, rocksdb_lz4_compression);
	rocksdb_options_set_bytes_per_sync(o, SYNC_BYTES);
	if (db->mode == DB_VERIFY) {
		/* Do not seek past overwritten records. */
		rocksdb_options_set_max_sequential_skip_in_iterations(
			o, UINT64_MAX);
	}
}

/*
 * Each shard of the cache gets an equal part of the capacity. RocksDB's default
 * part, 512 KiB, cannot hold the filter of a table of directory entries, which
 * every lookup would then read from the disk again.
 */
static rocksdb_cache_t *new_block_cache(size_t bytes)
{
	rocksdb_lru_cache_options_t *options =
		rocksdb_lru_cache_options_create();
	rocksdb_cache_t *cache;

	rocksdb_lru_cache_options_set_capacity(options, bytes);
	rocksdb_lru_cache_options_set_num_shard_bits(options, CACHE_SHARD_BITS);
	cache = rocksdb_cache_create_lru_opts(options);
	rocksdb_lru_cache_options_destroy(options);
	return cache;
}

static void set_table_options(struct db *db, const struct db_config *config)
{
	rocksdb_block_based_table_options_t *t =
		rocksdb_block_based_options_create();

	db->table_options = t;
	db->cache = new_block_cache(config->cache_bytes);
	db_table_pin_format(t);
	rocksdb_block_based_options_set_block_cache(t, db->cache);
	rocksdb_block_based_options_set_cache_index_and_filter_blocks(t, 1);
	rocksdb_block_based_options_set_pin_l0_filter_and_index_blocks_in_cache(
		t, 1);
	rocksdb_block_based_options_set_filter_policy(
		t, rocksdb_filterpolicy_create_bloom_full(BLOOM_BITS));
	rocksdb_options_set_block_based_table_factory(db->options, t);
}

static char *open_rocksdb(struct db *db)
{
	const char *dir = db->clone != NULL ? db->clone : db->dir;
	char *message = NULL;
	rocksdb_t *opened = db->mode == DB_READ_WRITE
				    ? rocksdb_open(db->options, dir, &message)
				    : rocksdb_open_for_read_only(
					      db->options, dir, 0, &message);

	db->db = message == NULL ? opened : NULL;
	return message;
}

/* Converts the manifest, or that of a clone if the database is read-only. */
static int convert_manifest(struct db *db, struct err *err)
{
	const char *parent = secure_getenv("TMPDIR");
	char path[DB_DIR_MAX];
	int rv;

	if (db->mode == DB_READ_WRITE) {
		return db_manifest_convert(db->dir, err);
	}
	(void)snprintf(path, sizeof(path), "%s/huffleraft-%016" PRIx64,
		       parent == NULL || parent[0] == '\0' ? "/tmp" : parent,
		       random_id());
	db->clone = check_strdup(path);
	rv = db_clone(db->dir, db->clone, true, err);
	return rv == 0 ? db_manifest_convert(db->clone, err) : -EIO;
}

/* Matches only the start, because the path in the message may hold any text. */
static bool is_locked(const char *message)
{
	/* The lock is held by another process, or by this one. */
	return starts_with(message, "IO error: While lock file") ||
	       starts_with(message, "IO error: lock hold by");
}

static int open_failed(struct db *db, char *message, struct err *err)
{
	char path[DB_TABLE_PATH_MAX];
	int rv;

	if (strstr(message, "format_version") != NULL &&
	    db_table_find(db->dir, db_table_is_newer, path)) {
		err_set(err, ERR_EXIT_MISMATCH,
			"%s: its table format needs a newer version of RocksDB; "
			"start the node once with a huffleraft built on "
			"Debian 13 or later, which converts the tables",
			path);
		rv = -EOPNOTSUPP;
	} else if (strstr(message, "Column families not opened") != NULL) {
		err_set(err, ERR_EXIT_MISMATCH,
			"%s: written by another version: %s", db->dir, message);
		rv = -EOPNOTSUPP;
	} else if (is_locked(message)) {
		err_set(err, ERR_EXIT_IN_USE, "%s: in use: %s", db->dir,
			message);
		rv = -EBUSY;
	} else {
		rv = convert_error(db, message, err);
		/* RocksDB does not name a truncated table. */
		if (rv == -EBADMSG && err != NULL &&
		    strstr(err->text, ".sst") == NULL &&
		    db_table_find(db->dir, db_table_is_truncated, path)) {
			err_set(err, ERR_EXIT_CORRUPT,
				"%s: corrupt: the table is truncated", path);
		}
		return rv;
	}
	rocksdb_free(message);
	return rv;
}

static int open_files(struct db *db, struct err *err)
{
	char *message = open_rocksdb(db);
	int rv;

	/* RocksDB may have been built without LZ4. */
	if (message != NULL && strstr(message, "not linked") != NULL) {
		rocksdb_free(message);
		rocksdb_options_set_compression(db->options,
						rocksdb_no_compression);
		message = open_rocksdb(db);
	}
	if (message != NULL && strstr(message, "new-file4 entry") != NULL) {
		rocksdb_free(message);
		rv = convert_manifest(db, err);
		if (rv != 0) {
			return rv;
		}
		message = open_rocksdb(db);
	}
	if (message == NULL) {
		message = db_table_check_readable(db);
	}
	return message == NULL ? 0 : open_failed(db, message, err);
}

static rocksdb_readoptions_t *new_readoptions(const struct db *db)
{
	rocksdb_readoptions_t *options = rocksdb_readoptions_create();

	rocksdb_readoptions_set_verify_checksums(options, 1);
	if (db->mode == DB_VERIFY) {
		rocksdb_readoptions_set_fill_cache(options, 0);
		rocksdb_readoptions_set_readahead_size(options,
						       READ_AHEAD_BYTES);
		/* Also read the blocks that a range deletion covers. */
		rocksdb_readoptions_set_ignore_range_deletions(options, 1);
	}
	return options;
}

/*
 * Creates the directory with mode 0700, or restricts an existing one, because
 * RocksDB takes the modes of its files from the umask, which a library must not
 * change. Errors are ignored: RocksDB reports a failed mkdir itself, and a file
 * system may lack modes.
 */
static void make_private_directory(const char *dir)
{
	struct stat st;

	if (mkdir(dir, 0700) != 0 && stat(dir, &st) == 0 &&
	    (st.st_mode & 077) != 0) {
		(void)chmod(dir, st.st_mode & ALLPERMS & ~077U);
	}
}

/* Also returns true if a table cannot be read. */
static bool tables_have_ranges(const struct db *db)
{
	char *text = rocksdb_property_value(
		db->db, "rocksdb.aggregated-table-properties");
	const bool has_none =
		text != NULL && strstr(text, "# range deletions=0;") != NULL;

	rocksdb_free(text);
	return !has_none;
}

int db_open(struct db **out, const struct db_config *config, struct err *err)
{
	struct db *db;
	int rv;

	if (strlen(config->dir) > DB_DIR_MAX) {
		return FAIL_WITH(-ENAMETOOLONG, err, ERR_EXIT_USAGE,
				 "%s: path too long", config->dir);
	}
	db = check_calloc(1, sizeof(*db));
	db->dir = check_strdup(config->dir);
	db->mode = config->mode;
	db->rangeless = config->rangeless;
	db->logger = config->logger != NULL ? *config->logger
					    : (struct logger){.fd = -1};
	record_cache_init(&db->records,
			  config->cache_bytes / RECORD_CACHE_DIVISOR,
			  config->rarely_read);
	db->options = rocksdb_options_create();
	db->newest = new_readoptions(db);
	db->no_wal = rocksdb_writeoptions_create();
	rocksdb_writeoptions_disable_WAL(db->no_wal, 1);
	set_options(db, config);
	set_table_options(db, config);
	if (config->mode == DB_READ_WRITE) {
		make_private_directory(db->dir);
	}
	rv = check_current(db, err);
	if (rv == 0) {
		rv = open_files(db, err);
	}
	if (rv != 0) {
		db_close(db);
		return rv;
	}
	if (config->mode == DB_READ_WRITE) {
		db->dir_id = file_id_of(db->dir);
		tune_memtable(db, config->buffer_bytes);
	}
	if (config->rewrite_tables) {
		db_table_rewrite(db);
	}
	if (SCANS_DROP_ERRORS && tables_have_ranges(db)) {
		db->ranged = UINT32_MAX;
	}
	*out = db;
	return 0;
}

/* Returns an integer property, or 0 if RocksDB does not provide it. */
static uint64_t property(struct db *db, const char *name)
{
	uint64_t value = 0;

	(void)rocksdb_property_int(db->db, name, &value);
	return value;
}

static bool has_unflushed(struct db *db)
{
	return property(db, "rocksdb.num-entries-active-mem-table") > 0 ||
	       property(db, "rocksdb.num-entries-imm-mem-tables") > 0;
}

static bool flush_would_fit(struct db *db)
{
	uint64_t bytes;

	return disk_free_bytes(db->dir, &bytes) != 0 ||
	       bytes >= db_unflushed_bytes(db) + FLUSH_RETRY_BYTES;
}

/*
 * RocksDB's own flush at a close is unreliable after it has run out of space;
 * see db_flush(). If the flush would fit by now, this retries it while RocksDB
 * recovers.
 */
static void flush_before_close(struct db *db)
{
	const struct timespec pause = {
		.tv_sec = RECOVERY_POLL_MS / 1000,
		.tv_nsec = RECOVERY_POLL_MS % 1000 * 1000000L,
	};
	int polls = RECOVERY_MS / RECOVERY_POLL_MS;
	struct err err;
	int rv;

	while ((rv = db_flush(db, &err)) == -ENOSPC && polls-- > 0 &&
	       flush_would_fit(db)) {
		(void)nanosleep(&pause, NULL);
	}
	if (rv != 0) {
		logger_event(
			&db->logger, LOGGER_WARNING, "flush-failed",
			"reason=\"%s\" effect=\"the newest changes are only in the log until the next start\"",
			strerror(-rv));
	}
}

/*
 * Stops a database whose directory was replaced, but leaves it open. A close
 * would delete the tables that it does not know, and RocksDB 9 may also write a
 * new manifest.
 */
static void abandon(struct db *db)
{
	static struct db *_Atomic abandoned; /* Reachable for leak checkers. */
	char *message = NULL;

	rocksdb_disable_file_deletions(db->db, &message);
	rocksdb_free(message);
	rocksdb_cancel_all_background_work(db->db, 1);
	db->next_abandoned = atomic_exchange(&abandoned, db);
}

void db_close(struct db *db)
{
	if (db == NULL) {
		return;
	}
	if (file_is_replaced(db->dir, db->dir_id)) {
		abandon(db);
		return;
	}
	if (db->db != NULL) {
		if (db->mode == DB_READ_WRITE && has_unflushed(db)) {
			flush_before_close(db);
		}
		rocksdb_close(db->db);
	}
	if (db->clone != NULL) {
		(void)db_remove(db->clone);
	}
	rocksdb_writeoptions_destroy(db->no_wal);
	rocksdb_readoptions_destroy(db->newest);
	rocksdb_options_destroy(db->options);
	rocksdb_block_based_options_destroy(db->table_options);
	rocksdb_cache_destroy(db->cache);
	record_cache_fini(&db->records);
	free(db->clone);
	free(db->dir);
	free(db);
}

static int remove_dir(const char *path)
{
	DIR *dir = opendir(path);
	const struct dirent *entry;
	int rv = 0;

	if (dir == NULL) {
		return errno == ENOENT ? 0 : -errno;
	}
	while (rv == 0 && (entry = readdir(dir)) != NULL) {
		if (strcmp(entry->d_name, ".") != 0 &&
		    strcmp(entry->d_name, "..") != 0 &&
		    unlinkat(dirfd(dir), entry->d_name, 0) != 0) {
			rv = -errno;
		}
	}
	(void)closedir(dir);
	if (rv == 0 && rmdir(path) != 0) {
		rv = -errno;
	}
	return rv;
}

int db_remove(const char *dir)
{
	char staging[DB_DIR_MAX + 8];
	int rv = remove_dir(dir);

	/* RocksDB builds a checkpoint under this name, then renames it. */
	(void)snprintf(staging, sizeof(staging), "%s.tmp", dir);
	return rv != 0 ? rv : remove_dir(staging);
}

/* ---- Reading --------------------------------------------------------- */

/* By default, RocksDB counts every key comparison. The level is per thread. */
static void disable_perf_counters(void)
{
	rocksdb_set_perf_level(rocksdb_disable);
}

struct db_snapshot *db_snapshot_open(struct db *db)
{
	struct db_snapshot *snapshot = check_malloc(sizeof(*snapshot));

	snapshot->cache_version = record_cache_version(&db->records);
	snapshot->snapshot = rocksdb_create_snapshot(db->db);
	snapshot->options = new_readoptions(db);
	rocksdb_readoptions_set_snapshot(snapshot->options, snapshot->snapshot);
	return snapshot;
}

void db_snapshot_close(struct db *db, struct db_snapshot *snapshot)
{
	rocksdb_readoptions_destroy(snapshot->options);
	rocksdb_release_snapshot(db->db, snapshot->snapshot);
	free(snapshot);
}

/* NOLINTNEXTLINE(readability-function-size) */
int db_get(struct db *db, const struct db_snapshot *at, const void *key,
	   size_t key_len, struct db_value *out, struct err *err)
{
	const uint64_t version = at == NULL ? record_cache_version(&db->records)
					    : at->cache_version;
	rocksdb_pinnableslice_t *slice;
	char *message = NULL;
	int rv = record_cache_get(&db->records, version, key, key_len, out);

	if (rv != -EAGAIN) {
		return rv;
	}
	disable_perf_counters();
	slice = rocksdb_get_pinned(db->db,
				   at == NULL ? db->newest : at->options, key,
				   key_len, &message);
	if (message != NULL) {
		return convert_error(db, message, err);
	}
	if (slice == NULL) {
		record_cache_add(&db->records, version, key, key_len, NULL);
		return -ENOENT;
	}
	*out = (struct db_value){.pin = slice};
	out->bytes =
		(const uint8_t *)rocksdb_pinnableslice_value(slice, &out->len);
	record_cache_add(&db->records, version, key, key_len, out);
	return 0;
}

void db_value_free(struct db_value *value)
{
	if (value->pin != NULL) {
		rocksdb_pinnableslice_destroy(value->pin);
	}
	free(value->copy);
}

/* Computes the first key after all keys with the prefix, if there is one. */
static bool prefix_upper_bound(uint8_t *end, const void *prefix, size_t *len)
{
	memcpy(end, prefix, *len);
	while (*len > 0 && end[*len - 1] == UINT8_MAX) {
		(*len)--;
	}
	if (*len > 0) {
		end[*len - 1]++;
	}
	return *len > 0;
}

static uint32_t rangeless_bit(unsigned first)
{
	return first < UINT32_WIDTH ? 1U << first : 0;
}

static bool may_need_lookups(const struct db *db, const uint8_t *prefix,
			     size_t len)
{
	return SCANS_DROP_ERRORS && db->mode != DB_VERIFY &&
	       (len == 0 || (db->rangeless & rangeless_bit(prefix[0])) == 0);
}

/* Returns true if an open snapshot can have a range deletion at the prefix. */
static bool may_have_ranges(const struct db *db, const uint8_t *prefix,
			    size_t len)
{
	const uint32_t bit = len > 0 ? rangeless_bit(prefix[0]) : 0;

	return bit == 0 || (atomic_load(&db->ranged) & bit) != 0;
}

/* RocksDB's iterator copies the options, which then serve the lookups. */
static void create_iterator(struct db_iter *iter)
{
	if (SCANS_DROP_ERRORS) {
		rocksdb_readoptions_set_ignore_range_deletions(iter->options,
							       1);
	}
	iter->it = rocksdb_create_iterator(iter->db->db, iter->options);
	if (iter->looks_up_keys) {
		rocksdb_readoptions_set_ignore_range_deletions(iter->options,
							       0);
	}
}

/* Consumes `options`. */
static struct db_iter *open_iter(struct db *db, rocksdb_readoptions_t *options,
				 const struct db_snapshot *at,
				 const void *prefix, size_t prefix_len)
{
	struct db_iter *iter = check_calloc(1, sizeof(*iter) + 2 * prefix_len);

	iter->db = db;
	if (may_need_lookups(db, prefix, prefix_len)) {
		if (at == NULL) {
			at = iter->own_snapshot = db_snapshot_open(db);
		}
		iter->looks_up_keys = may_have_ranges(db, prefix, prefix_len);
	}
	iter->cache_version = at == NULL ? record_cache_version(&db->records)
					 : at->cache_version;
	iter->options = options;
	iter->prefix_len = iter->end_len = prefix_len;
	iter->end = iter->prefix + prefix_len;
	if (prefix_len > 0) {
		memcpy(iter->prefix, prefix, prefix_len);
		if (prefix_upper_bound(iter->end, prefix, &iter->end_len)) {
			rocksdb_readoptions_set_iterate_upper_bound(
				iter->options, (const char *)iter->end,
				iter->end_len);
		}
	}
	if (at != NULL) {
		rocksdb_readoptions_set_snapshot(iter->options, at->snapshot);
		iter->has_snapshot = true;
	}
	disable_perf_counters();
	create_iterator(iter);
	return iter;
}

struct db_iter *db_iter_open(struct db *db, const struct db_snapshot *at,
			     const void *prefix, size_t prefix_len)
{
	return open_iter(db, new_readoptions(db), at, prefix, prefix_len);
}

struct db_iter *db_iter_open_uncached(struct db *db,
				      const struct db_snapshot *at,
				      const void *prefix, size_t prefix_len)
{
	rocksdb_readoptions_t *options = new_readoptions(db);

	rocksdb_readoptions_set_fill_cache(options, 0);
	return open_iter(db, options, at, prefix, prefix_len);
}

void db_iter_close(struct db_iter *iter)
{
	if (iter == NULL) {
		return;
	}
	rocksdb_iter_destroy(iter->it);
	rocksdb_readoptions_destroy(iter->options);
	if (iter->own_snapshot != NULL) {
		db_snapshot_close(iter->db, iter->own_snapshot);
	}
	free(iter);
}

/* Offers the cache the range from range->from up to where the seek ended. */
static void note_empty_range(struct db_iter *iter, struct empty_range *range)
{
	const void *end = iter->end;
	size_t len = iter->end_len;
	char *message = NULL;

	if (rocksdb_iter_valid(iter->it)) {
		end = rocksdb_iter_key(iter->it, &len);
	}
	rocksdb_iter_get_error(iter->it, &message);
	if (message == NULL && key_bound_set(&range->to, end, len)) {
		record_cache_add_range(&iter->db->records, range);
	}
	rocksdb_free(message);
}

void db_iter_seek(struct db_iter *iter, const void *key, size_t key_len)
{
	struct empty_range range = {.since = iter->cache_version};
	const bool fits = key_bound_set(&range.from, key, key_len);
	const uint64_t start_us = histogram_clock_us();

	if (fits &&
	    record_cache_get_range(&iter->db->records, range.since, &range)) {
		key = range.to.bytes;
		key_len = range.to.len;
	}
	rocksdb_iter_seek(iter->it, key, key_len);
	if (fits && histogram_clock_us() - start_us >= SLOW_SEEK_US) {
		note_empty_range(iter, &range);
	}
	iter->positioned = true;
	iter->on_record = false;
}

/*
 * Replaces the iterator with a new one at the same key, because an iterator
 * pins the memtables and tables that existed when it was created. In a
 * snapshot, the new one sees the same records.
 */
static void renew(struct db_iter *iter)
{
	rocksdb_iterator_t *old = iter->it;
	size_t len;
	const char *key = rocksdb_iter_key(old, &len);

	create_iterator(iter);
	rocksdb_iter_seek(iter->it, key, len);
	rocksdb_iter_destroy(old);
}

static int step(struct db_iter *iter, struct db_record *out, struct err *err)
{
	char *message = NULL;

	/* Seek only now, not on opening: a seek may skip many tombstones. */
	if (!iter->positioned) {
		db_iter_seek(iter, iter->prefix, iter->prefix_len);
	} else if (iter->on_record) {
		rocksdb_iter_next(iter->it);
	}
	if (iter->has_snapshot && ++iter->records % RENEWAL_RECORDS == 0 &&
	    rocksdb_iter_valid(iter->it)) {
		renew(iter);
	}
	iter->on_record = rocksdb_iter_valid(iter->it);
	if (!iter->on_record) {
		rocksdb_iter_get_error(iter->it, &message);
		return convert_error(iter->db, message, err);
	}
	out->key = (const uint8_t *)rocksdb_iter_key(iter->it, &out->key_len);
	out->value = (const uint8_t *)rocksdb_iter_value(iter->it, &out->len);
	return 1;
}

/* Returns 1 if the record exists, 0 if its range is deleted, or an error. */
static int look_up(const struct db_iter *iter, const struct db_record *record,
		   struct err *err)
{
	char *message = NULL;
	rocksdb_pinnableslice_t *slice = rocksdb_get_pinned(
		iter->db->db, iter->options, (const char *)record->key,
		record->key_len, &message);

	if (slice == NULL) {
		return convert_error(iter->db, message, err);
	}
	rocksdb_pinnableslice_destroy(slice);
	return 1;
}

int db_iter_next(struct db_iter *iter, struct db_record *out, struct err *err)
{
	int rv;

	while ((rv = step(iter, out, err)) > 0 && iter->looks_up_keys) {
		rv = look_up(iter, out, err);
		if (rv != 0) {
			break;
		}
	}
	return rv;
}

/* ---- Writing --------------------------------------------------------- */

struct db_batch *db_batch_new(void)
{
	struct db_batch *batch = check_calloc(1, sizeof(*batch));

	batch->batch = rocksdb_writebatch_create();
	return batch;
}

void db_batch_free(struct db_batch *batch)
{
	rocksdb_writebatch_destroy(batch->batch);
	free(batch);
}

void db_batch_put(struct db_batch *batch, const void *key, size_t key_len,
		  const void *value, size_t len)
{
	rocksdb_writebatch_put(batch->batch, key, key_len, value, len);
}

void db_batch_delete(struct db_batch *batch, const void *key, size_t key_len)
{
	rocksdb_writebatch_delete(batch->batch, key, key_len);
}

/*
 * Also deletes the first key on its own, because RocksDB 7.8 splits the output
 * of a compaction only at single keys. Without one at its start, a range would
 * share a table with distant keys. Freeing it would then need the space for a
 * copy of all live data between them.
 */
void db_batch_delete_range(struct db_batch *batch, const void *first,
			   const void *end, size_t key_len)
{
	const unsigned after = *(const uint8_t *)end + (key_len > 1 ? 1U : 0U);

	for (unsigned byte = *(const uint8_t *)first; byte < after; byte++) {
		batch->range_bits |= rangeless_bit(byte);
	}
	rocksdb_writebatch_delete_range(batch->batch, first, key_len, end,
					key_len);
	rocksdb_writebatch_delete(batch->batch, first, key_len);
	batch->has_range = true;
}

int db_write(struct db *db, const struct db_batch *batch, struct err *err)
{
	rocksdb_writebatch_t *changes = batch->has_range ? NULL : batch->batch;
	char *message = NULL;

	CHECK((batch->range_bits & db->rangeless) == 0);
	(void)atomic_fetch_or(&db->ranged, batch->range_bits);
	disable_perf_counters();
	record_cache_begin_write(&db->records, changes);
	rocksdb_write(db->db, db->no_wal, batch->batch, &message);
	record_cache_end_write(&db->records, message == NULL ? changes : NULL);
	return convert_error(db, message, err);
}

/* ---- Disk ------------------------------------------------------------ */

uint64_t db_unflushed_bytes(struct db *db)
{
	return property(db, "rocksdb.cur-size-all-mem-tables");
}

/*
 * Once RocksDB 7.8 has recovered from a full disk, its flushes report success
 * without waiting: ErrorHandler::ClearBGError() leaves it marked as stopped.
 * With only two memtables, a second flush cannot begin until the first has
 * ended.
 */
int db_flush(struct db *db, struct err *err)
{
	rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
	char *message = NULL;

	rocksdb_flush(db->db, options, &message);
	if (message == NULL &&
	    property(db, "rocksdb.num-immutable-mem-table") > 0) {
		rocksdb_flush(db->db, options, &message);
	}
	rocksdb_flushoptions_destroy(options);
	return convert_error(db, message, err);
}

int db_checkpoint(struct db *db, const char *dir, struct err *err)
{
	char *message = NULL;
	rocksdb_checkpoint_t *checkpoint;
	/* Flush first, because the checkpoint's own flush may not wait. */
	int rv = db_flush(db, err);

	if (rv != 0) {
		return rv;
	}
	checkpoint = rocksdb_checkpoint_object_create(db->db, &message);
	if (message == NULL) {
		rocksdb_checkpoint_create(checkpoint, dir, 0, &message);
		rocksdb_checkpoint_object_destroy(checkpoint);
	}
	/* The receiver may run a release that cannot convert the manifest. */
	return message == NULL ? db_manifest_convert(dir, err)
			       : convert_error(db, message, err);
}

uint64_t db_disk_bytes(struct db *db)
{
	return property(db, "rocksdb.total-sst-files-size");
}

uint64_t db_disk_bytes_of(struct db *db, uint8_t first)
{
	const uint8_t after = first + 1;
	const char *start = (const char *)&first;
	const char *end = (const char *)&after;
	const size_t len = 1;
	uint64_t bytes = 0;
	char *message = NULL;

	CHECK(first < UINT8_MAX);
	rocksdb_approximate_sizes(db->db, 1, &start, &len, &end, &len, &bytes,
				  &message);
	rocksdb_free(message); /* The next read will report the error. */
	return bytes;
}

uint64_t db_sequence(struct db *db)
{
	return rocksdb_get_latest_sequence_number(db->db);
}

bool db_has_snapshot_before(struct db *db, uint64_t sequence)
{
	uint64_t oldest = property(db, "rocksdb.oldest-snapshot-sequence");

	return oldest != 0 && oldest < sequence;
}

/* ---- Compaction ------------------------------------------------------ */

/* The C API reports neither which job failed nor why. */
uint64_t db_log_failures(struct db *db)
{
	uint64_t logged = atomic_load(&db->failures_logged);
	uint64_t failures = property(db, "rocksdb.background-errors");
	uint64_t free_bytes = 0;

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
 * Runs a tiny compaction, so that RocksDB accepts compactions again.
 *
 * After a compaction runs out of space, RocksDB refuses any whose input would
 * not fit twice, even if it would write nothing. It recovers only when a check,
 * run every 5 s, finds that the input of the last started compaction would fit.
 * On a full disk that never happens, and the C API cannot reset the state.
 *
 * The input here is one file that holds the deletion of a key after all others.
 * If a concurrent write lands in that file, all level-0 files are compacted
 * with it or the attempt fails. The next attempt uses a higher key.
 */
static void run_tiny_compaction(struct db *db)
{
	uint8_t bytes[1 + sizeof(uint64_t)] = {UINT8_MAX};
	const char *key = (const char *)bytes;
	char *message = NULL;
	struct err err;

	if (db_flush(db, &err) != 0) {
		log_error(db, err.text);
		return; /* RocksDB recovers when the flush succeeds. */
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
		run_tiny_compaction(db);
		db->recovered_ms = clock_ms() + RECOVERY_MS;
	}
	return clock_ms() >= db->recovered_ms;
}

struct table_end {
	const char *key;
	size_t len;
};

static int compare_ends(const void *one, const void *other)
{
	const struct table_end *a = one;
	const struct table_end *b = other;
	const int order = memcmp(a->key, b->key, MIN(a->len, b->len));

	return order != 0 ? order : (int)a->len - (int)b->len;
}

/*
 * Compacts the keys that begin with `first`, from each table's end to the next.
 * Given a wider range, RocksDB would merge two distant tables into the level
 * below in one step, which needs the space for a copy of all data between them.
 */
static void compact_in_steps(struct db *db, rocksdb_compactoptions_t *options,
			     char first)
{
	const rocksdb_livefiles_t *files = rocksdb_livefiles(db->db);
	const int count = rocksdb_livefiles_count(files);
	struct table_end *ends = check_calloc((size_t)count + 1, sizeof(*ends));
	const char after = (char)(first + 1);
	struct table_end from = {&first, 1};
	size_t n = 0;

	for (int i = 0; i < count; i++) {
		ends[n].key =
			rocksdb_livefiles_largestkey(files, i, &ends[n].len);
		n += ends[n].key[0] == first;
	}
	ends[n++] = (struct table_end){&after, 1};
	qsort(ends, n, sizeof(*ends), compare_ends);
	for (size_t i = 0; i < n && db_log_failures(db) == db->failures; i++) {
		if (compare_ends(&from, &ends[i]) <= 0) {
			rocksdb_compact_range_opt(db->db, options, from.key,
						  from.len, ends[i].key,
						  ends[i].len);
		}
		/*
		 * RocksDB keeps a key in a std::string, so a zero byte follows
		 * it. Including that byte gives the next possible key.
		 */
		from = (struct table_end){ends[i].key, ends[i].len + 1};
	}
	free(ends);
	rocksdb_livefiles_destroy(files);
}

/*
 * RocksDB ignores range deletions when it chooses what to compact, and compacts
 * nothing while there are no writes. Without a manual compaction, space would
 * be released only after many writes, and on a full disk never.
 */
bool db_compact(struct db *db, uint8_t first, enum db_compact what)
{
	rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();

	CHECK(first < UINT8_MAX);
	/*
	 * An exclusive compaction would wait for automatic ones, and block
	 * them.
	 */
	rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0);
	if (what == DB_COMPACT_ALL) {
		rocksdb_compactoptions_set_bottommost_level_compaction(
			options, BOTTOM_FORCE_OPTIMIZED);
	}
	compact_in_steps(db, options, (char)first);
	rocksdb_compactoptions_destroy(options);
	return db_log_failures(db) == db->failures;
}

void db_compact_stop(struct db *db)
{
	rocksdb_disable_manual_compaction(db->db);
}

void db_set_auto_compaction(struct db *db, enum db_auto_compaction how)
{
	const size_t files =
		how == DB_AUTO_LENIENT ? DB_LENIENT_FILES : DB_STRICT_FILES;
	const struct db_setting all[] = {
		{"disable_auto_compactions", how == DB_AUTO_OFF},
		{"level0_slowdown_writes_trigger", files},
		{"level0_stop_writes_trigger", files + STOP_FILES},
	};

	change_options(db, all, ARRAY_SIZE(all));
}

struct db_backlog db_backlog(struct db *db)
{
	const rocksdb_livefiles_t *files = rocksdb_livefiles(db->db);
	int count = rocksdb_livefiles_count(files);
	struct db_backlog backlog = {0};

	/* Runs before each flush, so log failed automatic compactions here. */
	(void)db_log_failures(db);
	/*
	 * Count level 0 and level 1, which it overlaps. Compactions of deeper
	 * levels are smaller, bounded by COMPACTION_BYTES.
	 */
	for (int i = 0; i < count; i++) {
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
