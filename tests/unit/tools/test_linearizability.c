/*
 * Tests the linearizability checker on hand-written histories, and against a
 * brute-force search on random ones.
 */
#include <inttypes.h>

#include "tests/lib/test.h"
#include "tests/tools/linearizability/history.h"
#include "tests/tools/tool.h"

enum { TEXT_MAX = 8192 };

static const struct history_limits limits = {
	.steps = 1000000,
	.memo_bytes = 64 << 20,
};

static struct history *read_text(const char *text)
{
	struct history *history = history_new();
	char *copy = strdup(text);
	char *rest = copy;
	char *line;

	while ((line = strsep(&rest, "\n")) != NULL) {
		const char *error = history_add(history, line);

		if (error != NULL) {
			fail_msg("%s", error);
		}
	}
	free(copy);
	return history;
}

/*
 * Checks a history. Copies the output to `output` (TEXT_MAX bytes) unless that
 * is NULL.
 */
static enum history_outcome check_text(const char *text, char *output)
{
	struct history *history = read_text(text);
	struct history_summary summary;
	enum history_outcome outcome;
	char *explanation = NULL;
	size_t size = 0;
	FILE *out = open_memstream(&explanation, &size);

	assert_non_null(out);
	outcome = history_check(history, &limits, out, &summary);
	assert_int_equal(fclose(out), 0);
	assert_int_equal(outcome == HISTORY_VIOLATION, size != 0);
	if (output != NULL) {
		assert_true(size < TEXT_MAX);
		memcpy(output, explanation, size + 1);
	}
	free(explanation);
	history_free(history);
	return outcome;
}

struct example {
	const char *name;
	const char *text;
};

static void assert_all(const struct example *examples, size_t n,
		       enum history_outcome outcome)
{
	size_t i;

	for (i = 0; i < n; i++) {
		if (check_text(examples[i].text, NULL) != outcome) {
			fail_msg("%s", examples[i].name);
		}
	}
}

#define N(array) (sizeof(array) / sizeof((array)[0]))

TEST(linearizable_histories_pass)
{
	static const struct example examples[] = {
		{"an empty history", "# none\n\n"},
		{"a read after a write",
		 "1 2 1 ok set k a\n3 4 2 ok read k a\n"},
		{"a concurrent read sees the old value",
		 "1 2 1 ok set k a\n3 9 1 ok set k b\n4 5 2 ok read k a\n"},
		{"a concurrent read sees the new value",
		 "1 2 1 ok set k a\n3 9 1 ok set k b\n4 5 2 ok read k b\n"},
		{"a write that was refused has no effect",
		 "1 2 1 ok set k a\n3 4 1 refused set k b\n5 6 2 ok read k a\n"},
		{"an indeterminate write took effect",
		 "1 2 1 ok set k a\n3 - 1 maybe set k b\n5 6 2 ok read k b\n"},
		{"an indeterminate write took effect late",
		 "1 2 1 ok set k a\n3 - 1 maybe set k b\n"
		 "5 6 2 ok read k a\n7 8 2 ok read k b\n"},
		{"an indeterminate write never took effect",
		 "1 2 1 ok set k a\n3 - 1 maybe set k b\n"
		 "5 6 2 ok read k a\n"},
		{"concurrent appends",
		 "1 4 1 ok append k a\n2 3 2 ok append k b\n5 6 1 ok read k b a\n"},
		{"an append after a set",
		 "1 2 1 ok append k a\n3 4 1 ok set k b\n5 6 1 ok append k c\n"
		 "7 8 2 ok read k b c\n"},
		{"one of two exclusive creates succeeds",
		 "1 4 1 ok create k\n2 3 2 exists create k\n5 6 1 ok read k\n"},
		{"two creates with an unlink between them",
		 "1 2 1 ok create k\n3 8 1 ok unlink k\n4 7 2 ok create k\n"},
		{"a rename",
		 "1 2 1 ok set k a\n3 4 1 ok rename k l\n5 6 2 ok read l a\n"
		 "7 8 2 none read k\n"},
		{"a rename over an existing file",
		 "1 2 1 ok set k a\n3 4 1 ok set l b\n"
		 "5 6 1 ok rename k l\n7 8 2 ok read l a\n"
		 "9 10 2 ok unlink l\n11 12 1 none unlink l\n"},
		{"a file is opened and truncated before it is written",
		 "1 2 1 ok set k a\n3 9 1 ok set k b\n3 9 1 maybe empty k\n"
		 "4 5 2 ok read k\n10 11 2 ok read k b\n"},
		{"a lock passes between clients",
		 "1 2 1 ok lock l\n2 3 2 busy lock l\n4 7 1 ok unlock l\n"
		 "5 6 2 ok lock l\n"},
		{"two clients share a lock",
		 "1 2 1 ok share l\n3 4 2 ok share l\n5 6 3 busy lock l\n"
		 "7 8 1 ok unlock l\n9 10 2 ok unlock l\n11 12 3 ok lock l\n"},
		{"an exclusive waiter blocks a shared request",
		 "1 2 1 ok share l\n3 10 3 ok lock l\n5 6 2 busy share l\n"
		 "7 8 1 ok unlock l\n"},
		{"a lock is lost",
		 "1 2 1 ok lock l\n2 - 1 maybe unlock l\n5 6 2 ok lock l\n"},
	};

	assert_all(examples, N(examples), HISTORY_LINEARIZABLE);
}

