/*
 * The ballast is a file that reserves disk space. When the disk fills up, the
 * node releases that space so that it can keep running. The program that filled
 * the disk may take that space too, so a part is held back to let the node
 * start once more.
 *
 *    <data>/ballast   absent      BALLAST_NONE      not created yet
 *                     full size   BALLAST_RESERVED  holds its space
 *                     small       BALLAST_RELEASED  holds space for a start
 *                     empty       BALLAST_RELEASED  a start has needed that
 *
 * A released file shows the next start that the disk was full. The disk then
 * counts as full until the ballast fits again (space.h).
 */
#pragma once

#include <stdint.h>

#include "cluster/disk/datadir.h"
#include "store/base/err.h"
#include "store/base/thread.h"

enum {
	/* Free space required to start, because RocksDB writes on open. */
	BALLAST_START_BYTES = 4 * 1024 * 1024,
	/* Held back for a start, but at most half of the ballast. */
	BALLAST_HELD_BYTES = 2 * BALLAST_START_BYTES,
};

enum ballast_state { BALLAST_NONE, BALLAST_RESERVED, BALLAST_RELEASED };

struct ballast {
	/* Constant after ballast_open(). */
	char path[DATADIR_PATH_MAX];
	uint64_t bytes; /* 0 disables the ballast. */

	/* Owned by the thread that opens it, then by the loop. */
	enum ballast_state state;
};

/*
 * Determines the state of the ballast, and releases it if less than `bytes` is
 * free. Must be called before the node writes anything else. Errors, with `err`
 * filled: -ENOSPC there is still too little space to start.
 */
int ballast_open(struct ballast *ballast, const struct datadir *datadir,
		 uint64_t bytes, struct err *err) OFF_LOOP;

/*
 * Creates the ballast at its full size, or changes nothing.
 * Errors: -ENOSPC, -EDQUOT, -EOPNOTSUPP no fallocate(2), -EIO...
 */
int ballast_reserve(const struct ballast *ballast) OFF_LOOP;

/* Frees all but the part held for a start, synchronously. Errors: -EIO... */
int ballast_release(const struct ballast *ballast) OFF_LOOP;
