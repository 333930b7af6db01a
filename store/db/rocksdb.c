/*
 * The database is RocksDB's, with one column family and without its log. One
 * family, because the C API flushes one at a time: with several, a crash could
 * leave each of them as of another moment.
 *
 * Failure modes: what RocksDB says is translated here, once. After a flush that
 * found no room it refuses all writes; every 5 s it tries that flush again.
 * It never recovers from EDQUOT, which is therefore -EIO and not -ENOSPC.
 *
 * Thread: any. RocksDB starts threads of its own when it is opened.
 */
#include <dirent.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <rocksdb/c.h>

#include "store/base/check.h"
#include "store/db/db_i.h"

enum {
	BLOOM_BITS = 10,
	TABLE_BYTES = 16 * 1024 * 1024,
	/* What is new is merged with all of the first level. */
	LEVEL_BYTES = 16 * 1024 * 1024,
	/* So small that a compaction finds room on a nearly full disk. */
	COMPACTION_BYTES = 64 * 1024 * 1024,
	/* Of a new table; else the disk is busy with all of it at its end. */
	SYNC_BYTES = 1024 * 1024,
	BACKGROUND_JOBS = 2,
	OPEN_FILES_MAX = 256,
	INFO_LOG_HEADERS = 5,
	INFO_LOG_FILES = 2,
	MANIFEST_BYTES = 4 * 1024 * 1024,
	READ_AHEAD_BYTES = 2 * 1024 * 1024,
	/* With less free space it does not try a flush again. */
	ROOM_BYTES = 1024 * 1024,
	SETTINGS_MAX = 3,
};

struct db_snapshot {
	const rocksdb_snapshot_t *snapshot;
	rocksdb_readoptions_t *options;
};

struct db_iter {
	struct db *db;
	rocksdb_readoptions_t *options;
	rocksdb_iterator_t *it;
	bool on_record; /* The one that was told last. */
	size_t prefix_len;
	uint8_t *end;     /* After all keys with the prefix; */
	uint8_t prefix[]; /* RocksDB borrows both. */
};

struct db_batch {
	rocksdb_writebatch_t *batch;
};

/* ---- What RocksDB says ---------------------------------------------- */

static int translate(const char *message)
{
	if (strncmp(message, "Corruption", 10) == 0 ||
	    strstr(message, "No such file or directory") != NULL) {
		return -EBADMSG; /* A file that is gone is damage, too. */
	}
	if (strstr(message, "No space left on device") != NULL) {
		return -ENOSPC;
	}
	return -EIO;
}

/*
 * The file to look at. RocksDB tries the name that LevelDB gave its tables
 * last, and names that; and it names the manifest that does not exist, not the
 * file that says so.
 */
static void name_file(const char *message, char *out, size_t size)
{
	char *ending;

	(void)snprintf(out, size, "%s%s", message,
		       strstr(message, "No such file") != NULL &&
				       strstr(message, "/MANIFEST-") != NULL &&
				       strstr(message, ".ldb") == NULL
			       ? ", which CURRENT names"
			       : "");
	ending = strstr(out, ".ldb");
	if (ending != NULL) {
		ending[1] = 's';
		ending[2] = 's';
		ending[3] = 't';
	}
}

/* Frees the message; NULL is 0. */
static int result(const struct db *db, char *message, struct err *err)
{
	char text[ERR_TEXT_MAX];
	int rv;

	if (message == NULL) {
		return 0;
	}
	rv = translate(message);
	name_file(message, text, sizeof(text));
	err_set(err, rv == -EBADMSG ? ERR_EXIT_CORRUPT : ERR_EXIT_FAILURE,
		"%s: %s", db->dir, text);
	rocksdb_free(message);
	return rv;
}

/* ---- Opening -------------------------------------------------------- */

/*
 * RocksDB makes a new database where CURRENT is missing, over the files of an
 * old one: those must not be there then. A manifest alone is what a crash
 * leaves of a database that was being made; nothing was ever flushed to it.
 */
