/* Runs a round of pruning, and chooses what goes; prune_i.h has the rules. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/timestamp.h"
#include "store/history/prune_i.h"

/*
 * Large, so that changes of the holds and of the points cannot offset each
 * other in scan_stamp().
 */
#define STAMP_HOLDS_FACTOR (UINT64_C(1) << 32)

enum {
	HOURS_SHARE = 4,     /* A cut drops this share of the hourly points. */
	BATCH_RECORDS = 256, /* A log entry waits for at most one batch. */
	PURGE_OFF_MS = HISTORY_HOUR_S * 1000,
	PURGE_ON_MS = 12 * PURGE_OFF_MS,
};

/* ---- Writing -------------------------------------------------------- */

static int write_batch(struct prune *p)
{
	struct store *store = p->history->store;
	struct database *newest = database_ref(store);
	int rv = -ECANCELED;

	if (newest == p->history->view->database &&
	    !atomic_load(&store->closing)) {
		rv = database_write(store, newest, p->batch);
	}
	database_unref(store, newest);
	db_batch_free(p->batch);
	p->batch = db_batch_new();
	p->batched = 0;
	return rv;
}

int prune_step(struct prune *p)
{
	return ++p->batched >= BATCH_RECORDS ? write_batch(p) : 0;
}

/* Writes the batch with this record, and frees the record. */
static int write_record(struct prune *p, enum history_kind kind,
			uint8_t *record, size_t len)
{
	struct key key;

	key_history(&key, kind);
	batch_put_record(p->batch, FAMILY_HISTORY, &key, record, len);
	free(record);
	return write_batch(p);
}

static int save_kept(struct prune *p)
{
	size_t len;
	uint8_t *record = history_kept_encode(&p->kept, &len);

	return write_record(p, HISTORY_KEPT, record, len);
}

static int save_ages(struct prune *p)
{
	struct store_history *history = &p->history->store->history;
	size_t len;
	uint8_t *record = history_ages_encode(&history->ages, &len);

	history->saved_run_ms = history->ages.run_ms;
	return write_record(p, HISTORY_AGES, record, len);
}

/* ---- Age ------------------------------------------------------------ */

static void drop_oldest_hours(struct history_kept *kept, uint32_t n)
{
	kept->n_hours -= n;
	memmove(kept->hours, kept->hours + n,
		kept->n_hours * sizeof(kept->hours[0]));
}

/*
 * Moves *revision to the end of the next command, if that happened by the time.
 * Returns 1 if it did, or 0.
 */
static int pass_old_command(struct history *h, uint64_t *revision,
			    int64_t time_ns)
{
	struct history_event event;
	const int rv = history_event_from(h, *revision + 1, &event);

	if (rv != 0) {
		return rv == -ENODATA ? 0 : rv;
	}
	if (history_event_latest(&event) > time_ns) {
		return 0;
	}
	*revision = event.last;
	return 1;
}

static bool is_hour_old(const struct history_hour *hour, struct age_limit age)
{
	return hour->revision < age.revision || hour->until_ns <= age.time_ns;
}

/*
 * Returns 1 if the oldest revision expired more than age_lateness_ms() ago, or
 * 0.
 */
static int has_expired(struct history *h, struct age_limit age)
{
	uint64_t oldest = h->horizon;

	age.time_ns -= age_lateness_ms(h) * NS_PER_MS;
	if (h->kept.n_hours > 0) {
		return is_hour_old(&h->kept.hours[0], age);
	}
	if (oldest < age.revision) {
		return 1;
	}
	return pass_old_command(h, &oldest, age.time_ns);
}

/*
 * Returns true if a periodic scan for leftovers is due, and schedules the next.
 * With the history off, the leftovers are changes that were saved in case a
 * named point needed them. With it on, they are the blocks of a removed file
 * that was closed just as a scan passed its removal.
 */
