/*
 * Cuts a history into groups of keys that do not depend on each other, and
 * searches each. A rename joins two keys; all others stand for themselves.
 * (Linearizability is local: the whole has an order if each of them has.)
 *
 * Source: Herlihy, Wing, "Linearizability: A Correctness Condition for
 * Concurrent Objects" (1990), section 3.1.
 *
 * Thread: any one at a time.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/linearizability/history.h"
#include "tests/tools/tool.h"

enum { EXPLAINED_MAX = 5 }; /* Groups; the others are counted. */

#define NONE UINT32_MAX

static void *allocate(size_t n, size_t size)
{
	void *memory = calloc(n != 0 ? n : 1, size);

	if (memory == NULL) {
		tool_die(ENOMEM, "history");
	}
	return memory;
}

/* ---- What cannot matter ------------------------------------------------ */

/* Its files can only be written and read: nobody sees whether they exist. */
static bool only_writes(const struct history_event *events, size_t n)
{
	size_t i;

	for (i = 0; i < n; i++) {
		if (events[i].operation > HISTORY_APPEND &&
		    events[i].operation != HISTORY_READ) {
			return false;
		}
	}
	return true;
}

/* `events` are by their end: who sees a content first sees what is in it. */
static void note_seen(struct history_group *group,
		      const struct history_event *events, size_t n)
{
	struct contents *contents = history_contents(group->history);
	uint32_t content;
	uint32_t token;
	size_t i;

	contents_forget_visits(contents);
	for (i = 0; i < n; i++) {
		group->seen_ns[events[i].token] = HISTORY_NEVER;
	}
	for (i = 0; i < n; i++) {
		for (content = events[i].content;
		     content > CONTENT_EMPTY &&
		     contents_visit(contents, content);
		     content = contents_parent(contents, content)) {
			token = contents_token(contents, content);
			if (group->seen_ns[token] > events[i].end_ns) {
				group->seen_ns[token] = events[i].end_ns;
			}
		}
	}
}

/*
 * A token that was read was written before that read ended, whatever its writer
 * was told. One that nobody read, and whose writer does not know, can be left
 * out of a group that only writes: in an order that has it no read stands
 * between it and the next write.
 */
enum history_verdict history_search_group(struct history_group *group,
					  const struct history_event *events,
					  size_t n)
{
	struct history_event *copy = allocate(n, sizeof(copy[0]));
	bool can_drop = only_writes(events, n);
	enum history_verdict verdict;
	size_t kept = 0;
	size_t i;

	note_seen(group, events, n);
	for (i = 0; i < n; i++) {
		struct history_event *event = &copy[kept];
		uint64_t seen_ns = group->seen_ns[events[i].token];

		*event = events[i];
		if (event->token != 0 && seen_ns != HISTORY_NEVER) {
			event->result = HISTORY_OK;
			if (event->end_ns > seen_ns) {
				event->end_ns = seen_ns;
			}
		} else if (event->token != 0 && can_drop &&
			   event->result == HISTORY_MAYBE) {
			continue;
		}
		kept++;
	}
	verdict = history_search(history_contents(group->history), copy, kept,
				 group->limits, &group->steps);
	free(copy);
	return verdict;
}

/* ---- Groups ------------------------------------------------------------ */

static uint32_t find_root(uint32_t *parents, uint32_t key)
{
	while (parents[key] != key) {
		parents[key] = parents[parents[key]];
		key = parents[key];
	}
	return key;
}

static uint32_t *join_keys(const struct history *history)
{
	size_t keys = history_keys(history);
	uint32_t *parents = allocate(keys, sizeof(parents[0]));
	const struct history_event *events;
	size_t n;
	size_t i;

	for (i = 0; i < keys; i++) {
		parents[i] = (uint32_t)i;
	}
	events = history_events(history, &n);
	for (i = 0; i < n; i++) {
		parents[find_root(parents, events[i].key)] =
			find_root(parents, events[i].other);
	}
	for (i = 0; i < keys; i++) {
		parents[i] = find_root(parents, (uint32_t)i);
	}
	return parents;
}

static int compare_ends(const void *a, const void *b)
{
	const struct history_event *one = a;
	const struct history_event *two = b;

	if (one->end_ns != two->end_ns) {
		return one->end_ns < two->end_ns ? -1 : 1;
	}
	return (one->line > two->line) - (one->line < two->line);
}

