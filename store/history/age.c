/*
 * Decides which revisions are older than the retention. Any clock may be wrong
 * by any amount, for less than an hour. Either of two proofs of age is enough:
 *
 *   - The node has run for that long since it reached a revision. Marks record
 *     that by the monotonic clock, which is never set.
 *   - The times of the events are that old. This covers the time in which the
 *     node was down or behind. It needs the time of day, which is trusted only
 *     as far as a whole hour of running has confirmed it.
 *
 * A leader's clock may be behind, so each event also gets the time at which
 * this node last knew that it had not happened yet (history_event.seen_ns).
 */
#include <string.h>
#include <sys/param.h>

#include "store/base/timestamp.h"
#include "store/history/prune_i.h"

enum {
	HOUR_MS = HISTORY_HOUR_S * 1000,
	SAVE_MS = 60 * 1000,
	LATE_SHARE = 16, /* Of the retention. */
};

int64_t age_lateness_ms(const struct history *h)
{
	const uint64_t ms = h->limits.retention_ms / LATE_SHARE;

	return (int64_t)MAX(MIN(ms, HOUR_MS), 1);
}

/*
 * Updates the trusted offset. The offset is the time of day minus the running
 * time, so its true value only grows, with each stop of the node. The clock was
 * right at some moment of each hour, so after each hour the trusted offset is
 * clamped to the range of offsets seen in it.
 */
static void observe_offset(struct history_ages *ages, int64_t offset_ms)
{
	ages->low_ms = MIN(ages->low_ms, offset_ms);
	ages->high_ms = MAX(ages->high_ms, offset_ms);
	if (ages->run_ms - ages->hour_run_ms < HOUR_MS) {
		return;
	}
	if (ages->hour_run_ms == 0 || ages->trusted_ms < ages->low_ms) {
		ages->trusted_ms = ages->low_ms;
	}
	ages->trusted_ms = MIN(ages->trusted_ms, ages->high_ms);
	ages->hour_run_ms = ages->run_ms;
	ages->low_ms = offset_ms;
	ages->high_ms = offset_ms;
}

/* Keeps one mark for each step of running time. Returns true if it adds one. */
static bool mark_revision(struct history_ages *ages, uint64_t revision,
			  int64_t step_ms)
{
	struct history_mark last = {0};
	bool is_new = true;

	if (ages->n_marks > 0) {
		last = ages->marks[ages->n_marks - 1];
		is_new = last.run_ms / step_ms != ages->run_ms / step_ms;
	}
	if (revision <= last.revision) {
		return false;
	}
	if (is_new) {
		ages->marks = check_realloc(ages->marks,
					    ++ages->n_marks * sizeof(last));
	}
	ages->marks[ages->n_marks - 1] =
		(struct history_mark){revision, ages->run_ms};
	return is_new;
}

/*
 * Returns the revision of the newest mark that is at least `age_ms` old, or 0.
 * Drops the marks before that one.
 */
static uint64_t find_aged(struct history_ages *ages, int64_t age_ms)
{
	uint32_t n = 0;

	while (n < ages->n_marks &&
	       ages->run_ms - ages->marks[n].run_ms >= age_ms) {
		n++;
	}
	if (n == 0) {
		return 0;
	}
	ages->n_marks -= n - 1;
	memmove(ages->marks, ages->marks + n - 1,
		ages->n_marks * sizeof(ages->marks[0]));
	return ages->marks[0].revision;
}

bool age_update(const struct history *h, const struct history_now *now,
		struct age_limit *out)
{
	struct store_history *history = &h->store->history;
	struct history_ages *ages = &history->ages;
	const int64_t retention_ms = (int64_t)h->limits.retention_ms;
	const int64_t time_ms = now->time_ns / NS_PER_MS;
	int64_t trusted_ns = 0;
	bool is_due;

	if (history->monotonic_ms != 0) {
		ages->run_ms +=
			(int64_t)(now->monotonic_ms - history->monotonic_ms);
	} else if (ages->run_ms == 0) { /* The node's very first round. */
		ages->low_ms = ages->high_ms = time_ms;
	}
	history->monotonic_ms = now->monotonic_ms;
	observe_offset(ages, time_ms - ages->run_ms);
	if (ages->hour_run_ms != 0) { /* The node has run for an hour. */
		trusted_ns = (ages->run_ms + ages->trusted_ms) * NS_PER_MS;
	}
	atomic_store(&history->now_ns, now->time_ns);
	if (now->is_current) {
		ages->seen_ns = MAX(now->time_ns, trusted_ns);
		atomic_store(&history->seen_ns, ages->seen_ns);
	}
	is_due = mark_revision(ages, h->revision, age_lateness_ms(h)) ||
		 ages->run_ms - history->saved_run_ms >= SAVE_MS;
	out->revision = find_aged(ages, retention_ms);
	out->revision = MIN(out->revision, h->revision);
	out->time_ns = MAX(
		MIN(now->time_ns, trusted_ns) - retention_ms * NS_PER_MS, 0);
	return is_due;
}
