/*
 * Finds the trees that belong to a time; see history.h.
 *
 * An event happened between its leader's time and history_event_latest().
 * Neither goes backwards within a run, which is the events between two records
 * of the kind HISTORY_STEP, so each run is searched on its own. A time that
 * still lies in the future is plainly wrong, and proves nothing.
 */
#include <errno.h>
#include <sys/param.h>

#include "store/history/history.h"
#include "store/state/store_i.h"

#define HOUR_NS ((int64_t)HISTORY_HOUR_S * 1000000000)
/* A leader's clock may well be ahead by less than this. */
#define FUTURE_NS (HOUR_NS / 60)

/* The two ends of the time in which an event may have happened. */
enum bound { EARLIEST, LATEST };

enum extent { FIRST_ONLY, FIRST_AND_LAST }; /* What search() must find. */

struct search {
	struct history *history;
	int64_t time_ns;
	int64_t future_ns; /* Times from here on are wrong. */
	uint64_t first;    /* All events up to it happened by that time. */
	uint64_t last;     /* No later one did. */
	int64_t until_ns;  /* When `first` ended; INT64_MAX if unknown. */
};

static int get_time(struct search *s, uint64_t revision, enum bound bound,
		    int64_t *out)
{
	struct history_event event = {0};
	int rv = history_get_event(s->history, revision, &event, NULL);

	/* An event in a gap happened between the gap's neighbours. */
	if (rv == -ENOMSG) {
		revision = bound == LATEST ? event.last + 1 : event.first - 1;
		if (revision == s->history->horizon) {
			*out = s->history->horizon_ns;
			return 0;
		}
		rv = history_get_event(s->history, revision, &event, NULL);
	}
	*out = event.time_ns;
	if (bound == LATEST && event.seen_ns < s->future_ns) {
		*out = history_event_latest(&event);
	}
	return rv;
}

/*
 * Advances *from to the first event before `end` that is after the time, and
 * sets *time_ns to its time. Without one, they become `end` and INT64_MAX.
 */
static int bisect(struct search *s, enum bound bound, uint64_t *from,
		  uint64_t end, int64_t *time_ns)
{
	/* Probe the last event first: most runs end before the time. */
	uint64_t probe = end - 1;

	*time_ns = INT64_MAX;
	for (; *from < end; probe = *from + (end - *from) / 2) {
		int64_t probe_ns;
		const int rv = get_time(s, probe, bound, &probe_ns);

		if (rv != 0) {
			return rv;
		}
		if (probe_ns <= s->time_ns) {
			*from = probe + 1;
		} else {
			end = probe;
			*time_ns = probe_ns;
		}
	}
	return 0;
}

/* Advances s->last and s->first through the run [from, end). */
static int search_run(struct search *s, uint64_t from, uint64_t end)
{
	uint64_t next = from;
	int64_t next_ns;
	int rv = bisect(s, EARLIEST, &next, end, &next_ns);

	if (next > from) {
		s->last = next - 1;
	}
	if (rv != 0 || s->until_ns != INT64_MAX) {
		return rv; /* An earlier run has settled s->first. */
	}
	rv = bisect(s, LATEST, &from, end, &next_ns);
	s->first = end - 1;
	if (next_ns < s->future_ns) {
		s->first = from - 1;
		s->until_ns = next_ns;
	}
	return rv;
}

/* Searches the events after `revision`, run by run. */
static int search(struct search *s, uint64_t revision, enum extent extent)
{
	const struct history *h = s->history;
	struct walk steps;
	struct key key;
	int rv = 0;

	s->first = revision;
	s->last = revision;
	s->until_ns = INT64_MAX;
	key_history(&key, HISTORY_STEP);
	walk_begin(&steps, h->store, h->view, FAMILY_HISTORY, &key);
	/* The first run begins at revision + 1, and ends at a later step. */
	key_history_of(&key, HISTORY_STEP, revision + 2);
	walk_seek(&steps, &key);
	while (rv == 0 && revision < h->revision &&
	       (extent == FIRST_AND_LAST || s->until_ns == INT64_MAX) &&
	       (rv = walk_next(&steps)) >= 0) {
		uint64_t end = h->revision + 1;

		if (rv > 0 && steps.key_len == key.len) {
			end = MIN(end, key_history_number(&steps.key, 0));
		}
		rv = search_run(s, revision + 1, end);
		revision = end - 1;
	}
	walk_end(&steps);
	return rv;
}

int history_find_time(struct history *history, int64_t time_ns, uint64_t *first,
		      uint64_t *last)
{
	const int64_t now_ns = clock_realtime_ns();
	struct search s = {history, time_ns, .future_ns = now_ns + FUTURE_NS};
	const bool is_covered = time_ns >= history->horizon_ns;
	const bool is_horizon_time_wrong = history->horizon_ns >= s.future_ns;
	int rv;

	if (time_ns > now_ns) {
		return -ERANGE;
	}
	if (history->horizon != 0 && (is_covered || is_horizon_time_wrong)) {
		rv = search(&s, history->horizon, FIRST_AND_LAST);
		*first = MIN(s.first, s.last);
		*last = MAX(s.first, s.last);
		if (rv != 0 || is_covered || *first > history->horizon) {
			return rv;
		}
	}
	for (uint32_t i = 0; i < history->kept.n_hours; i++) {
		const struct history_hour *hour = &history->kept.hours[i];

		if (hour->from_ns <= time_ns && time_ns < hour->until_ns) {
			*first = *last = hour->revision;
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
	const int64_t now_ns = clock_realtime_ns();
	struct search s = {history, .future_ns = now_ns + FUTURE_NS,
			   .first = history->horizon};
	int64_t from_ns = history->horizon_ns;
	int rv = 0;

	if (from_ns >= s.future_ns) {
		/*
		 * The horizon's time is wrong. Begin with a search that lists
		 * nothing, but finds a usable time.
		 */
		from_ns = -HOUR_NS;
	}
	*hours = check_calloc(history->kept.n_hours + 1, sizeof(**hours));
	for (*n = 0; *n < history->kept.n_hours; (*n)++) {
		(*hours)[*n] = history->kept.hours[*n];
	}
	while (rv == 0 && history->horizon != 0 && from_ns != INT64_MAX &&
	       history_next_hour(from_ns) <= now_ns) {
		int64_t reached_ns = from_ns;
		uint64_t tree;

		s.time_ns = history_next_hour(from_ns);
		rv = search(&s, s.first, FIRST_ONLY);
		if (rv == 0 && s.first > history->horizon) {
			rv = get_time(&s, s.first, LATEST, &reached_ns);
		}
		if (rv != 0) {
			break;
		}
		rv = history_find_revision(history, s.first, &tree);
		if (rv == -ENODATA) {
			rv = 0;
		} else if (rv == 0 && from_ns >= 0) {
			*hours = check_realloc(*hours,
					       (*n + 1) * sizeof(**hours));
			(*hours)[(*n)++] = (struct history_hour){
				s.first,
				MIN(MAX(reached_ns, from_ns), s.time_ns),
				s.until_ns};
		}
		from_ns = s.until_ns;
	}
	return rv;
}
