/*
 * Splits a history into independent partitions and checks each one.
 *
 * Linearizability is a local property: a history is linearizable if the history
 * of each object is. Keys connected by renames form one partition, and every
 * other key forms its own, which keeps the searches small.
 *
 * Source: Herlihy, Wing, "Linearizability: A Correctness Condition for
 * Concurrent Objects" (1990), section 3.1.
 *
 * Thread: any, one at a time.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/tools/linearizability/history.h"
#include "tests/tools/tool.h"

enum { EXPLAINED_MAX = 5 }; /* Further violations are only counted. */

#define NONE UINT32_MAX

static void *allocate(size_t n, size_t size)
{
	void *memory = calloc(n != 0 ? n : 1, size);

	if (memory == NULL) {
		tool_die(ENOMEM, "history");
	}
	return memory;
}

/* ---- Resolving indeterminate writes ------------------------------------ */

/*
 * Returns true if there is no exclusive create, unlink, rename or lock
 * operation, so that only reads can observe a write.
 */
static bool has_only_reads_and_writes(const struct history_op *ops, size_t n)
{
	size_t i;

	for (i = 0; i < n; i++) {
		if (ops[i].type > HISTORY_APPEND &&
		    ops[i].type != HISTORY_READ) {
			return false;
		}
	}
	return true;
}

/*
 * Records in first_read_ns when each token was first read. `ops` is sorted by
 * response time, so contents visited before need not be walked again.
 */
static void find_first_reads(struct history_partition *part,
			     const struct history_op *ops, size_t n)
{
	struct contents *contents = history_contents(part->history);
	uint32_t content;
	uint32_t token;
	size_t i;

	contents_reset_visits(contents);
	for (i = 0; i < n; i++) {
		part->first_read_ns[ops[i].token] = HISTORY_NEVER;
	}
	for (i = 0; i < n; i++) {
		for (content = ops[i].content;
		     content > CONTENT_EMPTY &&
		     contents_visit(contents, content);
		     content = contents_parent(contents, content)) {
			token = contents_token(contents, content);
			if (part->first_read_ns[token] > ops[i].response_ns) {
				part->first_read_ns[token] = ops[i].response_ns;
			}
		}
	}
}

/*
 * Two rules narrow the search without changing its answer:
 *
 * - If a token was read, its write took effect before that read returned,
 *   even if the write is indeterminate.
 * - An indeterminate write that was never read can be dropped from a partition
 *   of only reads and writes. In any linearization that contains it, no read
 *   lies between it and the next overwrite.
 */
enum history_outcome history_search_partition(struct history_partition *part,
					      const struct history_op *ops,
					      size_t n)
{
	struct history_op *copy = allocate(n, sizeof(copy[0]));
	bool can_drop = has_only_reads_and_writes(ops, n);
	enum history_outcome outcome;
	size_t kept = 0;
	size_t i;

	find_first_reads(part, ops, n);
	for (i = 0; i < n; i++) {
		struct history_op *op = &copy[kept];
		uint64_t first_read_ns = part->first_read_ns[ops[i].token];

		*op = ops[i];
		if (op->token != 0 && first_read_ns != HISTORY_NEVER) {
			op->result = HISTORY_OK;
			if (op->response_ns > first_read_ns) {
				op->response_ns = first_read_ns;
			}
		} else if (op->token != 0 && can_drop &&
			   op->result == HISTORY_MAYBE) {
			continue;
		}
		kept++;
	}
	outcome = history_search(history_contents(part->history), copy, kept,
				 part->limits, &part->steps);
	free(copy);
	return outcome;
}

/* ---- Partitions -------------------------------------------------------- */

static uint32_t find_root(uint32_t *parents, uint32_t key)
{
	while (parents[key] != key) {
		parents[key] = parents[parents[key]];
		key = parents[key];
	}
	return key;
}

/* Returns the representative key of each key's partition (union-find). */
static uint32_t *partition_keys(const struct history *history)
{
	size_t keys = history_keys(history);
	uint32_t *parents = allocate(keys, sizeof(parents[0]));
	const struct history_op *ops;
	size_t n;
	size_t i;

	for (i = 0; i < keys; i++) {
		parents[i] = (uint32_t)i;
	}
	ops = history_ops(history, &n);
	for (i = 0; i < n; i++) {
		parents[find_root(parents, ops[i].key)] =
			find_root(parents, ops[i].target);
	}
	for (i = 0; i < keys; i++) {
		parents[i] = find_root(parents, (uint32_t)i);
	}
	return parents;
}

