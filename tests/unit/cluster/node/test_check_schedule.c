/* Tests the times of the leader's checks over days. */
#include "cluster/node/check_schedule.h"
#include "tests/lib/test.h"

enum { HOUR_S = 60 * 60, DAY_S = 24 * HOUR_S };

struct cluster {
	unsigned hash_s;     /* The duration of a check. */
	unsigned election_s; /* Between elections; 0: there is only one. */
	bool hangs;          /* The hashing shows no progress until it ends. */
	bool is_unsettled;
};

static uint64_t count_checks(struct cluster c, unsigned duration_s)
{
	struct check_progress p = {.is_unsettled = c.is_unsettled};
	struct check_schedule s = {0};
	uint64_t end_s = 0;

	check_schedule_request(&s, 0);
	for (uint64_t now_s = 1; now_s <= duration_s; now_s++) {
		if (c.election_s != 0 && now_s % c.election_s == 0) {
			check_schedule_request(&s, now_s * 1000);
		}
		if (check_schedule_is_due(&s, now_s * 1000)) {
			assert_false(p.is_hashing);
			p.index++;
			end_s = now_s + c.hash_s;
		}
		p.is_hashing = now_s < end_s;
		p.bytes += p.is_hashing && !c.hangs;
		check_schedule_update(&s, &p, now_s * 1000);
	}
	return p.index;
}

TEST(a_quiet_cluster_is_checked_daily)
{
	assert_int_equal(count_checks((struct cluster){.hash_s = 5}, 7 * DAY_S),
			 7);
}

TEST(frequent_elections_do_not_postpone_a_check)
{
	assert_int_equal(count_checks((struct cluster){.election_s = 5}, 119),
			 1);
}

TEST(an_unchecked_member_causes_a_check_every_two_minutes)
{
	assert_int_equal(
		count_checks((struct cluster){.is_unsettled = true}, HOUR_S),
		30);
}

TEST(hashing_takes_at_most_a_hundredth_of_the_time)
{
	struct cluster c = {.election_s = 7, .is_unsettled = true};

	for (c.hash_s = 1; c.hash_s <= HOUR_S; c.hash_s *= 60) {
		assert_int_equal(count_checks(c, 1000 * c.hash_s), 10);
	}
}

TEST(a_hang_does_not_suspend_the_checks_for_days)
{
	const struct cluster c = {
		.hash_s = HOUR_S, .hangs = true, .is_unsettled = true};

	assert_int_equal(count_checks(c, 2 * HOUR_S), 2);
}
