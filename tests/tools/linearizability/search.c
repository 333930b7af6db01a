/*
 * Looks for an order of the events of one group that the model accepts and in
 * which what had ended stands before what began after it.
 *
 * It places one event after the other, depth first: any event that began before
 * the first end of those that are not placed yet, if the model lets it happen.
 * Where none can, it takes the last one back. Of two ways to the same place,
 * that is to the same set of placed events and the same state, it goes on with
 * one only: those places are remembered. An event that may never have happened
 * need not be placed; one that could have happened only until its end is
 * skipped there, which is the same as placing it without an effect.
 *
 *   events: | must be placed, or has an end: by their begin | the others |
 *                     ^ first of them that is not placed
 *
 * It always ends: each step adds a place to the memo, and their number and the
 * memory that they take are limited; beyond that it is undecided.
 *
 * Sources: Wing, Gong, "Testing and Verifying Concurrent Objects" (1993); Lowe,
 * "Testing for Linearizability" (2017).
 *
 * Thread: any one at a time.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/linearizability/history.h"
#include "tests/tools/tool.h"

/* One that was placed, and what there was before it. */
struct move {
	uint32_t event;
	uint32_t first;
	uint64_t key_was;
	uint64_t other_was;
	bool is_skip;
};

/* Places, each `words` long, and a table of their numbers from 1. */
struct memo {
	uint64_t *places;
	size_t words;
	size_t n;
	size_t size;
	uint32_t *table;
	size_t table_size;
	size_t bytes_max;
};

struct search {
	struct contents *contents;
	const struct history_event *events;
	size_t n;
	size_t ending_n; /* Those in front: they must be placed or skipped. */
	size_t placed_n; /* Of them. */
	size_t first;
	uint64_t *place; /* Now: a bit for each event, then the state. */
	uint64_t *state; /* In it. */
	struct move *moves;
	size_t moves_n;
	struct memo memo;
	bool is_full; /* The memo: nothing more can be known. */
};

enum { MEMO_FIRST = 64, BITS = 64 }; /* The first is a power of two. */

static void *allocate(size_t n, size_t size)
{
	void *memory = calloc(n != 0 ? n : 1, size);

	if (memory == NULL) {
		tool_die(ENOMEM, "search");
	}
	return memory;
}

/* ---- The memo ---------------------------------------------------------- */

/* Source of the constants: Steele, Lea, Flood, SplitMix (2014). */
static uint64_t hash_words(const uint64_t *words, size_t n)
{
	uint64_t hash = 0;
	size_t i;

	for (i = 0; i < n; i++) {
		hash = (hash ^ words[i]) + 0x9E3779B97F4A7C15U;
		hash = (hash ^ (hash >> 30)) * 0xBF58476D1CE4E5B9U;
		hash = (hash ^ (hash >> 27)) * 0x94D049BB133111EBU;
		hash ^= hash >> 31;
	}
	return hash;
}

static uint32_t *memo_find(const struct memo *memo, const uint64_t *place)
{
	size_t mask = memo->table_size - 1;
	size_t i;

	for (i = hash_words(place, memo->words) & mask; memo->table[i] != 0;
	     i = (i + 1) & mask) {
		const uint64_t *other =
			&memo->places[(memo->table[i] - 1) * memo->words];

		if (memcmp(other, place, memo->words * sizeof(place[0])) == 0) {
			break;
		}
	}
	return &memo->table[i];
}

/* False if it may not. */
static bool memo_grow(struct memo *memo)
{
	size_t size = memo->size == 0 ? MEMO_FIRST : 2 * memo->size;
	size_t bytes = size * memo->words * sizeof(memo->places[0]) +
		       2 * size * sizeof(memo->table[0]);
	size_t i;

	if (bytes > memo->bytes_max || size >= UINT32_MAX / 2) {
		return false;
	}
	memo->places = realloc(memo->places,
			       size * memo->words * sizeof(memo->places[0]));
	if (memo->places == NULL) {
		tool_die(ENOMEM, "search");
	}
	free(memo->table);
	memo->size = size;
	memo->table_size = 2 * size;
	memo->table = allocate(memo->table_size, sizeof(memo->table[0]));
	for (i = 0; i < memo->n; i++) {
		*memo_find(memo, &memo->places[i * memo->words]) =
			(uint32_t)i + 1;
	}
	return true;
}

/* Whether it is new: if it was known, all that follows from it was tried. */
static bool memo_add(struct search *s)
{
	struct memo *memo = &s->memo;
	uint32_t *found;

	if (memo->n == memo->size && !memo_grow(memo)) {
		s->is_full = true;
		return false;
	}
	found = memo_find(memo, s->place);
	if (*found != 0) {
		return false;
	}
	memcpy(&memo->places[memo->n * memo->words], s->place,
	       memo->words * sizeof(s->place[0]));
	*found = (uint32_t)++memo->n;
	return true;
}

/* ---- Moves ------------------------------------------------------------- */

static bool is_placed(const struct search *s, size_t i)
{
	return (s->place[i / BITS] >> (i % BITS) & 1) != 0;
}

