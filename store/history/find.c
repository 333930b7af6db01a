/* Determines which revisions are kept, and finds them; see history.h. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/format/version.h"
#include "store/history/history.h"
#include "store/state/past.h"

#define HOUR_NS ((int64_t)HISTORY_HOUR_S * 1000000000)

/* Reads the event at or after the horizon. */
static int get_event(struct history *h, uint64_t revision,
		     struct history_event *out, char *path)
{
	struct db_value value;
	struct key key;
	int rv;

	key_history_event(&key, revision);
	rv = store_get(h->store, h->view, FAMILY_HISTORY, &key, &value);
	if (rv != 0 && rv != -ENOENT) {
		return rv;
	}
	if (rv == 0) {
		rv = history_event_decode(out, revision, value.bytes,
					  value.len);
		if (rv == 0 && path != NULL) {
			memcpy(path, out->event.path, out->event.path_len);
			path[out->event.path_len] = '\0';
		}
		out->event.path = path;
		db_value_free(&value);
	}
	return rv == 0 ? 0
		       : store_note_corruption(h->store, FAMILY_HISTORY, &key);
}

int history_get_event(struct history *history, uint64_t revision,
		      struct history_event *out, char path[EVENT_PATH_MAX + 1])
{
	return history->horizon == 0 || revision <= history->horizon ||
			       revision > history->revision
		       ? -ENODATA
		       : get_event(history, revision, out, path);
}

/* ---- Opening -------------------------------------------------------- */

static int load_revision(struct history *h)
{
	struct record_state state;
	struct db_value value;
	struct key key;
	int rv;

	key_state(&key);
	rv = store_get(h->store, h->view, FAMILY_META, &key, &value);
	if (rv == 0) {
		rv = record_state_decode(&state, value.bytes, value.len);
		h->revision = state.revision;
		db_value_free(&value);
	}
	return rv == 0 || rv == -EIO
		       ? rv
		       : store_note_corruption(h->store, FAMILY_META, &key);
}

static int load_kept(struct history *h)
{
	struct db_value value;
	struct key key;
	int rv;

	key_history(&key, HISTORY_KEPT);
	rv = store_get(h->store, h->view, FAMILY_HISTORY, &key, &value);
	if (rv != 0) {
		return rv == -ENOENT ? 0 : rv;
	}
	rv = history_kept_decode(&h->kept, value.bytes, value.len);
	db_value_free(&value);
	return rv == 0 ? 0
		       : store_note_corruption(h->store, FAMILY_HISTORY, &key);
}

/* Combines what was saved, forgotten and pruned. */
static int find_horizon(struct history *h)
{
	const uint64_t oldest = MAX(h->recording.since, h->points.forgotten);
	struct history_kept *kept = &h->kept;
	struct history_event event = {0};
	uint32_t n = 0;
	int rv;

	for (uint32_t i = 0; i < kept->n_hours; i++) {
		if (h->recording.since != 0 &&
		    kept->hours[i].revision >= oldest) {
			kept->hours[n++] = kept->hours[i];
		}
	}
	kept->n_hours = n;
	if (h->recording.since == 0 ||
	    h->recording.since >= MAX(oldest, kept->horizon)) {
		h->horizon = h->recording.since;
		h->horizon_ns = h->recording.since_ns;
		return 0;
	}
	rv = get_event(h, MAX(oldest, kept->horizon), &event, NULL);
	if (rv == 0) {
		h->horizon = event.last;
		h->horizon_ns = event.time_ns;
	}
	return rv;
}

int history_open(struct history **out, struct store *store)
{
	struct history *h;
	int rv;

	*out = NULL;
	if (store_cluster_version(store) < CLUSTER_VERSION_HISTORY) {
		return -EOPNOTSUPP;
	}
	h = check_malloc(sizeof(*h));
	h->store = store;
	h->view = store_view_open(store);
	h->kept = (struct history_kept){0};
	rv = load_revision(h);
	if (rv == 0) {
		rv = past_get_points(store, h->view, &h->points);
	}
	if (rv == 0) {
		rv = past_get_recording(store, h->view, &h->recording);
	}
	if (rv == 0) {
		rv = load_kept(h);
	}
	if (rv == 0) {
		rv = find_horizon(h);
	}
	if (rv != 0) {
		history_close(h);
		return rv;
	}
	*out = h;
	return 0;
}

void history_close(struct history *history)
{
	if (history == NULL) {
		return;
	}
	if (history->view != NULL) {
		store_view_close(history->store, history->view);
	}
	free(history->kept.hours);
	free(history);
}

/* ---- Revisions ------------------------------------------------------ */

