/*
 * cluster/propose: each proposal is answered once, in time, and says what is
 * known about it.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/propose_fixture.h"

static void what_waits_together_goes_together(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a[5];
	struct command command;
	unsigned i;

	thread_become_loop();
	for (i = 0; i < 5; i++) {
		propose_fixture_ask(f, &a[i], COMMAND_MKDIR, 1000);
	}
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_offered, 1);
	command = propose_fixture_command(f, 0, 4);
	assert_int_equal(command.session, SESSION);
	assert_int_equal(command.seq, 5);
	assert_int_equal(command.floor, 1);
	propose_fixture_apply(f, 0, -EEXIST);
	for (i = 0; i < 5; i++) {
		assert_int_equal(a[i].status, 0);
		assert_int_equal(a[i].verdict, -EEXIST);
	}
	propose_close(&f->propose); /* Before they leave the stack. */
}

static void entries_wait_for_those_before_them(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a[4];
	unsigned i;

	thread_become_loop();
	for (i = 0; i < 4; i++) {
		propose_fixture_ask(f, &a[i], COMMAND_MKDIR, 1000);
		propose_flush(&f->propose, 42);
	}
	assert_int_equal(f->n_offered, PROPOSE_ENTRIES_MAX);
	propose_committed(&f->propose, 1);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_offered, PROPOSE_ENTRIES_MAX + 1);
	/* Both that waited are in the third; the first is not answered. */
	assert_int_equal(propose_fixture_command(f, 2, 1).seq, 4);
	assert_int_equal(propose_fixture_command(f, 2, 1).floor, 1);
	propose_fixture_apply(f, 0, 0);
	propose_fixture_ask(f, &a[0], COMMAND_MKDIR, 1000);
	propose_committed(&f->propose, 3);
	propose_flush(&f->propose, 42);
	assert_int_equal(propose_fixture_command(f, 3, 0).floor, 2);
	propose_close(&f->propose); /* Before they leave the stack. */
}

static void without_a_leader_for_long_nothing_waits(void **state)
{
	struct propose_fixture *f = *state;
	struct asked early;
	struct asked late;

	thread_become_loop();
	f->submit_rv = -EAGAIN;
	f->propose.lost_ms = 1000;
	propose_fixture_ask(f, &early, COMMAND_MKDIR, 1050);
	assert_int_equal(propose_deadline_ms(&f->propose), 1000 + TIMEOUT_MS);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	assert_int_equal(early.status, -EROFS);
	propose_fixture_ask(f, &late, COMMAND_MKDIR, 9000 + TIMEOUT_MS);
	assert_int_equal(late.status, -EROFS);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_offered, 0);
}

