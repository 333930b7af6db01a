/*
 * Of a group of keys that has no order: the lines that show it, and as few of
 * them as can be found.
 *
 * First the shortest beginning that has none: what has not ended by then only
 * may have happened. That is sound since the beginning of a right history is
 * right. Then one after the other is left out of which the same is true:
 *
 *   who only looks; who only looks at a lock comes first
 *   who writes a token that nobody who is left reads, if existence does not
 *     matter
 *   a token that was appended, also from what was read; its append then only
 *     makes the file
 *   one who does that when the file is there already
 *   a lock that was held from its beginning to its end, if nobody is refused it
 *
 * and it is kept out if what remains still has no order.
 *
 * Thread: any one at a time.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/linearizability/history.h"
#include "tests/tools/tool.h"

enum {
	SEARCHES_MAX = 20000, /* What is found by then has to do. */
	LINES_MAX = 200,
};

struct explanation {
	struct history_group *group;
	struct history_event *events; /* By their end. */
	size_t n;
	struct history_event *candidate; /* The same without some. */
	size_t candidate_n;
	bool *is_out; /* For each event: left out of the candidate. */
	uint64_t steps_max;
	unsigned searches;
};

static void *allocate(size_t n, size_t size)
{
	void *memory = calloc(n != 0 ? n : 1, size);

	if (memory == NULL) {
		tool_die(ENOMEM, "history");
	}
	return memory;
}

/* Not for ever: an explanation may be longer than it need be. */
static bool is_wrong(struct explanation *e, const struct history_event *events,
		     size_t n)
{
	if (e->searches == SEARCHES_MAX || e->group->steps > e->steps_max) {
		return false;
	}
	e->searches++;
	return history_search_group(e->group, events, n) == HISTORY_WRONG;
}

/* ---- The beginning ----------------------------------------------------- */

/* What is known when the last of the first n to end has ended. */
static void take_beginning(struct explanation *e, size_t n)
{
	const struct history_group *group = e->group;
	uint64_t now_ns = group->events[n - 1].end_ns;
	size_t i;

	e->candidate_n = 0;
	for (i = 0; i < group->n; i++) {
		struct history_event *event = &e->candidate[e->candidate_n];

		*event = group->events[i];
		if (i >= n) {
			if (event->begin_ns > now_ns ||
			    history_only_looks(event)) {
				continue;
			}
			event->result = HISTORY_MAYBE;
			event->end_ns = HISTORY_NEVER;
		}
		e->candidate_n++;
	}
}

static void accept(struct explanation *e)
{
	struct history_event *events = e->events;

	e->events = e->candidate;
	e->n = e->candidate_n;
	e->candidate = events;
}

static void find_beginning(struct explanation *e)
{
	size_t low = 0; /* Is right, or not known to be wrong. */
	size_t high = e->group->n;

	while (high - low > 1) {
		size_t middle = low + (high - low) / 2;

		take_beginning(e, middle);
		if (is_wrong(e, e->candidate, e->candidate_n)) {
			high = middle;
		} else {
			low = middle;
		}
	}
	take_beginning(e, high);
	accept(e);
}

/* ---- Leaving out ------------------------------------------------------- */

/* Makes a candidate of those that are not out; true if it is kept. */
static bool leave_out(struct explanation *e)
{
	size_t i;

	e->candidate_n = 0;
	for (i = 0; i < e->n; i++) {
		if (!e->is_out[i]) {
			e->candidate[e->candidate_n++] = e->events[i];
		}
	}
	if (e->candidate_n == e->n ||
	    !is_wrong(e, e->candidate, e->candidate_n)) {
		return false;
	}
	accept(e);
	return true;
}

static void mark_none(struct explanation *e)
{
	memset(e->is_out, 0, e->group->n * sizeof(e->is_out[0]));
}

/* Half of them at a time, then a quarter... then each. */
static void leave_out_looks(struct explanation *e, bool only_busy)
{
	size_t size;
	size_t at;
	size_t i;

	for (size = e->n; size > 0; size /= 2) {
		for (at = e->n; at > 0;) {
			size_t from = at > size ? at - size : 0;

			mark_none(e);
			for (i = from; i < at; i++) {
				e->is_out[i] =
					history_only_looks(&e->events[i]) &&
					(!only_busy ||
					 e->events[i].result == HISTORY_BUSY);
			}
			(void)leave_out(e);
			at = from;
		}
	}
}

static bool has(const struct explanation *e, unsigned operations)
{
	size_t i;

	for (i = 0; i < e->n; i++) {
		if ((operations >> e->events[i].operation & 1) != 0) {
			return true;
		}
	}
	return false;
}

#define NAMES_MATTER                                                           \
	(1U << HISTORY_CREATE | 1U << HISTORY_UNLINK | 1U << HISTORY_RENAME)

static bool is_read(const struct explanation *e, uint32_t token)
{
	struct contents *contents = history_contents(e->group->history);
	uint32_t content;
	size_t i;

	for (i = 0; i < e->n; i++) {
		for (content = e->events[i].content; content > CONTENT_EMPTY;
		     content = contents_parent(contents, content)) {
			if (contents_token(contents, content) == token) {
				return true;
			}
		}
	}
	return false;
}

