/*
 * The steps of history_prune(); prune.c runs them.
 *
 * Errors: as history_prune(). Thread: that of history_prune().
 */
#pragma once

#include "store/format/version.h"
#include "store/history/history.h"
#include "store/state/store_i.h"

/* Subtracts, but not below 0. */
static inline uint64_t less(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

static inline bool has_new_formats(const struct history *history)
{
	return store_cluster_version(history->store) >=
	       CLUSTER_VERSION_REMOVED_FILES;
}

/* As history_open(), with what is still recorded though the history is off. */
int history_open_recorded(struct history **out, struct store *store);

/* One call, which works on one view of the database. */
struct prune {
	struct history *history;
	struct history_kept kept; /* The new record. */
	struct db_batch *batch;
	unsigned batched;
	uint64_t installs; /* Of snapshots, before the view was opened. */
};

/* Counts a visited record, and writes the batch after enough of them. */
int prune_step(struct prune *p);

/* Deletes what p->kept and the records of the history rule out; in scan.c. */
int prune_scan(struct prune *p);

/* ---- age.c ---------------------------------------------------------- */

/* Tells the age of revisions from the node's clocks. */
struct age_limit {
	uint64_t revision; /* It was reached more than the retention ago. */
	int64_t time_ns;   /* So was this time; 0 if that is uncertain. */
};

/* Returns how long an expired revision may wait, so that scans are rare. */
int64_t age_lateness_ms(const struct history *h);

/* Returns true if store->history.ages should be saved. */
bool age_update(const struct history *h, const struct history_now *now,
		struct age_limit *out);

/* ---- budget.c ------------------------------------------------------- */

/* The sizes that the settings and the disk allow. */
struct budget {
	uint64_t bytes; /* The present size. */
	uint64_t named; /* The part that only removing a point frees. */
	uint64_t most;  /* Above it, the history is cut down to `target`. */
	uint64_t target;
	bool is_short;     /* The disk has made `most` lower. */
	bool exempts_last; /* `most` grows with history_kept_more.last_bytes. */
	bool points_block; /* Only without them would a snapshot fit. */
	/* As in history_status. */
	uint64_t limit_bytes;
	uint64_t undo_bytes;
	uint64_t spare_bytes;
};

/* Returns whether the node should keep more than the named points. */
bool budget_is_on(const struct history *history);
struct budget budget_measure(const struct history *history);

/*
 * A cut that would free less than half of the difference between `most` and
 * `target` is left for later.
 */
static inline bool budget_is_exceeded(const struct budget *b)
{
	return b->bytes > b->target + (b->most - b->target) / 2;
}

/* ---- versions.c ----------------------------------------------------- */

/* The changes after the horizon, by kind. */
struct versions;

/*
 * Reads them, and sets p->kept.more.last_bytes.
 * Owns: the caller frees *out with free(), also after an error.
 */
int versions_read(struct prune *p, struct versions **out);

/*
 * Gives some up, and raises p->kept.more.whole for those of quiet paths.
 * Returns 1 if that is a real step towards the budget's target, or 0.
 */
int versions_drop(struct versions *versions, const struct budget *budget);
