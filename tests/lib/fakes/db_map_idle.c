/*
 * Stubs for the compaction functions of store/db/db.h. The fake database in
 * db_map.c needs none: its disk is never full, and a flush drops deleted data.
 */
#include "store/db/db.h"

uint64_t db_unflushed_bytes(struct db *db)
{
	(void)db;
	return 0;
}

uint64_t db_sequence(struct db *db)
{
	(void)db;
	return 0;
}

bool db_has_snapshot_before(struct db *db, uint64_t sequence)
{
	(void)db;
	(void)sequence;
	return false;
}

bool db_compact_prepare(struct db *db)
{
	(void)db;
	return true;
}

bool db_compact(struct db *db, uint8_t first, enum db_compact what)
{
	(void)db;
	(void)first;
	(void)what;
	return true;
}

void db_compact_stop(struct db *db)
{
	(void)db;
}

void db_set_auto_compaction(struct db *db, enum db_auto_compaction how)
{
	(void)db;
	(void)how;
}

struct db_backlog db_backlog(struct db *db)
{
	(void)db;
	return (struct db_backlog){0};
}

int db_manifest_convert(const char *dir, struct err *err)
{
	(void)dir;
	(void)err;
	return 0;
}
