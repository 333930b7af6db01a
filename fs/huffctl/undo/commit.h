/*
 * Finds out whether an SQLite transaction had committed when its journal was
 * removed. SQLite removes the journal to end a commit, but rm(1) may remove it
 * in the middle of one. The history has the same events for both, so this
 * module examines the database's earlier versions, and relies on these rules:
 *
 * 1. A commit that ends by removing the journal writes page 1 first, after its
 *    last write to the journal. Only a commit changes that page.
 * 2. The commit writes its pages in ascending order, with one write for each.
 * 3. It can write only the pages that the journal has saved, and those that
 *    were free or absent. It need not write a page that ends up free.
 *
 * So the commit is complete if its last write has reached the highest page of
 * rule 3 that is in use. A write may leave a page as it was, so it also
 * suffices that the nth write from the end has reached the nth highest page.
 *
 * A finished commit can fail this test: in an encrypted database, after a
 * transaction that exceeded SQLite's cache or rewrote many pages as they were
 * (as VACUUM can), after a change of the page size, or if the earlier versions
 * are not kept. The undo then leaves both files alone.
 *
 * The test can misjudge a commit across attached files, a half-written pair
 * that was copied in, and a database whose versions just before the range were
 * pruned. With locking_mode=exclusive, it can also misjudge the first commit,
 * and two removals that fall into different commits.
 */
#pragma once

#include "fs/huffctl/undo/undo_i.h"

enum commit_state {
	COMMIT_NOT_BEGUN,
	COMMIT_UNPROVEN, /* The commit has begun, and may be complete. */
	COMMIT_COMPLETE,
	COMMIT_UNREADABLE, /* It is unknown whether the commit has begun. */
};

/*
 * Judges the commit by the database as it is in `tree`. That must not be older
 * than the last tree that has the journal. Notes read errors in probe.h.
 */
enum commit_state commit_judge(struct planner *p, const struct mark *journal,
			       const struct mark *database, uint64_t tree);