static void a_late_answer_says_what_is_known(void **state)
{
	struct propose_fixture *f = *state;
	struct asked sent;
	struct asked kept;

	thread_become_loop();
	propose_fixture_ask(f, &sent, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	f->submit_rv = -EAGAIN;
	propose_fixture_ask(f, &kept, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	assert_int_equal(propose_deadline_ms(&f->propose), 1000 + TIMEOUT_MS);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS - 1);
	assert_int_equal(sent.status, NOT_YET);
	assert_int_equal(kept.status, NOT_YET);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	assert_int_equal(sent.status, -ETIMEDOUT);
	assert_int_equal(kept.status, -EROFS);
	propose_fixture_apply(f, 0, 0); /* Nobody waits any more. */
	assert_int_equal(atomic_load(&f->propose.n), 0);
	assert_int_equal(atomic_load(&f->propose.bytes), 0);
	propose_close(&f->propose); /* Before they leave the stack. */
}

static void a_withdrawal_takes_back_what_was_not_sent(void **state)
{
	struct propose_fixture *f = *state;
	struct asked sent;
	struct asked kept;

	thread_become_loop();
	propose_fixture_ask(f, &sent, COMMAND_MKDIR, 1000);
	sent.proposal.ticket = 5;
	propose_flush(&f->propose, 42);
	propose_fixture_ask(f, &kept, COMMAND_MKDIR, 1000);
	kept.proposal.ticket = 6;
	propose_withdraw(&f->propose, 5, false);
	assert_int_equal(sent.status, NOT_YET);
	propose_withdraw(&f->propose, 6, false);
	assert_int_equal(kept.status, -EINTR);
	propose_withdraw(&f->propose, 5, true);
	assert_int_equal(sent.status, -EINTR);
	propose_withdraw(&f->propose, 5, true);
	propose_close(&f->propose); /* Before they leave the stack. */
}

static void a_full_disk_lets_files_be_removed(void **state)
{
	struct propose_fixture *f = *state;
	struct asked make;
	struct asked rm;

	thread_become_loop();
	f->propose.disk_full = true;
	propose_fixture_ask(f, &make, COMMAND_MKDIR, 1000);
	propose_fixture_ask(f, &rm, COMMAND_UNLINK, 1000);
	assert_int_equal(make.status, -ENOSPC);
	assert_int_equal(rm.status, NOT_YET);
	propose_flush(&f->propose, 42);
	propose_fixture_apply(f, 0, 0);
	assert_int_equal(rm.status, 0);
	propose_close(&f->propose); /* Before they leave the stack. */
}

static void nothing_passes_before_the_session_is_open(void **state)
{
	struct propose_fixture *f = *state;
	struct asked make;
	struct asked opening;

	thread_become_loop();
	f->propose.session_open = false;
	propose_fixture_ask(f, &make, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_offered, 0);
	propose_fixture_ask(f, &opening, COMMAND_SESSION_OPEN, 1000);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_offered, 1);
	assert_int_equal(propose_fixture_command(f, 0, 0).type,
			 COMMAND_SESSION_OPEN);
	assert_int_equal(propose_fixture_command(f, 0, 0).seq, 1);
	propose_fixture_apply(f, 0, 0);
	assert_int_equal(opening.status, 0);
	f->propose.session_open = true;
	propose_flush(&f->propose, 42);
	assert_int_equal(propose_fixture_command(f, 1, 0).type, COMMAND_MKDIR);
	propose_close(&f->propose); /* Before they leave the stack. */
}

static uint8_t large[COMMAND_DATA_MAX];

static void ask_large(struct propose_fixture *f, struct asked *a,
		      uint64_t now_ms) ON_LOOP;

static void ask_large(struct propose_fixture *f, struct asked *a,
		      uint64_t now_ms)
{
	*a = (struct asked){
		.status = NOT_YET,
		.proposal = {.cb = propose_fixture_note,
			     .command = {.type = COMMAND_WRITE,
					 .ino = 2,
					 .data = large,
					 .data_len = sizeof(large)}},
	};
	propose_add(&f->propose, &a->proposal, now_ms);
}

static void a_large_command_has_an_entry_of_its_own(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a[2];
	unsigned i;

	thread_become_loop();
	for (i = 0; i < 2; i++) {
		ask_large(f, &a[i], 1000);
	}
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_offered, 2);
	assert_true(f->offered[0]->len <= ENTRY_LEN_MAX);
	propose_fixture_apply(f, 0, 0);
	propose_fixture_apply(f, 1, 0);
	assert_int_equal(a[1].status, 0);
	propose_close(&f->propose); /* Before they leave the stack. */
}

/* Each one is committed at once, but none is applied. */
static void send_all(struct propose_fixture *f) ON_LOOP;

static void send_all(struct propose_fixture *f)
{
	unsigned before;

	do {
		before = f->n_offered;
		propose_flush(&f->propose, 42);
		propose_committed(&f->propose, f->n_offered);
	} while (f->n_offered > before);
}

