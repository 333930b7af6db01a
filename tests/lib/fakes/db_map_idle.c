/*
 * Stubs for the compaction functions of store/db/db.h. The fake database in
 * db_map.c needs none: its disk is never full, and a flush drops deleted data.
 */
#include "store/db/db.h"

uint64_t db_unflushed_bytes(struct db *)
{
	return 0;
}

uint64_t db_sequence(struct db *)
{
	return 0;
}

bool db_has_snapshot_before(struct db *, uint64_t)
{
	return false;
}

bool db_compact_prepare(struct db *)
{
	return true;
}

bool db_compact(struct db *, uint8_t, enum db_compact)
{
	return true;
}

void db_compact_stop(struct db *)
{
}

void db_set_auto_compaction(struct db *, enum db_auto_compaction)
{
}

struct db_backlog db_backlog(struct db *)
{
	return (struct db_backlog){0};
}

int db_manifest_convert(const char *, struct err *)
{
	return 0;
}
