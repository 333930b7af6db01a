/*
 * Implements store/db/db.h as an ordered map in memory. Unlike RocksDB it has
 * no background threads, so the simulator can replay a run exactly.
 *
 *   records   an array sorted by key; each record has its versions, newest
 *             first, and old ones stay while a reader may need them
 *   files     the last flush: one table per first key byte, and CURRENT,
 *             which lists the tables and is renamed into place last
 *
 * Closing loses unflushed writes, like a crash.
 *
 * Thread: one.
 */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <xxhash.h>

#include "store/base/check.h"
#include "store/db/db.h"
#include "store/format/record.h"
#include "tests/lib/fakes/db_file.h"
#include "tests/lib/fakes/db_map.h"

enum { KINDS = 256, NAME_SIZE = 32 };

/* The value that a record has from one batch on. */
struct version {
	struct version *older;
	uint64_t batch;
	unsigned refs; /* One for the record, one per unfreed db_value. */
	bool deleted;
	size_t len;
	uint8_t value[];
};

struct record {
	struct version *newest;
	size_t key_len;
	uint8_t key[];
};

/* The records whose keys begin with the same byte. */
struct kind {
	uint64_t table; /* File number, or 0 if there is no table. */
	uint64_t table_bytes;
	bool changed; /* Since the last flush. */
};

struct db {
	struct db *next; /* List of open databases. */
	char *dir;
	enum db_mode mode;
	struct record **records;
	size_t n;
	size_t capacity;
	uint64_t batch;   /* Number of the last batch. */
	unsigned readers; /* Open snapshots and iterators. */
	uint64_t last_table;
	struct kind kinds[KINDS];
};

struct db_snapshot {
	uint64_t batch;
};

struct db_iter {
	struct db *db;
	uint64_t batch;
	struct record **records; /* The records found by the last seek. */
	size_t next;
	size_t n;
	size_t prefix_len;
	uint8_t prefix[];
};

enum change_kind { CHANGE_PUT, CHANGE_DELETE, CHANGE_DELETE_RANGE };

struct change {
	enum change_kind kind;
	uint8_t *bytes; /* The key; then the value, or the end of the range. */
	size_t key_len;
	size_t len;
};

struct db_batch {
	struct change *changes;
	size_t n;
	size_t capacity;
};

static struct db *all_open;
static uint64_t written;

uint64_t db_map_written(void)
{
	return written;
}

static unsigned reads_until_failure; /* 0: none will fail. */

void db_map_fail_read(unsigned number)
{
	reads_until_failure = number;
}

bool db_map_cancel_failure(void)
{
	const bool was_pending = reads_until_failure > 0;

	reads_until_failure = 0;
	return was_pending;
}

static bool read_fails(const struct db *db, struct err *err)
{
	if (reads_until_failure == 0 || --reads_until_failure > 0) {
		return false;
	}
	err_set(err, ERR_EXIT_CORRUPT, "%s: checksum mismatch", db->dir);
	return true;
}

/* ---- Records --------------------------------------------------------- */

/* Like memcmp(3), but accepts NULL and different lengths. */
static int compare(const uint8_t *a, size_t a_len, const uint8_t *b,
		   size_t b_len)
{
	size_t len = a_len < b_len ? a_len : b_len;
	int order = len == 0 ? 0 : memcmp(a, b, len);

	return order != 0 ? order : (a_len > b_len) - (a_len < b_len);
}

/* Returns the position of the first record whose key is not less than `key`. */
static size_t find(const struct db *db, const uint8_t *key, size_t key_len)
{
	size_t from = 0;
	size_t to = db->n;

	while (from < to) {
		size_t middle = from + (to - from) / 2;
		const struct record *r = db->records[middle];

		if (compare(r->key, r->key_len, key, key_len) < 0) {
			from = middle + 1;
		} else {
			to = middle;
		}
	}
	return from;
}

static bool is_at(const struct db *db, size_t i, const uint8_t *key,
		  size_t key_len)
{
	return i < db->n && compare(db->records[i]->key,
				    db->records[i]->key_len, key, key_len) == 0;
}

/* Returns the version visible at `batch`, or NULL. */
static struct version *version_at(const struct record *record, uint64_t batch)
{
	struct version *v = record->newest;

	while (v != NULL && v->batch > batch) {
		v = v->older;
	}
	return v == NULL || v->deleted ? NULL : v;
}

static void unref(struct version *version)
{
	if (--version->refs == 0) {
		free(version);
	}
}