static void leave_out_unread(struct explanation *e)
{
	size_t i;

	if (has(e, NAMES_MATTER)) {
		return;
	}
	for (i = e->n; i > 0; i--) {
		if (e->events[i - 1].token != 0 &&
		    !is_read(e, e->events[i - 1].token)) {
			mark_none(e);
			e->is_out[i - 1] = true;
			(void)leave_out(e);
		}
	}
}

static void leave_out_tokens(struct explanation *e)
{
	struct contents *contents = history_contents(e->group->history);
	size_t i;
	size_t j;

	for (i = 0; i < e->n; i++) {
		uint32_t token = e->events[i].token;

		if (e->events[i].operation != HISTORY_APPEND) {
			continue;
		}
		memcpy(e->candidate, e->events, e->n * sizeof(e->events[0]));
		e->candidate_n = e->n;
		e->candidate[i].operation = HISTORY_TOUCH;
		e->candidate[i].token = 0;
		for (j = 0; j < e->n; j++) {
			e->candidate[j].content = contents_without(
				contents, e->events[j].content, token);
		}
		if (is_wrong(e, e->candidate, e->n)) {
			accept(e);
		}
	}
}

/* Whether the file is there when that one begins. */
static bool is_made_before(const struct explanation *e, size_t which)
{
	const struct history_event *event = &e->events[which];
	size_t i;

	for (i = 0; i < e->n; i++) {
		const struct history_event *other = &e->events[i];

		if (other->key == event->key &&
		    other->operation <= HISTORY_APPEND &&
		    other->result == HISTORY_OK &&
		    other->end_ns < event->begin_ns) {
			return true;
		}
	}
	return false;
}

static void leave_out_touches(struct explanation *e)
{
	size_t i;

	if (has(e, NAMES_MATTER)) {
		return;
	}
	for (i = e->n; i > 0; i--) {
		if (e->events[i - 1].operation == HISTORY_TOUCH &&
		    is_made_before(e, i - 1)) {
			mark_none(e);
			e->is_out[i - 1] = true;
			(void)leave_out(e);
		}
	}
}

static bool is_locking(const struct history_event *event)
{
	return event->operation == HISTORY_LOCK ||
	       event->operation == HISTORY_SHARE;
}

/* The unlock that its client made of it for sure, if it made one; else n. */
static size_t unlock_of(const struct explanation *e, size_t lock)
{
	size_t found = e->n;
	size_t i;

	for (i = 0; i < e->n; i++) {
		const struct history_event *event = &e->events[i];

		if (event->client == e->events[lock].client &&
		    event->result == HISTORY_OK && i != lock &&
		    event->begin_ns >= e->events[lock].begin_ns &&
		    (found == e->n ||
		     event->begin_ns < e->events[found].begin_ns)) {
			found = i;
		}
	}
	return found < e->n && is_locking(&e->events[found]) ? e->n : found;
}

static void leave_out_locks(struct explanation *e)
{
	size_t i;
	size_t j;

	for (i = 0; i < e->n; i++) {
		if (e->events[i].result == HISTORY_BUSY) {
			return;
		}
	}
	for (i = e->n; i > 0; i--) {
		if (i > e->n || !is_locking(&e->events[i - 1])) {
			continue;
		}
		mark_none(e);
		e->is_out[i - 1] = true;
		j = unlock_of(e, i - 1);
		if (j < e->n) {
			e->is_out[j] = true;
		}
		(void)leave_out(e);
	}
}

static bool has_lock_of(const struct explanation *e, uint32_t client)
{
	size_t i;

	for (i = 0; i < e->n; i++) {
		if (e->events[i].client == client &&
		    is_locking(&e->events[i])) {
			return true;
		}
	}
	return false;
}

/* An unlock that may have been, of what was not locked. */
static void leave_out_unlocks(struct explanation *e)
{
	size_t i;

	for (i = e->n; i > 0; i--) {
		if (e->events[i - 1].operation == HISTORY_UNLOCK &&
		    e->events[i - 1].result == HISTORY_MAYBE &&
		    !has_lock_of(e, e->events[i - 1].client)) {
			mark_none(e);
			e->is_out[i - 1] = true;
			(void)leave_out(e);
		}
	}
}

static void print(const struct explanation *e, FILE *out)
{
	size_t i;

	(void)fprintf(out, "no order explains these lines, by their end "
			   "(what is left out does not change that):\n");
	for (i = 0; i < e->n; i++) {
		if (i >= LINES_MAX && i + 1 < e->n) {
			continue;
		}
		history_print(e->group->history, &e->events[i], out);
	}
	if (e->n > LINES_MAX) {
		(void)fprintf(out, "and %zu lines before the last one\n",
			      e->n - LINES_MAX);
	}
}

void history_explain(struct history_group *group, FILE *out)
{
	struct explanation e = {
		.group = group,
		.events = allocate(group->n, sizeof(e.events[0])),
		.candidate = allocate(group->n, sizeof(e.events[0])),
		.is_out = allocate(group->n, sizeof(e.is_out[0])),
		.steps_max = group->steps + group->limits->steps,
	};

	find_beginning(&e);
	leave_out_looks(&e, true);
	leave_out_looks(&e, false);
	leave_out_unread(&e);
	leave_out_tokens(&e);
	leave_out_touches(&e);
	leave_out_locks(&e);
	leave_out_unlocks(&e);
	print(&e, out);
	free(e.events);
	free(e.candidate);
	free(e.is_out);
}
