/*
 * Reads the commands in the history, each with its size and its kind, and
 * deletes them. Deleted ones leave a gap (HISTORY_GAP).
 *
 * Changes are of one kind if they repeat an operation at a path. Temporary
 * files have ever new names, so their changes count for the path that they are
 * renamed to, or else for their directory.
 *
 * Errors: -EBADMSG, -EIO. Thread: any.
 */
#pragma once

#include "store/state/hold.h"
#include "store/state/store_i.h"

/* A temporary file lasts for fewer changes than this. */
enum { CHANGES_WINDOW = 256 };

struct history_change {
	uint64_t first; /* Its revisions. */
	uint64_t last;
	uint64_t kind;     /* A hash. */
	enum event_op op;  /* Of its first event. */
	uint64_t contents; /* What history_changes_mark() would free. */
	uint64_t rest;     /* About what history_changes_delete() would free
			      besides. */
	bool must_stay;    /* It may not be deleted. */

	/* Private. */
	bool is_in_series; /* Of removals. */
	uint64_t end;      /* The revision before the next change. */
	uint64_t name;
	uint64_t siblings; /* Names of this length in this directory. */
	int64_t time_ns;
	int64_t latest_ns;
};

/* All private. */
struct history_changes {
	const struct store_view *view;
	struct walk events;
	struct walk versions;
	int has_version; /* As walk_next(). */
	uint64_t end;
	bool allows_gaps;
	/* Where a gap would begin, for the last returned change and the next.
	 */
	uint64_t gap_from;
	uint64_t next_from;
	uint64_t read; /* Counts of changes. */
	uint64_t returned;
	struct history_change window[CHANGES_WINDOW];
};

/* Selects the revisions in (after, end]. Owns: history_changes_close(). */
struct history_changes *history_changes_open(struct store *store,
					     const struct store_view *view,
					     uint64_t after, uint64_t end);
void history_changes_close(struct history_changes *changes);

/* Returns 1 with the next change, oldest first, or 0 at the end. */
int history_changes_next(struct history_changes *changes,
			 struct history_change *out);

/*
 * Marks the contents that the change has replaced or removed as dropped, unless
 * a held tree has that file. Returns the number of marks.
 */
int history_changes_mark(const struct history_changes *changes,
			 const struct history_change *change,
			 const struct history_holds *holds,
			 struct db_batch *batch);

/*
 * Deletes the events of the change that was returned last. The batch must be
 * written whole, and after those of earlier calls. Its undo records stay.
 */
void history_changes_delete(struct history_changes *changes,
			    const struct history_change *change,
			    struct db_batch *batch);