static void forget_older(struct version *version)
{
	struct version *older;

	while ((older = version->older) != NULL) {
		version->older = older->older;
		unref(older);
	}
}

static void free_record(struct record *record)
{
	forget_older(record->newest);
	unref(record->newest);
	free(record);
}

/* Frees old versions and deleted records, unless there are readers. */
static void sweep(struct db *db)
{
	size_t kept = 0;
	size_t i;

	if (db->readers > 0) {
		return;
	}
	for (i = 0; i < db->n; i++) {
		struct record *record = db->records[i];

		if (record->newest->deleted) {
			free_record(record);
		} else {
			forget_older(record->newest);
			db->records[kept++] = record;
		}
	}
	db->n = kept;
}

static struct record *insert(struct db *db, size_t at, const uint8_t *key,
			     size_t key_len)
{
	struct record *record = check_calloc(1, sizeof(*record) + key_len);

	record->key_len = key_len;
	memcpy(record->key, key, key_len);
	if (db->n == db->capacity) {
		db->capacity = db->capacity == 0 ? 64 : 2 * db->capacity;
		db->records = check_realloc(
			db->records, db->capacity * sizeof(struct record *));
	}
	memmove(db->records + at + 1, db->records + at,
		(db->n - at) * sizeof(struct record *));
	db->records[at] = record;
	db->n++;
	return record;
}

static void set(struct db *db, struct record *record, const uint8_t *value,
		size_t len, bool deleted)
{
	struct version *version = check_malloc(sizeof(*version) + len);

	*version = (struct version){
		.older = record->newest,
		.batch = db->batch,
		.refs = 1,
		.deleted = deleted,
		.len = len,
	};
	if (len > 0) {
		memcpy(version->value, value, len);
	}
	record->newest = version;
	if (db->readers == 0) {
		forget_older(version);
	}
	db->kinds[record->key[0]].changed = true;
}

static void put(struct db *db, const uint8_t *key, size_t key_len,
		const uint8_t *value, size_t len)
{
	size_t i = find(db, key, key_len);

	set(db,
	    is_at(db, i, key, key_len) ? db->records[i]
				       : insert(db, i, key, key_len),
	    value, len, false);
}

/* ---- Files ----------------------------------------------------------- */

static void table_name(uint64_t number, char out[NAME_SIZE])
{
	(void)snprintf(out, NAME_SIZE, "%06llu.sst",
		       (unsigned long long)number);
}

/* Atomically makes these tables the durable state. */
static int write_current(const char *dir, const struct kind kinds[KINDS],
			 struct err *err)
{
	uint64_t tables[KINDS];
	char from[DB_FILE_PATH_SIZE];
	char to[DB_FILE_PATH_SIZE];
	size_t i;
	int rv;

	for (i = 0; i < KINDS; i++) {
		tables[i] = kinds[i].table;
	}
	rv = db_file_write(dir, "CURRENT.dbtmp", tables, sizeof(tables), err);
	if (rv != 0) {
		return rv;
	}
	(void)snprintf(from, sizeof(from), "%s/CURRENT.dbtmp", dir);
	(void)snprintf(to, sizeof(to), "%s/CURRENT", dir);
	return rename(from, to) == 0
		       ? db_file_sync_dir(dir, err)
		       : db_file_failed(dir, "CURRENT", errno, err);
}

static int write_table(struct db *db, unsigned first, struct kind *out,
		       struct err *err)
{
	const uint8_t key = (uint8_t)first;
	char name[NAME_SIZE];
	char *bytes = NULL;
	size_t len = 0;
	FILE *file = open_memstream(&bytes, &len);
	size_t i;
	int rv = 0;

	CHECK(file != NULL);
	for (i = find(db, &key, 1);
	     i < db->n && db->records[i]->key[0] == first; i++) {
		const struct record *r = db->records[i];
		const struct version *v = r->newest;

		if (!v->deleted) {
			const size_t lens[] = {r->key_len, v->len};

			(void)fwrite(lens, sizeof(lens), 1, file);
			(void)fwrite(r->key, r->key_len, 1, file);
			(void)fwrite(v->value, v->len, 1, file);
		}
	}
	CHECK(fclose(file) == 0);
	*out = (struct kind){.table = 0};
	if (len > 0) {
		out->table = ++db->last_table;
		out->table_bytes = len;
		table_name(out->table, name);
		rv = db_file_write(db->dir, name, bytes, len, err);
	}
	free(bytes);
	return rv;
}

