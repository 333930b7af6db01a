/* Tests which invalidations a request or an event waits for. */
#include "fs/cache/backlog.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum { WAITING = 1, REVISION = 40 };

static unsigned ready_calls;

static void wake_cb(void *waiter, int status)
{
	assert_int_equal(*(int *)waiter, WAITING);
	*(int *)waiter = status;
}

static void ready_cb(void *)
{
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

#define FIXTURE struct backlog *f, set_up, tear_down

TEST(a_request_waits_for_all_earlier_entries_only, FIXTURE)
{
	struct backlog_entry *first = backlog_add(f, REVISION);
	struct backlog_entry *second = backlog_add(f, REVISION);
	struct backlog_entry *later;
	int status = WAITING;

	assert_true(backlog_wait(f, 1, &status));
	later = backlog_add(f, REVISION);
	backlog_remove(f, second);
	backlog_tick(f);
	assert_int_equal(status, WAITING);
	backlog_remove(f, first);
	assert_int_equal(status, 0);
	backlog_remove(f, later);
	assert_false(backlog_wait(f, 2, &status));
}

TEST(a_cancel_ends_one_wait_and_the_shutdown_all, FIXTURE)
{
	struct backlog_entry *entry = backlog_add(f, REVISION);
	int status[] = {WAITING, WAITING, WAITING};

	assert_true(backlog_wait(f, 1, &status[0]));
	assert_true(backlog_wait(f, 2, &status[1]));
	backlog_cancel(f, 2);
	backlog_cancel(f, 2);
	assert_int_equal(status[0], WAITING);
	assert_int_equal(status[1], -EINTR);
	backlog_shutdown(f);
	assert_int_equal(status[0], -EINTR);
	assert_true(backlog_wait(f, 3, &status[2]));
	assert_int_equal(status[2], -EINTR);
	backlog_remove(f, entry);
}

TEST(an_event_waits_for_the_changes_up_to_it, FIXTURE)
{
	struct backlog_entry *first = backlog_add(f, REVISION);
	struct backlog_entry *second = backlog_add(f, REVISION + 1);

	assert_true(backlog_poll(f, REVISION));
	assert_false(backlog_poll(f, REVISION + 1));
	assert_false(backlog_poll(f, REVISION + 2));
	backlog_remove(f, first);
	assert_int_equal(ready_calls, 1);
	assert_true(backlog_poll(f, REVISION + 1));
	assert_false(backlog_poll(f, REVISION + 2));
	backlog_remove(f, second);
	assert_int_equal(ready_calls, 2);
}

TEST(an_entry_that_has_timed_out_delays_no_event, FIXTURE)
{
	struct backlog_entry *stuck = backlog_add(f, REVISION);
	struct backlog_entry *later;

	assert_false(backlog_poll(f, REVISION + 1));
	assert_false(backlog_is_overdue(f));
	backlog_tick(f);
	assert_true(backlog_is_overdue(f));
	assert_int_equal(ready_calls, 1);
	later = backlog_add(f, REVISION + 1);
	assert_true(backlog_poll(f, REVISION + 1));
	assert_false(backlog_poll(f, REVISION + 2));
	backlog_remove(f, later);
	assert_true(backlog_poll(f, REVISION + 2));
	backlog_remove(f, stuck);
	assert_false(backlog_is_overdue(f));
}