static void toggle(struct search *s, size_t i)
{
	s->place[i / BITS] ^= UINT64_C(1) << (i % BITS);
}

static void take_back(struct search *s)
{
	const struct move *move = &s->moves[--s->moves_n];
	const struct history_event *event = &s->events[move->event];

	s->state[event->other] = move->other_was;
	s->state[event->key] = move->key_was;
	toggle(s, move->event);
	s->placed_n -= move->event < s->ending_n;
	s->first = move->first;
}

/* Places event i, or skips it; false if that leads nowhere. */
static bool move_on(struct search *s, size_t i, bool is_skip)
{
	const struct history_event *event = &s->events[i];
	struct move move = {
		.event = (uint32_t)i,
		.first = (uint32_t)s->first,
		.key_was = s->state[event->key],
		.other_was = s->state[event->other],
		.is_skip = is_skip,
	};

	if (!is_skip && !history_step(s->contents, s->state, event)) {
		return false;
	}
	s->moves[s->moves_n++] = move;
	toggle(s, i);
	s->placed_n += i < s->ending_n;
	while (s->first < s->ending_n && is_placed(s, s->first)) {
		s->first++;
	}
	if (!memo_add(s)) {
		take_back(s);
		return false;
	}
	return true;
}

/* Of those that are not placed, the one that ends first; none: n. */
static size_t first_to_end(const struct search *s)
{
	size_t found = s->n;
	uint64_t end_ns = HISTORY_NEVER;
	size_t i;

	for (i = s->first; i < s->ending_n && s->events[i].begin_ns <= end_ns;
	     i++) {
		if (!is_placed(s, i) && s->events[i].end_ns < end_ns) {
			end_ns = s->events[i].end_ns;
			found = i;
		}
	}
	return found;
}

/*
 * Makes the first move that can be made with an event from `from` on; n stands
 * for skipping the one that ends first. False if there is none.
 */
static bool find_move(struct search *s, size_t from)
{
	size_t ends = first_to_end(s);
	uint64_t end_ns = s->events[ends].end_ns;
	size_t i;

	for (i = from; i < s->n; i++) {
		if (s->events[i].begin_ns > end_ns) {
			if (i >= s->ending_n) {
				break;
			}
			i = s->ending_n - 1; /* Go on with the others. */
			continue;
		}
		if (!is_placed(s, i) && move_on(s, i, false)) {
			return true;
		}
	}
	return from <= s->n && s->events[ends].result == HISTORY_MAYBE &&
	       move_on(s, ends, true);
}

static enum history_verdict run(struct search *s, uint64_t steps_max,
				uint64_t *steps)
{
	size_t from = 0;
	uint64_t left = steps_max;

	while (s->placed_n < s->ending_n) {
		if (left-- == 0) {
			return HISTORY_UNDECIDED;
		}
		(*steps)++;
		if (from < s->first) {
			from = s->first;
		}
		if (find_move(s, from)) {
			from = 0;
			continue;
		}
		if (s->is_full) {
			return HISTORY_UNDECIDED;
		}
		if (s->moves_n == 0) {
			return HISTORY_WRONG;
		}
		from = s->moves[s->moves_n - 1].event + 1;
		if (s->moves[s->moves_n - 1].is_skip) {
			from = s->n + 1;
		}
		take_back(s);
	}
	return HISTORY_RIGHT;
}

/* ---- Before and after it ----------------------------------------------- */

static bool need_not_end(const struct history_event *event)
{
	return event->result == HISTORY_MAYBE && event->end_ns == HISTORY_NEVER;
}

static int compare_events(const void *a, const void *b)
{
	const struct history_event *one = a;
	const struct history_event *two = b;

	if (need_not_end(one) != need_not_end(two)) {
		return need_not_end(one) ? 1 : -1;
	}
	if (one->begin_ns != two->begin_ns) {
		return one->begin_ns < two->begin_ns ? -1 : 1;
	}
	return (one->line > two->line) - (one->line < two->line);
}

enum history_verdict history_search(struct contents *contents,
				    struct history_event *events, size_t n,
				    const struct history_limits *limits,
				    uint64_t *steps)
{
	struct search s = {.contents = contents, .events = events, .n = n};
	enum history_verdict verdict;
	size_t bit_words = (n + BITS - 1) / BITS;
	size_t keys = 0;
	size_t i;

	qsort(events, n, sizeof(events[0]), compare_events);
	for (i = 0; i < n; i++) {
		s.ending_n += !need_not_end(&events[i]);
		if (events[i].key >= keys) {
			keys = events[i].key + 1;
		}
		if (events[i].other >= keys) {
			keys = events[i].other + 1;
		}
	}
	s.memo.words = bit_words + keys;
	s.memo.bytes_max = limits->memo_bytes;
	s.place = allocate(s.memo.words, sizeof(s.place[0]));
	s.state = s.place + bit_words;
	s.moves = allocate(n, sizeof(s.moves[0]));
	verdict = run(&s, limits->steps, steps);
	free(s.place);
	free(s.moves);
	free(s.memo.places);
	free(s.memo.table);
	return verdict;
}