static bool take_due_purge(struct history *h, const struct budget *b)
{
	struct store_history *history = &h->store->history;
	const bool is_on = budget_is_on(h);
	const bool is_first = history->purge_run_ms == 0;

	if (history->was_on && !is_on) {
		history->purge_run_ms = 0;
	}
	history->was_on = is_on;
	if (b->bytes == b->named ||
	    history->ages.run_ms < history->purge_run_ms) {
		return false;
	}
	history->purge_run_ms =
		history->ages.run_ms + (is_on ? PURGE_ON_MS : PURGE_OFF_MS);
	/*
	 * With the history on, skip the first scan: a large history is slow to
	 * scan.
	 */
	return !is_on || !is_first;
}

/*
 * Rule 1 in prune_i.h. Stops at the first event that is too young, whatever
 * times later events have.
 */
static int expire(struct prune *p, struct age_limit age)
{
	struct history_kept *kept = &p->kept;
	uint32_t n = 0;
	int rv;

	while (n < kept->n_hours && is_hour_old(&kept->hours[n], age)) {
		n++;
	}
	drop_oldest_hours(kept, n);
	kept->horizon = MAX(kept->horizon, age.revision);
	while ((rv = pass_old_command(p->history, &kept->horizon,
				      age.time_ns)) > 0) {
		rv = prune_step(p);
		if (rv != 0) {
			break;
		}
	}
	return rv != 0 ? rv : invariants_check_choice(p);
}

/* ---- Size ----------------------------------------------------------- */

static bool has_recent_loss(const struct history *h, int64_t now_ns)
{
	const uint64_t retention_ms = h->limits.retention_ms;

	return h->kept.cuts.loss != HISTORY_LOSS_NONE &&
	       h->kept.cuts.loss_ns >
		       now_ns - (int64_t)retention_ms * NS_PER_MS;
}

/* Records why history was deleted before it expired, for the status. */
static void note_loss(struct prune *p, enum history_loss loss)
{
	struct history_cuts *cuts = &p->kept.cuts;
	const bool hides_graver_loss = loss == HISTORY_LOSS_BUSY &&
				       cuts->loss != HISTORY_LOSS_BUSY &&
				       has_recent_loss(p->history, p->now_ns);

	if (keeps_removed_files(p->history) && !hides_graver_loss) {
		cuts->loss = p->is_copy ? HISTORY_LOSS_SNAPSHOT : loss;
		cuts->loss_ns = p->now_ns;
	}
}

/* Step 2d in prune_i.h. */
static void drop_oldest_trees(struct prune *p, const struct budget *b)
{
	const struct history *h = p->history;
	struct history_kept *kept = &p->kept;
	const uint64_t revisions = h->revision - kept->horizon;
	/*
	 * Count only the hourly points that were stored before this round:
	 * `kept` still lists the hours after the horizon too.
	 */
	const uint32_t old_hours = MIN(kept->n_hours, h->kept.n_hours);
	uint64_t hourly = kept->hourly_bytes;
	uint64_t recent = minus_or_zero(b->bytes, b->named + hourly);
	double share;

	/* Compare only what counts against the limit. */
	if (b->exempts_quiet) {
		hourly -= kept->cuts.removed_bytes;
		recent = minus_or_zero(recent, kept->cuts.quiet_bytes);
	}
	if (revisions == 0 || hourly > recent) {
		drop_oldest_hours(kept, howmany(old_hours, HOURS_SHARE));
		return;
	}
	/* Assume that all revisions have the same size. Drop at least one. */
	share = MIN((double)(b->bytes - b->target) / (double)(recent + 1), 1.0);
	kept->horizon += 1 + (uint64_t)(share * (double)(revisions - 1));
}

/* Gives up the trees of all named points on this node. */
static void drop_points(struct prune *p)
{
	uint8_t record[sizeof(uint64_t)];
	struct key key;

	bytes_put_be64(record, p->history->revision);
	key_history_of(&key, HISTORY_POINTS_FROM, 0);
	batch_put_record(p->batch, FAMILY_HISTORY, &key, record,
			 sizeof(record));
	note_loss(p, HISTORY_LOSS_DISK);
}