static void more_than_may_be_sent_off_waits(void **state)
{
	enum { MAX = PROPOSE_BYTES_MAX / COMMAND_DATA_MAX };
	struct propose_fixture *f = *state;
	struct asked a[MAX + 2];
	unsigned sent;
	size_t i;

	thread_become_loop();
	for (i = 0; i < ARRAY_SIZE(a); i++) {
		ask_large(f, &a[i], i < MAX ? 1000 : 1050);
	}
	send_all(f);
	sent = f->n_offered;
	assert_int_equal(sent, MAX - 1); /* With what goes with the bytes. */
	for (i = 0; i < ARRAY_SIZE(a); i++) {
		assert_int_equal(a[i].status, NOT_YET);
	}
	propose_fixture_apply(f, 0, 0); /* One less: the next one goes. */
	assert_int_equal(a[0].status, 0);
	send_all(f);
	assert_int_equal(f->n_offered, sent + 1);
	assert_int_equal(a[MAX].status, NOT_YET);

	/* They do not wait for ever; and of those the outcome is known. */
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	assert_int_equal(a[1].status, -ETIMEDOUT);
	assert_int_equal(a[MAX].status, NOT_YET);
	f->submit_rv = -EAGAIN;
	send_all(f);
	propose_expire(&f->propose, 1050 + TIMEOUT_MS);
	assert_int_equal(a[MAX].status, -EROFS);
	assert_int_equal(a[MAX + 1].status, -EROFS);
	assert_int_equal(atomic_load(&f->propose.bytes), 0);
	assert_int_equal(atomic_load(&f->propose.flight_bytes), 0);
	propose_close(&f->propose); /* Before they leave the stack. */
}

static void too_much_waiting_is_refused(void **state)
{
	enum { MAX = PROPOSE_WAITING_BYTES_MAX / COMMAND_DATA_MAX };
	struct propose_fixture *f = *state;
	struct asked *a = check_calloc(MAX, sizeof(*a));
	struct asked small;
	size_t i;

	thread_become_loop();
	f->submit_rv = -EAGAIN;
	for (i = 0; i < MAX; i++) {
		ask_large(f, &a[i], 1000);
	}
	assert_int_equal(a[0].status, NOT_YET);
	assert_int_equal(a[MAX - 2].status, NOT_YET);
	assert_int_equal(a[MAX - 1].status, -EROFS);
	propose_fixture_ask(f, &small, COMMAND_MKDIR,
			    1000); /* There is room for this one. */
	assert_int_equal(small.status, NOT_YET);
	propose_close(&f->propose);
	assert_int_equal(a[0].status, -EROFS);
	assert_int_equal(atomic_load(&f->propose.bytes), 0);
	free(a);
}

static void a_closed_one_answers_at_once(void **state)
{
	struct propose_fixture *f = *state;
	struct asked sent;
	struct asked later;

	thread_become_loop();
	propose_fixture_ask(f, &sent, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_close(&f->propose);
	assert_int_equal(sent.status, -ETIMEDOUT);
	propose_fixture_ask(f, &later, COMMAND_MKDIR, 1000);
	assert_int_equal(later.status, -EROFS);
}

/* The n-th command of the i-th message to the leader. */
static struct command sent_command(struct propose_fixture *f, unsigned i,
				   unsigned nth)
{
	struct command_reader reader;
	struct command command = {0};
	unsigned j;

	assert_true(i < f->n_sent);
	assert_int_equal(
		command_reader_init(&reader, f->sent[i], f->sent_len[i]), 0);
	assert_true(nth < reader.n);
	for (j = 0; j <= nth; j++) {
		assert_int_equal(command_reader_next(&reader, &command), 0);
	}
	return command;
}

static void a_follower_sends_to_the_leader(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a[3];
	unsigned i;

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_THERE, 2, 9, 1);
	for (i = 0; i < 3; i++) {
		propose_fixture_ask(f, &a[i], COMMAND_MKDIR, 1000);
	}
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_offered, 0);
	assert_int_equal(f->n_sent, 1);
	assert_int_equal(sent_command(f, 0, 0).seq, 1);
	assert_int_equal(sent_command(f, 0, 2).seq, 3);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	for (i = 0; i < 3; i++) {
		assert_int_equal(a[i].status, -ETIMEDOUT);
	}
}

