/* Tests the time limit on calls that run in a child process. */
#include <signal.h>

#include "fs/huffctl/client/deadline.h"
#include "tests/lib/test.h"

enum { LONG_MS = 600 * 1000 };

static int extensions_left;

static void increment(void *data)
{
	++*(int *)data;
}

static void hang(void *data)
{
	increment(data);
	for (;;) {
		(void)pause();
	}
}

static void die(void *data)
{
	increment(data);
	(void)raise(SIGKILL);
}

static bool extend_with_a_call(const void *data)
{
	int value = *(const int *)data;

	assert_int_equal(
		deadline_run(increment, NULL, &value, sizeof(value), LONG_MS),
		0);
	return --extensions_left > 0;
}

TEST(the_result_is_copied_back)
{
	int value = 1;

	assert_int_equal(
		deadline_run(increment, NULL, &value, sizeof(value), LONG_MS),
		0);
	assert_int_equal(value, 2);
}

TEST(a_killed_child_has_no_result)
{
	int value = 1;

	assert_int_equal(
		deadline_run(die, NULL, &value, sizeof(value), LONG_MS),
		-ECHILD);
	assert_int_equal(value, 1);
}

TEST(the_wait_ends_when_it_is_not_extended)
{
	int value = 1;

	assert_int_equal(deadline_run(hang, NULL, &value, sizeof(value), 1),
			 -ETIMEDOUT);
	extensions_left = 3;
	assert_int_equal(deadline_run(hang, extend_with_a_call, &value,
				      sizeof(value), 1),
			 -ETIMEDOUT);
	assert_int_equal(extensions_left, 0);
	assert_int_equal(value, 1);
}
