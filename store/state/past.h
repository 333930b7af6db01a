/*
 * Reads the records of the history, and through them the tree's records at a
 * past revision: the first undo record above it, or else the current record.
 * store_get() and the walks come here for a view that has a revision.
 *
 * Errors: -EBADMSG, -EIO. Thread: any.
 */
#pragma once

#include "store/state/store_i.h"

/*
 * Like store_get(). Further error: -EFBIG for the block number HISTORY_BLOCKS
 * if the file has been overwritten since. Its other blocks are then invalid.
 */
int past_get(struct store *store, const struct store_view *view,
	     enum family family, const struct key *key, struct db_value *out);

/* Implement the walks over directory entries and extended attributes. */
void past_walk_begin(struct walk *walk, const struct store_view *view,
		     const struct key *prefix);
int past_walk_next(struct walk *walk);
void past_walk_end(struct walk *walk);

/* These two return zeros for a missing record. */
int past_get_recording(struct store *store, const struct store_view *view,
		       struct history_recording *out);
int past_get_points(struct store *store, const struct store_view *view,
		    struct history_points *out);
