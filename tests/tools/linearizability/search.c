/*
 * Searches for a linearization of one partition of a history.
 *
 * The search is depth first. It appends one operation at a time to the
 * linearization and backtracks when none fits. An operation may come next if
 * the model accepts it and it was invoked no later than the earliest response
 * among the remaining operations, which preserves real-time order.
 *
 * A configuration is the set of linearized operations plus the model state.
 * Visited configurations are memoised and never explored twice.
 *
 * An indeterminate operation with a response time may be skipped, that is,
 * linearized without effect. One without a response time is optional and need
 * not be linearized at all. The operations are sorted like this:
 *
 *    ops: | required, by invocation time | optional, by invocation time |
 *               ^ first: the earliest not yet linearized
 *
 * The problem is NP-complete, so steps and memory are limited. A search that
 * reaches either limit is undecided.
 *
 * Source: Wing, Gong, "Testing and Verifying Concurrent Objects" (1993); Lowe,
 * "Testing for Linearizability" (2017).
 *
 * Thread: any, one at a time.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/linearizability/history.h"
#include "tests/tools/tool.h"

/* An undo record for one linearized operation. */
struct move {
	uint32_t op;
	uint32_t first;
	uint64_t old_key_state;
	uint64_t old_target_state;
	bool is_skip;
};

/*
 * The set of visited configurations, each `words` words long. The hash table
 * holds their indices plus 1, and 0 in a free slot.
 */
struct memo {
	uint64_t *configs;
	size_t words;
	size_t n;
	size_t size;
	uint32_t *table;
	size_t table_size;
	size_t bytes_max;
};

struct search {
	struct contents *contents;
	const struct history_op *ops;
	size_t n;
	size_t required_n; /* Operations that must be linearized or skipped. */
	size_t linearized_n; /* Required operations linearized so far. */
	size_t first;
	/* The current configuration: a bit per operation, then the state. */
	uint64_t *config;
	uint64_t *state; /* Points into config. */
	struct move *moves;
	size_t moves_n;
	struct memo memo;
	bool is_full; /* The memo reached its memory limit. */
};

enum { MEMO_INITIAL = 64, BITS = 64 }; /* MEMO_INITIAL is a power of two. */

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

static uint32_t *memo_find(const struct memo *memo, const uint64_t *config)
{
	size_t mask = memo->table_size - 1;
	size_t i;

	for (i = hash_words(config, memo->words) & mask; memo->table[i] != 0;
	     i = (i + 1) & mask) {
		const uint64_t *visited =
			&memo->configs[(memo->table[i] - 1) * memo->words];

		if (memcmp(visited, config, memo->words * sizeof(config[0])) ==
		    0) {
			break;
		}
	}
	return &memo->table[i];
}

/* Doubles the memo. Returns false if that would exceed the limit. */
static bool memo_grow(struct memo *memo)
{
	size_t size = memo->size == 0 ? MEMO_INITIAL : 2 * memo->size;
	size_t bytes = size * memo->words * sizeof(memo->configs[0]) +
		       2 * size * sizeof(memo->table[0]);
	size_t i;

	if (bytes > memo->bytes_max || size >= UINT32_MAX / 2) {
		return false;
	}
	memo->configs = realloc(memo->configs,
				size * memo->words * sizeof(memo->configs[0]));
	if (memo->configs == NULL) {
		tool_die(ENOMEM, "search");
	}
	free(memo->table);
	memo->size = size;
	memo->table_size = 2 * size;
	memo->table = allocate(memo->table_size, sizeof(memo->table[0]));
	for (i = 0; i < memo->n; i++) {
		*memo_find(memo, &memo->configs[i * memo->words]) =
			(uint32_t)i + 1;
	}
	return true;
}

/*
 * Adds the current configuration. Returns false if it was already explored or
 * the memo is full.
 */
static bool memo_add(struct search *s)
{
	struct memo *memo = &s->memo;
	uint32_t *found;

	if (memo->n == memo->size && !memo_grow(memo)) {
		s->is_full = true;
		return false;
	}
	found = memo_find(memo, s->config);
	if (*found != 0) {
		return false;
	}
	memcpy(&memo->configs[memo->n * memo->words], s->config,
	       memo->words * sizeof(s->config[0]));
	*found = (uint32_t)++memo->n;
	return true;
}

/* ---- Moves ------------------------------------------------------------- */

static bool is_linearized(const struct search *s, size_t i)
{
	return (s->config[i / BITS] >> (i % BITS) & 1) != 0;
}

static void toggle(struct search *s, size_t i)
{
	s->config[i / BITS] ^= UINT64_C(1) << (i % BITS);
}

