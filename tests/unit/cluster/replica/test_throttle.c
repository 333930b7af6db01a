/* cluster/pace: for whom the leader goes slowly, and how slowly. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cluster/replica/throttle.h"

enum { MIB = 1024 * 1024, SLOW_MS = MIB / THROTTLE_LAGGING_RATE };

static struct apply_throttle throttle;
static struct throttle_input input;
static struct consensus_member *const other = &input.view.members[1];
static uint64_t last;

static void offer_at(uint64_t now_ms, uint32_t len)
{
	const struct entry entry = {.index = ++last, .len = len};

	if (throttle_count(&throttle, &entry, now_ms)) {
		throttle_delay(&throttle, &input);
	}
}

/* Offers 1 MiB as soon as it may; returns the time that it costs. */
static uint64_t offer(void)
{
	uint64_t now_ms = throttle.next_ms;

	offer_at(now_ms, MIB);
	return throttle.next_ms - now_ms;
}

/* The other voter has just come to lag. */
static int set_up(void **state)
{
	(void)state;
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
		assert_int_equal(offer(), 0);
	}
	assert_int_equal(offer(), SLOW_MS);
	return 0;
}

static void it_is_slow_until_the_voter_is_near(void **state)
{
	(void)state;
	other->match = 7;
	assert_int_equal(offer(), SLOW_MS);
	other->match = 8;
	assert_int_equal(offer(), 0);
}

static void or_out_of_reach(void **state)
{
	(void)state;
	input.log_first = 2;
	assert_int_equal(offer(), 0);
}

static void a_standby_is_not_waited_for(void **state)
{
	(void)state;
	other->voter = false;
	assert_int_equal(offer(), 0);
}

static void the_slower_of_voter_and_database_counts(void **state)
{
	(void)state;
	input.store_throttle_rate = THROTTLE_LAGGING_RATE / 2;
	assert_int_equal(offer(), 2 * SLOW_MS);
	input.store_throttle_rate = THROTTLE_LAGGING_RATE * 2;
	assert_int_equal(offer(), SLOW_MS);
	other->match = last;
	assert_int_equal(offer(), SLOW_MS / 2);
}

static void debts_add_up_and_rest_earns_nothing(void **state)
{
	(void)state;
	offer_at(5000, MIB);
	offer_at(5000, MIB);
	assert_int_equal(throttle.next_ms, 5000 + 2 * SLOW_MS);
}

static void small_entries_cost_as_much(void **state)
{
	(void)state;
	for (int i = 0; i < 1024; i++) {
		offer_at(5000, 1024);
	}
	assert_int_equal(throttle.next_ms, 5000 + SLOW_MS);
}

static void but_nothing_when_they_come_slowly(void **state)
{
	(void)state;
	for (uint64_t now_ms = 5000; now_ms < 6000; now_ms++) {
		offer_at(now_ms, THROTTLE_LAGGING_RATE / 2);
		assert_true(throttle.next_ms <= now_ms);
	}
}

static void a_long_line_moves_faster(void **state)
{
	(void)state;
	input.waiting = 32ULL * MIB;
	assert_int_equal(offer(), SLOW_MS);
	input.waiting = 100ULL * MIB;
	assert_int_equal(100 * offer(), input.timeout_ms / 4);
}

#define TEST(name) cmocka_unit_test_setup(name, set_up)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(it_is_slow_until_the_voter_is_near),
		TEST(or_out_of_reach),
		TEST(a_standby_is_not_waited_for),
		TEST(the_slower_of_voter_and_database_counts),
		TEST(debts_add_up_and_rest_earns_nothing),
		TEST(small_entries_cost_as_much),
		TEST(but_nothing_when_they_come_slowly),
		TEST(a_long_line_moves_faster),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
