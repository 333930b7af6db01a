/*
 * Tests write throttling: when the leader delays entries, and for how long.
 */
#include "cluster/replica/throttle.h"
#include "tests/lib/test.h"

enum { MIB = 1024 * 1024, SLOW_MS = MIB / THROTTLE_LAGGING_RATE };

static struct apply_throttle throttle;
static struct throttle_input input;
static struct consensus_member *const other = &input.view.members[1];
static uint64_t last;

static void submit_at(uint64_t now_ms, uint32_t len)
{
	const struct entry entry = {.index = ++last, .len = len};

	if (throttle_count(&throttle, &entry, now_ms)) {
		throttle_delay(&throttle, &input);
	}
}

/* Submits 1 MiB as early as allowed and returns the delay that it causes. */
static uint64_t submit(void)
{
	uint64_t now_ms = throttle.next_ms;

	submit_at(now_ms, MIB);
	return throttle.next_ms - now_ms;
}

/* Submits entries until the other voter counts as lagging. */
static int set_up(void **)
{
	throttle = (struct apply_throttle){0};
	input = (struct throttle_input){
		.view = {.leader = 1,
			 .n_members = 2,
			 .members = {{.id = 1, .voter = true},
				     {.id = 2, .voter = true}}},
		.log_first = 1,
		.timeout_ms = 10000,
	};
	last = 0;
	while (last < 23) {
		assert_int_equal(submit(), 0);
	}
	assert_int_equal(submit(), SLOW_MS);
	return 0;
}

#define FIXTURE void *unused, set_up, NULL

TEST(throttling_ends_when_the_voter_catches_up, FIXTURE)
{
	other->match = 7;
	assert_int_equal(submit(), SLOW_MS);
	other->match = 8;
	assert_int_equal(submit(), 0);
}

TEST(a_voter_that_needs_a_snapshot_is_not_waited_for, FIXTURE)
{
	input.log_first = 2;
	assert_int_equal(submit(), 0);
}

TEST(a_standby_is_not_waited_for, FIXTURE)
{
	other->voter = false;
	assert_int_equal(submit(), 0);
}

TEST(the_lower_of_voter_and_database_rates_applies, FIXTURE)
{
	input.store_throttle_rate = THROTTLE_LAGGING_RATE / 2;
	assert_int_equal(submit(), 2 * SLOW_MS);
	input.store_throttle_rate = THROTTLE_LAGGING_RATE * 2;
	assert_int_equal(submit(), SLOW_MS);
	other->match = last;
	assert_int_equal(submit(), SLOW_MS / 2);
}

TEST(delays_add_up_and_idle_time_earns_no_credit, FIXTURE)
{
	submit_at(5000, MIB);
	submit_at(5000, MIB);
	assert_int_equal(throttle.next_ms, 5000 + 2 * SLOW_MS);
}

TEST(small_entries_cause_the_same_delay_per_byte, FIXTURE)
{
	for (int i = 0; i < 1024; i++) {
		submit_at(5000, 1024);
	}
	assert_int_equal(throttle.next_ms, 5000 + SLOW_MS);
}

TEST(writes_below_the_rate_are_not_delayed, FIXTURE)
{
	for (uint64_t now_ms = 5000; now_ms < 6000; now_ms++) {
		submit_at(now_ms, THROTTLE_LAGGING_RATE / 2);
		assert_true(throttle.next_ms <= now_ms);
	}
}

TEST(a_long_queue_shortens_the_delay, FIXTURE)
{
	input.waiting = 32ULL * MIB;
	assert_int_equal(submit(), SLOW_MS);
	input.waiting = 100ULL * MIB;
	assert_int_equal(100 * submit(), input.timeout_ms / 4);
}