static int check_current(const struct db *db, struct err *err)
{
	DIR *dir = opendir(db->dir);
	const struct dirent *entry;
	bool current = false;
	bool others = false;

	if (dir == NULL) {
		if (errno == ENOENT && db->use == DB_CHANGE) {
			return 0;
		}
		err_set(err,
			errno == ENOENT ? ERR_EXIT_CORRUPT : ERR_EXIT_FAILURE,
			"%s: %s", db->dir, strerror(errno));
		return errno == ENOENT ? -EBADMSG : -EIO;
	}
	while ((entry = readdir(dir)) != NULL) {
		size_t len = strlen(entry->d_name);

		current = current || strcmp(entry->d_name, "CURRENT") == 0;
		others = others || (len > 4 && strcmp(entry->d_name + len - 4,
						      ".sst") == 0);
	}
	(void)closedir(dir);
	if (others && !current) {
		err_set(err, ERR_EXIT_CORRUPT,
			"%s/CURRENT: missing, but there are other files of a "
			"database",
			db->dir);
		return -EBADMSG;
	}
	return 0;
}

void db_change_options(struct db *db, const struct db_setting *all, int n)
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

static void set_options(struct db *db, const struct db_config *config)
{
	const size_t room = ROOM_BYTES;
	rocksdb_options_t *o = db->options;

	rocksdb_options_set_create_if_missing(o, 1);
	rocksdb_options_set_paranoid_checks(o, 1);
	rocksdb_options_set_db_write_buffer_size(o, config->buffer_bytes);
	/*
	 * Not as large as it is to be: RocksDB takes what this is while it
	 * opens for what must be free before it tries a failed flush again,
	 * however little there is to flush. See db_open().
	 */
	rocksdb_options_set_write_buffer_size(
		o, config->buffer_bytes < room ? config->buffer_bytes : room);
	rocksdb_options_set_max_open_files(o, OPEN_FILES_MAX);
	rocksdb_options_set_max_background_jobs(o, BACKGROUND_JOBS);
	rocksdb_options_set_disable_auto_compactions(o, 1);
	rocksdb_options_set_target_file_size_base(o, TABLE_BYTES);
	rocksdb_options_set_max_bytes_for_level_base(o, LEVEL_BYTES);
	rocksdb_options_set_max_compaction_bytes(o, COMPACTION_BYTES);
	/* As RocksDB 7 has it: db_backlog() counts on it. */
	rocksdb_options_set_level_compaction_dynamic_level_bytes(o, 0);
	rocksdb_options_set_max_manifest_file_size(o, MANIFEST_BYTES);
	/*
	 * Debian's build has asserts on: the next line of RocksDB's own log
	 * after one that a full disk refused aborts the process. So it gets no
	 * lines once it is open; errors come to us as results.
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
	if (db->use == DB_VERIFY) {
		/* Else it leaps over records that newer ones replace. */
		rocksdb_options_set_max_sequential_skip_in_iterations(
			o, UINT64_MAX);
	}
}

static void set_table_options(struct db *db, const struct db_config *config)
{
	rocksdb_block_based_table_options_t *t =
		rocksdb_block_based_options_create();

	db->table_options = t;
	db->cache = rocksdb_cache_create_lru(config->cache_bytes);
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
	char *message = NULL;
	rocksdb_t *opened =
		db->use == DB_CHANGE
			? rocksdb_open(db->options, db->dir, &message)
			: rocksdb_open_for_read_only(db->options, db->dir, 0,
						     &message);

	db->db = message == NULL ? opened : NULL;
	return message;
}

/* From its beginning: the path that follows may hold any word. */
static bool is_locked(const char *message)
{
	static const char *const all[] = {
		"IO error: While lock file", /* By another process; */
		"IO error: lock hold by",    /* by this one. */
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(all); i++) {
		if (strncmp(message, all[i], strlen(all[i])) == 0) {
			return true;
		}
	}
	return false;
}

static int open_failed(struct db *db, char *message, struct err *err)
{
	char path[DB_TABLE_PATH_MAX];
	enum err_exit why;
	int rv;

	if (strstr(message, "format_version") != NULL &&
	    db_table_find(db->dir, db_table_is_newer, path)) {
		err_set(err, ERR_EXIT_MISMATCH,
			"%s: its table format needs a newer version of RocksDB",
			path);
		rocksdb_free(message);
		return -EOPNOTSUPP;
	}
	if (strstr(message, "Column families not opened") != NULL) {
		why = ERR_EXIT_MISMATCH;
		rv = -EOPNOTSUPP;
	} else if (is_locked(message)) {
		why = ERR_EXIT_IN_USE;
		rv = -EBUSY;
	} else {
		rv = result(db, message, err);
		/* RocksDB does not name a truncated table. */
		if (rv == -EBADMSG && err != NULL &&
		    strstr(err->text, ".sst") == NULL &&
		    db_table_find(db->dir, db_table_is_truncated, path)) {
			err_set(err, ERR_EXIT_CORRUPT, "%s: damaged: cut",
				path);
		}
		return rv;
	}
	err_set(err, why, "%s: %s: %s", db->dir,
		rv == -EBUSY ? "in use" : "made by another version", message);
	rocksdb_free(message);
	return rv;
}