static void what_cannot_be_sent_waits_and_was_not_applied(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a;
	struct asked b;

	thread_become_loop();
	f->cut = true;
	propose_set_target(&f->propose, PROPOSE_THERE, 2, 9, 1);
	propose_fixture_ask(f, &a, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_set_target(&f->propose, PROPOSE_NOWHERE, 3, 0, 0);
	propose_fixture_ask(f, &b, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	assert_int_equal(a.status, -EROFS);
	assert_int_equal(b.status, -EROFS);
}

static void a_new_leader_is_sent_what_is_not_answered(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a[2];

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_THERE, 2, 9, 1);
	propose_fixture_ask(f, &a[0], COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_ask(f, &a[1], COMMAND_UNLINK, 1000);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_sent, 2);
	/* The same leader, another connection. */
	propose_set_target(&f->propose, PROPOSE_THERE, 2, 9, 2);
	assert_int_equal(f->n_sent, 3);
	assert_int_equal(sent_command(f, 2, 0).seq, 1);
	assert_int_equal(sent_command(f, 2, 1).seq, 2);
	/* It leads itself. */
	propose_set_target(&f->propose, PROPOSE_HERE, 3, 1, 0);
	propose_flush(&f->propose, 43);
	assert_int_equal(f->n_offered, 1);
	assert_int_equal(propose_fixture_command(f, 0, 0).seq, 1);
	assert_int_equal(propose_fixture_command(f, 0, 1).type, COMMAND_UNLINK);
	propose_fixture_apply(f, 0, 0);
	assert_int_equal(a[0].status, 0);
	assert_int_equal(a[1].status, 0);
}

static void commands_of_others_go_into_the_entry(void **state)
{
	struct propose_fixture *f = *state;
	struct asked theirs;
	struct asked own;

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_THERE, 2, 9, 1);
	propose_fixture_ask(f, &theirs, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_set_target(&f->propose, PROPOSE_NOWHERE, 3, 0, 0);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	/* As if that had come from elsewhere. */
	propose_set_target(&f->propose, PROPOSE_HERE, 3, 1, 0);
	assert_int_equal(propose_forwarded(&f->propose, PEER, f->sent[0],
					   f->sent_len[0]),
			 0);
	propose_fixture_ask(f, &own, COMMAND_UNLINK, 2000);
	propose_flush(&f->propose, 43);
	assert_int_equal(f->n_offered, 1);
	assert_int_equal(propose_fixture_command(f, 0, 0).type, COMMAND_MKDIR);
	assert_int_equal(propose_fixture_command(f, 0, 1).type, COMMAND_UNLINK);
	/* Rubbish is not taken. */
	f->sent[0][f->sent_len[0] - 1] ^= 0xff;
	assert_int_equal(propose_forwarded(&f->propose, PEER, f->sent[0],
					   f->sent_len[0] - 1),
			 -EBADMSG);
	propose_flush(&f->propose, 43);
	assert_int_equal(f->n_offered, 1);
	propose_close(&f->propose);
}

/* Commits entries as they come, until there are n. */
static void offer(struct propose_fixture *f, unsigned n) ON_LOOP;

static void offer(struct propose_fixture *f, unsigned n)
{
	for (unsigned i = 0; i < n; i++) {
		propose_flush(&f->propose, 42);
		propose_committed(&f->propose, f->n_offered);
	}
	assert_int_equal(f->n_offered, n);
}

/* Neither waits until the other has nothing left: that may be never. */
static void the_leader_and_the_others_take_turns(void **state)
{
	static const uint64_t seqs[] = {1, 2, 1, 3, 1, 4};
	struct propose_fixture *f = *state;
	struct asked a[3];

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_THERE, 2, 9, 1);
	ask_large(f, &a[0], 1000);
	propose_flush(&f->propose, 42); /* Number 1 stands for the others'. */
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	propose_set_target(&f->propose, PROPOSE_HERE, 3, 1, 0);
	for (unsigned i = 0; i < ARRAY_SIZE(a); i++) {
		assert_int_equal(propose_forwarded(&f->propose, PEER,
						   f->sent[0], f->sent_len[0]),
				 0);
		ask_large(f, &a[i], 2000);
	}
	offer(f, ARRAY_SIZE(seqs));
	propose_close(&f->propose);
	for (unsigned i = 0; i < ARRAY_SIZE(seqs); i++) {
		assert_int_equal(propose_fixture_command(f, i, 0).seq, seqs[i]);
	}
}