/* Keys from 0 on, and of locks the clients. `numbers` has NONE for each key. */
static void number_group(struct history_group *group, uint32_t *numbers)
{
	uint32_t clients[HISTORY_LOCK_CLIENTS_MAX];
	uint32_t clients_n = 0;
	uint32_t keys_n = 0;
	uint32_t client;
	size_t i;

	for (i = 0; i < group->n; i++) {
		struct history_event *event = &group->events[i];

		if (numbers[event->key] == NONE) {
			numbers[event->key] = keys_n++;
		}
		if (numbers[event->other] == NONE) {
			numbers[event->other] = keys_n++;
		}
		event->key = numbers[event->key];
		event->other = numbers[event->other];
		if (event->operation < HISTORY_LOCK) {
			continue;
		}
		for (client = 0;
		     client < clients_n && clients[client] != event->client;
		     client++) {
		}
		if (client == clients_n) {
			if (clients_n == HISTORY_LOCK_CLIENTS_MAX) {
				tool_die(0,
					 "line %zu: more than %d clients of "
					 "one lock",
					 event->line, HISTORY_LOCK_CLIENTS_MAX);
			}
			clients[clients_n++] = event->client;
		}
		event->client = client;
	}
}

static void judge_group(struct history_group *group, FILE *out,
			struct history_summary *summary)
{
	enum history_verdict verdict;

	summary->groups++;
	if (group->n > summary->group_max) {
		summary->group_max = group->n;
	}
	qsort(group->events, group->n, sizeof(group->events[0]), compare_ends);
	verdict = history_search_group(group, group->events, group->n);
	if (verdict == HISTORY_UNDECIDED) {
		summary->undecided++;
		(void)fprintf(out, "undecided, with line %zu:\n",
			      group->events[0].line);
	} else if (verdict == HISTORY_WRONG &&
		   summary->wrong++ < EXPLAINED_MAX) {
		history_explain(group, out);
	}
	summary->steps += group->steps;
}

/* Where each root's events begin among all; what was refused is not there. */
static size_t *lay_out(const struct history_event *events, size_t n,
		       const uint32_t *roots, size_t keys)
{
	size_t *begins = allocate(keys + 1, sizeof(begins[0]));
	size_t i;

	for (i = 0; i < n; i++) {
		begins[roots[events[i].key] + 1] +=
			events[i].result != HISTORY_REFUSED;
	}
	for (i = 0; i < keys; i++) {
		begins[i + 1] += begins[i];
	}
	return begins;
}

enum history_verdict history_judge(struct history *history,
				   const struct history_limits *limits,
				   FILE *out, struct history_summary *summary)
{
	size_t keys = history_keys(history);
	uint32_t *roots = join_keys(history);
	uint32_t *numbers = allocate(keys, sizeof(numbers[0]));
	uint64_t *seen_ns =
		allocate(history_tokens(history) + 1, sizeof(seen_ns[0]));
	size_t n;
	const struct history_event *events = history_events(history, &n);
	struct history_event *sorted = allocate(n, sizeof(sorted[0]));
	size_t *begins = lay_out(events, n, roots, keys);
	size_t *fill = allocate(keys + 1, sizeof(fill[0]));
	size_t i;

	*summary = (struct history_summary){.events = n};
	memset(numbers, 0xff, keys * sizeof(numbers[0]));
	memcpy(fill, begins, (keys + 1) * sizeof(fill[0]));
	for (i = 0; i < n; i++) {
		if (events[i].result != HISTORY_REFUSED) {
			sorted[fill[roots[events[i].key]]++] = events[i];
		}
	}
	for (i = 0; i < keys; i++) {
		struct history_group group = {
			.history = history,
			.limits = limits,
			.events = sorted + begins[i],
			.n = begins[i + 1] - begins[i],
			.seen_ns = seen_ns,
		};

		if (group.n != 0) {
			number_group(&group, numbers);
			judge_group(&group, out, summary);
		}
	}
	free(roots);
	free(numbers);
	free(seen_ns);
	free(sorted);
	free(begins);
	free(fill);
	if (summary->wrong != 0) {
		return HISTORY_WRONG;
	}
	return summary->undecided != 0 ? HISTORY_UNDECIDED : HISTORY_RIGHT;
}
