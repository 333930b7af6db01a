/*
 * The format of RocksDB's table files. Nodes send tables to each other, so each
 * supported version of RocksDB must read what any other writes. RocksDB 9
 * defaults to format 6, which 7.8 cannot read; the format is therefore pinned.
 *
 * A table ends with a footer of 53 bytes: the checksum type, 40 bytes that
 * depend on the format, the format as 32 bits, and a magic number. Source:
 * table/format.cc of RocksDB.
 */
#include <dirent.h>
#include <stdio.h>
#include <string.h>

#include "store/base/bytes.h"
#include "store/base/disk.h"
#include "store/base/thread.h"
#include "store/db/db_i.h"

enum {
	FORMAT = 5,
	CHECKSUM_XXH3 = 4, /* The C API has no name for it. */
	FOOTER_BYTES = 53,
	FOOTER_FORMAT_AT = 41,
	FOOTER_MAGIC_AT = 45,
	BOTTOM_FORCE = 2, /* Also compact the bottom level. */
	/* One start spends this long on rewriting; the next one continues. */
	REWRITE_MS = 20 * 1000,
	REWRITE_MARGIN_BYTES = 16 * 1024 * 1024,
};

void db_table_pin_format(rocksdb_block_based_table_options_t *options)
{
	rocksdb_block_based_options_set_format_version(options, FORMAT);
	rocksdb_block_based_options_set_checksum(options, CHECKSUM_XXH3);
}

/* Returns false if the file does not end with a footer. */
static bool read_footer(const char *path, uint8_t footer[FOOTER_BYTES])
{
	static const uint8_t magic[] = {0xf7, 0xcf, 0xf4, 0x85,
					0xb7, 0x41, 0xe2, 0x88};
	FILE *f = fopen(path, "re");
	bool found;

	if (f == NULL) {
		return false;
	}
	found = fseek(f, -FOOTER_BYTES, SEEK_END) == 0 &&
		fread(footer, FOOTER_BYTES, 1, f) == 1 &&
		memcmp(footer + FOOTER_MAGIC_AT, magic, sizeof(magic)) == 0;
	(void)fclose(f); /* The file was only read. */
	return found;
}

bool db_table_is_truncated(const char *path)
{
	uint8_t footer[FOOTER_BYTES];

	return !read_footer(path, footer);
}

static uint32_t format_of(const uint8_t footer[FOOTER_BYTES])
{
	struct bytes_reader r = bytes_reader_init(footer + FOOTER_FORMAT_AT, 4);

	return bytes_get_u32(&r);
}

/* Formats from 6 on have a second magic number, unlike a corrupt format 5. */
bool db_table_is_newer(const char *path)
{
	static const uint8_t magic[] = {0x3e, 0x00, 0x7a, 0x00};
	uint8_t footer[FOOTER_BYTES];

	return read_footer(path, footer) && format_of(footer) > FORMAT &&
	       memcmp(footer + 1, magic, sizeof(magic)) == 0;
}

bool db_table_find(const char *dir, bool (*matches)(const char *path),
		   char out[DB_TABLE_PATH_MAX])
{
	DIR *listing = opendir(dir);
	const struct dirent *entry;
	bool found = false;

	if (listing == NULL) {
		return false;
	}
	while (!found && (entry = readdir(listing)) != NULL) {
		const char *dot = strrchr(entry->d_name, '.');

		(void)snprintf(out, DB_TABLE_PATH_MAX, "%s/%s", dir,
			       entry->d_name);
		found = dot != NULL && strcmp(dot, ".sst") == 0 && matches(out);
	}
	(void)closedir(listing);
	return found;
}

/* Also returns false for a table that a compaction has just removed. */
static bool has_other_format(const struct db *db,
			     const rocksdb_livefiles_t *files, int i)
{
	char path[DB_TABLE_PATH_MAX];
	uint8_t footer[FOOTER_BYTES];

	(void)snprintf(path, sizeof(path), "%s/%s", db->dir,
		       rocksdb_livefiles_name(files, i));
	return read_footer(path, footer) && format_of(footer) != FORMAT;
}

char *db_table_check_readable(struct db *db)
{
	const rocksdb_livefiles_t *files = rocksdb_livefiles(db->db);
	char *message = NULL;

	for (int i = 0; message == NULL && i < rocksdb_livefiles_count(files);
	     i++) {
		rocksdb_iterator_t *it;
		const char *key;
		size_t len;

		if (!has_other_format(db, files, i)) {
			continue;
		}
		key = rocksdb_livefiles_smallestkey(files, i, &len);
		it = rocksdb_create_iterator(db->db, db->newest);
		rocksdb_iter_seek(it, key, len);
		rocksdb_iter_get_error(it, &message);
		rocksdb_iter_destroy(it);
	}
	rocksdb_livefiles_destroy(files);
	return message;
}

/*
 * Returns how many tables have another format. If `rewrites`, also compacts the
 * key range of the first one.
 */
static unsigned rewrite_first(struct db *db, bool rewrites)
{
	const rocksdb_livefiles_t *files = rocksdb_livefiles(db->db);
	rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();
	unsigned count = 0;
	int first = 0;

	for (int i = rocksdb_livefiles_count(files) - 1; i >= 0; i--) {
		if (has_other_format(db, files, i)) {
			first = i;
			count++;
		}
	}
	if (rewrites && count > 0) {
		size_t from_len;
		size_t to_len;
		const char *from =
			rocksdb_livefiles_smallestkey(files, first, &from_len);
		const char *to =
			rocksdb_livefiles_largestkey(files, first, &to_len);

		rocksdb_compactoptions_set_bottommost_level_compaction(
			options, BOTTOM_FORCE);
		rocksdb_compact_range_opt(db->db, options, from, from_len, to,
					  to_len);
	}
	rocksdb_compactoptions_destroy(options);
	rocksdb_livefiles_destroy(files);
	return count;
}

/* Returns why no further table can be rewritten now, or NULL. */
static const char *find_obstacle(struct db *db, uint64_t deadline_ms)
{
	uint64_t free_bytes;

	if (db_log_failures(db) > 0) {
		return "a compaction failed";
	}
	if (disk_free_bytes(db->dir, &free_bytes) == 0 &&
	    free_bytes < db_disk_bytes(db) + REWRITE_MARGIN_BYTES) {
		return "no free space for a copy of the database";
	}
	return clock_ms() >= deadline_ms ? "the next start continues" : NULL;
}

void db_table_rewrite(struct db *db)
{
	uint64_t deadline_ms = clock_ms() + REWRITE_MS;
	unsigned tables = rewrite_first(db, false);
	unsigned left = tables;
	const char *obstacle = NULL;

	while (left > 0 && obstacle == NULL) {
		obstacle = find_obstacle(db, deadline_ms);
		left = rewrite_first(db, obstacle == NULL);
	}
	if (left > 0) {
		logger_event(&db->logger, LOGGER_WARNING,
			     "tables-not-rewritten", "tables=%u reason=\"%s\"",
			     left, obstacle);
	} else if (tables > 0) {
		logger_event(&db->logger, LOGGER_INFO, "tables-rewritten",
			     "tables=%u format=%d", tables, FORMAT);
	}
}
