/*
 * Tests the requester side of membership changes: forwarding to the leader,
 * retries and timeouts. Raft, the peers and the clock are mocks.
 */
#include "store/base/check.h"
#include "tests/lib/fixtures/membership_fixture.h"
#include "tests/lib/test.h"

/* The request to the next leader is marked as a retry. */
TEST(a_request_is_retried_with_a_new_leader, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	mock_lead(f, false);
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	assert_int_equal(f->sent_to, 2);
	assert_false(f->sent.member.is_retry);
	f->sent.member.error = ENOLINK; /* No longer the leader. */
	membership_on_answer(&f->membership, &f->sent.member);
	membership_update(&f->membership, ++f->view.term, 3, 0);
	assert_int_equal(f->sent_to, 3);
	assert_true(f->sent.member.is_retry);
	f->sent.member.error = EBUSY;
	membership_on_answer(&f->membership, &f->sent.member);
	assert_int_equal(a.status, -EBUSY);
	/* A duplicate. */
	membership_on_answer(&f->membership, &f->sent.member);
}

/*
 * The next leader may not know the name yet and consider the member removed, or
 * another node may have the name or address by then.
 */
TEST(a_retry_identifies_the_member_by_id, MEMBERSHIP_FIXTURE)
{
	static const char *const texts[] = {"n3", "h3:1", "0000000000000003"};
	static struct requester requesters[ARRAY_SIZE(texts)];
	unsigned i;

	assert_on_loop();
	mock_lead(f, false);
	for (i = 0; i < ARRAY_SIZE(texts); i++) {
		mock_submit(f, &requesters[i], WIRE_MEMBER_REMOVE, texts[i]);
		assert_string_equal(f->sent.member.argument,
				    "0000000000000003");
	}
	mock_voters(f, 4);
	f->view.members[2] = f->view.members[3];
	f->view.n_members = 3;
	f->known[4] = f->known[3];
	f->known[4].id = 4;
	f->n_sent = 0;
	membership_update(&f->membership, ++f->view.term, 2, 0);
	assert_int_equal(f->n_sent, 1);
	assert_true(f->sent.member.is_retry);
	assert_string_equal(f->sent.member.argument, "0000000000000003");
}

/* A member that has just joined may only be connected to the leader. */
TEST(a_request_waits_for_unknown_names, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	f->known[3].name[0] = '\0';
	mock_lead(f, false);
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	assert_int_equal(f->n_sent, 0);
	mock_connect_peer(f, 3, true);
	mock_tick_after(f, MEMBERSHIP_TICK_MS);
	assert_int_equal(f->n_sent, 1);
	assert_string_equal(f->sent.member.argument, "0000000000000003");
	membership_cancel(&f->membership, a.request.request_id);
	/* After the wait, the name is left for the leader to resolve. */
	f->known[3].name[0] = '\0';
	mock_submit(f, &a, WIRE_MEMBER_TRANSFER, "n3");
	mock_tick_after(f, MEMBERSHIP_CONNECT_WAIT_MS - 1);
	assert_int_equal(f->n_sent, 1);
	mock_tick_after(f, 1);
	assert_int_equal(f->n_sent, 2);
	assert_string_equal(f->sent.member.argument, "n3");
}

/* This node appended the change, and the next leader has committed it. */
TEST(a_change_started_locally_is_resent_as_a_retry, MEMBERSHIP_FIXTURE)
{
	static const struct {
		enum wire_member_op op;
		const char *argument;
	} begun[] = {
		{WIRE_MEMBER_ADD, "h9:1"},
		{WIRE_MEMBER_REMOVE, "n3"},
	};
	static struct requester requesters[ARRAY_SIZE(begun)];
	unsigned i;

	assert_on_loop();
	mock_connect_peer(f, 9, true);
	for (i = 0; i < ARRAY_SIZE(begun); i++) {
		mock_voters(f, 3);
		mock_lead(f, true);
		mock_submit(f, &requesters[i], begun[i].op, begun[i].argument);
		if (begun[i].op == WIRE_MEMBER_ADD) {
			mock_invited(f, 0, 9);
		}
		assert_true(f->view.changing);
		f->view.changing = false;
		mock_lead(f, false);
		assert_int_equal(f->sent.type, WIRE_MEMBER_REQUEST);
		assert_int_equal(f->sent.member.op, begun[i].op);
		assert_true(f->sent.member.is_retry);
		membership_cancel(&f->membership,
				  requesters[i].request.request_id);
	}
}

/* The operation never started, so "already done" must still be an error. */
TEST(a_change_never_started_is_not_marked_as_a_retry, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	f->view.established = false; /* Elected, but not yet established. */
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	assert_int_equal(a.status, NOT_YET);
	mock_lead(f, false);
	assert_int_equal(f->sent.type, WIRE_MEMBER_REQUEST);
	assert_false(f->sent.member.is_retry);
}

/* The leader reports success before this node's configuration changes. */
TEST(success_waits_for_the_local_configuration, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	mock_lead(f, false);
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	f->sent.member.error = 0;
	membership_on_answer(&f->membership, &f->sent.member);
	assert_int_equal(a.status, NOT_YET);
	f->view.n_members = 2;
	mock_tick_after(f, 1);
	assert_int_equal(a.status, 0);
	f->view.n_members = 3;
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	f->sent.member.error = 0;
	membership_on_answer(&f->membership, &f->sent.member);
	f->n_sent = 0;
	membership_update(&f->membership, ++f->view.term, 3, 0);
	assert_int_equal(f->n_sent, 0); /* It is not sent again. */
	mock_tick_after(f, 1999);
	assert_int_equal(a.status, NOT_YET);
	mock_tick_after(f, 1); /* Succeeds after the wait. */
	assert_int_equal(a.status, 0);
}

