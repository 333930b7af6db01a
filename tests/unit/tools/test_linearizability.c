/* Which histories the checker takes for linearizable, and which it does not. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
		const char *wrong = history_add(history, line);

		if (wrong != NULL) {
			fail_msg("%s", wrong);
		}
	}
	free(copy);
	return history;
}

/* What is said of it is put into `said`, of TEXT_MAX bytes, or nowhere. */
static enum history_verdict judge(const char *text, char *said)
{
	struct history *history = read_text(text);
	struct history_summary summary;
	enum history_verdict verdict;
	char *explanation = NULL;
	size_t size = 0;
	FILE *out = open_memstream(&explanation, &size);

	assert_non_null(out);
	verdict = history_judge(history, &limits, out, &summary);
	assert_int_equal(fclose(out), 0);
	assert_int_equal(verdict == HISTORY_WRONG, size != 0);
	if (said != NULL) {
		assert_true(size < TEXT_MAX);
		memcpy(said, explanation, size + 1);
	}
	free(explanation);
	history_free(history);
	return verdict;
}

struct example {
	const char *what;
	const char *text;
};

static void assert_all(const struct example *examples, size_t n,
		       enum history_verdict verdict)
{
	size_t i;

	for (i = 0; i < n; i++) {
		if (judge(examples[i].text, NULL) != verdict) {
			fail_msg("%s", examples[i].what);
		}
	}
}

#define N(array) (sizeof(array) / sizeof((array)[0]))

static void right_histories_pass(void **state)
{
	static const struct example right[] = {
		{"nothing", "# none\n\n"},
		{"a read of what was written",
		 "1 2 1 ok set k a\n3 4 2 ok read k a\n"},
		{"a read beside a write sees the old value",
		 "1 2 1 ok set k a\n3 9 1 ok set k b\n4 5 2 ok read k a\n"},
		{"or the new one",
		 "1 2 1 ok set k a\n3 9 1 ok set k b\n4 5 2 ok read k b\n"},
		{"a write that was refused has no effect",
		 "1 2 1 ok set k a\n3 4 1 refused set k b\n5 6 2 ok read k a\n"},
		{"one that timed out took effect",
		 "1 2 1 ok set k a\n3 - 1 maybe set k b\n5 6 2 ok read k b\n"},
		{"or later", "1 2 1 ok set k a\n3 - 1 maybe set k b\n"
			     "5 6 2 ok read k a\n7 8 2 ok read k b\n"},
		{"or never", "1 2 1 ok set k a\n3 - 1 maybe set k b\n"
			     "5 6 2 ok read k a\n"},
		{"lines of two",
		 "1 4 1 ok append k a\n2 3 2 ok append k b\n5 6 1 ok read k b a\n"},
		{"a value, and lines behind it",
		 "1 2 1 ok append k a\n3 4 1 ok set k b\n5 6 1 ok append k c\n"
		 "7 8 2 ok read k b c\n"},
		{"one of two creates it",
		 "1 4 1 ok create k\n2 3 2 exists create k\n5 6 1 ok read k\n"},
		{"both do, with an unlink between",
		 "1 2 1 ok create k\n3 8 1 ok unlink k\n4 7 2 ok create k\n"},
		{"a file moves",
		 "1 2 1 ok set k a\n3 4 1 ok rename k l\n5 6 2 ok read l a\n"
		 "7 8 2 none read k\n"},
		{"over another one",
		 "1 2 1 ok set k a\n3 4 1 ok set l b\n"
		 "5 6 1 ok rename k l\n7 8 2 ok read l a\n"
		 "9 10 2 ok unlink l\n11 12 1 none unlink l\n"},
		{"a file is opened and truncated before it is written",
		 "1 2 1 ok set k a\n3 9 1 ok set k b\n3 9 1 maybe empty k\n"
		 "4 5 2 ok read k\n10 11 2 ok read k b\n"},
		{"a lock goes from one to the other",
		 "1 2 1 ok lock l\n2 3 2 busy lock l\n4 7 1 ok unlock l\n"
		 "5 6 2 ok lock l\n"},
		{"two share it",
		 "1 2 1 ok share l\n3 4 2 ok share l\n5 6 3 busy lock l\n"
		 "7 8 1 ok unlock l\n9 10 2 ok unlock l\n11 12 3 ok lock l\n"},
		{"who waits for it alone comes first",
		 "1 2 1 ok share l\n3 10 3 ok lock l\n5 6 2 busy share l\n"
		 "7 8 1 ok unlock l\n"},
		{"it is lost",
		 "1 2 1 ok lock l\n2 - 1 maybe unlock l\n5 6 2 ok lock l\n"},
	};

	(void)state;
	assert_all(right, N(right), HISTORY_RIGHT);
}