TEST(violations_are_found)
{
	static const struct example examples[] = {
		{"a stale read", "1 2 1 ok set k a\n3 4 1 ok set k b\n"
				 "5 6 2 ok read k a\n"},
		{"a later read returns an older value",
		 "1 2 1 ok set k a\n3 20 1 ok set k b\n4 5 2 ok read k b\n"
		 "6 7 3 ok read k a\n"},
		{"a read of a value that was never written",
		 "1 2 1 ok set k a\n5 6 2 ok read k b\n"},
		{"a refused write is read", "1 2 1 ok set k a\n"
					    "3 4 1 refused set k b\n"
					    "5 6 2 ok read k b\n"},
		{"a read of a future write",
		 "1 2 2 ok read k a\n3 4 1 ok set k a\n"},
		{"a lost line", "1 2 1 ok append k a\n3 4 2 ok append k b\n"
				"5 6 1 ok read k b\n"},
		{"a line appended twice",
		 "1 2 1 ok append k a\n5 6 1 ok read k a a\n"},
		{"lines in two orders",
		 "1 9 1 ok append k a\n2 8 2 ok append k b\n10 11 1 ok read k a b\n"
		 "12 13 2 ok read k b a\n"},
		{"a read of a partial write",
		 "1 2 1 ok set k a\n3 9 1 ok set k b\n4 5 2 ok read k\n"},
		{"truncated after the write had ended",
		 "1 2 1 ok set k a\n3 9 1 ok set k b\n3 9 1 maybe empty k\n"
		 "10 11 2 ok read k b\n12 13 2 ok read k\n"},
		{"two exclusive creates succeed",
		 "1 4 1 ok create k\n2 3 2 ok create k\n"},
		{"both exclusive creates fail",
		 "1 4 1 exists create k\n2 3 2 exists create k\n"},
		{"a rename that loses the file",
		 "1 2 1 ok set k a\n3 4 1 ok rename k l\n5 6 2 none read l\n"},
		{"a rename that keeps the old name",
		 "1 2 1 ok set k a\n3 4 1 ok rename k l\n5 6 2 ok read l a\n"
		 "7 8 2 ok read k a\n"},
		{"the target is missing during a rename",
		 "1 2 1 ok set k a\n3 4 1 ok set l b\n5 20 1 ok rename k l\n"
		 "6 7 2 none read l\n"},
		{"two renames of one file succeed",
		 "1 2 1 ok set k a\n3 6 1 ok rename k l\n"
		 "4 5 2 ok rename k m\n"},
		{"a read of an unlinked file",
		 "1 2 1 ok set k a\n3 4 1 ok unlink k\n5 6 2 ok read k a\n"},
		{"two unlinks succeed", "1 2 1 ok set k a\n3 6 1 ok unlink k\n"
					"4 5 2 ok unlink k\n"},
		{"two hold a lock", "1 2 1 ok lock l\n3 4 2 ok lock l\n"
				    "5 6 1 ok unlock l\n"},
		{"an exclusive and a shared lock overlap",
		 "1 2 1 ok share l\n3 4 2 ok lock l\n5 6 1 ok unlock l\n"},
		{"busy without a holder", "1 2 1 ok lock l\n3 4 1 ok unlock l\n"
					  "5 6 2 busy lock l\n"},
		{"an unlock of a lost lock succeeds",
		 "1 2 1 ok lock l\n2 - 1 maybe unlock l\n5 6 2 ok lock l\n"
		 "7 8 1 ok unlock l\n"},
		{"an indeterminate write applied twice",
		 "1 2 1 ok set k a\n3 - 1 maybe set k b\n5 6 2 ok read k b\n"
		 "7 8 1 ok set k c\n9 10 2 ok read k c\n11 12 2 ok read k b\n"},
		{"an indeterminate append applied twice",
		 "1 - 1 maybe append k a\n5 6 2 ok read k a a\n"},
		{"an indeterminate unlink applied twice",
		 "1 2 1 ok create k\n3 - 1 maybe unlink k\n4 5 2 none read k\n"
		 "6 7 2 ok create k\n8 9 2 none read k\n"},
		{"an indeterminate write is undone",
		 "1 2 1 ok set k a\n3 - 1 maybe set k b\n5 6 2 ok read k b\n"
		 "7 8 2 ok read k a\n"},
	};

	assert_all(examples, N(examples), HISTORY_VIOLATION);
}

