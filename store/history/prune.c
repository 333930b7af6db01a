/*
 * Keeps the history within its limits; see history.h.
 *
 *   choose()  selects a new horizon and the hourly points before it
 *   save()    records them, so that no new view shows anything else
 *   scan()    deletes each record that they do not need, and measures the rest
 *
 * A scan reads the whole history, so each frees more than the limits require.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/base/bytes.h"
#include "store/history/history.h"
#include "store/state/undo.h"

/* A scan for size aims at this share of the limit. */
#define THINNED_TO 0.75

enum {
	LATE_SHARE = 16, /* A scan for age waits 1/16 of the retention. */
	/* Beside named points, the rest may always be this large. */
	REST_BYTES_MIN = 32 * 1024,
	REST_SHARE = 8,
	BATCH_RECORDS = 256, /* Entries wait for one such batch. */
	NS_PER_MS = 1000000,
};

struct prune {
	struct history *history;
	struct history_kept kept; /* The new record. */
	uint64_t recent_bytes;    /* What is in neither of its two counts. */
	struct db_batch *batch;
	unsigned batched;

	/* The last undo record, and the revision at which it ends. */
	enum family family;
	struct key key;
	uint64_t tag;
	/* A kept record of `key` that says it did not exist; see end_key(). */
	struct key absent;
	uint64_t *absent_bytes; /* Where it is counted, or NULL if none. */
};

static uint64_t bytes_of(const struct history *h)
{
	const uint64_t bytes = h->recording.saved_bytes - h->kept.pruned_bytes;

	return bytes <= INT64_MAX ? bytes : 0;
}

/* ---- What to keep --------------------------------------------------- */

static void drop_oldest_hours(struct history_kept *kept, uint32_t n)
{
	kept->n_hours -= n;
	memmove(kept->hours, kept->hours + n,
		kept->n_hours * sizeof(kept->hours[0]));
}

/* Gives up what was replaced before `cutoff_ns`. */
static int expire(struct prune *p, int64_t cutoff_ns)
{
	struct history_kept *kept = &p->kept;
	uint32_t n = 0;
	int rv;

	while (n < kept->n_hours && kept->hours[n].until_ns <= cutoff_ns) {
		n++;
	}
	drop_oldest_hours(kept, n);
	/* A leader's clock may have been ahead at the horizon. */
	p->history->horizon_ns = MIN(p->history->horizon_ns, cutoff_ns);
	rv = history_find_time(p->history, cutoff_ns, &kept->horizon);
	return rv == -ERANGE ? 0 : rv; /* The clock was set back. */
}

/* Returns how many of `n` to give up, so that `bytes` fall below `most`. */
static uint64_t excess(uint64_t n, uint64_t bytes, uint64_t most)
{
	return n - (uint64_t)(THINNED_TO * (double)n * (double)most /
			      (double)bytes);
}

/* Gives up the oldest of the larger part: revisions or hourly points. */
static void thin(struct prune *p, uint64_t bytes, uint64_t most)
{
	const struct history *h = p->history;
	struct history_kept *kept = &p->kept;

	if (kept->horizon == h->revision || kept->hourly_bytes > most / 2) {
		const uint32_t n = MIN(kept->n_hours, h->kept.n_hours);

		drop_oldest_hours(kept, n - (uint32_t)(THINNED_TO * n));
	} else {
		kept->horizon +=
			excess(h->revision - kept->horizon, bytes, most);
	}
}

/* Returns 1 if the oldest revision was replaced before the time, or 0. */
static int has_expired(struct history *h, int64_t time_ns)
{
	struct history_event event;
	int rv;

	if (h->kept.n_hours > 0) {
		return h->kept.hours[0].until_ns <= time_ns;
	}
	rv = history_get_event(h, h->horizon + 1, &event, NULL);
	if (rv != 0) {
		return rv == -ENODATA ? 0 : rv;
	}
	return event.time_ns <= time_ns;
}

/* Fills p->kept. Returns 1 if a scan is due, or 0. */
static int choose(struct prune *p, int64_t now_ns)
{
	struct history *h = p->history;
	struct history_kept *kept = &p->kept;
	const struct history_limits *limits = &h->store->config.history;
	const int64_t retention_ns = (int64_t)limits->retention_ms * NS_PER_MS;
	const int64_t late_ns = MIN(retention_ns / LATE_SHARE,
				    (int64_t)HISTORY_HOUR_S * 1000 * NS_PER_MS);
	const bool is_on = h->horizon != 0 && retention_ns != 0 &&
			   !atomic_load(&h->store->history.lacks_space);
	const uint64_t named = MIN(h->kept.named_bytes, bytes_of(h));
	const uint64_t limit = !is_on               ? 0
			       : limits->bytes != 0 ? limits->bytes
						    : 256 << 20;
	const uint64_t rest_max =
		MAX(limit - MIN(limit, named),
		    h->points.n == 0 ? 0 : REST_BYTES_MIN + named / REST_SHARE);
	const bool is_large = bytes_of(h) - named > rest_max;
	int rv = has_expired(h, now_ns - retention_ns - late_ns);

	if (rv < 0 ||
	    (rv == 0 && !is_large && h->kept.scanned == h->points.index + 1)) {
		return rv;
	}
	*kept = h->kept;
	kept->horizon = is_on ? h->horizon : h->revision;
	rv = history_list_hours(h, &kept->hours, &kept->n_hours);
	if (rv == 0 && is_on) {
		rv = expire(p, now_ns - retention_ns);
	}
	if (is_on && is_large) {
		thin(p, bytes_of(h) - named, rest_max);
	}
	while (kept->n_hours > 0 &&
	       (!is_on ||
		kept->hours[kept->n_hours - 1].revision >= kept->horizon)) {
		kept->n_hours--;
	}
	return rv == 0 ? 1 : rv;
}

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