static int read_table(struct db *db, struct kind *kind, struct err *err)
{
	char name[NAME_SIZE];
	uint8_t *bytes;
	size_t lens[2];
	size_t len;
	size_t at;
	int rv;

	table_name(kind->table, name);
	rv = db_file_read(db->dir, name, &bytes, &len, err);
	if (rv != 0) {
		return rv;
	}
	for (at = 0; at < len; at += lens[0] + lens[1]) {
		memcpy(lens, bytes + at, sizeof(lens));
		at += sizeof(lens);
		put(db, bytes + at, lens[0], bytes + at + lens[0], lens[1]);
	}
	free(bytes);
	kind->table_bytes = len;
	kind->changed = false;
	return 0;
}

/* Removes the tables that CURRENT no longer lists. A leftover is harmless. */
static void remove_tables(const struct db *db, const struct kind *old,
			  const struct kind *new)
{
	char path[DB_FILE_PATH_SIZE];
	char name[NAME_SIZE];
	unsigned i;

	for (i = 0; i < KINDS; i++) {
		if (old[i].table != 0 && old[i].table != new[i].table) {
			table_name(old[i].table, name);
			(void)snprintf(path, sizeof(path), "%s/%s", db->dir,
				       name);
			(void)unlink(path);
		}
	}
}

/* ---- Opening --------------------------------------------------------- */

static int load(struct db *db, struct err *err)
{
	uint8_t *tables;
	size_t len;
	unsigned i;
	int rv = db_file_read(db->dir, "CURRENT", &tables, &len, err);

	if (rv != 0) {
		return rv;
	}
	CHECK(len == KINDS * sizeof(uint64_t));
	for (i = 0; rv == 0 && i < KINDS; i++) {
		struct kind *kind = &db->kinds[i];

		memcpy(&kind->table, tables + i * sizeof(uint64_t),
		       sizeof(uint64_t));
		if (kind->table != 0) {
			rv = read_table(db, kind, err);
		}
		if (kind->table > db->last_table) {
			db->last_table = kind->table;
		}
	}
	free(tables);
	return rv;
}

/* Like RocksDB, treats a directory with tables as an existing database. */
static bool has_tables(const char *dir)
{
	struct dirent **names;
	int n = scandir(dir, &names, NULL, alphasort);
	bool found = false;

	while (n > 0) {
		n--;
		found = found || strstr(names[n]->d_name, ".sst") != NULL;
		free(names[n]);
		if (n == 0) {
			free(names);
		}
	}
	return found;
}

static bool is_open(const char *dir)
{
	const struct db *db;

	for (db = all_open; db != NULL; db = db->next) {
		if (db->mode == DB_READ_WRITE && strcmp(db->dir, dir) == 0) {
			return true;
		}
	}
	return false;
}

static int open_files(struct db *db, struct err *err)
{
	char path[DB_FILE_PATH_SIZE];
	int rv = 0;

	(void)snprintf(path, sizeof(path), "%s/CURRENT", db->dir);
	if (db->mode == DB_READ_WRITE && access(path, F_OK) != 0 &&
	    !has_tables(db->dir)) {
		if (mkdir(db->dir, 0755) != 0 && errno != EEXIST) {
			return db_file_failed(db->dir, "", errno, err);
		}
		rv = write_current(db->dir, db->kinds, err);
	}
	return rv == 0 ? load(db, err) : rv;
}

int db_open(struct db **out, const struct db_config *config, struct err *err)
{
	struct db *db;
	int rv;

	if (strlen(config->dir) > DB_DIR_MAX) {
		err_set(err, ERR_EXIT_USAGE, "%s: path too long", config->dir);
		return -ENAMETOOLONG;
	}
	if (config->mode == DB_READ_WRITE && is_open(config->dir)) {
		err_set(err, ERR_EXIT_IN_USE, "%s: in use", config->dir);
		return -EBUSY;
	}
	db = check_calloc(1, sizeof(*db));
	db->dir = check_strdup(config->dir);
	db->mode = config->mode;
	db->next = all_open;
	all_open = db;
	rv = open_files(db, err);
	if (rv != 0) {
		db_close(db);
		return rv;
	}
	*out = db;
	return 0;
}

void db_close(struct db *db)
{
	struct db **at = &all_open;
	size_t i;

	if (db == NULL) {
		return;
	}
	CHECK(db->readers == 0);
	while (*at != db) {
		at = &(*at)->next;
	}
	*at = db->next;
	for (i = 0; i < db->n; i++) {
		free_record(db->records[i]);
	}
	free(db->records);
	free(db->dir);
	free(db);
}