static size_t count_lines(const char *text)
{
	size_t n = 0;

	for (; (text = strchr(text, '\n')) != NULL; text++) {
		n++;
	}
	return n;
}

/* An explanation is one heading line followed by the counterexample. */
TEST(explanations_are_short)
{
	char text[TEXT_MAX];
	char output[TEXT_MAX];
	int len = 0;
	int i;

	for (i = 0; i < 50; i++) {
		len += snprintf(text + len, TEXT_MAX - (size_t)len,
				"%d %d 1 ok set k s%d\n%d %d 2 ok read k s%d\n",
				10 * i, 10 * i + 1, i, 10 * i + 2, 10 * i + 3,
				i);
	}
	(void)snprintf(text + len, TEXT_MAX - (size_t)len,
		       "600 601 2 ok read k s30\n700 701 1 ok set k after\n");
	assert_int_equal(check_text(text, output), HISTORY_VIOLATION);
	assert_non_null(strstr(output, "ok set k s30\n"));
	assert_non_null(strstr(output, "101: 600 601 2 ok read k s30\n"));
	assert_int_equal(count_lines(output), 1 + 3);

	for (i = 0, len = 0; i < 20; i++) {
		len += snprintf(text + len, TEXT_MAX - (size_t)len,
				"%d %d 1 ok append k t%d\n", 2 * i, 2 * i + 1,
				i);
	}
	len += snprintf(text + len, TEXT_MAX - (size_t)len,
			"100 101 2 ok read k");
	for (i = 0; i < 20; i++) {
		if (i != 7) {
			len += snprintf(text + len, TEXT_MAX - (size_t)len,
					" t%d", i);
		}
	}
	(void)snprintf(text + len, TEXT_MAX - (size_t)len, "\n");
	assert_int_equal(check_text(text, output), HISTORY_VIOLATION);
	assert_non_null(strstr(output, "ok append k t7\n"));
	assert_true(count_lines(output) <= 1 + 3);

	for (i = 0, len = 0; i < 20; i++) {
		len += snprintf(text + len, TEXT_MAX - (size_t)len,
				"%d %d 1 ok lock l\n%d %d 2 busy lock l\n"
				"%d %d 1 ok unlock l\n",
				10 * i, 10 * i + 1, 10 * i + 2, 10 * i + 3,
				10 * i + 4, 10 * i + 5);
	}
	(void)snprintf(text + len, TEXT_MAX - (size_t)len,
		       "300 301 1 ok lock l\n302 303 2 ok lock l\n"
		       "304 305 1 ok unlock l\n306 307 2 ok unlock l\n");
	assert_int_equal(check_text(text, output), HISTORY_VIOLATION);
	assert_int_equal(count_lines(output), 1 + 2);
}

