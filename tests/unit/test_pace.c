/* cluster/pace: for whom the leader goes slowly, and how slowly. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "cluster/pace.h"

enum { MIB = 1024 * 1024, SLOW_MS = MIB / PACE_LAGGING };

static struct pace pace;
static struct pace_facts facts;
static struct consensus_member *const other = &facts.view.members[1];
static uint64_t last;

/* Offers 1 MiB as soon as it may; returns the time that it costs. */
static uint64_t offer(void)
{
	const struct entry entry = {.index = ++last, .len = MIB};
	uint64_t now_ms = pace.next_ms;

	pace_offered(&pace, &entry, &facts, now_ms);
	return pace.next_ms - now_ms;
}

/* The other voter has just come to lag. */
static int set_up(void **state)
{
	(void)state;
	pace = (struct pace){0};
	facts = (struct pace_facts){
		.view = {.leader = 1,
			 .n_members = 2,
			 .members = {{.id = 1, .voter = true},
				     {.id = 2, .voter = true}}},
		.log_first = 1,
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
	facts.log_first = 2;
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
	facts.store_pace = PACE_LAGGING / 2;
	assert_int_equal(offer(), 2 * SLOW_MS);
	facts.store_pace = PACE_LAGGING * 2;
	assert_int_equal(offer(), SLOW_MS);
	other->match = last;
	assert_int_equal(offer(), SLOW_MS / 2);
}

static void debts_add_up_and_rest_earns_nothing(void **state)
{
	const struct entry entry = {.index = ++last, .len = MIB};

	(void)state;
	pace_offered(&pace, &entry, &facts, 5000);
	pace_offered(&pace, &entry, &facts, 5000);
	assert_int_equal(pace.next_ms, 5000 + 2 * SLOW_MS);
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
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