int db_remove(const char *dir)
{
	struct dirent **names;
	char path[DB_FILE_PATH_SIZE];
	int n = scandir(dir, &names, NULL, alphasort);
	int rv = 0;
	int i;

	if (n < 0) {
		return errno == ENOENT ? 0 : -errno;
	}
	for (i = 0; i < n; i++) {
		(void)snprintf(path, sizeof(path), "%s/%s", dir,
			       names[i]->d_name);
		if (names[i]->d_type != DT_DIR && unlink(path) != 0) {
			rv = -errno;
		}
		free(names[i]);
	}
	free(names);
	return rv != 0 || rmdir(dir) == 0 ? rv : -errno;
}

/* ---- Reading --------------------------------------------------------- */

struct db_snapshot *db_snapshot_open(struct db *db)
{
	struct db_snapshot *snapshot = check_malloc(sizeof(*snapshot));

	snapshot->batch = db->batch;
	db->readers++;
	return snapshot;
}

void db_snapshot_close(struct db *db, struct db_snapshot *snapshot)
{
	db->readers--;
	free(snapshot);
}

int db_get(struct db *db, const struct db_snapshot *at, const void *key,
	   size_t key_len, struct db_value *out, struct err *err)
{
	size_t i = find(db, key, key_len);
	struct version *version;

	if (read_fails(db, err)) {
		return -EBADMSG;
	}
	if (!is_at(db, i, key, key_len)) {
		return -ENOENT;
	}
	version =
		version_at(db->records[i], at == NULL ? db->batch : at->batch);
	if (version == NULL) {
		return -ENOENT;
	}
	version->refs++;
	*out = (struct db_value){version->value, version->len, version, NULL};
	return 0;
}

void db_value_free(struct db_value *value)
{
	if (value->pin != NULL) {
		unref(value->pin);
	}
	free(value->copy);
}

struct db_iter *db_iter_open(struct db *db, const struct db_snapshot *at,
			     const void *prefix, size_t prefix_len)
{
	struct db_iter *iter = check_calloc(1, sizeof(*iter) + prefix_len);

	iter->db = db;
	iter->batch = at == NULL ? db->batch : at->batch;
	iter->prefix_len = prefix_len;
	if (prefix_len > 0) {
		memcpy(iter->prefix, prefix, prefix_len);
	}
	db->readers++;
	db_iter_seek(iter, prefix, prefix_len);
	return iter;
}

struct db_iter *db_iter_open_uncached(struct db *db,
				      const struct db_snapshot *at,
				      const void *prefix, size_t prefix_len)
{
	return db_iter_open(db, at, prefix, prefix_len);
}

void db_iter_close(struct db_iter *iter)
{
	if (iter == NULL) {
		return;
	}
	iter->db->readers--;
	free(iter->records);
	free(iter);
}

/*
 * Copies the record pointers: later records are invisible to the iterator, and
 * none is freed while it is open.
 */
void db_iter_seek(struct db_iter *iter, const void *key, size_t key_len)
{
	const struct db *db = iter->db;
	size_t from = find(db, key, key_len);
	size_t to = from;

	while (to < db->n && db->records[to]->key_len >= iter->prefix_len &&
	       compare(db->records[to]->key, iter->prefix_len, iter->prefix,
		       iter->prefix_len) == 0) {
		to++;
	}
	iter->next = 0;
	iter->n = to - from;
	iter->records = check_realloc(iter->records,
				      (iter->n + 1) * sizeof(struct record *));
	if (iter->n > 0) {
		memcpy(iter->records, db->records + from,
		       iter->n * sizeof(struct record *));
	}
}

int db_iter_next(struct db_iter *iter, struct db_record *out, struct err *err)
{
	if (read_fails(iter->db, err)) {
		return -EBADMSG;
	}
	while (iter->next < iter->n) {
		const struct record *r = iter->records[iter->next++];
		const struct version *v = version_at(r, iter->batch);

		if (v != NULL) {
			*out = (struct db_record){r->key, r->key_len, v->value,
						  v->len};
			return 1;
		}
	}
	return 0;
}

/* ---- Writing --------------------------------------------------------- */

struct db_batch *db_batch_new(void)
{
	return check_calloc(1, sizeof(struct db_batch));
}

void db_batch_free(struct db_batch *batch)
{
	size_t i;

	for (i = 0; i < batch->n; i++) {
		free(batch->changes[i].bytes);
	}
	free(batch->changes);
	free(batch);
}