static void wrong_histories_are_found(void **state)
{
	static const struct example wrong[] = {
		{"a stale read", "1 2 1 ok set k a\n3 4 1 ok set k b\n"
				 "5 6 2 ok read k a\n"},
		{"a value goes back",
		 "1 2 1 ok set k a\n3 20 1 ok set k b\n4 5 2 ok read k b\n"
		 "6 7 3 ok read k a\n"},
		{"a value that nobody wrote",
		 "1 2 1 ok set k a\n5 6 2 ok read k b\n"},
		{"one that was refused", "1 2 1 ok set k a\n"
					 "3 4 1 refused set k b\n"
					 "5 6 2 ok read k b\n"},
		{"one before it was written",
		 "1 2 2 ok read k a\n3 4 1 ok set k a\n"},
		{"a lost line", "1 2 1 ok append k a\n3 4 2 ok append k b\n"
				"5 6 1 ok read k b\n"},
		{"a line appended twice",
		 "1 2 1 ok append k a\n5 6 1 ok read k a a\n"},
		{"lines in two orders",
		 "1 9 1 ok append k a\n2 8 2 ok append k b\n10 11 1 ok read k a b\n"
		 "12 13 2 ok read k b a\n"},
		{"a half-made value",
		 "1 2 1 ok set k a\n3 9 1 ok set k b\n4 5 2 ok read k\n"},
		{"truncated after the write had ended",
		 "1 2 1 ok set k a\n3 9 1 ok set k b\n3 9 1 maybe empty k\n"
		 "10 11 2 ok read k b\n12 13 2 ok read k\n"},
		{"both create it", "1 4 1 ok create k\n2 3 2 ok create k\n"},
		{"nobody does",
		 "1 4 1 exists create k\n2 3 2 exists create k\n"},
		{"a rename that loses the file",
		 "1 2 1 ok set k a\n3 4 1 ok rename k l\n5 6 2 none read l\n"},
		{"one that leaves it, too",
		 "1 2 1 ok set k a\n3 4 1 ok rename k l\n5 6 2 ok read l a\n"
		 "7 8 2 ok read k a\n"},
		{"a moment without the name",
		 "1 2 1 ok set k a\n3 4 1 ok set l b\n5 20 1 ok rename k l\n"
		 "6 7 2 none read l\n"},
		{"both rename it", "1 2 1 ok set k a\n3 6 1 ok rename k l\n"
				   "4 5 2 ok rename k m\n"},
		{"a read of what was removed",
		 "1 2 1 ok set k a\n3 4 1 ok unlink k\n5 6 2 ok read k a\n"},
		{"both remove it", "1 2 1 ok set k a\n3 6 1 ok unlink k\n"
				   "4 5 2 ok unlink k\n"},
		{"two hold a lock", "1 2 1 ok lock l\n3 4 2 ok lock l\n"
				    "5 6 1 ok unlock l\n"},
		{"one alone, one shares it",
		 "1 2 1 ok share l\n3 4 2 ok lock l\n5 6 1 ok unlock l\n"},
		{"busy without a holder", "1 2 1 ok lock l\n3 4 1 ok unlock l\n"
					  "5 6 2 busy lock l\n"},
		{"what was not held is unlocked",
		 "1 2 1 ok lock l\n2 - 1 maybe unlock l\n5 6 2 ok lock l\n"
		 "7 8 1 ok unlock l\n"},
		{"an unknown outcome happened twice",
		 "1 2 1 ok set k a\n3 - 1 maybe set k b\n5 6 2 ok read k b\n"
		 "7 8 1 ok set k c\n9 10 2 ok read k c\n11 12 2 ok read k b\n"},
		{"an unknown line is there twice",
		 "1 - 1 maybe append k a\n5 6 2 ok read k a a\n"},
		{"an unknown unlink happened twice",
		 "1 2 1 ok create k\n3 - 1 maybe unlink k\n4 5 2 none read k\n"
		 "6 7 2 ok create k\n8 9 2 none read k\n"},
		{"an unknown outcome is taken back",
		 "1 2 1 ok set k a\n3 - 1 maybe set k b\n5 6 2 ok read k b\n"
		 "7 8 2 ok read k a\n"},
	};

	(void)state;
	assert_all(wrong, N(wrong), HISTORY_WRONG);
}

