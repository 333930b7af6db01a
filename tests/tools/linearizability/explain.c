/*
 * Shrinks a partition that is not linearizable to a small counterexample.
 *
 * A binary search first finds the shortest prefix that is not linearizable,
 * treating operations still in flight at its end as indeterminate. This is
 * sound because every prefix of a linearizable history is linearizable.
 *
 * Then these are removed in turn. None of the removals can make a linearizable
 * history non-linearizable, and each is kept only if the violation remains:
 *
 * - read-only operations, starting with lock attempts that returned busy
 * - writes whose token no remaining read returns, unless an operation depends
 *   on whether the file exists
 * - an appended token, from the append and from all reads; the append becomes a
 *   touch
 * - a touch of a file that already exists
 * - a lock with its unlock, if no lock attempt returned busy
 * - an indeterminate unlock by a client with no remaining lock
 *
 * Thread: any, one at a time.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/linearizability/history.h"
#include "tests/tools/tool.h"

enum {
	SEARCHES_MAX = 20000, /* Shrinking stops after this many. */
	LINES_MAX = 200,
};

struct explanation {
	struct history_partition *part;
	/* The current counterexample, by response time. */
	struct history_op *ops;
	size_t n;
	struct history_op *candidate; /* A smaller history being tried. */
	size_t candidate_n;
	bool *is_marked; /* For each operation: omit it from the candidate. */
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

/*
 * Returns true if `ops` is proven not linearizable. Returns false once the
 * search budget is spent, so a counterexample may not be minimal.
 */
static bool is_violation(struct explanation *e, const struct history_op *ops,
			 size_t n)
{
	if (e->searches == SEARCHES_MAX || e->part->steps > e->steps_max) {
		return false;
	}
	e->searches++;
	return history_search_partition(e->part, ops, n) == HISTORY_VIOLATION;
}

/* ---- The shortest prefix ----------------------------------------------- */

/* Sets the candidate to the history as known at the n-th response. */
static void take_prefix(struct explanation *e, size_t n)
{
	const struct history_partition *part = e->part;
	uint64_t now_ns = part->ops[n - 1].response_ns;
	size_t i;

	e->candidate_n = 0;
	for (i = 0; i < part->n; i++) {
		struct history_op *op = &e->candidate[e->candidate_n];

		*op = part->ops[i];
		if (i >= n) {
			if (op->invoke_ns > now_ns ||
			    history_is_read_only(op)) {
				continue;
			}
			op->result = HISTORY_MAYBE;
			op->response_ns = HISTORY_NEVER;
		}
		e->candidate_n++;
	}
}

static void accept_candidate(struct explanation *e)
{
	struct history_op *ops = e->ops;

	e->ops = e->candidate;
	e->n = e->candidate_n;
	e->candidate = ops;
}

static void find_shortest_prefix(struct explanation *e)
{
	size_t low = 0; /* Longest prefix not known to be a violation. */
	size_t high = e->part->n;

	while (high - low > 1) {
		size_t middle = low + (high - low) / 2;

		take_prefix(e, middle);
		if (is_violation(e, e->candidate, e->candidate_n)) {
			high = middle;
		} else {
			low = middle;
		}
	}
	take_prefix(e, high);
	accept_candidate(e);
}

/* ---- Removing operations ----------------------------------------------- */

/*
 * Removes the marked operations and returns true if the violation remains
 * without them.
 */
static bool try_remove(struct explanation *e)
{
	size_t i;

	e->candidate_n = 0;
	for (i = 0; i < e->n; i++) {
		if (!e->is_marked[i]) {
			e->candidate[e->candidate_n++] = e->ops[i];
		}
	}
	if (e->candidate_n == e->n ||
	    !is_violation(e, e->candidate, e->candidate_n)) {
		return false;
	}
	accept_candidate(e);
	return true;
}

static void clear_marks(struct explanation *e)
{
	memset(e->is_marked, 0, e->part->n * sizeof(e->is_marked[0]));
}

/* Removes read-only operations in chunks that halve down to one. */
static void remove_read_only(struct explanation *e, bool only_busy)
{
	size_t size;
	size_t at;
	size_t i;

	for (size = e->n; size > 0; size /= 2) {
		for (at = e->n; at > 0;) {
			size_t from = at > size ? at - size : 0;

			clear_marks(e);
			for (i = from; i < at; i++) {
				e->is_marked[i] =
					history_is_read_only(&e->ops[i]) &&
					(!only_busy ||
					 e->ops[i].result == HISTORY_BUSY);
			}
			(void)try_remove(e);
			at = from;
		}
	}
}

static bool has_any_type(const struct explanation *e, unsigned types)
{
	size_t i;

	for (i = 0; i < e->n; i++) {
		if ((types >> e->ops[i].type & 1) != 0) {
			return true;
		}
	}
	return false;
}

#define NAMESPACE_TYPES                                                        \
	(1U << HISTORY_CREATE | 1U << HISTORY_UNLINK | 1U << HISTORY_RENAME)

static bool is_read(const struct explanation *e, uint32_t token)
{
	struct contents *contents = history_contents(e->part->history);
	uint32_t content;
	size_t i;

	for (i = 0; i < e->n; i++) {
		for (content = e->ops[i].content; content > CONTENT_EMPTY;
		     content = contents_parent(contents, content)) {
			if (contents_token(contents, content) == token) {
				return true;
			}
		}
	}
	return false;
}

static void remove_unread_writes(struct explanation *e)
{
	size_t i;

	if (has_any_type(e, NAMESPACE_TYPES)) {
		return;
	}
	for (i = e->n; i > 0; i--) {
		if (e->ops[i - 1].token != 0 &&
		    !is_read(e, e->ops[i - 1].token)) {
			clear_marks(e);
			e->is_marked[i - 1] = true;
			(void)try_remove(e);
		}
	}
}

static void remove_tokens(struct explanation *e)
{
	struct contents *contents = history_contents(e->part->history);
	size_t i;
	size_t j;

	for (i = 0; i < e->n; i++) {
		uint32_t token = e->ops[i].token;

		if (e->ops[i].type != HISTORY_APPEND) {
			continue;
		}
		memcpy(e->candidate, e->ops, e->n * sizeof(e->ops[0]));
		e->candidate_n = e->n;
		e->candidate[i].type = HISTORY_TOUCH;
		e->candidate[i].token = 0;
		for (j = 0; j < e->n; j++) {
			e->candidate[j].content = contents_without(
				contents, e->ops[j].content, token);
		}
		if (is_violation(e, e->candidate, e->n)) {
			accept_candidate(e);
		}
	}
}

/* Returns true if a write created the file before ops[which] was invoked. */
static bool exists_before(const struct explanation *e, size_t which)
{
	const struct history_op *op = &e->ops[which];
	size_t i;

	for (i = 0; i < e->n; i++) {
		const struct history_op *earlier = &e->ops[i];

		if (earlier->key == op->key &&
		    earlier->type <= HISTORY_APPEND &&
		    earlier->result == HISTORY_OK &&
		    earlier->response_ns < op->invoke_ns) {
			return true;
		}
	}
	return false;
}

static void remove_touches(struct explanation *e)
{
	size_t i;

	if (has_any_type(e, NAMESPACE_TYPES)) {
		return;
	}
	for (i = e->n; i > 0; i--) {
		if (e->ops[i - 1].type == HISTORY_TOUCH &&
		    exists_before(e, i - 1)) {
			clear_marks(e);
			e->is_marked[i - 1] = true;
			(void)try_remove(e);
		}
	}
}

static bool is_locking(const struct history_op *op)
{
	return op->type == HISTORY_LOCK || op->type == HISTORY_SHARE;
}

/*
 * Returns the index of the successful unlock that released ops[lock], or n if
 * there is none.
 */
static size_t find_unlock(const struct explanation *e, size_t lock)
{
	size_t found = e->n;
	size_t i;

	for (i = 0; i < e->n; i++) {
		const struct history_op *op = &e->ops[i];

		if (op->client == e->ops[lock].client &&
		    op->result == HISTORY_OK && i != lock &&
		    op->invoke_ns >= e->ops[lock].invoke_ns &&
		    (found == e->n ||
		     op->invoke_ns < e->ops[found].invoke_ns)) {
			found = i;
		}
	}
	return found < e->n && is_locking(&e->ops[found]) ? e->n : found;
}

static void remove_locks(struct explanation *e)
{
	size_t i;
	size_t j;

	for (i = 0; i < e->n; i++) {
		if (e->ops[i].result == HISTORY_BUSY) {
			return;
		}
	}
	for (i = e->n; i > 0; i--) {
		if (i > e->n || !is_locking(&e->ops[i - 1])) {
			continue;
		}
		clear_marks(e);
		e->is_marked[i - 1] = true;
		j = find_unlock(e, i - 1);
		if (j < e->n) {
			e->is_marked[j] = true;
		}
		(void)try_remove(e);
	}
}

static bool has_lock_of(const struct explanation *e, uint32_t client)
{
	size_t i;

	for (i = 0; i < e->n; i++) {
		if (e->ops[i].client == client && is_locking(&e->ops[i])) {
			return true;
		}
	}
	return false;
}

/* Removes indeterminate unlocks by clients that have no lock operation left. */
static void remove_unlocks(struct explanation *e)
{
	size_t i;

	for (i = e->n; i > 0; i--) {
		if (e->ops[i - 1].type == HISTORY_UNLOCK &&
		    e->ops[i - 1].result == HISTORY_MAYBE &&
		    !has_lock_of(e, e->ops[i - 1].client)) {
			clear_marks(e);
			e->is_marked[i - 1] = true;
			(void)try_remove(e);
		}
	}
}

static void print(const struct explanation *e, FILE *out)
{
	size_t i;

	(void)fprintf(out, "these operations, sorted by response time, "
			   "have no linearization:\n");
	for (i = 0; i < e->n; i++) {
		if (i >= LINES_MAX && i + 1 < e->n) {
			continue;
		}
		history_print(e->part->history, &e->ops[i], out);
	}
	if (e->n > LINES_MAX) {
		(void)fprintf(
			out,
			"%zu operations before the last one are not shown\n",
			e->n - LINES_MAX);
	}
}

void history_explain(struct history_partition *part, FILE *out)
{
	struct explanation e = {
		.part = part,
		.ops = allocate(part->n, sizeof(e.ops[0])),
		.candidate = allocate(part->n, sizeof(e.ops[0])),
		.is_marked = allocate(part->n, sizeof(e.is_marked[0])),
		.steps_max = part->steps + part->limits->steps,
	};

	find_shortest_prefix(&e);
	remove_read_only(&e, true);
	remove_read_only(&e, false);
	remove_unread_writes(&e);
	remove_tokens(&e);
	remove_touches(&e);
	remove_locks(&e);
	remove_unlocks(&e);
	print(&e, out);
	free(e.ops);
	free(e.candidate);
	free(e.is_marked);
}
