/* Tests when a witness transfers leadership. */
#include "cluster/node/witness.h"
#include "tests/lib/test.h"

enum { TIMEOUT_MS = 100, MEMBER = 2, NEVER_MS = 100 * 1000 };

struct clocked {
	struct witness witness;
	uint64_t now_ms;
};

/* Returns the time until the next transfer, or NEVER_MS. */
static uint64_t await_transfer(struct clocked *c, bool leads,
			       uint64_t transferee)
{
	const struct consensus_view view = {.established = leads};
	uint64_t waited_ms = 0;

	while (waited_ms < NEVER_MS &&
	       !witness_poll_transfer(&c->witness, &view, transferee,
				      TIMEOUT_MS, c->now_ms)) {
		c->now_ms++;
		waited_ms++;
	}
	return waited_ms;
}

TEST(a_transfer_needs_leadership_and_a_full_member)
{
	struct clocked c = {.now_ms = 1};

	assert_int_equal(await_transfer(&c, false, MEMBER), NEVER_MS);
	assert_int_equal(await_transfer(&c, true, 0), NEVER_MS);
	assert_int_equal(await_transfer(&c, true, MEMBER), 0);
}

TEST(the_pause_doubles_up_to_a_limit_and_ends_with_time)
{
	static const uint64_t pauses[] = {2, 4, 8, 16, 32, 32};
	struct clocked c = {.now_ms = 1};

	for (unsigned round = 0; round < 2; round++) {
		assert_int_equal(await_transfer(&c, true, MEMBER),
				 WITNESS_SETTLE_MS);
		for (size_t i = 0; i < sizeof(pauses) / sizeof(pauses[0]);
		     i++) {
			assert_int_equal(await_transfer(&c, true, MEMBER),
					 pauses[i] * TIMEOUT_MS);
		}
		assert_int_equal(await_transfer(&c, false, MEMBER), NEVER_MS);
	}
}

TEST(the_pause_outlasts_a_short_term_of_another_leader)
{
	const struct consensus_view follower = {0};
	struct clocked c = {.now_ms = 1};

	for (unsigned i = 0; i < 5; i++) {
		(void)await_transfer(&c, true, MEMBER);
	}
	assert_false(witness_poll_transfer(&c.witness, &follower, MEMBER,
					   TIMEOUT_MS, c.now_ms));
	assert_int_equal(await_transfer(&c, true, MEMBER),
			 WITNESS_PAUSE_MAX * TIMEOUT_MS);
}
