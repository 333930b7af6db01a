/*
 * Pruning keeps the history (history.h) within its retention and its size. Each
 * call of history_prune() is one round, which usually finds nothing to do.
 *
 *   choose (prune.c)                             scan (scan.c), in a new view
 *   expire: what is too old (age.c)              deletes each record that no
 *   cut: what exceeds the budget (budget.c)      kept tree needs, and measures
 *   save the choice, with SCAN_PENDING  ------>  the rest
 *
 * WHAT GOES
 *
 * 1. Revisions and hourly points go when they are older than the retention.
 * 2. A history above its budget is cut. Each round takes the first of these
 *    steps that makes progress, and its scan shows whether that was enough:
 *    a. contents that alone exceed the budget (versions.c, as are b and c);
 *    b. the oldest changes of busy kinds (store/state/changes.h). The kinds
 *       share the room evenly: each is cut down to a common level. A kind keeps
 *       its last large change, and its first change if that is a removal. All
 *       that this step cannot free is called quiet;
 *    c. the oldest quiet contents, except small ones, while contents fill more
 *       than half of the room;
 *    d. the oldest revisions or hourly points, whichever take more room.
 * 3. Rules 1 and 2 spare named points and held trees (store/state/hold.h); the
 *    room is the budget less these. `history forget`, and turning the history
 *    off, spare only named points. Their trees go only so that a snapshot fits.
 *
 * WHY THE KEPT TREES STAY EXACT
 *
 * 4. The choice records each loss before the scan deletes the data: as a higher
 *    horizon, fewer hourly points, a gap, or a drop mark (HISTORY_DROPPED) for
 *    all earlier contents of one file. A reader checks those records in the
 *    view that it reads, so it has either the data or the record of its loss.
 * 5. The choice is stored, so the next round repeats an interrupted scan.
 * 6. A scan ignores records above its view's revision, which an unfinished
 *    entry has written early.
 * 7. Outside FAMILY_HISTORY, a scan deletes only the blocks of removed files.
 *    No command reads either, so pruning cannot make the replicas differ.
 * 8. Both halves check the invariants before they delete (invariants.c). After
 *    a violation the node serves on, but prunes nothing until it restarts or
 *    installs a snapshot. An abort could hit all nodes, which see similar data.
 *
 * Errors: as history_prune(). Thread: that of history_prune().
 */
#pragma once

#include "store/format/version.h"
#include "store/history/history.h"
#include "store/state/store_i.h"

static inline uint64_t minus_or_zero(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

/* Steps 2a to 2c, history_cuts and stored ages need this version too. */
static inline bool keeps_removed_files(const struct history *history)
{
	return store_cluster_version(history->store) >=
	       CLUSTER_VERSION_REMOVED_FILES;
}

/* As history_open(), but does not hide a history that was just turned off. */
int history_open_recorded(struct history **out, struct store *store);

/* Where the retention ends. Either field proves that a revision has expired. */
struct age_limit {
	uint64_t revision; /* A revision that is older than the retention. */
	int64_t time_ns; /* A time older than the retention; 0 if uncertain. */
};

/* One half of a round, which works on one view of the database. */
struct prune {
	struct history *history;  /* The history as stored in the view. */
	struct history_kept kept; /* What is to replace history->kept. */
	int64_t now_ns;
	struct age_limit age; /* Set while choosing, but not for the scan. */
	bool is_copy;         /* For history_shrink(). */
	bool needs_scan;
	struct db_batch *batch;
	unsigned batched;
	uint64_t installs; /* Snapshots installed before the view was opened. */
};

/* Counts a visited record, and writes the batch after enough of them. */
int prune_step(struct prune *p);

/* Deletes what p->kept and the records of the history rule out; in scan.c. */
int prune_scan(struct prune *p);

/* ---- invariants.c --------------------------------------------------- */

/* These return -EUCLEAN once store->history.violation is set. */
int invariants_check_stored(const struct history *h);
int invariants_check_choice(const struct prune *p);

/* ---- age.c ---------------------------------------------------------- */

/* Returns how long an expired revision may wait, so that scans are rare. */
int64_t age_lateness_ms(const struct history *h);

/* Returns true if store->history.ages should be saved. */
bool age_update(const struct history *h, const struct history_now *now,
		struct age_limit *out);

/* ---- budget.c ------------------------------------------------------- */

/* The sizes that the settings and the disk allow. */
struct budget {
	uint64_t bytes; /* The present size. */
	uint64_t named; /* The part that named points and held trees need. */
	uint64_t most;  /* Above it, the history is cut down to `target`. */
	uint64_t target;
	bool is_disk_short; /* The disk has made `most` lower. */
	bool exempts_quiet; /* Quiet changes come on top of the limit. */
	bool points_block_snapshot; /* A snapshot fits only without `named`. */
	/* As in history_status. */
	uint64_t limit_bytes;
	uint64_t undo_bytes;
	uint64_t spare_bytes;
};

/* Returns whether the node should keep more than the named points. */
bool budget_is_on(const struct history *history);
struct budget budget_measure(const struct history *history);

/*
 * Returns whether a cut is worthwhile. A cut that would free less than half of
 * the difference between `most` and `target` is left for later.
 */
static inline bool budget_is_exceeded(const struct budget *b)
{
	return b->bytes > b->target + (b->most - b->target) / 2;
}

/* ---- versions.c ----------------------------------------------------- */

/* The changes after the horizon, by kind. */
struct versions;

/*
 * Reads the changes, and sets p->kept.cuts.quiet_bytes.
 * Owns: the caller frees *out with free(), also after an error.
 */
int versions_read(struct prune *p, struct versions **out);

/*
 * Takes one of the steps 2a to 2c. Raises p->kept.cuts.complete_from if quiet
 * contents go. Returns 1 if that is progress towards the target, or 0.
 */
int versions_drop(struct versions *versions, const struct budget *budget);