TEST(malformed_lines_are_rejected)
{
	static const char *const lines[] = {
		"1",
		"x 2 1 ok set k a",
		"1 x 1 ok set k a",
		"2 1 1 ok set k a",
		"1 - 1 ok set k a",
		"-1 2 1 ok set k a",
		"18446744073709551615 - 1 maybe set k a",
		"1 2 x ok set k a",
		"1 2 4294967296 ok set k a",
		"1 2 1 good set k a",
		"1 2 1 ok",
		"1 2 1 ok put k a",
		"1 2 1 none set k a",
		"1 2 1 exists unlink k",
		"1 2 1 maybe read k a",
		"1 2 1 ok set",
		"1 2 1 ok set k",
		"1 2 1 ok set k a b",
		"1 2 1 none read k a",
		"1 2 1 ok rename k",
		"1 2 1 ok rename k k",
		"1 2 1 ok set lock a",
		"1 2 1 ok lock key",
		"1 2 1 ok set k again",
		"1 2 1 ok append k again",
	};
	struct history *history = read_text("1 2 1 ok lock lock\n"
					    "1 2 1 refused set key again\n");
	char line[2 * HISTORY_NAME_MAX];
	size_t i;

	for (i = 0; i < N(lines); i++) {
		(void)snprintf(line, sizeof(line), "%s", lines[i]);
		if (history_add(history, line) == NULL) {
			fail_msg("%s", lines[i]);
		}
	}
	(void)snprintf(line, sizeof(line), "1 2 1 ok set %0*d a",
		       HISTORY_NAME_MAX + 1, 0);
	assert_non_null(history_add(history, line));
	history_free(history);
}

TEST(long_histories_are_quick)
{
	enum { LONG = 4000 };
	struct history *history = history_new();
	struct history_summary summary;
	char line[128];
	int i;

	for (i = 0; i < LONG; i++) {
		(void)snprintf(line, sizeof(line), "%d %d %d ok set k v%d",
			       10 * i, 10 * i + 25, i % 3, i);
		assert_null(history_add(history, line));
		(void)snprintf(line, sizeof(line), "%d - %d maybe append k u%d",
			       10 * i, i % 3, i);
		assert_null(history_add(history, line));
		(void)snprintf(line, sizeof(line), "%d %d %d ok read k v%d",
			       10 * i + 26, 10 * i + 27, i % 3,
			       i + 2 < LONG ? i + 2 : LONG - 1);
		assert_null(history_add(history, line));
	}
	assert_int_equal(history_check(history, &limits, stderr, &summary),
			 HISTORY_LINEARIZABLE);
	assert_int_equal(summary.partition_max, 3 * LONG);
	assert_true(summary.steps < (uint64_t)LONG * 10);
	history_free(history);
}

/* Thirty concurrent appends have 30! orders, and none matches the read. */
TEST(hard_histories_are_undecided)
{
	struct history *history = history_new();
	struct history_limits steps = {.steps = 1000, .memo_bytes = 64 << 20};
	struct history_limits memory = {.steps = 1U << 30,
					.memo_bytes = 1 << 20};
	struct history_summary summary;
	char line[128];
	char *output = NULL;
	size_t size = 0;
	FILE *out = open_memstream(&output, &size);
	int i;

	for (i = 0; i < 30; i++) {
		(void)snprintf(line, sizeof(line), "1 100 %d ok append k t%d",
			       i, i);
		assert_null(history_add(history, line));
	}
	(void)snprintf(line, sizeof(line), "101 102 1 ok read k t1");
	assert_null(history_add(history, line));
	assert_int_equal(history_check(history, &steps, out, &summary),
			 HISTORY_UNDECIDED);
	assert_int_equal(summary.steps, 1000);
	assert_int_equal(history_check(history, &memory, out, &summary),
			 HISTORY_UNDECIDED);
	assert_int_equal(fclose(out), 0);
	free(output);
	history_free(history);
}

