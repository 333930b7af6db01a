/*
 * The integrity check behind `huffctl check`. It verifies that each key and
 * record is encoded as huffleraft-format(5) specifies, and these invariants:
 *
 *   dentries  point to an inode of their type; a directory has exactly one,
 *             records the right parent and is reachable from the root
 *   inodes    have the right link and entry counts and at least one link;
 *             numbers are below next_ino, and marked as used if reserved
 *   blocks    belong to a regular file and lie within its size
 *   xattrs    belong to an inode and match its totals
 *   sessions  own all results and inode bitmaps, and have no tombstone
 *   locks     are on regular files and indexed by a live session; held
 *             locks do not conflict, and no request waits needlessly
 *   counters  equal the sums over all records
 *
 * Orphan inodes are local to the node, so each is checked on its own and not
 * counted.
 *
 * The check needs 64 bytes of memory per inode and 24 per lock.
 */
#pragma once

#include "store/store.h"

/* Receives a finding. `record` is a label such as: data 17 block 3. */
typedef void (*fsck_found_cb)(void *ctx, const char *record,
			      const char *problem);

struct fsck_counts {
	uint64_t findings;
	uint64_t index; /* Index of the last applied entry. */
	uint64_t inodes;
	uint64_t names;
	uint64_t blocks;
	uint64_t bytes; /* Total size of files and attributes. */
};

/*
 * Checks all records in one read view and calls found_cb for each finding. An
 * empty database is valid. May run concurrently with applying.
 *
 * Errors: -EBADMSG (RocksDB cannot read a table), -EIO; see store_fault().
 * Earlier findings have been reported by then.
 */
int fsck_run(struct store *store, fsck_found_cb found_cb, void *ctx,
	     struct fsck_counts *out) OFF_LOOP;

/* Like fsck_run(), but the first finding is an error -EBADMSG. */
int fsck_verify(struct store *store) OFF_LOOP;
