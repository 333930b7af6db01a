/*
 * The history: the tree at earlier revisions, and the events in between.
 *
 * From CLUSTER_VERSION_HISTORY on, each node saves an undo log while it applies
 * entries (store/state/undo.h). It is part of the database, so snapshots carry
 * it, but each node prunes it on its own (prune_i.h).
 *
 *      named     hourly       horizon          gap            current
 *   .....N.......H.....H.........|=========..........============|
 *                                                        revisions -->
 *
 * A node keeps the tree
 *
 *   - at each revision from its horizon on, except inside a gap, where pruning
 *     has deleted the changes of a busy path (store/state/gap.h),
 *   - before the horizon, at each hourly point: a full hour after a change,
 *   - at each named point. Only these are replicated (store/fsm/points.c).
 *
 * A command is atomic, so the tree exists only at the last revision of each.
 * A kept tree has all its names and attributes. A file in it may have lost its
 * contents; reading then fails, and never returns other bytes.
 *
 * No rule of the state machine reads the history, so a mistake in it cannot
 * make the replicas differ. Its other parts:
 *
 *   store/state/past.h        a view reads through the undo records
 *   fs/control_ops/history.c  a name in .rev becomes a revision
 *   fs/file/past.h            the inode numbers below it select that revision
 *   store/fsm/orphan.c        the history adopts a removed file's blocks
 *   store/state/hold.h        protects the tree that a revert reads
 *   store/state/changes.h     recognises busy paths, which versions.c prunes
 *
 * Errors, besides those listed: -EBADMSG, -EIO.
 */
#pragma once

#include "store/state/hold.h"

enum { HISTORY_HOUR_S = 3600 };

/* What the store keeps, in one state of the database. Thread: one at a time. */
struct history {
	uint64_t revision; /* The current one. */
	/* The oldest kept revision, apart from points; 0: not recording. */
	uint64_t horizon;
	int64_t horizon_ns; /* When the tree reached it. */
	struct history_points points;
	/* Earlier points are missing on this node; see history_shrink(). */
	uint64_t points_from;
	struct store_view *view; /* Of the tree at `revision`. */

	/* Private. */
	struct store *store;
	struct history_limits limits; /* With the stored settings. */
	struct history_recording recording;
	struct history_kept kept;
	struct history_holds holds; /* Only pruning loads them. */
	struct history_run *run;    /* See backwards.c; or NULL. */
};

/* Errors: -EOPNOTSUPP the cluster version is too low. */
int history_open(struct history **out, struct store *store) OFF_LOOP;
void history_close(struct history *history); /* Accepts NULL. */

/* Returns the size of the history, before compression. */
uint64_t history_bytes(const struct history *history);

/*
 * Find the revision of the tree at a revision or a time. A revision within a
 * command gives the tree before it. Where clocks have disagreed, or in a gap,
 * several trees fit a time, from *first to *last.
 * Errors: -ENODATA it is not kept; -ERANGE it lies in the future.
 */
int history_find_revision(struct history *history, uint64_t revision,
			  uint64_t *out);
int history_find_time(struct history *history, int64_t time_ns, uint64_t *first,
		      uint64_t *last);

/* Returns the oldest kept revision that was current at or after the time. */
uint64_t history_oldest_after(const struct history *history, int64_t time_ns);

/* Lists all hourly points, oldest first. The caller frees *hours. */
int history_list_hours(struct history *history, struct history_hour **hours,
		       uint32_t *n);

/* Returns the first full hour at or after a time. */
int64_t history_next_hour(int64_t time_ns);

/*
 * Reads an event after the horizon, with its path in `path`, which may be NULL.
 * Errors: -ENODATA it is too old or too new; -ENOMSG it lies in the gap from
 * out->first to out->last.
 */
int history_get_event(struct history *history, uint64_t revision,
		      struct history_event *out, char path[EVENT_PATH_MAX + 1]);

/* The same, but faster for many events in descending order. */
int history_get_event_backwards(struct history *history, uint64_t revision,
				struct history_event *out,
				char path[EVENT_PATH_MAX + 1]);

/*
 * Like history_get_event() without the path. For a revision in a gap, it reads
 * the first event after the gap.
 */
int history_event_from(struct history *history, uint64_t revision,
		       struct history_event *out);

/*
 * Finds out how long `path` had been quiet in the kept tree `tree`. Raises
 * *since to a revision after which, up to `tree`, no kept event affects the
 * path as event_affects() defines it, apart from those at an unknown path. If
 * it would have to read more than `budget` records, that revision is `tree`.
 * The path must not be the root.
 */
int history_find_quiet(struct history *history, uint64_t tree, const char *path,
		       uint64_t budget, uint64_t *since) OFF_LOOP;

/*
 * Finds the end of the command that has the nth kept event after the command of
 * `revision`. Errors: -ENODATA there are fewer events.
 */
int history_find_later(struct history *history, uint64_t revision, unsigned n,
		       uint64_t *out) OFF_LOOP;

/*
 * Opens a read view of a revision that one of the functions above has found,
 * for store_view_close(). It has inodes, names, contents and attributes.
 * store_read() fails with -EFBIG for a file whose contents are not kept.
 * Errors: -ENODATA it is no longer kept.
 */
int history_view_open(struct store *store, uint64_t revision,
		      struct store_view **out) OFF_LOOP;

/* ---- Pruning -------------------------------------------------------- */

struct history_now {
	int64_t time_ns;       /* The time of day, which may be wrong. */
	uint64_t monotonic_ms; /* Not 0. */
	bool is_current;       /* The node has applied all that is committed. */
};

/*
 * Deletes what the limits in effect do not allow, and fills *out. Call it
 * every second, and sooner if it returns 1: then it has scanned the history.
 * That can take seconds, but delays entries only by one small write at a time.
 * Errors: -ENOSPC, -ECANCELED after store_stop_waiting() or store_replace();
 * -EUCLEAN an invariant has failed, which out->violation names.
 * Thread: a pool thread, one call at a time.
 */
int history_prune(struct store *store, const struct history_now *now,
		  struct history_status *out) OFF_LOOP;

/*
 * Prunes a copy of the database, which nothing else uses, until the history has
 * at most `bytes`. The named points go last: their names stay, but not their
 * trees. Errors: as history_prune().
 */
int history_shrink(struct store *store, uint64_t bytes) OFF_LOOP;