/* ---- Comparison with a brute-force search ------------------------------ */

enum { SMALL = 7, SMALL_KEYS = 2, CLIENTS = 3, ROUNDS = 30000 };

/* Tries every order, without memoisation or simplification. */
static bool has_linearization(struct contents *contents,
			      const struct history_op *ops, size_t n,
			      const uint64_t *before, unsigned linearized)
{
	uint64_t state[SMALL_KEYS + 1];
	bool is_complete = true;
	size_t i;
	size_t j;

	for (i = 0; i < n; i++) {
		bool is_possible = true;

		if ((linearized >> i & 1) != 0) {
			continue;
		}
		is_complete = is_complete && ops[i].result == HISTORY_MAYBE;
		for (j = 0; j < n && is_possible; j++) {
			is_possible = (linearized >> j & 1) == 0 ||
				      ops[i].response_ns >= ops[j].invoke_ns;
		}
		memcpy(state, before, sizeof(state));
		if (is_possible && history_step(contents, state, &ops[i]) &&
		    has_linearization(contents, ops, n, state,
				      linearized | 1U << i)) {
			return true;
		}
	}
	return is_complete;
}

static uint64_t random_below(uint64_t *random, uint64_t limit)
{
	return (tool_random(random) >> 16) % limit;
}

/*
 * Applies the operation to the model and returns its result, which is randomly
 * "maybe" for some changes.
 */
static const char *generate_result(uint64_t *random, struct contents *contents,
				   uint64_t *state, struct history_op *op)
{
	bool is_lock = op->type >= HISTORY_LOCK;

	op->result = HISTORY_OK;
	if (op->type != HISTORY_READ && random_below(random, 4) == 0) {
		op->result = HISTORY_MAYBE;
		if (random_below(random, 2) == 0) {
			(void)history_step(contents, state, op);
		}
		return "maybe";
	}
	op->content = (uint32_t)state[op->key];
	if (op->type == HISTORY_READ) {
		return op->content == CONTENT_ABSENT ? "none" : "ok";
	}
	if (history_step(contents, state, op)) {
		return "ok";
	}
	if (is_lock) {
		return op->type == HISTORY_UNLOCK ? "refused" : "busy";
	}
	return op->type == HISTORY_CREATE ? "exists" : "none";
}

static void print_content(FILE *out, const struct contents *contents,
			  uint32_t content)
{
	if (content > CONTENT_EMPTY) {
		print_content(out, contents,
			      contents_parent(contents, content));
		(void)fprintf(out, " t%u", contents_token(contents, content));
	}
}

struct generator {
	FILE *out;
	uint64_t random;
	struct contents *contents;
	uint64_t state[SMALL_KEYS + 1];
	bool is_lock;
	bool is_linearizable;
};

/*
 * Prints operation i with a random interval around its linearization point.
 * Unless the history must be linearizable, the interval may be displaced.
 */