static void undo_move(struct search *s)
{
	const struct move *move = &s->moves[--s->moves_n];
	const struct history_op *op = &s->ops[move->op];

	s->state[op->target] = move->old_target_state;
	s->state[op->key] = move->old_key_state;
	toggle(s, move->op);
	s->linearized_n -= move->op < s->required_n;
	s->first = move->first;
}

/*
 * Linearizes or skips operation i. Returns false, changing nothing, if the
 * model rejects it or memo_add() fails.
 */
static bool try_move(struct search *s, size_t i, bool is_skip)
{
	const struct history_op *op = &s->ops[i];
	struct move move = {
		.op = (uint32_t)i,
		.first = (uint32_t)s->first,
		.old_key_state = s->state[op->key],
		.old_target_state = s->state[op->target],
		.is_skip = is_skip,
	};

	if (!is_skip && !history_step(s->contents, s->state, op)) {
		return false;
	}
	s->moves[s->moves_n++] = move;
	toggle(s, i);
	s->linearized_n += i < s->required_n;
	while (s->first < s->required_n && is_linearized(s, s->first)) {
		s->first++;
	}
	if (!memo_add(s)) {
		undo_move(s);
		return false;
	}
	return true;
}

/*
 * Returns the remaining operation with the earliest response, or n if there is
 * none.
 */
static size_t earliest_response(const struct search *s)
{
	size_t found = s->n;
	uint64_t response_ns = HISTORY_NEVER;
	size_t i;

	for (i = s->first;
	     i < s->required_n && s->ops[i].invoke_ns <= response_ns; i++) {
		if (!is_linearized(s, i) &&
		    s->ops[i].response_ns < response_ns) {
			response_ns = s->ops[i].response_ns;
			found = i;
		}
	}
	return found;
}

/*
 * Makes the first possible move, trying operations from index `from`. Index n
 * stands for skipping the operation with the earliest response. Returns false
 * if no move is possible.
 */
static bool find_move(struct search *s, size_t from)
{
	size_t earliest = earliest_response(s);
	uint64_t response_ns = s->ops[earliest].response_ns;
	size_t i;

	for (i = from; i < s->n; i++) {
		if (s->ops[i].invoke_ns > response_ns) {
			if (i >= s->required_n) {
				break;
			}
			/* Continue with the optional operations. */
			i = s->required_n - 1;
			continue;
		}
		if (!is_linearized(s, i) && try_move(s, i, false)) {
			return true;
		}
	}
	return from <= s->n && s->ops[earliest].result == HISTORY_MAYBE &&
	       try_move(s, earliest, true);
}

static enum history_outcome run(struct search *s, uint64_t steps_max,
				uint64_t *steps)
{
	size_t from = 0;
	uint64_t left = steps_max;

	while (s->linearized_n < s->required_n) {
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
			return HISTORY_VIOLATION;
		}
		from = s->moves[s->moves_n - 1].op + 1;
		if (s->moves[s->moves_n - 1].is_skip) {
			from = s->n + 1;
		}
		undo_move(s);
	}
	return HISTORY_LINEARIZABLE;
}

/* ---- Setup ------------------------------------------------------------- */

static bool is_optional(const struct history_op *op)
{
	return op->result == HISTORY_MAYBE && op->response_ns == HISTORY_NEVER;
}

static int compare_ops(const void *a, const void *b)
{
	const struct history_op *left = a;
	const struct history_op *right = b;

	if (is_optional(left) != is_optional(right)) {
		return is_optional(left) ? 1 : -1;
	}
	if (left->invoke_ns != right->invoke_ns) {
		return left->invoke_ns < right->invoke_ns ? -1 : 1;
	}
	return (left->line > right->line) - (left->line < right->line);
}

enum history_outcome history_search(struct contents *contents,
				    struct history_op *ops, size_t n,
				    const struct history_limits *limits,
				    uint64_t *steps)
{
	struct search s = {.contents = contents, .ops = ops, .n = n};
	enum history_outcome outcome;
	size_t bit_words = (n + BITS - 1) / BITS;
	size_t keys = 0;
	size_t i;

	qsort(ops, n, sizeof(ops[0]), compare_ops);
	for (i = 0; i < n; i++) {
		s.required_n += !is_optional(&ops[i]);
		if (ops[i].key >= keys) {
			keys = ops[i].key + 1;
		}
		if (ops[i].target >= keys) {
			keys = ops[i].target + 1;
		}
	}
	s.memo.words = bit_words + keys;
	s.memo.bytes_max = limits->memo_bytes;
	s.config = allocate(s.memo.words, sizeof(s.config[0]));
	s.state = s.config + bit_words;
	s.moves = allocate(n, sizeof(s.moves[0]));
	outcome = run(&s, limits->steps, steps);
	free(s.config);
	free(s.moves);
	free(s.memo.configs);
	free(s.memo.table);
	return outcome;
}
