/*
 * Tests what happens to queued and in-flight proposals when a session ends.
 */
#include "tests/lib/fixtures/propose_fixture.h"
#include "tests/lib/test.h"

/* Commands in flight were not applied, or they would have completed. */
TEST(commands_in_flight_move_to_the_next_session, PROPOSE_FIXTURE)
{
	struct tracked_proposal a;
	struct tracked_proposal b;
	struct tracked_proposal waits;
	struct command command;

	thread_become_loop();
	propose_fixture_add(f, &a, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_add(f, &b, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_add(f, &waits, COMMAND_UNLINK, 1000);
	propose_fixture_apply(f, 0, -ESTALE);
	assert_true(f->session_lost);
	assert_int_equal(a.status, NOT_YET);
	propose_new_session(&f->propose, SESSION + 1);
	assert_false(f->propose.session_open);
	assert_int_equal(atomic_load(&f->propose.flight_bytes), 0);
	f->propose.session_open = true;
	propose_committed(&f->propose, 2);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, 3);
	command = propose_fixture_command(f, 2, 0);
	assert_int_equal(command.session, SESSION + 1);
	assert_int_equal(command.seq, 1);
	assert_int_equal(propose_fixture_command(f, 2, 2).type, COMMAND_UNLINK);
	propose_fixture_apply(f, 2, 0);
	assert_int_equal(a.status, 0);
	assert_int_equal(b.status, 0);
	assert_int_equal(waits.status, 0);
}

/* The snapshot may contain the commands that were in flight. */
TEST(a_snapshot_leaves_the_outcome_unknown, PROPOSE_FIXTURE)
{
	struct tracked_proposal a;
	struct tracked_proposal b;
	struct tracked_proposal later;

	thread_become_loop();
	propose_fixture_add(f, &a, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_add(f, &b, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_entries_skipped(&f->propose);
	propose_committed(&f->propose, 2);
	propose_fixture_add(f, &later, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_apply(f, 0, -ESTALE);
	propose_new_session(&f->propose, SESSION + 1);
	assert_int_equal(a.status, -ETIMEDOUT);
	assert_int_equal(b.status, -ETIMEDOUT);
	assert_int_equal(later.status, NOT_YET);
	propose_close(&f->propose); /* The proposals are on the stack. */
	assert_int_equal(later.status, -EROFS);
}

static void add_fenced(struct propose_fixture *f, struct tracked_proposal *a,
		       uint64_t fence) ON_LOOP
{
	*a = (struct tracked_proposal){
		.status = NOT_YET,
		.proposal = {.cb = propose_fixture_done,
			     .fence = fence,
			     .command = {.type = COMMAND_UNLINK,
					 .parent = 1,
					 .name = "name",
					 .name_len = 4}},
	};
	propose_add(&f->propose, &a->proposal, 1000);
}

TEST(fenced_commands_fail_with_their_session, PROPOSE_FIXTURE)
{
	struct tracked_proposal sent[2];
	struct tracked_proposal waits;
	struct tracked_proposal unfenced;
	struct tracked_proposal late;

	thread_become_loop();
	add_fenced(f, &sent[0], SESSION);
	propose_flush(&f->propose, 42);
	add_fenced(f, &sent[1], SESSION);
	propose_flush(&f->propose, 42);
	f->submit_rv = -EAGAIN;
	add_fenced(f, &waits, SESSION);
	propose_fixture_add(f, &unfenced, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_apply(f, 0, -ESTALE);
	assert_true(f->session_lost);
	propose_new_session(&f->propose, SESSION + 1);
	assert_int_equal(sent[0].status, -ESTALE);
	assert_int_equal(sent[1].status, -ESTALE);
	assert_int_equal(waits.status, -ESTALE);
	assert_int_equal(unfenced.status, NOT_YET);
	add_fenced(f, &late, SESSION);
	assert_int_equal(late.status, -ESTALE);
	add_fenced(f, &late, SESSION + 1);
	assert_int_equal(late.status, NOT_YET);
	propose_close(&f->propose); /* The proposals are on the stack. */
}

/* Proposes and applies the expiry of session `target`. */
static void apply_expire(struct propose_fixture *f, struct tracked_proposal *a,
			 uint64_t target, int code) ON_LOOP
{
	*a = (struct tracked_proposal){
		.status = NOT_YET,
		.proposal = {.cb = propose_fixture_done,
			     .command = {.type = COMMAND_SESSION_EXPIRE,
					 .target = target}},
	};
	propose_add(&f->propose, &a->proposal, 1000);
	propose_flush(&f->propose, 42);
	propose_committed(&f->propose, f->n_entries);
	propose_fixture_apply(f, f->n_entries - 1, code);
}

TEST(expiry_of_the_own_session_is_reported, PROPOSE_FIXTURE)
{
	struct tracked_proposal a;

	thread_become_loop();
	apply_expire(f, &a, SESSION + 5, 0);
	assert_int_equal(a.status, 0);
	/* -ESTALE refers to the target here, not to this node's session. */
	apply_expire(f, &a, SESSION + 5, -ESTALE);
	assert_int_equal(a.status, 0);
	assert_int_equal(a.code, -ESTALE);
	assert_false(f->session_lost);
	apply_expire(f, &a, SESSION, 0);
	assert_true(f->session_lost);
}

/* SESSION_OPEN is at the head of the queue but has the latest deadline. */
TEST(session_open_does_not_hide_earlier_deadlines, PROPOSE_FIXTURE)
{
	struct tracked_proposal waits[2];
	struct tracked_proposal opens;

	thread_become_loop();
	f->propose.session_open = false;
	propose_fixture_add(f, &waits[0], COMMAND_MKDIR, 1000);
	propose_fixture_add(f, &waits[1], COMMAND_MKDIR, 1010);
	propose_fixture_add(f, &opens, COMMAND_SESSION_OPEN, 1050);
	assert_int_equal(propose_deadline_ms(&f->propose), 1000 + TIMEOUT_MS);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	assert_int_equal(waits[0].status, -EROFS);
	propose_flush(&f->propose, 42);
	assert_true(opens.proposal.submitted);
	assert_int_equal(propose_deadline_ms(&f->propose), 1010 + TIMEOUT_MS);
	propose_expire(&f->propose, 1010 + TIMEOUT_MS);
	assert_int_equal(waits[1].status, -EROFS);
	assert_int_equal(opens.status, NOT_YET);
	propose_close(&f->propose); /* The proposals are on the stack. */
}