static int save(struct prune *p, uint64_t scanned)
{
	uint8_t *record;
	struct key key;
	size_t len;

	p->kept.scanned = scanned;
	record = history_kept_encode(&p->kept, &len);
	key_history(&key, HISTORY_KEPT);
	batch_put_record(p->batch, FAMILY_HISTORY, &key, record, len);
	free(record);
	return write_batch(p);
}

static void delete_record(struct prune *p, const struct key *key)
{
	uint8_t encoded[ENCODED_KEY_MAX];

	db_batch_delete(p->batch, encoded,
			key_encode(encoded, FAMILY_HISTORY, key));
}

/* ---- Scanning ------------------------------------------------------- */

/*
 * Returns 1 if the tree at `revision`, which may be 0, needs the current undo
 * record, or 0. A file that was created later, or was shorter, does not.
 */
static int is_needed_at(struct prune *p, uint64_t revision)
{
	struct store_view view = *p->history->view;
	struct inode inode;
	int rv;

	if (revision == 0) {
		return 0;
	}
	view.revision = revision;
	rv = store_getattr(p->history->store, &view,
			   bytes_get_be64(p->key.bytes), &inode);
	if (rv != 0) {
		return rv == -ENOENT ? 0 : rv;
	}
	return p->family != FAMILY_DATA ||
	       inode.size > MAX(INLINE_MAX,
				(uint64_t)bytes_get_be32(p->key.bytes + 8) *
					BLOCK_SIZE);
}

/* These return the newest point in [from, p->tag), or 0. */
static uint64_t named_point(const struct prune *p, uint64_t from)
{
	const struct history_points *points = &p->history->points;
	uint32_t n = points->n;

	while (n > 0 && points->at[n - 1].revision >= p->tag) {
		n--;
	}
	return n > 0 && points->at[n - 1].revision >= from
		       ? points->at[n - 1].revision
		       : 0;
}

static uint64_t hourly_point(const struct prune *p, uint64_t from)
{
	const struct history_hour *hours = p->kept.hours;
	uint32_t n = p->kept.n_hours;

	while (n > 0 && hours[n - 1].revision >= p->tag) {
		n--;
	}
	return n > 0 && hours[n - 1].revision >= from ? hours[n - 1].revision
						      : 0;
}

/*
 * Sets *bytes to the count that the current undo record belongs to, or to NULL
 * if it is not needed. It serves the revisions [from, p->tag).
 */
static int classify(struct prune *p, uint64_t from, uint64_t **bytes)
{
	int rv = is_needed_at(p, named_point(p, from));

	*bytes = &p->kept.named_bytes;
	if (rv == 0 && p->tag > p->kept.horizon) {
		*bytes = &p->recent_bytes;
	} else if (rv == 0) {
		rv = is_needed_at(p, hourly_point(p, from));
		*bytes = rv > 0 ? &p->kept.hourly_bytes : NULL;
	}
	return MIN(rv, 0);
}

/*
 * A name that has come and gone needs no record of its absence. Otherwise each
 * temporary file would leave one for as long as an earlier point is kept.
 */
static int end_key(struct prune *p)
{
	struct db_value value;
	int rv;

	if (p->absent_bytes == NULL) {
		return 0;
	}
	rv = store_get(p->history->store, p->history->view, p->family, &p->key,
		       &value);
	if (rv == 0) {
		db_value_free(&value);
	} else if (rv == -ENOENT) {
		delete_record(p, &p->absent);
		*p->absent_bytes -= p->absent.len;
	}
	p->absent_bytes = NULL;
	return rv == -ENOENT ? 0 : rv;
}