/* NOLINTNEXTLINE(readability-function-size) */
static void add(struct db_batch *batch, enum change_kind kind, const void *key,
		size_t key_len, const void *value, size_t len)
{
	uint8_t *bytes = check_malloc(key_len + len + 1);

	CHECK(key_len > 0);
	memcpy(bytes, key, key_len);
	if (len > 0) {
		memcpy(bytes + key_len, value, len);
	}
	if (batch->n == batch->capacity) {
		batch->capacity = 2 * batch->capacity + 8;
		batch->changes = check_realloc(
			batch->changes,
			batch->capacity * sizeof(batch->changes[0]));
	}
	batch->changes[batch->n++] = (struct change){kind, bytes, key_len, len};
}

void db_batch_put(struct db_batch *batch, const void *key, size_t key_len,
		  const void *value, size_t len)
{
	add(batch, CHANGE_PUT, key, key_len, value, len);
}

void db_batch_delete(struct db_batch *batch, const void *key, size_t key_len)
{
	add(batch, CHANGE_DELETE, key, key_len, NULL, 0);
}

void db_batch_delete_range(struct db_batch *batch, const void *first,
			   const void *end, size_t key_len)
{
	add(batch, CHANGE_DELETE_RANGE, first, key_len, end, key_len);
}

static void delete_some(struct db *db, const struct change *c)
{
	const uint8_t *end = c->bytes + c->key_len;
	size_t i = find(db, c->bytes, c->key_len);

	if (c->kind == CHANGE_DELETE) {
		if (is_at(db, i, c->bytes, c->key_len)) {
			set(db, db->records[i], NULL, 0, true);
		}
		return;
	}
	for (; i < db->n && compare(db->records[i]->key,
				    db->records[i]->key_len, end, c->len) < 0;
	     i++) {
		set(db, db->records[i], NULL, 0, true);
	}
}

int db_write(struct db *db, const struct db_batch *batch, struct err *)
{
	size_t i;

	CHECK(db->mode == DB_READ_WRITE);
	db->batch++;
	written = 0;
	for (i = 0; i < batch->n; i++) {
		const struct change *c = &batch->changes[i];

		if (c->key_len == 0 || c->bytes[0] != FAMILY_HISTORY) {
			written += XXH3_64bits_withSeed(c->bytes,
							c->key_len + c->len,
							c->key_len + c->kind);
		}
		if (c->kind == CHANGE_PUT) {
			put(db, c->bytes, c->key_len, c->bytes + c->key_len,
			    c->len);
		} else {
			delete_some(db, c);
		}
	}
	return 0;
}

/* ---- Disk ------------------------------------------------------------ */

int db_flush(struct db *db, struct err *err)
{
	struct kind kinds[KINDS];
	bool changed = false;
	unsigned i;
	int rv = 0;

	sweep(db);
	memcpy(kinds, db->kinds, sizeof(kinds));
	for (i = 0; rv == 0 && i < KINDS; i++) {
		if (kinds[i].changed) {
			changed = true;
			rv = write_table(db, i, &kinds[i], err);
		}
	}
	if (rv == 0 && changed) {
		rv = write_current(db->dir, kinds, err);
	}
	if (rv != 0) {
		return rv; /* Unlisted tables are harmless. */
	}
	remove_tables(db, db->kinds, kinds);
	memcpy(db->kinds, kinds, sizeof(kinds));
	return 0;
}

int db_checkpoint(struct db *db, const char *dir, struct err *err)
{
	char from[DB_FILE_PATH_SIZE];
	char to[DB_FILE_PATH_SIZE];
	char name[NAME_SIZE];
	unsigned i;
	int rv = db_flush(db, err);

	if (rv != 0) {
		return rv;
	}
	if (mkdir(dir, 0755) != 0) {
		return db_file_failed(dir, "", errno, err);
	}
	for (i = 0; i < KINDS; i++) {
		if (db->kinds[i].table == 0) {
			continue;
		}
		table_name(db->kinds[i].table, name);
		(void)snprintf(from, sizeof(from), "%s/%s", db->dir, name);
		(void)snprintf(to, sizeof(to), "%s/%s", dir, name);
		if (link(from, to) != 0) {
			return db_file_failed(dir, name, errno, err);
		}
	}
	return write_current(dir, db->kinds, err);
}

uint64_t db_disk_bytes(struct db *db)
{
	uint64_t bytes = 0;
	unsigned i;

	for (i = 0; i < KINDS; i++) {
		bytes += db->kinds[i].table_bytes;
	}
	return bytes;
}

uint64_t db_disk_bytes_of(struct db *db, uint8_t first)
{
	return db->kinds[first].table_bytes;
}