/*
 * Like budget_measure(). When the disk first gets short, this asks for a
 * compaction and counts the database's deleted data as free space, so that this
 * data goes before any history.
 */
static struct budget reclaim_and_measure(struct history *h)
{
	struct database *database = h->view->database;
	struct store_history *history = &h->store->history;
	const struct budget b = budget_measure(h);

	if (!b.is_disk_short || b.bytes <= b.most) {
		history->awaits_garbage &=
			atomic_load(&database->released_bytes) > 0;
	} else if (!history->awaits_garbage) {
		history->awaits_garbage = true;
		(void)atomic_fetch_add(&database->released_bytes,
				       store_reclaimable(h->store));
		return budget_measure(h);
	}
	return b;
}

/* Rule 2 in prune_i.h. */
static int cut(struct prune *p)
{
	struct history *h = p->history;
	const uint64_t complete_from = p->kept.cuts.complete_from;
	const bool is_automatic = h->limits.bytes == 0;
	struct versions *versions = NULL;
	bool has_progress;
	bool has_lost_quiet;
	struct budget b;
	int rv = 0;

	if (keeps_removed_files(h)) {
		rv = versions_read(p, &versions);
	}
	/* The quiet changes may enlarge the budget, so measure it again. */
	h->kept.cuts.quiet_bytes = p->kept.cuts.quiet_bytes;
	b = reclaim_and_measure(h);
	if (rv == 0 && versions != NULL && budget_is_exceeded(&b)) {
		rv = versions_drop(versions, &b);
	}
	free(versions);
	if (rv < 0 || !budget_is_exceeded(&b)) {
		return MIN(rv, 0);
	}
	has_progress = rv > 0;
	if (!has_progress) {
		drop_oldest_trees(p, &b);
	}
	has_lost_quiet = p->kept.cuts.complete_from != complete_from;
	if (has_progress && !has_lost_quiet) {
		note_loss(p, HISTORY_LOSS_BUSY);
	} else if (b.is_disk_short || (has_lost_quiet && is_automatic)) {
		/*
		 * With an automatic limit, only a short disk drops quiet
		 * contents.
		 */
		note_loss(p, HISTORY_LOSS_DISK);
	} else {
		note_loss(p, HISTORY_LOSS_SIZE);
	}
	p->needs_scan = true;
	return 0;
}

/* ---- Choosing ------------------------------------------------------- */

/*
 * Returns a checksum of the named points and the holds. When it changes, a scan
 * is due. A collision only delays that scan.
 */
static uint64_t scan_stamp(const struct history *h)
{
	uint64_t stamp = h->points.index + 1; /* Not SCAN_PENDING. */

	for (uint32_t i = 0; i < h->holds.n; i++) {
		stamp += h->holds.at[i].revision * STAMP_HOLDS_FACTOR;
	}
	return stamp;
}

/*
 * Returns whether the trees of the named points must go so that a snapshot fits
 * (rule 3 in prune_i.h). Their size is known only after a finished scan.
 */
static bool must_drop_points(const struct prune *p, const struct budget *b)
{
	const struct history *h = p->history;

	if (!keeps_removed_files(h) || h->kept.scan_stamp != scan_stamp(h)) {
		return false;
	}
	return p->is_copy ? b->named > b->limit_bytes
			  : b->points_block_snapshot;
}

