/*
 * Tests the table of last LOOKUPs and the generations of directories.
 */
#include <sys/mman.h>

#include "fs/syscall/generation.h"
#include "store/base/check.h"
#include "store/format/command.h"
#include "tests/lib/test.h"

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

#define FIXTURE struct generations *generations, set_up, tear_down

TEST(only_the_last_lookup_is_remembered, FIXTURE)
{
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

TEST(lookups_are_per_thread, FIXTURE)
{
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

TEST(the_longest_name_fits, FIXTURE)
{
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

TEST(each_bump_gives_a_new_generation, FIXTURE)
{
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

TEST(a_full_table_evicts_the_oldest, FIXTURE)
{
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

TEST(the_next_daemon_continues_the_generations)
{
	const int fd = memfd_create("ledger", MFD_CLOEXEC);
	struct generations old = {0};
	struct generations next = {0};
	struct saved record = {0};

	assert_int_equal(ledger_open(&old.ledger, fd), 0);
	generation_init(&old);
	generation_bump(&old, 7);
	generation_bump(&old, 8);
	generation_forget(&old, 7);
	generation_init(&next);
	while (ledger_next(old.ledger, &record)) {
		generation_restore(&next, &record);
	}
	assert_int_equal(generation_of(&next, 7), GENERATION_FIRST);
	assert_int_equal(generation_of(&next, 8), generation_of(&old, 8));
	generation_bump(&next, 8);
	assert_true(generation_of(&next, 8) > generation_of(&old, 8));
	generation_fini(&next);
	generation_fini(&old);
	ledger_close(old.ledger);
	assert_int_equal(close(fd), 0);
}
