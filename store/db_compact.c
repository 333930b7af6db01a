/*
 * RocksDB's compactions: those that are asked for, and its own.
 *
 * Thread: any.
 */
#include <rocksdb/c.h>

#include "store/base/check.h"
#include "store/db_i.h"

enum {
	/* So many new files after writes were slowed, they stop. */
	STOP_FILES = 16,
	BOTTOM_FORCE_OPTIMIZED = 3, /* The C API has no name for it. */
};

/*
 * Deletions of whole ranges weigh nothing for RocksDB when it chooses what to
 * compact, and when nothing is written it does not choose: without this the
 * room would come back only after so many writes, and on a full disk never.
 */
void db_compact(struct db *db, uint8_t first, enum db_compact what)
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
