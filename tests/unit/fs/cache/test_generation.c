/* fs/dead: directories that the kernel takes for dead. */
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
	struct dead *dead = check_calloc(1, sizeof(*dead));

	dead_init(dead);
	*state = dead;
	return 0;
}

static int tear_down(void **state)
{
	dead_fini(*state);
	free(*state);
	return 0;
}

static void what_a_thread_was_told_last_is_what_it_means(void **state)
{
	struct dead *dead = *state;

	assert_int_equal(dead_believed(dead, TID, PARENT, "d"), 0);
	dead_asked(dead, TID);
	dead_told(dead, TID, PARENT, "d", DIR);
	assert_int_equal(dead_believed(dead, TID, PARENT, "d"), DIR);
	assert_int_equal(dead_believed(dead, TID, PARENT, "dd"), 0);
	assert_int_equal(dead_believed(dead, TID, PARENT + 1, "d"), 0);
	dead_told(dead, TID, PARENT, "d", DIR + 1);
	assert_int_equal(dead_believed(dead, TID, PARENT, "d"), DIR + 1);
	/* Another name, and then it is no directory any more. */
	dead_told(dead, TID, PARENT, "e", DIR);
	assert_int_equal(dead_believed(dead, TID, PARENT, "d"), 0);
	dead_asked(dead, TID);
	assert_int_equal(dead_believed(dead, TID, PARENT, "e"), 0);
}

static void what_another_thread_was_told_does_not_count(void **state)
{
	struct dead *dead = *state;

	dead_told(dead, TID, PARENT, "d", DIR);
	dead_told(dead, TID + 1, PARENT, "d", DIR + 1);
	assert_int_equal(dead_believed(dead, TID, PARENT, "d"), DIR);
	assert_int_equal(dead_believed(dead, TID + 1, PARENT, "d"), DIR + 1);
	assert_int_equal(dead_believed(dead, TID + 2, PARENT, "d"), 0);
	/* They have one place. */
	dead_asked(dead, TID + DEAD_ASKERS_MAX);
	assert_int_equal(dead_believed(dead, TID, PARENT, "d"), 0);
	dead_told(dead, TID + DEAD_ASKERS_MAX, PARENT, "d", DIR);
	assert_int_equal(dead_believed(dead, TID, PARENT, "d"), 0);
}

static void the_longest_name_fits(void **state)
{
	struct dead *dead = *state;
	char name[COMMAND_NAME_MAX + 1];

	memset(name, 'n', sizeof(name) - 1);
	name[COMMAND_NAME_MAX] = '\0';
	dead_told(dead, TID, PARENT, name, DIR);
	assert_int_equal(dead_believed(dead, TID, PARENT, name), DIR);
	name[COMMAND_NAME_MAX - 1] = 'm';
	assert_int_equal(dead_believed(dead, TID, PARENT, name), 0);
}

static void each_time_the_generation_is_another(void **state)
{
	struct dead *dead = *state;
	uint64_t first;
	uint64_t second;

	assert_int_equal(dead_generation(dead, DIR), DEAD_GENERATION);
	dead_renew(dead, DIR);
	first = dead_generation(dead, DIR);
	assert_true(first > DEAD_GENERATION);
	assert_int_equal(dead_generation(dead, DIR), first);
	assert_int_equal(dead_generation(dead, DIR + 1), DEAD_GENERATION);
	dead_renew(dead, DIR);
	second = dead_generation(dead, DIR);
	assert_true(second > first);
	dead_forget(dead, DIR + 1);
	assert_int_equal(dead_generation(dead, DIR), second);
	dead_forget(dead, DIR);
	assert_int_equal(dead_generation(dead, DIR), DEAD_GENERATION);
	dead_forget(dead, DIR);
	/* It may be remembered with any of those. */
	dead_renew(dead, DIR);
	assert_true(dead_generation(dead, DIR) > second);
}

static void of_too_many_the_oldest_is_forgotten(void **state)
{
	struct dead *dead = *state;
	uint64_t n;

	for (n = 0; n < DEAD_RENEWED_MAX; n++) {
		dead_renew(dead, DIR + n);
	}
	dead_renew(dead, DIR); /* Is the newest now. */
	for (n = 0; n < DEAD_RENEWED_MAX; n++) {
		assert_true(dead_generation(dead, DIR + n) > DEAD_GENERATION);
	}
	dead_renew(dead, DIR + DEAD_RENEWED_MAX);
	assert_true(dead_generation(dead, DIR) > DEAD_GENERATION);
	assert_int_equal(dead_generation(dead, DIR + 1), DEAD_GENERATION);
	assert_true(dead_generation(dead, DIR + 2) > DEAD_GENERATION);
	assert_int_equal(dead->renewed_n, DEAD_RENEWED_MAX);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(what_a_thread_was_told_last_is_what_it_means),
		TEST(what_another_thread_was_told_does_not_count),
		TEST(the_longest_name_fits),
		TEST(each_time_the_generation_is_another),
		TEST(of_too_many_the_oldest_is_forgotten),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
