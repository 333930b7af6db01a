/*
 * Damages a history, so that tests can check that pruning notices.
 *
 *    corrupt_history DATABASE INODE BYTES
 *
 * Records an existing file as removed long ago, which would make pruning delete
 * its blocks. The database must not be in use.
 *
 * Exit status: 0 done, 2 error.
 * Thread: main.
 */
#include <stdlib.h>

#include "store/db/db.h"
#include "store/format/history.h"
#include "tests/lib/fixtures/records.h"
#include "tests/tools/tool.h"

int main(int argc, char **argv)
{
	struct history_contents file = {.tag = STORE_FIRST_REVISION};
	uint8_t record[HISTORY_CONTENTS_MAX];
	struct key key;
	struct db *db;

	if (argc != 4) {
		tool_die(0, "usage: corrupt_history DATABASE INODE BYTES");
	}
	db = records_open(argv[1]);
	key_history_of(&key, HISTORY_REMOVED, strtoull(argv[2], NULL, 10));
	file.bytes = strtoull(argv[3], NULL, 10);
	records_put(db, FAMILY_HISTORY, &key, record,
		    history_contents_encode(&file, record));
	db_close(db);
	return 0;
}
