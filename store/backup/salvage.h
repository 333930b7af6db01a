/*
 * Saves the current state from a database whose history or overwritten records
 * are damaged.
 */
#pragma once

#include "store/store.h"

/* Returns 0, or an error with `err` filled that ends the copy. */
typedef int salvage_progress_cb(struct err *err);

/*
 * Copies the replicated state of the closed database in `from`, except the
 * named points, to a new one in `to`. It reads neither the history nor contents
 * that were removed or overwritten, so damage there does not matter.
 *
 * Errors, with `err` filled: those of store_open(); -EBADMSG also if a damaged
 * block of a table may hold a part of the present state.
 */
int store_salvage(const char *from, const char *to,
		  salvage_progress_cb *progress_cb, struct err *err) OFF_LOOP;

/*
 * Deletes the named points from the database, after the last entry has been
 * applied to such a copy. Errors: -EIO, -ENOSPC; see store_fault().
 */
int store_salvage_drop_points(struct store *store) OFF_LOOP;
