/*
 * Tests the detection of stalls and lag (node/progress.c) with a fake clock.
 */
#include "cluster/node/progress.h"
#include "tests/lib/test.h"

enum { TIMEOUT_MS = 10000, LIMIT_MS = TIMEOUT_MS / 2 };

static struct progress progress;
static struct progress_input in;

static struct progress_since after(uint64_t ms)
{
	in.now_ms += ms;
	return progress_update(&progress, &in);
}

static void assert_no_delay(struct progress_since delays)
{
	const struct progress_since none = {0};

	assert_memory_equal(&delays, &none, sizeof(none));
}

/* An idle follower that has had its leader for an hour. */
static int set_up(void **)
{
	progress = (struct progress){0};
	in = (struct progress_input){
		.now_ms = 1,
		.timeout_ms = TIMEOUT_MS,
		.term = 3,
		.applied = 100,
		.commit = 100,
		.log_last = 100,
		.leader_stored = 100,
		.has_session = true,
	};
	(void)after(0);
	assert_no_delay(after(3600000));
	return 0;
}

#define FIXTURE void *unused, set_up, NULL

TEST(a_busy_node_that_keeps_up_has_no_delay, FIXTURE)
{
	for (unsigned i = 0; i < 1000; i++) {
		in.applied = in.commit;
		in.commit += 10;
		in.log_last = in.commit + 2;
		in.leader_stored = i % 2 == 0 ? in.commit : in.leader_stored;
		assert_no_delay(after(600));
	}
}

TEST(an_uncommitted_entry_stalls_writes_only, FIXTURE)
{
	uint64_t began_ms = in.now_ms;
	struct progress_since delays;

	in.log_last = in.leader_stored = 101;
	(void)after(0);
	assert_no_delay(after(LIMIT_MS - 1));
	delays = after(1);
	assert_int_equal(delays.write_ms, began_ms);
	assert_int_equal(delays.read_ms, 0);
	in.applied = in.commit = 101;
	assert_no_delay(after(TIMEOUT_MS));
}

TEST(an_unapplied_commit_stalls_reads_too, FIXTURE)
{
	uint64_t began_ms = in.now_ms;
	struct progress_since delays;

	in.commit = in.log_last = in.leader_stored = 101;
	(void)after(0);
	delays = after(LIMIT_MS);
	assert_int_equal(delays.read_ms, began_ms);
	assert_int_equal(delays.write_ms, began_ms);
}

TEST(a_returning_leader_gets_a_whole_timeout, FIXTURE)
{
	in.log_last = 101;
	(void)after(0);
	in.term = 0;
	assert_int_not_equal(after(60000).write_ms, 0);
	in.term = 3;
	assert_no_delay(after(1));
}

TEST(a_timeout_counts_until_the_next_attempt_is_due, FIXTURE)
{
	in.expired_ms = in.now_ms;
	assert_int_equal(after(0).write_ms, in.expired_ms - TIMEOUT_MS);
	assert_int_not_equal(after(TIMEOUT_MS - 1).write_ms, 0);
	assert_no_delay(after(1));
	in.expired_ms = in.now_ms;
	in.applied = in.commit = in.log_last = in.leader_stored = 101;
	assert_no_delay(after(1));
}

TEST(a_lag_lasts_until_the_node_keeps_up, FIXTURE)
{
	in.leader_stored = 1000;
	(void)after(0);
	in.applied = in.commit = in.log_last = 500;
	assert_int_not_equal(after(LIMIT_MS).lag_ms, 0);
	in.applied = in.commit = in.log_last = 1000;
	in.leader_stored = 2000;
	assert_int_not_equal(after(LIMIT_MS).lag_ms, 0);
	in.applied = in.commit = in.log_last = 2000;
	in.leader_stored = 2010;
	assert_no_delay(after(1000));
}

TEST(a_report_of_the_previous_leader_is_ignored, FIXTURE)
{
	in.timeout_ms = 200;
	in.term = 4;
	in.leader_stored = 105;
	(void)after(0);
	assert_no_delay(after(PROGRESS_LEADER_REPORT_MS - 1));
}

TEST(a_leader_that_stores_nothing_is_noticed, FIXTURE)
{
	in.applied = in.commit = in.log_last = 102;
	(void)after(0);
	assert_int_not_equal(after(LIMIT_MS).leader_log_ms, 0);
	in.leader_stored = 102;
	assert_no_delay(after(1));
}

TEST(a_missing_session_is_noticed, FIXTURE)
{
	in.has_session = false;
	assert_no_delay(after(0));
	assert_int_not_equal(after(LIMIT_MS).session_ms, 0);
	in.has_session = true;
	assert_no_delay(after(1));
}
