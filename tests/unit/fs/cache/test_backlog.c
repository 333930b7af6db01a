/* Tests which invalidations a request or an event waits for. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fs/cache/backlog.h"
#include "store/base/check.h"

enum { WAITING = 1, REVISION = 40 };

static unsigned ready_calls;

static void wake_cb(void *waiter, int status)
{
	assert_int_equal(*(int *)waiter, WAITING);
	*(int *)waiter = status;
}

static void ready_cb(void *ctx)
{
	(void)ctx;
	ready_calls++;
}

/* With a timeout of 0, each tick ends the wait of events. */
static int set_up(void **state)
{
	struct backlog *backlog = check_calloc(1, sizeof(*backlog));

	backlog_init(backlog);
	backlog->wake_cb = wake_cb;
	backlog->ready_cb = ready_cb;
	ready_calls = 0;
	*state = backlog;
	return 0;
}

static int tear_down(void **state)
{
	backlog_fini(*state);
	free(*state);
	return 0;
}

static void a_request_waits_for_all_earlier_entries_only(void **state)
{
	struct backlog_entry *first = backlog_add(*state, REVISION);
	struct backlog_entry *second = backlog_add(*state, REVISION);
	struct backlog_entry *later;
	int status = WAITING;

	assert_true(backlog_wait(*state, 1, &status));
	later = backlog_add(*state, REVISION);
	backlog_remove(*state, second);
	backlog_tick(*state);
	assert_int_equal(status, WAITING);
	backlog_remove(*state, first);
	assert_int_equal(status, 0);
	backlog_remove(*state, later);
	assert_false(backlog_wait(*state, 2, &status));
}

static void a_cancel_ends_one_wait_and_the_shutdown_all(void **state)
{
	struct backlog_entry *entry = backlog_add(*state, REVISION);
	int status[] = {WAITING, WAITING, WAITING};

	assert_true(backlog_wait(*state, 1, &status[0]));
	assert_true(backlog_wait(*state, 2, &status[1]));
	backlog_cancel(*state, 2);
	backlog_cancel(*state, 2);
	assert_int_equal(status[0], WAITING);
	assert_int_equal(status[1], -EINTR);
	backlog_shutdown(*state);
	assert_int_equal(status[0], -EINTR);
	assert_true(backlog_wait(*state, 3, &status[2]));
	assert_int_equal(status[2], -EINTR);
	backlog_remove(*state, entry);
}

static void an_event_waits_for_the_changes_up_to_it(void **state)
{
	struct backlog_entry *first = backlog_add(*state, REVISION);
	struct backlog_entry *second = backlog_add(*state, REVISION + 1);

	assert_true(backlog_has_passed(*state, REVISION));
	assert_false(backlog_has_passed(*state, REVISION + 1));
	assert_false(backlog_has_passed(*state, REVISION + 2));
	backlog_remove(*state, first);
	assert_int_equal(ready_calls, 1);
	assert_true(backlog_has_passed(*state, REVISION + 1));
	assert_false(backlog_has_passed(*state, REVISION + 2));
	backlog_remove(*state, second);
	assert_int_equal(ready_calls, 2);
}

static void an_entry_that_has_timed_out_delays_no_event(void **state)
{
	struct backlog_entry *stuck = backlog_add(*state, REVISION);
	struct backlog_entry *later;

	assert_false(backlog_has_passed(*state, REVISION + 1));
	assert_false(backlog_is_overdue(*state));
	backlog_tick(*state);
	assert_true(backlog_is_overdue(*state));
	assert_int_equal(ready_calls, 1);
	later = backlog_add(*state, REVISION + 1);
	assert_true(backlog_has_passed(*state, REVISION + 1));
	assert_false(backlog_has_passed(*state, REVISION + 2));
	backlog_remove(*state, later);
	assert_true(backlog_has_passed(*state, REVISION + 2));
	backlog_remove(*state, stuck);
	assert_false(backlog_is_overdue(*state));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_request_waits_for_all_earlier_entries_only),
		TEST(a_cancel_ends_one_wait_and_the_shutdown_all),
		TEST(an_event_waits_for_the_changes_up_to_it),
		TEST(an_entry_that_has_timed_out_delays_no_event),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
