/*
 * Tests how the leader raises the cluster version, against mocks.
 */
#include "store/format/version.h"
#include "tests/lib/fixtures/membership_fixture.h"
#include "tests/lib/test.h"

static void request_upgrade(struct membership_fixture *f,
			    struct requester *a) ON_LOOP
{
	f->identity.cluster_version = CLUSTER_VERSION_FIRST;
	mock_submit(f, a, WIRE_MEMBER_UPGRADE, "2");
}

TEST(an_upgrade_excludes_other_changes_until_it_is_applied, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	request_upgrade(f, &a);
	assert_int_equal(f->raised, 2);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_ADD, "h4:1"), -EBUSY);
	assert_int_equal(a.status, NOT_YET);
	f->identity.cluster_version = f->raised;
	mock_tick_after(f, 1);
	assert_int_equal(a.status, 0);
}

TEST(a_finished_upgrade_succeeds_again_without_all_members, MEMBERSHIP_FIXTURE)
{
	assert_on_loop();
	mock_connect_peer(f, 3, false);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_UPGRADE, "2"), 0);
	assert_int_equal(f->raised, 0);
}

TEST(an_old_standby_prevents_an_upgrade, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	mock_listed(3)->voter = false;
	f->behind = 3;
	f->known[3].newest_version = CLUSTER_VERSION_FIRST;
	request_upgrade(f, &a);
	assert_int_equal(a.status, -EPROTONOSUPPORT);
	assert_int_equal(f->raised, 0);
}

/*
 * A later release asks for its version. Raising part of the way is final too.
 */
TEST(an_upgrade_does_not_settle_for_a_lower_version, MEMBERSHIP_FIXTURE)
{
	assert_on_loop();
	f->identity.cluster_version = CLUSTER_VERSION_FIRST;
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_UPGRADE, "1000"),
			 -EPROTONOSUPPORT);
	assert_int_equal(f->raised, 0);
}

TEST(a_member_that_is_down_prevents_an_upgrade, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	mock_connect_peer(f, 3, false);
	request_upgrade(f, &a);
	mock_tick_after(f, MEMBERSHIP_CONNECT_WAIT_MS);
	assert_int_equal(a.status, -EHOSTDOWN);
	assert_int_equal(f->raised, 0);
}

TEST(an_upgrade_waits_for_an_uncommitted_change, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	f->view.changing = true;
	request_upgrade(f, &a);
	assert_int_equal(f->raised, 0);
	mock_commit(f);
	assert_int_equal(f->raised, 2);
}

/* The previous leader has raised the version, and this one applies it late. */
TEST(an_old_node_is_not_added_behind_an_unapplied_upgrade, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	f->identity.cluster_version = CLUSTER_VERSION_FIRST;
	f->applied = 9;
	f->view.last = 10;
	mock_submit(f, &a, WIRE_MEMBER_ADD, "h4:1");
	mock_connect_peer(f, 4, true);
	f->known[4].newest_version = CLUSTER_VERSION_FIRST;
	mock_invited(f, 0, 4);
	f->applied = 10;
	f->identity.cluster_version = CLUSTER_VERSION_NEWEST;
	mock_tick_after(f, 1);
	assert_int_equal(a.status, -EPROTONOSUPPORT);
	assert_int_equal(f->added, 0);
}
