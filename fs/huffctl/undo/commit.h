/*
 * Tells how far the transaction of a removed SQLite journal has come. The
 * history does not show whether SQLite has removed the journal, to end a
 * commit, or rm(1) has, in the middle of one. The database's earlier versions
 * do:
 *
 * 1. A commit begins after the last write to the journal, with the first page.
 *    Nothing else changes that page.
 * 2. It goes on in ascending order, with one write for each page.
 * 3. It can write only the pages that the journal has saved, and those that
 * were free or absent. It need not write a page that ends up free.
 *
 * So the commit is complete if the last write has changed the highest of those
 * pages. A write may leave a page as it was, so it also suffices that the nth
 * write from the end has changed the nth highest page.
 */
#pragma once

#include "fs/huffctl/undo/undo_i.h"

enum commit_state {
	COMMIT_NOT_BEGUN,
	COMMIT_UNPROVEN, /* It has begun. An encrypted database shows no more.
			  */
	COMMIT_COMPLETE,
	COMMIT_UNREADABLE, /* A version is absent, not kept or not readable. */
};

/*
 * Judges the database as it is in `tree`, which is not before the journal's
 * last tree. Leaves errors to probe.h.
 */
enum commit_state commit_judge(struct planner *p, const struct mark *journal,
			       const struct mark *database, uint64_t tree);
