/*
 * Reads the commands in the history for pruning, each as one change with a size
 * and a kind, and deletes them. Deleted changes leave a gap (gap.h).
 *
 * 1. Changes are of one kind if they repeat an operation at a path.
 * 2. Each temporary file has a new name. Its changes therefore take the kind of
 *    the rename that ends the file, or else share a kind with its siblings.
 * 3. A removal next to another removal, as in `rm -r`, differs in kind from the
 *    routine removal of that path alone.
 * 4. The first and the last change must stay, so that a gap has two neighbours.
 *    So must the changes around a full hour or a step of the clock, which
 *    searches by time need.
 *
 * Rules 2 to 4 depend on later changes, so each change waits in a window.
 *
 * A temporary file that outlasts the window, which holds a few seconds or a few
 * hundred changes, counts as a path of its own.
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
	uint64_t contents; /* The bytes that history_changes_mark() frees. */
	uint64_t rest;     /* Roughly what deleting it frees in addition. */
	bool must_stay;    /* It may lose its contents, but not be deleted. */

	/* Private. */
	/* It is one of several removals; rule 3 of this header. */
	bool is_in_series;
	uint64_t end;      /* The revision before the next change. */
	uint64_t name;     /* The hash of its first path. */
	uint64_t siblings; /* The hash of its directory and name's length. */
	int64_t time_ns;
	int64_t latest_ns;
};

/* All private. */
struct history_changes {
	const struct store_view *view;
	struct walk events;
	struct walk versions;
	int version_status; /* The last walk_next() of `versions`. */
	uint64_t end;
	bool has_read_all;
	bool allows_gaps;
	/*
	 * Where the gap would begin if the change returned last were deleted.
	 */
	uint64_t gap_from;
	uint64_t next_from; /* The same for the change after it. */
	uint64_t read;      /* Counts of changes. */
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
 * Drops all earlier contents of each file that the change has overwritten or
 * removed, unless a held tree has that file. Returns the number of drop marks.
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
