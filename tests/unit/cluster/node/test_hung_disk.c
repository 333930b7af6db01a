/* Tests when a leader hands over because of its disk. */
#include "cluster/node/hung_disk.h"
#include "tests/lib/test.h"

enum { NEVER_MS = 100 * 1000, FAR_AHEAD = 1000 };

/*
 * Returns the time until the transfer, or NEVER_MS. In `members`, v is a voter
 * and l a learner; a capital is ahead. The disk completes a write every
 * `period_ms`.
 */
static uint64_t await_transfer(const char *members, uint64_t last_write_ms,
			       uint64_t period_ms)
{
	struct consensus_view view = {0};
	struct hung_disk h = {0};
	uint64_t ms = 0;

	for (const char *m = members; *m != '\0'; m++) {
		view.members[view.n_members++] = (struct consensus_member){
			.voter = *m == 'v' || *m == 'V',
			.match = *m == 'V' || *m == 'L' ? FAR_AHEAD : 0,
		};
	}
	while (ms < NEVER_MS &&
	       !hung_disk_poll_transfer(&h, &view, last_write_ms, 1 + ms)) {
		view.stored = ++ms / period_ms;
	}
	return ms;
}

TEST(a_quorum_of_other_voters_must_be_ahead)
{
	assert_int_equal(await_transfer("vVV", 0, NEVER_MS), HUNG_DISK_MIN_MS);
	assert_int_equal(await_transfer("vvVVV", 0, NEVER_MS),
			 HUNG_DISK_MIN_MS);
	assert_int_equal(await_transfer("v", 0, NEVER_MS), NEVER_MS);
	assert_int_equal(await_transfer("vV", 0, NEVER_MS), NEVER_MS);
	assert_int_equal(await_transfer("vvV", 0, NEVER_MS), NEVER_MS);
	assert_int_equal(await_transfer("vvVV", 0, NEVER_MS), NEVER_MS);
	assert_int_equal(await_transfer("vVLL", 0, NEVER_MS), NEVER_MS);
}

TEST(a_slow_disk_is_not_hung)
{
	assert_int_equal(await_transfer("vVV", 0, 1500), NEVER_MS);
	assert_int_equal(await_transfer("vVV", 5000, 10000), NEVER_MS);
}

TEST(the_patience_is_bounded)
{
	assert_int_equal(await_transfer("vVV", NEVER_MS, NEVER_MS),
			 HUNG_DISK_MAX_MS);
}

TEST(a_database_hangs_only_while_an_entry_waits)
{
	struct hung_database h = {0};

	hung_database_update(&h, 7, 7, 1);
	hung_database_update(&h, 7, 9, NEVER_MS);
	assert_false(h.is_hung);
	hung_database_update(&h, 7, 10, NEVER_MS + HUNG_DATABASE_MS);
	assert_true(h.is_hung);
	hung_database_update(&h, 8, 10, NEVER_MS + HUNG_DATABASE_MS);
	assert_false(h.is_hung);
}
