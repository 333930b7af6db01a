/*
 * Tests how learners are added, promoted and replaced, against mocks.
 */
#include "tests/lib/fixtures/membership_fixture.h"
#include "tests/lib/test.h"

/* Makes the members from `first` to n learners. */
static void list_learners(struct membership_fixture *f, unsigned first,
			  unsigned n)
{
	mock_voters(f, n);
	for (unsigned id = first; id <= n; id++) {
		mock_listed(id)->voter = false;
		mock_listed(id)->learner = true;
	}
}

TEST(a_learner_is_added_once_it_has_caught_up, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	mock_submit(f, &a, WIRE_MEMBER_ADD_LEARNER, "h4:1");
	mock_connect_peer(f, 4, true);
	mock_invited(f, 0, 4);
	mock_commit(f);
	assert_true(mock_listed(4)->learner);
	assert_int_equal(a.status, NOT_YET);
	mock_listed(4)->match = f->view.last;
	mock_tick_after(f, 1);
	assert_int_equal(a.status, 0);
	assert_int_equal(f->promoted, 0);
}

TEST(a_new_leader_leaves_a_learner_alone, MEMBERSHIP_FIXTURE)
{
	assert_on_loop();
	list_learners(f, 4, 5);
	mock_connect_peer(f, 5, false);
	f->known[5].error = -ENOTEMPTY;
	mock_lead(f, true);
	assert_int_equal(f->promoted, 0);
	assert_int_equal(f->removed, 0);
	assert_false(uv_is_active((uv_handle_t *)&f->membership.timer));
}

TEST(a_member_cannot_be_added_in_another_role, MEMBERSHIP_FIXTURE)
{
	assert_on_loop();
	list_learners(f, 4, 4);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_ADD, "h4:1"), -EEXIST);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_ADD_LEARNER, "h4:1"),
			 -EEXIST);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_ADD_LEARNER, "h2:1"),
			 -EEXIST);
}

TEST(a_wiped_learner_is_replaced_on_request, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	list_learners(f, 4, 4);
	mock_connect_peer(f, 4, false);
	f->known[4].error = -ENOTEMPTY;
	mock_submit(f, &a, WIRE_MEMBER_ADD_LEARNER, "h4:1");
	assert_int_equal(f->removed, 4);
	mock_commit(f);
	mock_connect_peer(f, 5, true);
	mock_invited(f, 0, 5);
	assert_true(mock_listed(5)->learner);
}

TEST(a_promotion_waits_for_the_learner, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	list_learners(f, 4, 4);
	f->behind = 4;
	mock_submit(f, &a, WIRE_MEMBER_PROMOTE, "n4");
	mock_tick_after(f, MEMBERSHIP_STALLED_MS + 1);
	assert_int_equal(a.status, -EAGAIN);

	mock_connect_peer(f, 4, false);
	mock_submit(f, &a, WIRE_MEMBER_PROMOTE, "n4");
	mock_tick_after(f, MEMBERSHIP_CONNECT_WAIT_MS);
	assert_int_equal(a.status, -EHOSTDOWN);
	assert_true(mock_listed(4)->learner);

	f->behind = 0;
	mock_connect_peer(f, 4, true);
	mock_submit(f, &a, WIRE_MEMBER_PROMOTE, "n4");
	assert_int_equal(a.status, NOT_YET);
	mock_commit(f);
	assert_int_equal(a.status, 0);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_PROMOTE, "n4"), -EEXIST);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_PROMOTE, "n9"), -EINVAL);
}

/* The new voter is needed for the commit, but its disk hangs. */
TEST(a_promotion_that_is_not_committed_times_out, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	list_learners(f, 2, 2);
	mock_submit(f, &a, WIRE_MEMBER_PROMOTE, "n2");
	assert_int_equal(f->promoted, 2);
	mock_tick_after(f, MEMBERSHIP_STALLED_MS + 1);
	assert_int_equal(a.status, -ETIMEDOUT);
}

TEST(voters_and_members_have_separate_limits, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	list_learners(f, 4, CONSENSUS_MEMBERS_MAX);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_ADD, "h20:1"), -EMLINK);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_ADD_LEARNER, "h20:1"),
			 -EMLINK);
	list_learners(f, CONSENSUS_VOTERS_MAX + 1, CONSENSUS_VOTERS_MAX + 1);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_ADD, "h20:1"), -EMLINK);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_PROMOTE, "n10"),
			 -EMLINK);
	mock_submit(f, &a, WIRE_MEMBER_ADD_LEARNER, "h20:1");
	assert_string_equal(f->invited, "h20:1");
}
