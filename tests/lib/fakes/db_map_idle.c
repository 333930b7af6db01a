/*
 * What store/db/db.h has for RocksDB's sake, and tests/lib/fakes/db_map.c has
 * no need of: its disk is never full, and a flush writes nothing that was
 * deleted.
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

void db_compact_itself(struct db *db, enum db_itself how)
{
	(void)db;
	(void)how;
}

struct db_backlog db_backlog(struct db *db)
{
	(void)db;
	return (struct db_backlog){0};
}
