/* Determines which revisions are kept, and opens them; see history.h. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "store/format/version.h"
#include "store/history/prune_i.h"
#include "store/state/gap.h"
#include "store/state/past.h"

/* Reads the event of `revision`, which must not be before the horizon. */
static int get_event(struct history *h, uint64_t revision,
		     struct history_event *out, char *path)
{
	struct history_gap gap = {0};
	struct load l;
	int rv;

	key_history_of(&l.key, HISTORY_EVENT, revision);
	if (!load_begin(&l, h->store, h->view, FAMILY_HISTORY)) {
		rv = gap_find(h->store, h->view, revision, &gap);
		*out = (struct history_event){.first = gap.first,
					      .last = gap.last};
		if (rv < 0) {
			return rv;
		}
		return rv > 0 && l.fault == 0 ? -ENOMSG : load_missed(&l);
	}
	rv = history_event_decode(out, revision, l.bytes, l.len);
	if (rv == 0 && path != NULL) {
		memcpy(path, out->event.path, out->event.path_len);
		path[out->event.path_len] = '\0';
	}
	out->event.path = path;
	return load_end(&l, rv);
}

int history_get_event(struct history *history, uint64_t revision,
		      struct history_event *out, char path[EVENT_PATH_MAX + 1])
{
	if (history->horizon == 0 || revision <= history->horizon ||
	    revision > history->revision) {
		return -ENODATA;
	}
	return get_event(history, revision, out, path);
}

int history_event_from(struct history *history, uint64_t revision,
		       struct history_event *out)
{
	const int rv = history_get_event(history, revision, out, NULL);

	return rv == -ENOMSG ? get_event(history, out->last + 1, out, NULL)
			     : rv;
}

/* ---- Opening -------------------------------------------------------- */

static int load_kept(struct history *h)
{
	struct load l;

	key_history(&l.key, HISTORY_KEPT);
	if (!load_begin(&l, h->store, h->view, FAMILY_HISTORY)) {
		return l.fault;
	}
	return load_end(&l, history_kept_decode(&h->kept, l.bytes, l.len));
}

static int load_points(struct history *h)
{
	const int rv = past_get_points(h->store, h->view, &h->points);
	struct load l;

	h->points_from = 0;
	if (rv != 0 || h->points.n == 0) {
		return rv;
	}
	key_history_of(&l.key, HISTORY_POINTS_FROM, 0);
	if (!load_begin(&l, h->store, h->view, FAMILY_HISTORY)) {
		return l.fault;
	}
	h->points_from = UINT64_MAX; /* If malformed; pruning reports that. */
	if (l.len == sizeof(h->points_from)) {
		h->points_from = bytes_get_be64(l.bytes);
	}
	return load_end(&l, 0);
}

/*
 * The horizon is the latest of three revisions: where recording began, what a
 * user has forgotten, and what pruning has left. The first two also end the
 * hourly points. Within a command or a gap, the horizon moves to the end.
 */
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
	h->horizon = event.last;
	/* A gap has no times, so use those of the next event. */
	if (rv == -ENOMSG) {
		rv = get_event(h, event.last + 1, &event, NULL);
	}
	h->horizon_ns = event.time_ns;
	if (event.seen_ns <= clock_realtime_ns()) {
		h->horizon_ns = history_event_latest(&event);
	}
	return rv;
}

static struct history_limits limits_of(const struct store *store,
				       const struct settings *stored)
{
	struct history_limits limits = store->config.history;

	limits.retention_ms = settings_get(stored, SETTING_HISTORY_RETENTION,
					   limits.retention_ms);
	limits.bytes =
		settings_get(stored, SETTING_HISTORY_BYTES, limits.bytes);
	return limits;
}

int history_open_recorded(struct history **out, struct store *store)
{
	struct record_state state;
	struct history *h;
	int rv;

	*out = NULL;
	if (store_cluster_version(store) < CLUSTER_VERSION_HISTORY) {
		return -EOPNOTSUPP;
	}
	h = check_malloc(sizeof(*h));
	h->holds.n = 0;
	h->run = NULL;
	h->store = store;
	h->view = store_view_open(store);
	h->kept = (struct history_kept){0};
	rv = load_state(store, h->view, &state);
	if (rv == 0) {
		h->revision = state.revision;
		h->limits = limits_of(store, &state.settings);
		rv = load_points(h);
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

int history_open(struct history **out, struct store *store)
{
	const int rv = history_open_recorded(out, store);

	/*
	 * Hide a history that was just turned off. Recording stops only at the
	 * next entry, which may be far off.
	 */
	if (rv == 0 && (*out)->limits.retention_ms == 0) {
		(*out)->horizon = 0;
		(*out)->kept.n_hours = 0;
	}
	return rv;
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
	free(history->run);
	free(history);
}

uint64_t history_bytes(const struct history *history)
{
	/* Both counters may wrap, so test the sign of their difference. */
	const uint64_t bytes =
		history->recording.saved_bytes - history->kept.pruned_bytes;

	return bytes <= INT64_MAX ? bytes : 0;
}

/* ---- Revisions ------------------------------------------------------ */

static bool is_named(const struct history *h, uint64_t revision)
{
	bool found = false;

	for (uint32_t i = 0; !found && i < h->points.n; i++) {
		found = h->points.at[i].revision == revision;
	}
	return found && revision >= h->points_from;
}

/* Errors: -ENODATA the tree is not kept; those of reading its event. */
static int check_kept(struct history *h, uint64_t revision)
{
	struct history_event event = {0};
	const int rv = history_get_event(h, revision, &event, NULL);
	const bool ends_gap = rv == -ENOMSG && revision == event.last;
	const bool is_horizon = h->horizon != 0 && revision == h->horizon;
	bool found = rv == 0 || ends_gap || is_horizon;

	for (uint32_t i = 0; !found && i < h->kept.n_hours; i++) {
		found = h->kept.hours[i].revision == revision;
	}
	if (found || is_named(h, revision)) {
		return 0;
	}
	return rv == -ENOMSG ? -ENODATA : rv;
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
	if (rv != 0 && rv != -ENODATA && rv != -ENOMSG) {
		return rv;
	}
	*out = revision;
	if (rv == 0 && revision != event.last) {
		*out = event.first - 1; /* The tree before the command. */
	}
	return check_kept(history, *out);
}

int history_view_open(struct store *store, uint64_t revision,
		      struct store_view **out)
{
	struct history *h;
	int rv = history_open(&h, store);

	if (rv == 0) {
		rv = check_kept(h, revision);
	}
	if (rv == 0) {
		*out = h->view;
		h->view->revision = revision;
		h->view->is_named = is_named(h, revision);
		h->view = NULL;
	}
	history_close(h);
	return rv;
}