/* Records a loss that cut() did not cause. Returns true if there is one. */
static bool record_loss(struct prune *p, const struct budget *b)
{
	struct history *h = p->history;
	struct store_history *history = &h->store->history;
	struct history_cuts *cuts = &p->kept.cuts;
	const bool has_new_snapshot = history->installs != p->installs;
	uint64_t skipped = atomic_load(&history->skipped_revision);

	if (h->points.forgotten > MAX(h->kept.horizon, cuts->complete_from)) {
		/* The user has deleted that part of the history anyway. */
		cuts->loss = HISTORY_LOSS_NONE;
	}
	history->installs = p->installs;
	if (has_new_snapshot && cuts->loss == HISTORY_LOSS_DISK) {
		/* It was the sender's disk that was short. */
		cuts->loss = HISTORY_LOSS_SNAPSHOT;
		return true;
	}
	if (must_drop_points(p, b)) {
		drop_points(p);
		return true;
	}
	/* The apply thread could not save some contents; see undo.c. */
	if (skipped != 0 && skipped <= h->revision &&
	    atomic_compare_exchange_strong(&history->skipped_revision, &skipped,
					   0)) {
		cuts->complete_from = MAX(cuts->complete_from, skipped);
		note_loss(p, (enum history_loss)atomic_load(
				     &history->skipped_loss));
		return true;
	}
	return false;
}

/*
 * Returns 1 if something other than the size calls for a scan, or 0. The caller
 * must then scan, because a periodic scan counts as done.
 */
static int take_due_scan(struct history *h, struct age_limit age,
			 const struct budget *b)
{
	struct load l;

	key_history(&l.key, HISTORY_UNSCANNED);
	if (load_begin(&l, h->store, h->view, FAMILY_HISTORY)) {
		return load_end(&l, 1);
	}
	if (l.fault != 0) {
		return l.fault;
	}
	if (h->kept.scan_stamp != scan_stamp(h) || take_due_purge(h, b)) {
		return 1;
	}
	/*
	 * Ignore the age during a hold: an expired tree that is held would
	 * cause a scan in each round.
	 */
	if (!budget_is_on(h) || h->holds.n > 0) {
		return 0;
	}
	return has_expired(h, age);
}

/* Sets the horizon and the hours in p->kept, by rules 1 to 3 in prune_i.h. */
static int choose_what_goes(struct prune *p, bool is_full)
{
	struct history *h = p->history;
	struct history_kept *kept = &p->kept;
	const bool has_just_scanned = h->store->history.has_just_scanned;
	int rv;

	if (!budget_is_on(h)) {
		kept->horizon = h->revision;
		kept->n_hours = 0;
		p->needs_scan = true;
		return 0;
	}
	/* Only a scan measures how much the named points and holds need now. */
	if (h->points.n + h->holds.n > 0 && !has_just_scanned) {
		p->needs_scan = true;
	}
	kept->horizon = h->horizon;
	rv = history_list_hours(h, &kept->hours, &kept->n_hours);
	if (rv == 0 && p->needs_scan) {
		rv = expire(p, p->age);
	}
	/*
	 * A scan may show that less must go, so a scan that is due delays the
	 * cut by one round.
	 */
	if (rv == 0 && is_full && (!p->needs_scan || has_just_scanned)) {
		rv = cut(p);
	}
	while (kept->n_hours > 0 &&
	       kept->hours[kept->n_hours - 1].revision >= kept->horizon) {
		kept->n_hours--;
	}
	hold_keep(&h->holds, kept);
	return rv != 0 ? rv : invariants_check_choice(p);
}

static int save_choice(struct prune *p)
{
	struct key request;

	if (p->needs_scan) {
		p->kept.scan_stamp = SCAN_PENDING;
	}
	if (p->needs_scan && keeps_removed_files(p->history)) {
		/* SCAN_PENDING replaces HISTORY_UNSCANNED in the same write. */
		key_history(&request, HISTORY_UNSCANNED);
		batch_delete_record(p->batch, FAMILY_HISTORY, &request);
	}
	return save_kept(p);
}