static rocksdb_readoptions_t *new_readoptions(const struct db *db)
{
	rocksdb_readoptions_t *options = rocksdb_readoptions_create();

	rocksdb_readoptions_set_verify_checksums(options, 1);
	if (db->use == DB_VERIFY) {
		rocksdb_readoptions_set_fill_cache(options, 0);
		rocksdb_readoptions_set_readahead_size(options,
						       READ_AHEAD_BYTES);
		/* Else it leaps over the blocks that one hides. */
		rocksdb_readoptions_set_ignore_range_deletions(options, 1);
	}
	return options;
}

int db_open(struct db **out, const struct db_config *config, struct err *err)
{
	struct db *db;
	char *message;
	int rv;

	if (strlen(config->dir) > DB_DIR_MAX) {
		err_set(err, ERR_EXIT_USAGE, "%s: path too long", config->dir);
		return -ENAMETOOLONG;
	}
	db = check_calloc(1, sizeof(*db));
	db->dir = check_strdup(config->dir);
	db->use = config->use;
	db->logger = config->logger != NULL ? *config->logger
					    : (struct logger){.fd = -1};
	db->options = rocksdb_options_create();
	db->newest = new_readoptions(db);
	db->no_wal = rocksdb_writeoptions_create();
	rocksdb_writeoptions_disable_WAL(db->no_wal, 1);
	set_options(db, config);
	set_table_options(db, config);
	rv = check_current(db, err);
	if (rv == 0) {
		message = open_rocksdb(db);
		if (message != NULL && strstr(message, "not linked") != NULL) {
			rocksdb_free(message);
			rocksdb_options_set_compression(db->options,
							rocksdb_no_compression);
			message = open_rocksdb(db);
		}
		if (message == NULL) {
			message = db_table_check_readable(db);
		}
		rv = message == NULL ? 0 : open_failed(db, message, err);
	}
	if (rv != 0) {
		db_close(db);
		return rv;
	}
	if (config->use == DB_CHANGE) {
		const struct db_setting buffer = {"write_buffer_size",
						  config->buffer_bytes};

		db_change_options(db, &buffer, 1);
	}
	if (config->rewrite_tables) {
		db_table_rewrite(db);
	}
	*out = db;
	return 0;
}

void db_close(struct db *db)
{
	if (db == NULL) {
		return;
	}
	if (db->db != NULL) {
		rocksdb_close(db->db);
	}
	rocksdb_writeoptions_destroy(db->no_wal);
	rocksdb_readoptions_destroy(db->newest);
	rocksdb_options_destroy(db->options);
	rocksdb_block_based_options_destroy(db->table_options);
	rocksdb_cache_destroy(db->cache);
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

	/* A checkpoint is made under this name and renamed. */
	(void)snprintf(staging, sizeof(staging), "%s.tmp", dir);
	return rv != 0 ? rv : remove_dir(staging);
}

/* ---- Reading --------------------------------------------------------- */

