/*
 * Reads the records of the history, and through them the tree's records at a
 * past revision, by the rules in undo.h.
 * store_get() and the walks come here for a view that has a revision.
 *
 * Errors: -EBADMSG, -EIO. Thread: any.
 */
#pragma once

#include "store/state/store_i.h"

/* Returns the same state of the database, without the view's revision. */
static inline struct store_view present_of(const struct store_view *view)
{
	return (struct store_view){.database = view->database,
				   .snapshot = view->snapshot};
}

/*
 * Returns true if the view shows an inode of the present, and its contents or
 * entries, as they are now. They can then be read without the history, which is
 * several times faster.
 */
static inline bool past_is_unchanged(const struct store_view *view,
				     const struct inode *now)
{
	return view->revision == 0 ||
	       (now->nlink > 0 && now->revision <= view->revision);
}

/* Like store_get(). Blocks are valid only after past_check_contents(). */
int past_get(struct store *store, const struct store_view *view,
	     enum family family, const struct key *key, struct db_value *out);

/* Returns -EFBIG if the file's contents at the view's revision are not kept. */
int past_check_contents(struct store *store, const struct store_view *view,
			const struct inode *inode);

/* Implement the walks over directory entries and extended attributes. */
void past_walk_begin(struct walk *walk, const struct store_view *view,
		     const struct key *prefix);
int past_walk_next(struct walk *walk);
void past_walk_end(struct walk *walk);

/* These return zeros for a missing record. */
int past_get_recording(struct store *store, const struct store_view *view,
		       struct history_recording *out);
int past_get_points(struct store *store, const struct store_view *view,
		    struct history_points *out);
int past_get_ages(struct store *store, const struct store_view *view,
		  struct history_ages *out);