/* The first half of a round. Sets p->needs_scan. */
static int choose(struct prune *p)
{
	struct history *h = p->history;
	const struct budget b = reclaim_and_measure(h);
	const bool is_full = b.bytes > b.most;
	int rv = 0;

	if (!is_full) {
		h->store->history.has_drained_busy = false;
	}
	p->needs_scan = record_loss(p, &b);
	if (!p->needs_scan) {
		rv = take_due_scan(h, p->age, &b);
		p->needs_scan = rv > 0;
	}
	if (rv < 0 || (!p->needs_scan && !is_full)) {
		return rv;
	}
	rv = invariants_check_stored(h);
	if (rv == 0) {
		rv = choose_what_goes(p, is_full);
	}
	return rv != 0 ? rv : save_choice(p);
}

/* ---- The interface -------------------------------------------------- */

/* Loads the holds of kept trees. */
static int load_holds(struct history *h, int64_t now_ns)
{
	struct history_holds all;
	int rv = hold_list(h->store, h->view, now_ns, &all);
	uint64_t tree;

	for (uint32_t i = 0; rv == 0 && i < all.n; i++) {
		rv = history_find_revision(h, all.at[i].revision, &tree);
		if (rv == 0) {
			h->holds.at[h->holds.n++] = all.at[i];
		} else if (rv == -ENODATA || rv == -ERANGE) {
			rv = 0;
		}
	}
	return rv;
}

/* Owns: the caller calls prune_close(), also after an error. */
static int prune_open(struct prune *p, struct store *store, int64_t now_ns)
{
	/* Read this first, so that the view is at least as new. */
	const bool awaits_settings = atomic_load(&store->awaits_settings);
	struct history_limits *limits;
	int rv;

	*p = (struct prune){.batch = db_batch_new(),
			    .installs = store_install_count(store),
			    .now_ns = now_ns,
			    .is_copy = store->history.shrink_bytes != 0};
	rv = history_open_recorded(&p->history, store);
	if (rv != 0) {
		return rv;
	}
	p->kept = p->history->kept;
	p->kept.hours = NULL;
	limits = &p->history->limits;
	/* Entries yet to be applied may raise the limits. */
	if (awaits_settings) {
		limits->retention_ms =
			setting_specs[SETTING_HISTORY_RETENTION].max;
		limits->bytes = setting_specs[SETTING_HISTORY_BYTES].max;
	}
	if (p->is_copy) {
		limits->bytes = store->history.shrink_bytes;
		return 0; /* The sender's holds do not concern its copy. */
	}
	return budget_is_on(p->history) ? load_holds(p->history, now_ns) : 0;
}

static void prune_close(struct prune *p)
{
	history_close(p->history);
	db_batch_free(p->batch);
	free(p->kept.hours);
}

/* The second half of a round. `stamp` is the scan_stamp() of the choice. */
static int scan(struct prune *p, uint64_t stamp)
{
	struct history *h = p->history;
	const struct budget before = budget_measure(h);
	int rv = invariants_check_stored(h);
	uint64_t bytes;

	if (rv != 0) {
		return rv;
	}
	p->kept.hours = h->kept.hours; /* Borrowed. */
	p->kept.scan_stamp = stamp;
	p->kept.cuts.quiet_bytes = 0; /* The next cut measures it anew. */
	rv = prune_scan(p);
	if (rv == 0) {
		rv = save_kept(p);
	}
	p->kept.hours = NULL;
	bytes = h->recording.saved_bytes - p->kept.pruned_bytes;
	if (rv == 0 && before.is_disk_short) {
		(void)atomic_fetch_add(&h->view->database->released_bytes,
				       minus_or_zero(before.bytes, bytes));
	}
	/* Makes store_flush() flush even without a new entry. */
	(void)atomic_fetch_add(&h->store->sweeps, 1);
	return rv;
}