struct db_snapshot *db_snapshot_open(struct db *db)
{
	struct db_snapshot *snapshot = check_malloc(sizeof(*snapshot));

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

/* What a read needs, and what it gives. */
/* NOLINTNEXTLINE(readability-function-size) */
int db_get(struct db *db, const struct db_snapshot *at, const void *key,
	   size_t key_len, struct db_value *out, struct err *err)
{
	char *message = NULL;
	rocksdb_pinnableslice_t *slice = rocksdb_get_pinned(
		db->db, at == NULL ? db->newest : at->options, key, key_len,
		&message);

	if (slice == NULL) {
		return message == NULL ? -ENOENT : result(db, message, err);
	}
	out->pin = slice;
	out->bytes =
		(const uint8_t *)rocksdb_pinnableslice_value(slice, &out->len);
	return 0;
}

void db_value_free(struct db_value *value)
{
	rocksdb_pinnableslice_destroy(value->pin);
}

/* The first key after all that begin with the prefix. False: there is none. */
static bool make_end(uint8_t *end, const void *prefix, size_t *len)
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

struct db_iter *db_iter_open(struct db *db, const struct db_snapshot *at,
			     const void *prefix, size_t prefix_len)
{
	struct db_iter *iter = check_calloc(1, sizeof(*iter) + 2 * prefix_len);
	size_t end_len = prefix_len;

	iter->db = db;
	iter->options = new_readoptions(db);
	iter->prefix_len = prefix_len;
	iter->end = iter->prefix + prefix_len;
	if (prefix_len > 0) {
		memcpy(iter->prefix, prefix, prefix_len);
		if (make_end(iter->end, prefix, &end_len)) {
			rocksdb_readoptions_set_iterate_upper_bound(
				iter->options, (const char *)iter->end,
				end_len);
		}
	}
	if (at != NULL) {
		rocksdb_readoptions_set_snapshot(iter->options, at->snapshot);
	}
	iter->it = rocksdb_create_iterator(db->db, iter->options);
	db_iter_seek(iter, iter->prefix, prefix_len);
	return iter;
}

void db_iter_close(struct db_iter *iter)
{
	if (iter == NULL) {
		return;
	}
	rocksdb_iter_destroy(iter->it);
	rocksdb_readoptions_destroy(iter->options);
	free(iter);
}

void db_iter_seek(struct db_iter *iter, const void *key, size_t key_len)
{
	rocksdb_iter_seek(iter->it, key, key_len);
	iter->on_record = false;
}

int db_iter_next(struct db_iter *iter, struct db_record *out, struct err *err)
{
	char *message = NULL;

	if (iter->on_record) {
		rocksdb_iter_next(iter->it);
	}
	iter->on_record = rocksdb_iter_valid(iter->it);
	if (!iter->on_record) {
		rocksdb_iter_get_error(iter->it, &message);
		return result(iter->db, message, err);
	}
	out->key = (const uint8_t *)rocksdb_iter_key(iter->it, &out->key_len);
	out->value = (const uint8_t *)rocksdb_iter_value(iter->it, &out->len);
	return 1;
}

/* ---- Writing --------------------------------------------------------- */

struct db_batch *db_batch_new(void)
{
	struct db_batch *batch = check_malloc(sizeof(*batch));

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

void db_batch_delete_range(struct db_batch *batch, const void *first,
			   const void *end, size_t key_len)
{
	rocksdb_writebatch_delete_range(batch->batch, first, key_len, end,
					key_len);
}

int db_write(struct db *db, const struct db_batch *batch, struct err *err)
{
	char *message = NULL;

	rocksdb_write(db->db, db->no_wal, batch->batch, &message);
	return result(db, message, err);
}

/* ---- Disk ------------------------------------------------------------ */

uint64_t db_unflushed_bytes(struct db *db)
{
	uint64_t bytes = 0;

	(void)rocksdb_property_int(db->db, "rocksdb.cur-size-all-mem-tables",
				   &bytes); /* Else it stays 0. */
	return bytes;
}

int db_flush(struct db *db, struct err *err)
{
	rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
	char *message = NULL;

	rocksdb_flush(db->db, options, &message);
	rocksdb_flushoptions_destroy(options);
	return result(db, message, err);
}

int db_checkpoint(struct db *db, const char *dir, struct err *err)
{
	char *message = NULL;
	rocksdb_checkpoint_t *checkpoint =
		rocksdb_checkpoint_object_create(db->db, &message);

	if (message == NULL) {
		rocksdb_checkpoint_create(checkpoint, dir, 0, &message);
		rocksdb_checkpoint_object_destroy(checkpoint);
	}
	return result(db, message, err);
}

uint64_t db_disk_bytes(struct db *db)
{
	uint64_t bytes = 0;

	(void)rocksdb_property_int(db->db, "rocksdb.total-sst-files-size",
				   &bytes); /* Else it stays 0. */
	return bytes;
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
	rocksdb_free(message); /* Nobody acts on it: the next read will. */
	return bytes;
}

uint64_t db_sequence(struct db *db)
{
	return rocksdb_get_latest_sequence_number(db->db);
}

bool db_has_snapshot_before(struct db *db, uint64_t sequence)
{
	uint64_t oldest = 0;

	(void)rocksdb_property_int(db->db, "rocksdb.oldest-snapshot-sequence",
				   &oldest); /* 0: there is none. */
	return oldest != 0 && oldest < sequence;
}
