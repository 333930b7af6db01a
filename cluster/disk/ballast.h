/*
 * The ballast: a file that only takes room. When others have filled the disk it
 * gives the room back, so that the node can go on, or start.
 *
 *   <data>/ballast   there is none    there was no room for it yet
 *                    of its size      it has the room
 *                    empty            it gave the room back
 *
 * An empty one is left there to tell the next start that the disk was full: it
 * counts as full until there is room for the ballast again (space.h).
 */
#pragma once

#include <stdint.h>

#include "cluster/disk/datadir.h"
#include "store/base/err.h"
#include "store/base/thread.h"

enum {
	/* Without so much no start is tried: RocksDB writes when it opens. */
	BALLAST_START_BYTES = 4 * 1024 * 1024,
};

enum ballast_state { BALLAST_NONE, BALLAST_HELD, BALLAST_GIVEN };

struct ballast {
	/* Constant after ballast_open(). */
	char path[DATADIR_PATH_MAX];
	uint64_t bytes; /* 0: there is to be none. */

	/* Owned by whoever opened it, then by the loop. */
	enum ballast_state state;
};

/*
 * Sees what there is, before anything else is written; gives the room back if
 * less than `bytes` is free. Errors, with `err` filled: -ENOSPC there is too
 * little room to start all the same.
 */
int ballast_open(struct ballast *ballast, const struct datadir *datadir,
		 uint64_t bytes, struct err *err) OFF_LOOP;

/*
 * Takes the room, or none of it. Errors: -ENOSPC, -EDQUOT;
 * -EOPNOTSUPP this file system cannot do that; -EIO...
 */
int ballast_take(const struct ballast *ballast) OFF_LOOP;

/* Gives the room back; it can be used when this returns. Errors: -EIO... */
int ballast_give(const struct ballast *ballast) OFF_LOOP;
