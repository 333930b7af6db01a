/*
 * Corrupts a database, so that tests can check that `huffctl check` notices.
 *
 *    corrupt_nlink DATABASE NAME
 *
 * Increments the link count of the file NAME in the root directory. The
 * database must not be in use.
 *
 * Exit status: 0 done, 2 error.
 * Thread: main.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "store/db/db.h"
#include "tests/lib/fixtures/records.h"
#include "tests/tools/tool.h"

static void increment_nlink(struct db *db, uint64_t ino)
{
	uint8_t record[RECORD_INODE_MAX];
	struct record_inode inode;
	uint8_t *value;
	struct key key;
	size_t len;

	key_inode(&key, ino);
	value = records_get(db, FAMILY_INODE, &key, &len);
	if (value == NULL ||
	    record_inode_decode(&inode, ino, value, len) != 0) {
		tool_die(0, "the inode is missing or corrupt");
	}
	inode.attr.nlink++;
	len = record_inode_encode(&inode, record);
	records_put(db, FAMILY_INODE, &key, record, len);
	free(value);
}

int main(int argc, char **argv)
{
	struct store_config config = {0};
	struct err err = {.text = ""};
	struct store *store;
	struct inode inode;
	int rv;

	if (argc != 3) {
		tool_die(0, "usage: corrupt_nlink DATABASE NAME");
	}
	config.dir = argv[1];
	if (store_open(&store, &config, &err) != 0) {
		tool_die(0, "%s", err.text);
	}
	rv = store_lookup(store, NULL, STORE_ROOT_INO, argv[2], strlen(argv[2]),
			  &inode);
	if (rv != 0) {
		tool_die(-rv, "%s", argv[2]);
	}
	increment_nlink(records_db(store), inode.ino);
	store_close(store);
	return 0;
}