static int compare_responses(const void *a, const void *b)
{
	const struct history_op *left = a;
	const struct history_op *right = b;

	if (left->response_ns != right->response_ns) {
		return left->response_ns < right->response_ns ? -1 : 1;
	}
	return (left->line > right->line) - (left->line < right->line);
}

/*
 * Renumbers the partition's keys and lock clients from 0. `numbers` maps old
 * key numbers to new ones, and must hold NONE for this partition's keys.
 */
static void renumber(struct history_partition *part, uint32_t *numbers)
{
	uint32_t clients[HISTORY_LOCK_CLIENTS_MAX];
	uint32_t clients_n = 0;
	uint32_t keys_n = 0;
	uint32_t client;
	size_t i;

	for (i = 0; i < part->n; i++) {
		struct history_op *op = &part->ops[i];

		if (numbers[op->key] == NONE) {
			numbers[op->key] = keys_n++;
		}
		if (numbers[op->target] == NONE) {
			numbers[op->target] = keys_n++;
		}
		op->key = numbers[op->key];
		op->target = numbers[op->target];
		if (op->type < HISTORY_LOCK) {
			continue;
		}
		for (client = 0;
		     client < clients_n && clients[client] != op->client;
		     client++) {
		}
		if (client == clients_n) {
			if (clients_n == HISTORY_LOCK_CLIENTS_MAX) {
				tool_die(0,
					 "line %zu: more than %d clients of "
					 "one lock",
					 op->line, HISTORY_LOCK_CLIENTS_MAX);
			}
			clients[clients_n++] = op->client;
		}
		op->client = client;
	}
}

static void check_partition(struct history_partition *part, FILE *out,
			    struct history_summary *summary)
{
	enum history_outcome outcome;

	summary->partitions++;
	if (part->n > summary->partition_max) {
		summary->partition_max = part->n;
	}
	qsort(part->ops, part->n, sizeof(part->ops[0]), compare_responses);
	outcome = history_search_partition(part, part->ops, part->n);
	if (outcome == HISTORY_UNDECIDED) {
		summary->undecided++;
		(void)fprintf(out,
			      "undecided: the partition containing line %zu\n",
			      part->ops[0].line);
	} else if (outcome == HISTORY_VIOLATION &&
		   summary->violations++ < EXPLAINED_MAX) {
		history_explain(part, out);
	}
	summary->steps += part->steps;
}

/*
 * Returns the offset of each partition in an array of operations grouped by
 * representative key. Refused operations are not counted.
 */
static size_t *partition_offsets(const struct history_op *ops, size_t n,
				 const uint32_t *roots, size_t keys)
{
	size_t *offsets = allocate(keys + 1, sizeof(offsets[0]));
	size_t i;

	for (i = 0; i < n; i++) {
		offsets[roots[ops[i].key] + 1] +=
			ops[i].result != HISTORY_REFUSED;
	}
	for (i = 0; i < keys; i++) {
		offsets[i + 1] += offsets[i];
	}
	return offsets;
}

enum history_outcome history_check(struct history *history,
				   const struct history_limits *limits,
				   FILE *out, struct history_summary *summary)
{
	size_t keys = history_keys(history);
	uint32_t *roots = partition_keys(history);
	uint32_t *numbers = allocate(keys, sizeof(numbers[0]));
	uint64_t *first_read_ns =
		allocate(history_tokens(history) + 1, sizeof(first_read_ns[0]));
	size_t n;
	const struct history_op *ops = history_ops(history, &n);
	struct history_op *sorted = allocate(n, sizeof(sorted[0]));
	size_t *offsets = partition_offsets(ops, n, roots, keys);
	size_t *fill = allocate(keys + 1, sizeof(fill[0]));
	size_t i;

	*summary = (struct history_summary){.ops = n};
	memset(numbers, 0xff, keys * sizeof(numbers[0]));
	memcpy(fill, offsets, (keys + 1) * sizeof(fill[0]));
	for (i = 0; i < n; i++) {
		if (ops[i].result != HISTORY_REFUSED) {
			sorted[fill[roots[ops[i].key]]++] = ops[i];
		}
	}
	for (i = 0; i < keys; i++) {
		struct history_partition part = {
			.history = history,
			.limits = limits,
			.ops = sorted + offsets[i],
			.n = offsets[i + 1] - offsets[i],
			.first_read_ns = first_read_ns,
		};

		if (part.n != 0) {
			renumber(&part, numbers);
			check_partition(&part, out, summary);
		}
	}
	free(roots);
	free(numbers);
	free(first_read_ns);
	free(sorted);
	free(offsets);
	free(fill);
	if (summary->violations != 0) {
		return HISTORY_VIOLATION;
	}
	return summary->undecided != 0 ? HISTORY_UNDECIDED
				       : HISTORY_LINEARIZABLE;
}
