/*
 * Whether the records of a database fit together.
 *
 * Each record by itself: its key and its bytes are as huffleraft-format(5) has
 * them. And what they say of each other:
 *
 *   names       lead to an inode of their type; a directory has one, and knows
 *               the directory that it is in; all directories hang on the root
 *   inodes      have as many names as links; directories count theirs right;
 *               have at least one; numbers are below the next one, and marked
 *               as used where a session reserved them
 *   contents    belong to a file that is large enough for them
 *   attributes  belong to an inode, and come to what its totals say
 *   sessions    own all results and marks that there are; none has ended
 *   locks       are of files, and of sessions that exist and find them; none
 *               excludes another, and nobody waits who need not
 *   counters    are the sums
 *
 * What has no name is this node's own and is deleted at its next start: it is
 * looked at by itself only, and counted nowhere.
 *
 * It needs 64 bytes of memory for each inode, and 24 for each lock.
 */
#pragma once

#include <stdint.h>

#include "store/store.h"

/* `record` names it, as in: inode 17, dentry 1/"name", data 17 block 3. */
typedef void (*check_found_cb)(void *ctx, const char *record,
			       const char *problem);

struct check_counts {
	uint64_t findings;
	uint64_t index; /* Of the last entry that was applied. */
	uint64_t inodes;
	uint64_t names;
	uint64_t blocks;
	uint64_t bytes; /* Sum of the files' sizes and of all attributes. */
};

/*
 * Looks at all records, in the state of the moment of the call, and tells
 * found_cb what is wrong, one record at a time. An empty database is right.
 *
 * Errors: -EBADMSG RocksDB cannot read it, -EIO, see store_fault(); what was
 * found before was told. Thread: any but the loop, beside apply.
 */
int check_run(struct store *store, check_found_cb found_cb, void *ctx,
	      struct check_counts *out) OFF_LOOP;