static void generate_line(struct generator *m, unsigned i)
{
	static const char *const names[] = {
		"set",    "empty",  "touch", "append", "create", "read",
		"unlink", "rename", "lock",  "share",  "unlock",
	};
	unsigned key = m->is_lock
			       ? SMALL_KEYS
			       : (unsigned)random_below(&m->random, SMALL_KEYS);
	uint64_t early = random_below(&m->random, 25);
	uint64_t at = 10 * i + 30;
	struct history_op op = {
		.client = (uint32_t)random_below(&m->random, CLIENTS),
		.key = key,
		.target = m->is_lock ? key : 1 - key,
		.token = i,
		.type = (uint8_t)random_below(&m->random, HISTORY_LOCK),
	};
	const char *result;

	if (m->is_lock) {
		op.type = (uint8_t)(HISTORY_LOCK + random_below(&m->random, 3));
	}
	result = generate_result(&m->random, m->contents, m->state, &op);
	if (!m->is_linearizable && random_below(&m->random, 4) == 0) {
		at = 30 + 10 * random_below(&m->random, SMALL + 3);
	}
	(void)fprintf(m->out, "%" PRIu64 " ", at - early);
	if (op.result == HISTORY_MAYBE && random_below(&m->random, 2) == 0) {
		(void)fprintf(m->out, "- ");
	} else {
		(void)fprintf(m->out, "%" PRIu64 " ",
			      at + random_below(&m->random, 25));
	}
	(void)fprintf(m->out, "%u %s %s k%u", op.client, result, names[op.type],
		      key);
	if (op.type == HISTORY_RENAME) {
		(void)fprintf(m->out, " k%u", op.target);
	} else if (op.type == HISTORY_SET || op.type == HISTORY_APPEND) {
		(void)fprintf(m->out, " t%u", i);
	} else if (op.type == HISTORY_READ) {
		print_content(m->out, m->contents, op.content);
	}
	(void)fprintf(m->out, "\n");
}

/*
 * Generates a sequential execution on two files or one lock. The history is
 * linearizable if `is_linearizable` is set, and may or may not be otherwise.
 */
static void generate_history(uint64_t seed, char *text, bool is_linearizable)
{
	struct generator m = {
		.out = fmemopen(text, TEXT_MAX, "w"),
		.random = seed,
		.contents = contents_new(),
		.is_lock = seed % 5 == 0,
		.is_linearizable = is_linearizable,
	};
	unsigned i;

	assert_non_null(m.out);
	for (i = 1; i <= SMALL; i++) {
		generate_line(&m, i);
	}
	assert_int_equal(fclose(m.out), 0);
	contents_free(m.contents);
}

static bool brute_force(const char *text)
{
	struct history *history = read_text(text);
	struct history_op kept[SMALL];
	static const uint64_t initial[SMALL_KEYS + 1];
	const struct history_op *ops;
	size_t kept_n = 0;
	size_t n;
	size_t i;
	bool is_linearizable;

	ops = history_ops(history, &n);
	for (i = 0; i < n; i++) {
		if (ops[i].result != HISTORY_REFUSED) {
			kept[kept_n++] = ops[i];
		}
	}
	is_linearizable = has_linearization(history_contents(history), kept,
					    kept_n, initial, 0);
	history_free(history);
	return is_linearizable;
}

/* Asserts that the printed counterexample is itself not linearizable. */
static void assert_counterexample(char *output)
{
	char text[TEXT_MAX];
	FILE *out = fmemopen(text, TEXT_MAX, "w");
	char *rest = strchr(output, '\n') + 1;
	char *line;

	assert_non_null(out);
	while ((line = strsep(&rest, "\n")) != NULL && line[0] != '\0') {
		char *colon = strchr(line, ':');

		assert_non_null(colon);
		(void)fprintf(out, "%s\n", colon + 1);
	}
	assert_int_equal(fclose(out), 0);
	assert_false(brute_force(text));
}

TEST(brute_force_search_agrees)
{
	unsigned violations = 0;
	char text[TEXT_MAX];
	char output[TEXT_MAX];
	uint64_t seed;

	for (seed = 1; seed <= ROUNDS; seed++) {
		bool is_linearizable = seed % 4 == 0;
		enum history_outcome outcome;

		generate_history(seed * 7919, text, is_linearizable);
		outcome = check_text(text, output);
		if ((is_linearizable && outcome != HISTORY_LINEARIZABLE) ||
		    brute_force(text) != (outcome == HISTORY_LINEARIZABLE)) {
			fail_msg("outcome %d for\n%s", outcome, text);
		}
		if (outcome == HISTORY_VIOLATION) {
			violations++;
			assert_counterexample(output);
		}
	}
	assert_in_range(violations, ROUNDS / 20, ROUNDS / 4 * 3);
}