/* Returns 1 if it has scanned, or 0. */
static int run_round(struct prune *p)
{
	struct store *store = p->history->store;
	const uint64_t stamp = scan_stamp(p->history);
	int rv;

	if (store->history.installs != p->installs) {
		/* It concerned the replaced database. */
		store->history.violation = NULL;
	}
	if (store->history.violation != NULL) {
		return -EUCLEAN;
	}
	rv = choose(p);
	store->history.has_just_scanned = false;
	if (rv != 0 || !p->needs_scan) {
		return rv;
	}
	prune_close(p);
	rv = prune_open(p, store, p->now_ns);
	/* The new view has the choice, unless a snapshot came meanwhile. */
	if (rv == 0 && p->kept.scan_stamp == SCAN_PENDING) {
		rv = scan(p, stamp);
	}
	store->history.has_just_scanned = rv == 0;
	return rv == 0 ? 1 : rv;
}

static int get_status(struct history *h, int64_t now_ns,
		      struct history_status *out)
{
	const struct budget b = budget_measure(h);
	const int64_t horizon_ns = h->horizon == 0 ? 0 : h->horizon_ns;
	/* `whole` stays at the horizon, unless later contents were dropped. */
	struct history_event whole = {.last = h->horizon,
				      .time_ns = horizon_ns};
	const int rv =
		history_event_from(h, h->kept.cuts.complete_from, &whole);

	*out = (struct history_status){
		.horizon = h->horizon,
		.horizon_ns = horizon_ns,
		.oldest_ns = horizon_ns,
		.named_bytes = h->points.n == 0 ? 0 : h->kept.named_bytes,
		.named_points = h->points.n,
		.lacks_space = atomic_load(&h->store->history.lacks_space),
		.limit_bytes = b.limit_bytes,
		.undo_bytes = b.undo_bytes,
		.spare_bytes = b.spare_bytes,
		.awaits_reclaim =
			atomic_load(&h->view->database->released_bytes) > 0,
		.whole = whole.last,
		.whole_ns = whole.time_ns,
		.violation = h->store->history.violation,
	};
	if (has_recent_loss(h, now_ns)) {
		out->loss = (enum history_loss)h->kept.cuts.loss;
		out->loss_ns = h->kept.cuts.loss_ns;
	} else if (out->lacks_space && !keeps_removed_files(h)) {
		out->loss = HISTORY_LOSS_DISK;
		out->loss_ns = now_ns;
	}
	/* A held tree is listed among the hours, but without times. */
	if (h->kept.n_hours > 0 && h->kept.hours[0].until_ns != 0) {
		out->oldest_ns = h->kept.hours[0].from_ns;
	}
	if (h->points.n > 0 &&
	    (out->oldest_ns == 0 || h->points.at[0].time_ns < out->oldest_ns)) {
		out->oldest_ns = h->points.at[0].time_ns;
	}
	atomic_store(&h->store->history.bytes, b.bytes);
	return rv == -ENODATA ? 0 : rv;
}

int history_prune(struct store *store, const struct history_now *now,
		  struct history_status *out)
{
	struct history *h;
	struct prune p;
	int result;
	int rv = prune_open(&p, store, now->time_ns);

	if (rv == 0 && age_update(p.history, now, &p.age) &&
	    keeps_removed_files(p.history)) {
		rv = save_ages(&p);
	}
	if (rv != 0) {
		prune_close(&p);
		return rv == -EOPNOTSUPP ? 0 : rv;
	}
	result = run_round(&p);
	prune_close(&p);
	rv = history_open(&h, store);
	if (rv == 0) {
		rv = get_status(h, now->time_ns, out);
	}
	history_close(h);
	return rv != 0 ? rv : result;
}

int history_shrink(struct store *store, uint64_t bytes)
{
	const int64_t now_ns = clock_realtime_ns();
	int rv = 1;

	store->history.shrink_bytes = MAX(bytes, 1);
	store->config.history.free_bytes_min = 0;
	while (rv > 0) {
		struct prune p;

		rv = prune_open(&p, store, now_ns);
		if (rv == 0) {
			rv = run_round(&p);
		}
		prune_close(&p);
	}
	return rv == -EOPNOTSUPP ? 0 : rv;
}