static int scan_undo(struct prune *p, const struct walk *walk)
{
	uint64_t from = p->tag;
	enum family family;
	uint64_t *bytes;
	struct key key;
	int rv = 0;

	if (key_undo_decode(&walk->key, &family, &key, &p->tag) != 0) {
		return store_note_corruption(p->history->store, FAMILY_HISTORY,
					     &walk->key);
	}
	if (p->tag > p->history->revision) {
		return 0;
	}
	if (family != p->family || key_compare(&key, &p->key) != 0) {
		rv = end_key(p);
		p->family = family;
		p->key = key;
		from = 0;
	}
	if (rv == 0) {
		rv = classify(p, from, &bytes);
	}
	if (rv != 0) {
		return rv;
	}
	if (bytes == NULL) {
		delete_record(p, &walk->key);
		return 0;
	}
	*bytes += walk->key.len + walk->len;
	p->absent_bytes = NULL;
	/* An append would fill a missing block without an undo record. */
	if (walk->len == 0 && family != FAMILY_DATA &&
	    p->tag <= p->kept.horizon) {
		p->absent = walk->key;
		p->absent_bytes = bytes;
	}
	return 0;
}

/* The event at the horizon is kept for its time. */
static void scan_event(struct prune *p, const struct walk *walk)
{
	const uint64_t revision = bytes_get_be64(walk->key.bytes + 1);

	if (revision > p->history->revision) {
		return;
	}
	if (revision < p->kept.horizon || p->history->horizon == 0) {
		delete_record(p, &walk->key);
	} else if (revision > p->kept.horizon) {
		p->recent_bytes += walk->key.len + walk->len;
	}
}

/* Skips what an unfinished entry has written early; its commit counts that. */
static int scan(struct prune *p)
{
	struct history *h = p->history;
	struct walk walk;
	int rv;

	p->kept.named_bytes = 0;
	p->kept.hourly_bytes = 0;
	walk_begin_uncached(&walk, h->store, h->view, FAMILY_HISTORY);
	while ((rv = walk_next(&walk)) > 0) {
		if (walk.key.len == 9 && walk.key.bytes[0] == HISTORY_EVENT) {
			scan_event(p, &walk);
		} else if (walk.key.len > 1) {
			rv = scan_undo(p, &walk);
		}
		if (rv >= 0 && ++p->batched == BATCH_RECORDS) {
			rv = write_batch(p);
		}
		if (rv < 0) {
			break;
		}
	}
	walk_end(&walk);
	if (rv == 0) {
		rv = end_key(p);
	}
	p->kept.pruned_bytes = h->recording.saved_bytes - p->recent_bytes -
			       p->kept.named_bytes - p->kept.hourly_bytes;
	return rv;
}

/* ---- The interface -------------------------------------------------- */

/* Returns 1 if it has scanned, or 0. */
static int prune(struct history *h, int64_t now_ns)
{
	struct prune p = {.history = h, .batch = db_batch_new()};
	int rv = choose(&p, now_ns);

	if (rv > 0) {
		rv = save(&p, 0);
		if (rv == 0) {
			rv = scan(&p);
		}
		if (rv == 0) {
			rv = save(&p, h->points.index + 1);
		}
		(void)atomic_fetch_add(&h->store->sweeps, 1);
		rv = rv == 0 ? 1 : rv;
	}
	db_batch_free(p.batch);
	free(p.kept.hours);
	return rv;
}

static void get_status(const struct history *h, struct history_status *out)
{
	*out = (struct history_status){
		.horizon = h->horizon,
		.horizon_ns = h->horizon == 0 ? 0 : h->horizon_ns,
		.named_bytes = h->points.n == 0 ? 0 : h->kept.named_bytes,
		.named_points = h->points.n,
		.lacks_space = atomic_load(&h->store->history.lacks_space),
	};
	out->limit_bytes = h->store->config.history.bytes != 0
				   ? h->store->config.history.bytes
				   : 256 << 20;
	out->undo_bytes = h->horizon == 0 ? 0 : out->limit_bytes / 2;
	out->spare_bytes = out->limit_bytes;
	out->whole = out->horizon;
	out->whole_ns = out->horizon_ns;
	out->oldest_ns = h->kept.n_hours > 0 ? h->kept.hours[0].from_ns
					     : out->horizon_ns;
	if (h->points.n > 0 &&
	    (out->oldest_ns == 0 || h->points.at[0].time_ns < out->oldest_ns)) {
		out->oldest_ns = h->points.at[0].time_ns;
	}
	atomic_store(&h->store->history.bytes, bytes_of(h));
}

int history_prune(struct store *store, int64_t now_ns,
		  struct history_status *out)
{
	struct history *h;
	int scanned = 0;
	int rv = history_open(&h, store);

	if (rv == 0) {
		undo_check_space(store, h->view->database);
		scanned = prune(h, now_ns);
	}
	if (scanned != 0) {
		history_close(h);
		rv = history_open(&h, store);
	}
	if (rv == 0) {
		get_status(h, out);
	}
	history_close(h);
	return rv == 0 || rv == -EOPNOTSUPP ? scanned : rv;
}

int history_shrink(struct store *store, uint64_t bytes)
{
	struct history_status status;
	int rv;

	store->config.history.bytes = MAX(bytes, 1);
	do {
		rv = history_prune(store, clock_realtime_ns(), &status);
	} while (rv > 0);
	return rv;
}