/* The result is -EROFS if it was never sent, otherwise -ETIMEDOUT. */
TEST(a_request_times_out_without_a_leader, MEMBERSHIP_FIXTURE)
{
	static struct requester a;

	assert_on_loop();
	f->cut = true;
	mock_lead(f, false);
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	mock_tick_after(f, REQUEST_TIMEOUT_MS - 1);
	assert_int_equal(a.status, NOT_YET);
	mock_tick_after(f, 1);
	assert_int_equal(a.status, -EROFS);
	f->cut = false;
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	/* A leader has it. */
	mock_tick_after(f, (uint64_t)10 * REQUEST_TIMEOUT_MS);
	assert_int_equal(a.status, NOT_YET);
	membership_update(&f->membership, ++f->view.term, 0, 0);
	mock_tick_after(f, REQUEST_TIMEOUT_MS);
	assert_int_equal(a.status, -ETIMEDOUT);
}

/* A non-member never learns the new leader. */
TEST(retries_to_a_former_leader_time_out, MEMBERSHIP_FIXTURE)
{
	static struct requester a;
	unsigned i;

	assert_on_loop();
	mock_lead(f, false);
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	f->sent.member.error = ENOLINK;
	for (i = 1; i <= REQUEST_TIMEOUT_MS / MEMBERSHIP_TICK_MS; i++) {
		assert_int_equal(a.status, NOT_YET);
		assert_int_equal(f->n_sent, i);
		membership_on_answer(&f->membership, &f->sent.member);
		mock_tick_after(f, MEMBERSHIP_TICK_MS);
		f->sent.member.error = ENOLINK;
	}
	assert_int_equal(a.status, -ETIMEDOUT);
	/* A leader that refused once may accept the retry. */
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	f->sent.member.error = ENOLINK;
	membership_on_answer(&f->membership, &f->sent.member);
	mock_tick_after(f, MEMBERSHIP_TICK_MS);
	mock_tick_after(f, (uint64_t)10 * REQUEST_TIMEOUT_MS);
	assert_int_equal(a.status, NOT_YET);
	f->sent.member.error = EBUSY;
	membership_on_answer(&f->membership, &f->sent.member);
	assert_int_equal(a.status, -EBUSY);
}

/* Raft is suspended then, and answers from the leader are dropped. */
TEST(timeouts_run_during_a_snapshot_installation, MEMBERSHIP_FIXTURE)
{
	struct consensus *consensus = f->consensus;
	static struct requester a;
	static struct requester b;

	assert_on_loop();
	mock_lead(f, false);
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	f->consensus = NULL;
	mock_tick_after(f, MEMBERSHIP_TICK_MS);
	assert_int_equal(a.status, NOT_YET);
	assert_true(uv_is_active((uv_handle_t *)&f->membership.timer));
	mock_tick_after(f, REQUEST_TIMEOUT_MS);
	assert_int_equal(a.status, -ETIMEDOUT);
	/* If the installation ends in time, the same leader gets a retry. */
	f->consensus = consensus;
	mock_submit(f, &b, WIRE_MEMBER_REMOVE, "n3");
	f->consensus = NULL;
	mock_tick_after(f, REQUEST_TIMEOUT_MS - 1);
	f->consensus = consensus;
	f->n_sent = 0;
	mock_tick_after(f, MEMBERSHIP_TICK_MS);
	assert_int_equal(b.status, NOT_YET);
	assert_int_equal(f->n_sent, 1);
	assert_true(f->sent.member.is_retry);
}

TEST(a_request_waits_for_a_snapshot_installation, MEMBERSHIP_FIXTURE)
{
	struct consensus *consensus = f->consensus;
	static struct requester a;

	assert_on_loop();
	mock_lead(f, false);
	f->consensus = NULL;
	mock_submit(f, &a, WIRE_MEMBER_REMOVE, "n3");
	mock_tick_after(f, REQUEST_TIMEOUT_MS - 1);
	assert_int_equal(a.status, NOT_YET);
	assert_int_equal(f->n_sent, 0);
	f->consensus = consensus;
	mock_tick_after(f, 0);
	assert_int_equal(f->n_sent, 1);
	assert_false(f->sent.member.is_retry);
}

TEST(requests_are_limited_cancelled_and_stopped, MEMBERSHIP_FIXTURE)
{
	static struct requester requesters[MEMBERSHIP_REQUESTS_MAX + 1];
	unsigned i;

	assert_on_loop();
	f->cut = true;
	mock_lead(f, false);
	for (i = 0; i <= MEMBERSHIP_REQUESTS_MAX; i++) {
		mock_submit(f, &requesters[i], WIRE_MEMBER_REMOVE, "n3");
	}
	assert_int_equal(requesters[MEMBERSHIP_REQUESTS_MAX - 1].status,
			 NOT_YET);
	assert_int_equal(requesters[MEMBERSHIP_REQUESTS_MAX].status, -EBUSY);
	requesters[1].request.request_id = 77;
	membership_cancel(&f->membership, 78);
	membership_cancel(&f->membership, 77);
	assert_int_equal(requesters[1].status, -EINTR);
	assert_int_equal(requesters[2].status, NOT_YET);
	requesters[2].request.message.is_retry = true; /* It was sent once. */
	membership_stop(&f->membership);
	f->stopped = true;
	assert_int_equal(requesters[0].status, -EROFS);
	assert_int_equal(requesters[2].status, -ETIMEDOUT);
	assert_int_equal(mock_result_of(f, WIRE_MEMBER_REMOVE, "n3"), -EROFS);
}
