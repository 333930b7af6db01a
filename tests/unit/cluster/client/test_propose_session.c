/*
 * cluster/propose: the session that commands are sent in ends, and what then
 * becomes of them.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/lib/fixtures/propose_fixture.h"

/* Two that were sent off, and were not applied: they would have been answered.
 */
static void
what_a_session_that_expired_had_sent_goes_on_in_the_next(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a;
	struct asked b;
	struct asked waits;
	struct command command;

	thread_become_loop();
	propose_fixture_ask(f, &a, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_ask(f, &b, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_ask(f, &waits, COMMAND_UNLINK, 1000);
	propose_fixture_apply(f, 0, -ESTALE);
	assert_true(f->session_lost);
	assert_int_equal(a.status, NOT_YET);
	propose_new_session(&f->propose, SESSION + 1);
	assert_false(f->propose.session_open);
	assert_int_equal(atomic_load(&f->propose.flight_bytes), 0);
	f->propose.session_open = true;
	propose_committed(&f->propose, 2);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_offered, 3);
	command = propose_fixture_command(f, 2, 0);
	assert_int_equal(command.session, SESSION + 1);
	assert_int_equal(command.seq, 1);
	assert_int_equal(propose_fixture_command(f, 2, 2).type, COMMAND_UNLINK);
	propose_fixture_apply(f, 2, 0);
	assert_int_equal(a.status, 0);
	assert_int_equal(b.status, 0);
	assert_int_equal(waits.status, 0);
}

/* A checkpoint took the place of entries: who knows what was in them? */
static void what_may_have_been_applied_unseen_is_unknown(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a;
	struct asked b;
	struct asked later;

	thread_become_loop();
	propose_fixture_ask(f, &a, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_ask(f, &b, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_skipped(&f->propose);
	propose_committed(&f->propose, 2);
	propose_fixture_ask(f, &later, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_apply(f, 0, -ESTALE);
	propose_new_session(&f->propose, SESSION + 1);
	assert_int_equal(a.status, -ETIMEDOUT);
	assert_int_equal(b.status, -ETIMEDOUT);
	assert_int_equal(later.status, NOT_YET);
	propose_close(&f->propose); /* Before they leave the stack. */
	assert_int_equal(later.status, -EROFS);
}

static void ask_fenced(struct propose_fixture *f, struct asked *a,
		       uint64_t fence) ON_LOOP;

static void ask_fenced(struct propose_fixture *f, struct asked *a,
		       uint64_t fence)
{
	*a = (struct asked){
		.status = NOT_YET,
		.proposal = {.cb = propose_fixture_note,
			     .fence = fence,
			     .command = {.type = COMMAND_UNLINK,
					 .parent = 1,
					 .name = "name",
					 .name_len = 4}},
	};
	propose_add(&f->propose, &a->proposal, 1000);
}

static void what_is_bound_to_a_session_is_not_sent_in_another(void **state)
{
	struct propose_fixture *f = *state;
	struct asked sent[2];
	struct asked waits;
	struct asked free_one;
	struct asked late;

	thread_become_loop();
	ask_fenced(f, &sent[0], SESSION);
	propose_flush(&f->propose, 42);
	ask_fenced(f, &sent[1], SESSION);
	propose_flush(&f->propose, 42);
	f->submit_rv = -EAGAIN;
	ask_fenced(f, &waits, SESSION);
	propose_fixture_ask(f, &free_one, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_apply(f, 0, -ESTALE);
	assert_true(f->session_lost);
	propose_new_session(&f->propose, SESSION + 1);
	assert_int_equal(sent[0].status, -ESTALE);
	assert_int_equal(sent[1].status, -ESTALE);
	assert_int_equal(waits.status, -ESTALE);
	assert_int_equal(free_one.status, NOT_YET);
	ask_fenced(f, &late, SESSION);
	assert_int_equal(late.status, -ESTALE);
	ask_fenced(f, &late, SESSION + 1);
	assert_int_equal(late.status, NOT_YET);
	propose_close(&f->propose); /* Before they leave the stack. */
}

/* Entry i ends the session `target`, as the leader's liveness asks for. */
static void apply_expire(struct propose_fixture *f, struct asked *a,
			 uint64_t target, int verdict) ON_LOOP;

static void apply_expire(struct propose_fixture *f, struct asked *a,
			 uint64_t target, int verdict)
{
	*a = (struct asked){
		.status = NOT_YET,
		.proposal = {.cb = propose_fixture_note,
			     .command = {.type = COMMAND_SESSION_EXPIRE,
					 .target = target}},
	};
	propose_add(&f->propose, &a->proposal, 1000);
	propose_flush(&f->propose, 42);
	propose_committed(&f->propose, f->n_offered);
	propose_fixture_apply(f, f->n_offered - 1, verdict);
}

static void the_end_of_the_own_session_is_noticed_at_once(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a;

	thread_become_loop();
	apply_expire(f, &a, SESSION + 5, 0);
	assert_int_equal(a.status, 0);
	/* Ended before: that says nothing of our own. */
	apply_expire(f, &a, SESSION + 5, -ESTALE);
	assert_int_equal(a.status, 0);
	assert_int_equal(a.verdict, -ESTALE);
	assert_false(f->session_lost);
	apply_expire(f, &a, SESSION, 0);
	assert_true(f->session_lost);
}

/* It goes before what waits for it, and is younger. */
static void a_session_that_opens_hides_no_deadline(void **state)
{
	struct propose_fixture *f = *state;
	struct asked waits[2];
	struct asked opens;

	thread_become_loop();
	f->propose.session_open = false;
	propose_fixture_ask(f, &waits[0], COMMAND_MKDIR, 1000);
	propose_fixture_ask(f, &waits[1], COMMAND_MKDIR, 1010);
	propose_fixture_ask(f, &opens, COMMAND_SESSION_OPEN, 1050);
	assert_int_equal(propose_deadline_ms(&f->propose), 1000 + TIMEOUT_MS);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	assert_int_equal(waits[0].status, -EROFS);
	propose_flush(&f->propose, 42);
	assert_true(opens.proposal.submitted);
	assert_int_equal(propose_deadline_ms(&f->propose), 1010 + TIMEOUT_MS);
	propose_expire(&f->propose, 1010 + TIMEOUT_MS);
	assert_int_equal(waits[1].status, -EROFS);
	assert_int_equal(opens.status, NOT_YET);
	propose_close(&f->propose); /* Before they leave the stack. */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		PROPOSE_TEST(
			what_a_session_that_expired_had_sent_goes_on_in_the_next),
		PROPOSE_TEST(what_may_have_been_applied_unseen_is_unknown),
		PROPOSE_TEST(what_is_bound_to_a_session_is_not_sent_in_another),
		PROPOSE_TEST(the_end_of_the_own_session_is_noticed_at_once),
		PROPOSE_TEST(a_session_that_opens_hides_no_deadline),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