static bool is_kept(const struct history *h, uint64_t revision)
{
	bool found = h->horizon != 0 && revision >= h->horizon &&
		     revision <= h->revision;

	for (uint32_t i = 0; !found && i < h->points.n; i++) {
		found = h->points.at[i].revision == revision;
	}
	for (uint32_t i = 0; !found && i < h->kept.n_hours; i++) {
		found = h->kept.hours[i].revision == revision;
	}
	return found;
}

int history_find_revision(struct history *history, uint64_t revision,
			  uint64_t *out)
{
	struct history_event event = {0};
	int rv;

	if (revision > history->revision) {
		return -ERANGE;
	}
	rv = history_get_event(history, revision, &event, NULL);
	if (rv != 0 && rv != -ENODATA) {
		return rv;
	}
	*out = rv == 0 && event.last != revision ? event.first - 1 : revision;
	return is_kept(history, *out) ? 0 : -ENODATA;
}

int history_view_open(struct store *store, uint64_t revision,
		      struct store_view **out)
{
	struct history *h;
	int rv = history_open(&h, store);

	if (rv == 0 && is_kept(h, revision)) {
		*out = h->view;
		h->view->revision = revision;
		h->view = NULL;
	} else if (rv == 0) {
		rv = -ENODATA;
	}
	history_close(h);
	return rv;
}

/* ---- Times ---------------------------------------------------------- */

/*
 * Advances *at, which began no later than the time, to the tree at that time.
 * The events of one entry share their time, so it ends between two entries.
 */
static int search(struct history *h, int64_t time_ns, struct history_hour *at)
{
	uint64_t end = h->revision + 1;
	struct history_event event = {0};

	at->until_ns = INT64_MAX;
	while (at->revision + 1 < end) {
		const uint64_t middle = at->revision + (end - at->revision) / 2;
		const int rv = get_event(h, middle, &event, NULL);

		if (rv != 0) {
			return rv;
		}
		if (event.time_ns <= time_ns) {
			at->revision = middle;
			at->from_ns = event.time_ns;
		} else {
			end = middle;
			at->until_ns = event.time_ns;
		}
	}
	return 0;
}

int history_find_time(struct history *history, int64_t time_ns, uint64_t *out)
{
	struct history_hour at = {history->horizon, history->horizon_ns, 0};
	int rv;

	if (time_ns > clock_realtime_ns()) {
		return -ERANGE;
	}
	if (history->horizon != 0 && time_ns >= history->horizon_ns) {
		rv = search(history, time_ns, &at);
		*out = at.revision;
		return rv;
	}
	for (uint32_t i = 0; i < history->kept.n_hours; i++) {
		at = history->kept.hours[i];
		if (at.from_ns <= time_ns && time_ns < at.until_ns) {
			*out = at.revision;
			return 0;
		}
	}
	return -ENODATA;
}

uint64_t history_oldest_after(const struct history *history, int64_t time_ns)
{
	uint64_t oldest = history->horizon;

	for (uint32_t i = 0; i < history->kept.n_hours; i++) {
		if (history->kept.hours[i].until_ns > time_ns) {
			oldest = MIN(oldest, history->kept.hours[i].revision);
		}
	}
	for (uint32_t i = 0; i < history->points.n; i++) {
		if (history->points.at[i].time_ns >= time_ns) {
			oldest = MIN(oldest, history->points.at[i].revision);
		}
	}
	return oldest;
}

int64_t history_next_hour(int64_t time_ns)
{
	time_ns = MIN(time_ns, INT64_MAX - HOUR_NS);
	return time_ns + (HOUR_NS - time_ns % HOUR_NS) % HOUR_NS;
}

int history_list_hours(struct history *history, struct history_hour **hours,
		       uint32_t *n)
{
	struct history_hour at = {history->horizon, history->horizon_ns, 0};
	const int64_t now_ns = clock_realtime_ns();

	*hours = check_calloc(history->kept.n_hours + 1, sizeof(at));
	for (*n = 0; *n < history->kept.n_hours; (*n)++) {
		(*hours)[*n] = history->kept.hours[*n];
	}
	while (history->horizon != 0 && at.revision <= history->revision &&
	       history_next_hour(at.from_ns) <= now_ns) {
		const int rv =
			search(history, history_next_hour(at.from_ns), &at);

		if (rv != 0) {
			return rv;
		}
		*hours = check_realloc(*hours, (*n + 1) * sizeof(at));
		(*hours)[(*n)++] = at;
		at = (struct history_hour){at.revision + 1, at.until_ns, 0};
	}
	return 0;
}
