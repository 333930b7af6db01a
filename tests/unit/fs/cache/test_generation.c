/*
 * Tests the table of last LOOKUPs and the generations of directories.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "fs/cache/generation.h"
#include "store/base/check.h"
#include "store/format/command.h"

enum { TID = 7, PARENT = 1, DIR = 100 };

static int set_up(void **state)
{
	struct generations *generations = check_calloc(1, sizeof(*generations));

	generation_init(generations);
	*state = generations;
	return 0;
}

static int tear_down(void **state)
{
	generation_fini(*state);
	free(*state);
	return 0;
}

static void only_the_last_lookup_is_remembered(void **state)
{
	struct generations *generations = *state;

	assert_int_equal(generation_last_lookup(generations, TID, PARENT, "d"),
			 0);
	generation_lookup_begin(generations, TID);
	generation_lookup_end(generations, TID, PARENT, "d", DIR);
	assert_int_equal(generation_last_lookup(generations, TID, PARENT, "d"),
			 DIR);
	assert_int_equal(generation_last_lookup(generations, TID, PARENT, "dd"),
			 0);
	assert_int_equal(
		generation_last_lookup(generations, TID, PARENT + 1, "d"), 0);
	generation_lookup_end(generations, TID, PARENT, "d", DIR + 1);
	assert_int_equal(generation_last_lookup(generations, TID, PARENT, "d"),
			 DIR + 1);
	/* A later LOOKUP replaces the record, and a new one clears it. */
	generation_lookup_end(generations, TID, PARENT, "e", DIR);
	assert_int_equal(generation_last_lookup(generations, TID, PARENT, "d"),
			 0);
	generation_lookup_begin(generations, TID);
	assert_int_equal(generation_last_lookup(generations, TID, PARENT, "e"),
			 0);
}

static void lookups_are_per_thread(void **state)
{
	struct generations *generations = *state;

	generation_lookup_end(generations, TID, PARENT, "d", DIR);
	generation_lookup_end(generations, TID + 1, PARENT, "d", DIR + 1);
	assert_int_equal(generation_last_lookup(generations, TID, PARENT, "d"),
			 DIR);
	assert_int_equal(
		generation_last_lookup(generations, TID + 1, PARENT, "d"),
		DIR + 1);
	assert_int_equal(
		generation_last_lookup(generations, TID + 2, PARENT, "d"), 0);
	/* These two threads share a slot. */
	generation_lookup_begin(generations, TID + GENERATION_THREADS_MAX);
	assert_int_equal(generation_last_lookup(generations, TID, PARENT, "d"),
			 0);
	generation_lookup_end(generations, TID + GENERATION_THREADS_MAX, PARENT,
			      "d", DIR);
	assert_int_equal(generation_last_lookup(generations, TID, PARENT, "d"),
			 0);
}

static void the_longest_name_fits(void **state)
{
	struct generations *generations = *state;
	char name[COMMAND_NAME_MAX + 1];

	memset(name, 'n', sizeof(name) - 1);
	name[COMMAND_NAME_MAX] = '\0';
	generation_lookup_end(generations, TID, PARENT, name, DIR);
	assert_int_equal(generation_last_lookup(generations, TID, PARENT, name),
			 DIR);
	name[COMMAND_NAME_MAX - 1] = 'm';
	assert_int_equal(generation_last_lookup(generations, TID, PARENT, name),
			 0);
}

static void each_bump_gives_a_new_generation(void **state)
{
	struct generations *generations = *state;
	uint64_t first;
	uint64_t second;

	assert_int_equal(generation_of(generations, DIR), GENERATION_FIRST);
	generation_bump(generations, DIR);
	first = generation_of(generations, DIR);
	assert_true(first > GENERATION_FIRST);
	assert_int_equal(generation_of(generations, DIR), first);
	assert_int_equal(generation_of(generations, DIR + 1), GENERATION_FIRST);
	generation_bump(generations, DIR);
	second = generation_of(generations, DIR);
	assert_true(second > first);
	generation_forget(generations, DIR + 1);
	assert_int_equal(generation_of(generations, DIR), second);
	generation_forget(generations, DIR);
	assert_int_equal(generation_of(generations, DIR), GENERATION_FIRST);
	generation_forget(generations, DIR);
	/* The kernel may still know any earlier generation. */
	generation_bump(generations, DIR);
	assert_true(generation_of(generations, DIR) > second);
}

static void a_full_table_evicts_the_oldest(void **state)
{
	struct generations *generations = *state;
	uint64_t n;

	for (n = 0; n < GENERATION_BUMPED_MAX; n++) {
		generation_bump(generations, DIR + n);
	}
	generation_bump(generations, DIR); /* Makes it the newest. */
	for (n = 0; n < GENERATION_BUMPED_MAX; n++) {
		assert_true(generation_of(generations, DIR + n) >
			    GENERATION_FIRST);
	}
	generation_bump(generations, DIR + GENERATION_BUMPED_MAX);
	assert_true(generation_of(generations, DIR) > GENERATION_FIRST);
	assert_int_equal(generation_of(generations, DIR + 1), GENERATION_FIRST);
	assert_true(generation_of(generations, DIR + 2) > GENERATION_FIRST);
	assert_int_equal(generations->bumped_n, GENERATION_BUMPED_MAX);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(only_the_last_lookup_is_remembered),
		TEST(lookups_are_per_thread),
		TEST(the_longest_name_fits),
		TEST(each_bump_gives_a_new_generation),
		TEST(a_full_table_evicts_the_oldest),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