static void what_a_new_leader_sends_again_is_not_overtaken(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a[3];

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_THERE, 2, 9, 1);
	ask_large(f, &a[0], 1000);
	ask_large(f, &a[1], 1000);
	propose_flush(&f->propose, 42);
	propose_set_target(&f->propose, PROPOSE_HERE, 3, 1, 0);
	ask_large(f, &a[2], 1000);
	offer(f, ARRAY_SIZE(a));
	propose_close(&f->propose);
	for (unsigned i = 0; i < ARRAY_SIZE(a); i++) {
		assert_int_equal(propose_fixture_command(f, i, 0).seq, i + 1);
	}
}

static void a_full_leader_refuses_what_needs_room(void **state)
{
	struct propose_fixture *f = *state;
	struct asked a[2];

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_THERE, 2, 9, 1);
	propose_fixture_ask(f, &a[0], COMMAND_MKDIR, 1000);
	propose_fixture_ask(f, &a[1], COMMAND_UNLINK, 1000);
	propose_flush(&f->propose, 42);
	propose_refused(&f->propose, SESSION, 1, ENOSPC);
	assert_int_equal(a[0].status, -ENOSPC);
	assert_int_equal(a[1].status, NOT_YET);
	/* The leader's side. */
	propose_set_target(&f->propose, PROPOSE_HERE, 3, 1, 0);
	propose_flush(&f->propose, 42);
	f->propose.disk_full = true;
	assert_int_equal(propose_forwarded(&f->propose, PEER, f->sent[0],
					   f->sent_len[0]),
			 0);
	assert_int_equal(f->refused_seq, 1);
	assert_int_equal(f->refused_error, ENOSPC);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_offered, 2);
	assert_int_equal(propose_fixture_command(f, 1, 0).type, COMMAND_UNLINK);
	propose_close(&f->propose);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		PROPOSE_TEST(what_waits_together_goes_together),
		PROPOSE_TEST(entries_wait_for_those_before_them),
		PROPOSE_TEST(without_a_leader_for_long_nothing_waits),
		PROPOSE_TEST(a_late_answer_says_what_is_known),
		PROPOSE_TEST(a_withdrawal_takes_back_what_was_not_sent),
		PROPOSE_TEST(a_full_disk_lets_files_be_removed),
		PROPOSE_TEST(nothing_passes_before_the_session_is_open),
		PROPOSE_TEST(a_large_command_has_an_entry_of_its_own),
		PROPOSE_TEST(more_than_may_be_sent_off_waits),
		PROPOSE_TEST(too_much_waiting_is_refused),
		PROPOSE_TEST(a_closed_one_answers_at_once),
		PROPOSE_TEST(a_follower_sends_to_the_leader),
		PROPOSE_TEST(what_cannot_be_sent_waits_and_was_not_applied),
		PROPOSE_TEST(a_new_leader_is_sent_what_is_not_answered),
		PROPOSE_TEST(commands_of_others_go_into_the_entry),
		PROPOSE_TEST(the_leader_and_the_others_take_turns),
		PROPOSE_TEST(what_a_new_leader_sends_again_is_not_overtaken),
		PROPOSE_TEST(a_full_leader_refuses_what_needs_room),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