static size_t count_lines(const char *text)
{
	size_t n = 0;

	for (; (text = strchr(text, '\n')) != NULL; text++) {
		n++;
	}
	return n;
}

/* One line more than those of the history: what the lines are. */
static void explanations_are_short(void **state)
{
	char text[TEXT_MAX];
	char said[TEXT_MAX];
	int len = 0;
	int i;

	(void)state;
	for (i = 0; i < 50; i++) {
		len += snprintf(text + len, TEXT_MAX - (size_t)len,
				"%d %d 1 ok set k s%d\n%d %d 2 ok read k s%d\n",
				10 * i, 10 * i + 1, i, 10 * i + 2, 10 * i + 3,
				i);
	}
	(void)snprintf(text + len, TEXT_MAX - (size_t)len,
		       "600 601 2 ok read k s30\n700 701 1 ok set k after\n");
	assert_int_equal(judge(text, said), HISTORY_WRONG);
	assert_non_null(strstr(said, "ok set k s30\n"));
	assert_non_null(strstr(said, "101: 600 601 2 ok read k s30\n"));
	assert_int_equal(count_lines(said), 1 + 3);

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
	assert_int_equal(judge(text, said), HISTORY_WRONG);
	assert_non_null(strstr(said, "ok append k t7\n"));
	assert_true(count_lines(said) <= 1 + 3);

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
	assert_int_equal(judge(text, said), HISTORY_WRONG);
	assert_int_equal(count_lines(said), 1 + 2);
}

static void lines_that_are_none_are_refused(void **state)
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

	(void)state;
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

static void long_histories_are_quick(void **state)
{
	enum { LONG = 4000 };
	struct history *history = history_new();
	struct history_summary summary;
	char line[128];
	int i;

	(void)state;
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
	assert_int_equal(history_judge(history, &limits, stderr, &summary),
			 HISTORY_RIGHT);
	assert_int_equal(summary.group_max, 3 * LONG);
	assert_true(summary.steps < (uint64_t)LONG * 10);
	history_free(history);
}

/* As many orders as there are, and none that fits. */
static void hard_histories_are_undecided(void **state)
{
	struct history *history = history_new();
	struct history_limits steps = {.steps = 1000, .memo_bytes = 64 << 20};
	struct history_limits memory = {.steps = 1U << 30,
					.memo_bytes = 1 << 20};
	struct history_summary summary;
	char line[128];
	char *said = NULL;
	size_t size = 0;
	FILE *out = open_memstream(&said, &size);
	int i;

	(void)state;
	for (i = 0; i < 30; i++) {
		(void)snprintf(line, sizeof(line), "1 100 %d ok append k t%d",
			       i, i);
		assert_null(history_add(history, line));
	}
	(void)snprintf(line, sizeof(line), "101 102 1 ok read k t1");
	assert_null(history_add(history, line));
	assert_int_equal(history_judge(history, &steps, out, &summary),
			 HISTORY_UNDECIDED);
	assert_int_equal(summary.steps, 1000);
	assert_int_equal(history_judge(history, &memory, out, &summary),
			 HISTORY_UNDECIDED);
	assert_int_equal(fclose(out), 0);
	free(said);
	history_free(history);
}

