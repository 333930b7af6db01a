/* Tests the time limit on calls that run in a child process. */
#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include <cmocka.h>

#include "cluster/huffctl/deadline.h"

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

static void the_result_is_copied_back(void **state)
{
	int value = 1;

	(void)state;
	assert_int_equal(
		deadline_run(increment, NULL, &value, sizeof(value), LONG_MS),
		0);
	assert_int_equal(value, 2);
}

static void a_killed_child_has_no_result(void **state)
{
	int value = 1;

	(void)state;
	assert_int_equal(
		deadline_run(die, NULL, &value, sizeof(value), LONG_MS),
		-ECANCELED);
	assert_int_equal(value, 1);
}

static void the_wait_ends_when_it_is_not_extended(void **state)
{
	int value = 1;

	(void)state;
	assert_int_equal(deadline_run(hang, NULL, &value, sizeof(value), 1),
			 -ETIMEDOUT);
	extensions_left = 3;
	assert_int_equal(deadline_run(hang, extend_with_a_call, &value,
				      sizeof(value), 1),
			 -ETIMEDOUT);
	assert_int_equal(extensions_left, 0);
	assert_int_equal(value, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_result_is_copied_back),
		cmocka_unit_test(a_killed_child_has_no_result),
		cmocka_unit_test(the_wait_ends_when_it_is_not_extended),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
