/*
 * Tells how far the transaction of a removed SQLite journal has come. SQLite
 * removes the journal to end a commit, and rm(1) may do so in the middle of
 * one. The events are the same, but the database's earlier versions differ:
 *
 * 1. A commit that ends with that removal writes the first page first, after
 *    its last write to the journal. Only a commit changes that page.
 * 2. It goes on in ascending order, with one write for each page.
 * 3. It can write only the pages that the journal has saved, and those that
 *    were free or absent. It need not write a page that ends up free.
 *
 * So the commit is complete if its last write has reached the highest of those
 * pages that is in use. A write may leave a page as it was, so it also suffices
 * that the nth write from the end has reached the nth highest page.
 */
#pragma once

#include "fs/huffctl/undo/undo_i.h"

enum commit_state {
	COMMIT_NOT_BEGUN,
	COMMIT_UNPROVEN, /* It has begun, and may be complete. */
	COMMIT_COMPLETE,
	COMMIT_UNREADABLE, /* It is unknown whether it has begun. */
};

/*
 * Judges the database as it is in `tree`, which is not before the journal's
 * last tree. Leaves errors to probe.h.
 */
enum commit_state commit_judge(struct planner *p, const struct mark *journal,
			       const struct mark *database, uint64_t tree);