/* ---- Against all orders ------------------------------------------------ */

enum { SMALL = 7, SMALL_KEYS = 2, CLIENTS = 3, ROUNDS = 30000 };

/* All orders, one after the other, with nothing left out. */
static bool has_order(struct contents *contents,
		      const struct history_event *events, size_t n,
		      const uint64_t *before, unsigned placed)
{
	uint64_t state[SMALL_KEYS + 1];
	bool is_complete = true;
	size_t i;
	size_t j;

	for (i = 0; i < n; i++) {
		bool is_possible = true;

		if ((placed >> i & 1) != 0) {
			continue;
		}
		is_complete = is_complete && events[i].result == HISTORY_MAYBE;
		for (j = 0; j < n && is_possible; j++) {
			is_possible = (placed >> j & 1) == 0 ||
				      events[i].end_ns >= events[j].begin_ns;
		}
		memcpy(state, before, sizeof(state));
		if (is_possible && history_step(contents, state, &events[i]) &&
		    has_order(contents, events, n, state, placed | 1U << i)) {
			return true;
		}
	}
	return is_complete;
}

static uint64_t below(uint64_t *random, uint64_t limit)
{
	return (tool_random(random) >> 16) % limit;
}

/* What the model says of an operation, or may say; and what it then is. */
static const char *make_result(uint64_t *random, struct contents *contents,
			       uint64_t *state, struct history_event *event)
{
	bool is_lock = event->operation >= HISTORY_LOCK;

	event->result = HISTORY_OK;
	if (event->operation != HISTORY_READ && below(random, 4) == 0) {
		event->result = HISTORY_MAYBE;
		if (below(random, 2) == 0) {
			(void)history_step(contents, state, event);
		}
		return "maybe";
	}
	event->content = (uint32_t)state[event->key];
	if (event->operation == HISTORY_READ) {
		return event->content == CONTENT_ABSENT ? "none" : "ok";
	}
	if (history_step(contents, state, event)) {
		return "ok";
	}
	if (is_lock) {
		return event->operation == HISTORY_UNLOCK ? "refused" : "busy";
	}
	return event->operation == HISTORY_CREATE ? "exists" : "none";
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

struct making {
	FILE *out;
	uint64_t random;
	struct contents *contents;
	uint64_t state[SMALL_KEYS + 1];
	bool is_lock;
	bool is_right;
};

/* What happened as number i; its time is blurred, or is another one. */
static void make_line(struct making *m, unsigned i)
{
	static const char *const names[] = {
		"set",    "empty",  "touch", "append", "create", "read",
		"unlink", "rename", "lock",  "share",  "unlock",
	};
	unsigned key = m->is_lock ? SMALL_KEYS
				  : (unsigned)below(&m->random, SMALL_KEYS);
	uint64_t early = below(&m->random, 25);
	uint64_t at = 10 * i + 30;
	struct history_event event = {
		.client = (uint32_t)below(&m->random, CLIENTS),
		.key = key,
		.other = m->is_lock ? key : 1 - key,
		.token = i,
		.operation = (uint8_t)below(&m->random, HISTORY_LOCK),
	};
	const char *result;

	if (m->is_lock) {
		event.operation =
			(uint8_t)(HISTORY_LOCK + below(&m->random, 3));
	}
	result = make_result(&m->random, m->contents, m->state, &event);
	if (!m->is_right && below(&m->random, 4) == 0) {
		at = 30 + 10 * below(&m->random, SMALL + 3);
	}
	(void)fprintf(m->out, "%" PRIu64 " ", at - early);
	if (event.result == HISTORY_MAYBE && below(&m->random, 2) == 0) {
		(void)fprintf(m->out, "- ");
	} else {
		(void)fprintf(m->out, "%" PRIu64 " ",
			      at + below(&m->random, 25));
	}
	(void)fprintf(m->out, "%u %s %s k%u", event.client, result,
		      names[event.operation], key);
	if (event.operation == HISTORY_RENAME) {
		(void)fprintf(m->out, " k%u", event.other);
	} else if (event.operation == HISTORY_SET ||
		   event.operation == HISTORY_APPEND) {
		(void)fprintf(m->out, " t%u", i);
	} else if (event.operation == HISTORY_READ) {
		print_content(m->out, m->contents, event.content);
	}
	(void)fprintf(m->out, "\n");
}

/*
 * A history of what happened to two files, or to a lock, one after the other:
 * it is right, or it may be.
 */
static void make_history(uint64_t seed, char *text, bool is_right)
{
	struct making m = {
		.out = fmemopen(text, TEXT_MAX, "w"),
		.random = seed,
		.contents = contents_new(),
		.is_lock = seed % 5 == 0,
		.is_right = is_right,
	};
	unsigned i;

	assert_non_null(m.out);
	for (i = 1; i <= SMALL; i++) {
		make_line(&m, i);
	}
	assert_int_equal(fclose(m.out), 0);
	contents_free(m.contents);
}

static bool naive(const char *text)
{
	struct history *history = read_text(text);
	struct history_event kept[SMALL];
	static const uint64_t nothing[SMALL_KEYS + 1];
	const struct history_event *events;
	size_t kept_n = 0;
	size_t n;
	size_t i;
	bool is_right;

	events = history_events(history, &n);
	for (i = 0; i < n; i++) {
		if (events[i].result != HISTORY_REFUSED) {
			kept[kept_n++] = events[i];
		}
	}
	is_right =
		has_order(history_contents(history), kept, kept_n, nothing, 0);
	history_free(history);
	return is_right;
}

/* The lines of an explanation are a history without an order. */
static void assert_explains(char *said)
{
	char text[TEXT_MAX];
	FILE *out = fmemopen(text, TEXT_MAX, "w");
	char *rest = strchr(said, '\n') + 1;
	char *line;

	assert_non_null(out);
	while ((line = strsep(&rest, "\n")) != NULL && line[0] != '\0') {
		char *colon = strchr(line, ':');

		assert_non_null(colon);
		(void)fprintf(out, "%s\n", colon + 1);
	}
	assert_int_equal(fclose(out), 0);
	assert_false(naive(text));
}

static void all_orders_say_the_same(void **state)
{
	unsigned wrong = 0;
	char text[TEXT_MAX];
	char said[TEXT_MAX];
	uint64_t seed;

	(void)state;
	for (seed = 1; seed <= ROUNDS; seed++) {
		bool is_right = seed % 4 == 0;
		enum history_verdict verdict;

		make_history(seed * 7919, text, is_right);
		verdict = judge(text, said);
		if ((is_right && verdict != HISTORY_RIGHT) ||
		    naive(text) != (verdict == HISTORY_RIGHT)) {
			fail_msg("verdict %d of\n%s", verdict, text);
		}
		if (verdict == HISTORY_WRONG) {
			wrong++;
			assert_explains(said);
		}
	}
	assert_in_range(wrong, ROUNDS / 20, ROUNDS / 4 * 3);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(right_histories_pass),
		cmocka_unit_test(wrong_histories_are_found),
		cmocka_unit_test(explanations_are_short),
		cmocka_unit_test(lines_that_are_none_are_refused),
		cmocka_unit_test(long_histories_are_quick),
		cmocka_unit_test(hard_histories_are_undecided),
		cmocka_unit_test(all_orders_say_the_same),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
