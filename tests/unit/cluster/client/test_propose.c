/*
 * Tests batching, forwarding and timeouts of proposals. Each proposal must
 * complete once, in time, and with a status that matches its outcome.
 */
#include "store/base/check.h"
#include "store/format/transaction.h"
#include "tests/lib/fixtures/propose_fixture.h"
#include "tests/lib/test.h"

TEST(queued_commands_share_an_entry, PROPOSE_FIXTURE)
{
	struct tracked_proposal a[5];
	struct command command;
	unsigned i;

	thread_become_loop();
	for (i = 0; i < 5; i++) {
		propose_fixture_add(f, &a[i], COMMAND_MKDIR, 1000);
	}
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, 1);
	command = propose_fixture_command(f, 0, 4);
	assert_int_equal(command.session, SESSION);
	assert_int_equal(command.seq, 5);
	assert_int_equal(command.floor, 1);
	propose_fixture_apply(f, 0, -EEXIST);
	for (i = 0; i < 5; i++) {
		assert_int_equal(a[i].status, 0);
		assert_int_equal(a[i].code, -EEXIST);
	}
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(uncommitted_entries_are_limited, PROPOSE_FIXTURE)
{
	enum { MAX = PROPOSE_ENTRIES_MAX };
	struct tracked_proposal a[MAX + 2];

	thread_become_loop();
	for (size_t i = 0; i < ARRAY_SIZE(a); i++) {
		propose_fixture_add(f, &a[i], COMMAND_MKDIR, 1000);
		propose_flush(&f->propose, 42);
	}
	assert_int_equal(f->n_entries, MAX);
	propose_committed(&f->propose, 1);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, MAX + 1);
	/* The last entry holds both waiting commands; the first is pending. */
	assert_int_equal(propose_fixture_command(f, MAX, 1).seq, MAX + 2);
	assert_int_equal(propose_fixture_command(f, MAX, 1).floor, 1);
	propose_fixture_apply(f, 0, 0);
	propose_fixture_add(f, &a[0], COMMAND_MKDIR, 1000);
	propose_committed(&f->propose, 3);
	propose_flush(&f->propose, 42);
	assert_int_equal(propose_fixture_command(f, MAX + 1, 0).floor, 2);
	propose_close(&f->propose); /* The proposals are on the stack. */
}

/* Submits `n` commands, each as an entry of its own. */
static void put_in_flight(struct propose_fixture *f, struct tracked_proposal *a,
			  unsigned n) ON_LOOP
{
	for (unsigned i = 0; i < n; i++) {
		propose_fixture_add(f, &a[i], COMMAND_MKDIR, 1000);
		propose_flush(&f->propose, 42);
	}
}

TEST(two_writers_are_never_held, PROPOSE_FIXTURE)
{
	struct tracked_proposal a[2];

	thread_become_loop();
	for (unsigned i = 0; i < 8; i++) {
		if (i >= 2) {
			propose_fixture_apply(f, i - 2, 0);
		}
		propose_fixture_add(f, &a[i % 2], COMMAND_MKDIR, 1000);
		assert_false(propose_should_hold(&f->propose, 1000));
		propose_flush(&f->propose, 42);
	}
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(a_hold_ends_in_time_or_with_the_flight, PROPOSE_FIXTURE)
{
	enum { N = PROPOSE_HOLD_FLIGHT_MIN, END_MS = 1000 + PROPOSE_HOLD_MS };
	struct tracked_proposal a[N + 2];

	thread_become_loop();
	put_in_flight(f, a, N);
	propose_fixture_add(f, &a[N], COMMAND_MKDIR, 1000);
	propose_fixture_add(f, &a[N + 1], COMMAND_MKDIR, END_MS - 1);
	assert_true(propose_should_hold(&f->propose, END_MS - 1));
	assert_false(propose_should_hold(&f->propose, END_MS));
	propose_fixture_apply(f, 0, 0);
	assert_false(propose_should_hold(&f->propose, END_MS - 1));
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(a_large_command_is_not_held, PROPOSE_FIXTURE)
{
	static const uint8_t data[PROPOSE_HOLD_BYTES];
	struct tracked_proposal a[PROPOSE_HOLD_FLIGHT_MIN];
	struct tracked_proposal large = {
		.proposal = {.cb = propose_fixture_done,
			     .command = {.type = COMMAND_WRITE,
					 .data = data,
					 .data_len = sizeof(data)}},
		.status = NOT_YET,
	};

	thread_become_loop();
	put_in_flight(f, a, ARRAY_SIZE(a));
	propose_add(&f->propose, &large.proposal, 1000);
	assert_false(propose_should_hold(&f->propose, 1000));
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(a_lock_or_session_command_ends_a_hold, PROPOSE_FIXTURE)
{
	enum { N = PROPOSE_HOLD_FLIGHT_MIN, ID = 5 };
	const enum command_type types[] = {COMMAND_LOCK, COMMAND_LOCK_CANCEL,
					   COMMAND_SESSION_OPEN,
					   COMMAND_SESSION_EXPIRE};
	struct tracked_proposal a[N + 1];
	struct tracked_proposal urgent;

	thread_become_loop();
	put_in_flight(f, a, N);
	propose_fixture_add(f, &a[N], COMMAND_MKDIR, 1000);
	for (size_t i = 0; i < ARRAY_SIZE(types); i++) {
		assert_true(propose_should_hold(&f->propose, 1000));
		propose_fixture_add(f, &urgent, types[i], 1000);
		assert_false(propose_should_hold(&f->propose, 1000));
		urgent.proposal.request_id = ID;
		propose_cancel(&f->propose, ID, false);
	}
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(leader_loss_shortens_the_deadline, PROPOSE_FIXTURE)
{
	struct tracked_proposal early;
	struct tracked_proposal late;

	thread_become_loop();
	f->submit_rv = -EAGAIN;
	propose_set_leader_lost(&f->propose, 1000);
	propose_fixture_add(f, &early, COMMAND_MKDIR, 1050);
	assert_int_equal(propose_deadline_ms(&f->propose), 1000 + TIMEOUT_MS);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	assert_int_equal(early.status, -EROFS);
	propose_fixture_add(f, &late, COMMAND_MKDIR, 9000 + TIMEOUT_MS);
	assert_int_equal(late.status, -EROFS);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, 0);
}

TEST(timeout_status_depends_on_submission, PROPOSE_FIXTURE)
{
	struct tracked_proposal sent;
	struct tracked_proposal queued;

	thread_become_loop();
	propose_fixture_add(f, &sent, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	f->submit_rv = -EAGAIN;
	propose_fixture_add(f, &queued, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	assert_int_equal(propose_deadline_ms(&f->propose), 1000 + TIMEOUT_MS);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS - 1);
	assert_int_equal(sent.status, NOT_YET);
	assert_int_equal(queued.status, NOT_YET);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	assert_int_equal(sent.status, -ETIMEDOUT);
	assert_int_equal(queued.status, -EROFS);
	propose_fixture_apply(f, 0, 0); /* A late result is ignored. */
	assert_int_equal(atomic_load(&f->propose.n), 0);
	assert_int_equal(atomic_load(&f->propose.bytes), 0);
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(cancel_needs_abandon_once_submitted, PROPOSE_FIXTURE)
{
	struct tracked_proposal sent;
	struct tracked_proposal queued;

	thread_become_loop();
	propose_fixture_add(f, &sent, COMMAND_MKDIR, 1000);
	sent.proposal.request_id = 5;
	propose_flush(&f->propose, 42);
	propose_fixture_add(f, &queued, COMMAND_MKDIR, 1000);
	queued.proposal.request_id = 6;
	propose_cancel(&f->propose, 5, false);
	assert_int_equal(sent.status, NOT_YET);
	propose_cancel(&f->propose, 6, false);
	assert_int_equal(queued.status, -EINTR);
	propose_cancel(&f->propose, 5, true);
	assert_int_equal(sent.status, -EINTR);
	propose_cancel(&f->propose, 5, true);
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(a_full_disk_lets_files_be_removed, PROPOSE_FIXTURE)
{
	struct tracked_proposal create;
	struct tracked_proposal rm;

	thread_become_loop();
	propose_set_disk_full(&f->propose, true);
	propose_fixture_add(f, &create, COMMAND_MKDIR, 1000);
	propose_fixture_add(f, &rm, COMMAND_UNLINK, 1000);
	assert_int_equal(create.status, -ENOSPC);
	assert_int_equal(rm.status, NOT_YET);
	propose_flush(&f->propose, 42);
	propose_fixture_apply(f, 0, 0);
	assert_int_equal(rm.status, 0);
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(a_full_disk_lets_a_ttl_be_cleared, PROPOSE_FIXTURE)
{
	struct tracked_proposal set = {
		.proposal = {.cb = propose_fixture_done,
			     .command = {.type = COMMAND_SET_EXPIRY,
					 .target = 1000}},
		.status = NOT_YET,
	};
	struct tracked_proposal clear;

	thread_become_loop();
	propose_set_disk_full(&f->propose, true);
	propose_add(&f->propose, &set.proposal, 1000);
	propose_fixture_add(f, &clear, COMMAND_SET_EXPIRY, 1000);
	assert_int_equal(set.status, -ENOSPC);
	assert_int_equal(clear.status, NOT_YET);
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(a_full_disk_refuses_only_transactions_with_puts, PROPOSE_FIXTURE)
{
	static const enum transaction_op ops[] = {TRANSACTION_PUT,
						  TRANSACTION_DELETE};
	struct transaction_step steps[] = {
		{.op = TRANSACTION_IF_VALUE, .path = "a", .path_len = 1},
		{.path = "a", .path_len = 1},
	};
	struct tracked_proposal a[2];
	uint8_t *data[2];
	size_t len;

	thread_become_loop();
	propose_set_disk_full(&f->propose, true);
	for (size_t i = 0; i < 2; i++) {
		steps[1].op = ops[i];
		assert_int_equal(
			transaction_encode(steps, 2, &data[i], &len, NULL), 0);
		a[i] = (struct tracked_proposal){
			.status = NOT_YET,
			.proposal = {.cb = propose_fixture_done,
				     .command = {.type = COMMAND_TRANSACTION,
						 .data = data[i],
						 .data_len = (uint32_t)len}},
		};
		propose_add(&f->propose, &a[i].proposal, 1000);
	}
	assert_int_equal(a[0].status, -ENOSPC);
	assert_int_equal(a[1].status, NOT_YET);
	propose_close(&f->propose); /* The proposals are on the stack. */
	free(data[0]);
	free(data[1]);
}

TEST(commands_wait_for_the_session_to_open, PROPOSE_FIXTURE)
{
	struct tracked_proposal create;
	struct tracked_proposal opening;

	thread_become_loop();
	f->propose.session_open = false;
	propose_fixture_add(f, &create, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, 0);
	propose_fixture_add(f, &opening, COMMAND_SESSION_OPEN, 1000);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, 1);
	assert_int_equal(propose_fixture_command(f, 0, 0).type,
			 COMMAND_SESSION_OPEN);
	assert_int_equal(propose_fixture_command(f, 0, 0).seq, 1);
	propose_fixture_apply(f, 0, 0);
	assert_int_equal(opening.status, 0);
	f->propose.session_open = true;
	propose_flush(&f->propose, 42);
	assert_int_equal(propose_fixture_command(f, 1, 0).type, COMMAND_MKDIR);
	propose_close(&f->propose); /* The proposals are on the stack. */
}

static uint8_t large[COMMAND_DATA_MAX];

static void add_large(struct propose_fixture *f, struct tracked_proposal *a,
		      uint64_t now_ms) ON_LOOP
{
	*a = (struct tracked_proposal){
		.status = NOT_YET,
		.proposal = {.cb = propose_fixture_done,
			     .command = {.type = COMMAND_WRITE,
					 .ino = 2,
					 .data = large,
					 .data_len = sizeof(large)}},
	};
	propose_add(&f->propose, &a->proposal, now_ms);
}

TEST(a_large_command_has_an_entry_of_its_own, PROPOSE_FIXTURE)
{
	struct tracked_proposal a[2];
	unsigned i;

	thread_become_loop();
	for (i = 0; i < 2; i++) {
		add_large(f, &a[i], 1000);
	}
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, 2);
	assert_true(f->entries[0]->len <= ENTRY_LEN_MAX);
	propose_fixture_apply(f, 0, 0);
	propose_fixture_apply(f, 1, 0);
	assert_int_equal(a[1].status, 0);
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(uncommitted_bytes_are_limited, PROPOSE_FIXTURE)
{
	enum { MAX = PROPOSE_UNCOMMITTED_BYTES_MAX / COMMAND_DATA_MAX };
	struct tracked_proposal a[MAX + 2];

	thread_become_loop();
	for (size_t i = 0; i < ARRAY_SIZE(a); i++) {
		add_large(f, &a[i], 1000);
	}
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, MAX);
	propose_committed(&f->propose, 1);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, MAX + 1);
	propose_close(&f->propose); /* The proposals are on the stack. */
}

/* Submits and commits as many entries as possible, but applies none. */
static void send_all(struct propose_fixture *f) ON_LOOP
{
	unsigned before;

	do {
		before = f->n_entries;
		propose_flush(&f->propose, 42);
		propose_committed(&f->propose, f->n_entries);
	} while (f->n_entries > before);
}

TEST(bytes_in_flight_are_limited, PROPOSE_FIXTURE)
{
	enum { MAX = PROPOSE_BYTES_MAX / COMMAND_DATA_MAX };
	struct tracked_proposal a[MAX + 2];
	unsigned sent;
	size_t i;

	thread_become_loop();
	for (i = 0; i < ARRAY_SIZE(a); i++) {
		add_large(f, &a[i], i < MAX ? 1000 : 1050);
	}
	send_all(f);
	sent = f->n_entries;
	assert_int_equal(sent, MAX - 1); /* Headers count, too. */
	for (i = 0; i < ARRAY_SIZE(a); i++) {
		assert_int_equal(a[i].status, NOT_YET);
	}
	propose_fixture_apply(f, 0, 0); /* Frees space for the next one. */
	assert_int_equal(a[0].status, 0);
	send_all(f);
	assert_int_equal(f->n_entries, sent + 1);
	assert_int_equal(a[MAX].status, NOT_YET);

	/* Queued proposals time out as well, with a known outcome. */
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
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(a_full_queue_refuses_proposals, PROPOSE_FIXTURE)
{
	enum { MAX = PROPOSE_WAITING_BYTES_MAX / COMMAND_DATA_MAX };
	struct tracked_proposal *a = check_calloc(MAX, sizeof(*a));
	struct tracked_proposal small;
	size_t i;

	thread_become_loop();
	f->submit_rv = -EAGAIN;
	for (i = 0; i < MAX; i++) {
		add_large(f, &a[i], 1000);
	}
	assert_int_equal(a[0].status, NOT_YET);
	assert_int_equal(a[MAX - 2].status, NOT_YET);
	assert_int_equal(a[MAX - 1].status, -EROFS);
	/* A small command still fits. */
	propose_fixture_add(f, &small, COMMAND_MKDIR, 1000);
	assert_int_equal(small.status, NOT_YET);
	propose_close(&f->propose);
	assert_int_equal(a[0].status, -EROFS);
	assert_int_equal(atomic_load(&f->propose.bytes), 0);
	free(a);
}

TEST(closing_fails_all_proposals, PROPOSE_FIXTURE)
{
	struct tracked_proposal sent;
	struct tracked_proposal later;

	thread_become_loop();
	propose_fixture_add(f, &sent, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_close(&f->propose);
	assert_int_equal(sent.status, -ETIMEDOUT);
	propose_fixture_add(f, &later, COMMAND_MKDIR, 1000);
	assert_int_equal(later.status, -EROFS);
}

/* Returns command `nth` of message i to the leader. */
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

TEST(a_follower_sends_to_the_leader, PROPOSE_FIXTURE)
{
	struct tracked_proposal a[3];
	unsigned i;

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 1);
	for (i = 0; i < 3; i++) {
		propose_fixture_add(f, &a[i], COMMAND_MKDIR, 1000);
	}
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, 0);
	assert_int_equal(f->n_sent, 1);
	assert_int_equal(sent_command(f, 0, 0).seq, 1);
	assert_int_equal(sent_command(f, 0, 2).seq, 3);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	for (i = 0; i < 3; i++) {
		assert_int_equal(a[i].status, -ETIMEDOUT);
	}
}

TEST(unsent_commands_time_out_as_not_applied, PROPOSE_FIXTURE)
{
	struct tracked_proposal a;
	struct tracked_proposal b;

	thread_become_loop();
	f->cut = true;
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 1);
	propose_fixture_add(f, &a, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_set_target(&f->propose, PROPOSE_NO_LEADER, 3, 0, 0);
	propose_fixture_add(f, &b, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	assert_int_equal(a.status, -EROFS);
	assert_int_equal(b.status, -EROFS);
}

TEST(commands_in_flight_are_resent_to_a_new_leader, PROPOSE_FIXTURE)
{
	struct tracked_proposal a[2];

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 1);
	propose_fixture_add(f, &a[0], COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_add(f, &a[1], COMMAND_UNLINK, 1000);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_sent, 2);
	/* The same leader, another connection. */
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 2);
	assert_int_equal(f->n_sent, 3);
	assert_int_equal(sent_command(f, 2, 0).seq, 1);
	assert_int_equal(sent_command(f, 2, 1).seq, 2);
	/* This node becomes the leader. */
	propose_set_target(&f->propose, PROPOSE_LOCAL, 3, 1, 0);
	propose_flush(&f->propose, 43);
	assert_int_equal(f->n_entries, 1);
	assert_int_equal(propose_fixture_command(f, 0, 0).seq, 1);
	assert_int_equal(propose_fixture_command(f, 0, 1).type, COMMAND_UNLINK);
	propose_fixture_apply(f, 0, 0);
	assert_int_equal(a[0].status, 0);
	assert_int_equal(a[1].status, 0);
}

TEST(a_former_leader_drops_its_expiries, PROPOSE_FIXTURE)
{
	struct tracked_proposal sent;
	struct tracked_proposal queued;
	struct tracked_proposal other;

	thread_become_loop();
	propose_fixture_add(f, &sent, COMMAND_SESSION_EXPIRE, 1000);
	propose_fixture_add(f, &other, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_fixture_add(f, &queued, COMMAND_EXPIRE, 1000);
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 1);
	propose_flush(&f->propose, 42);
	assert_int_equal(sent.status, -ETIMEDOUT);
	assert_int_equal(queued.status, -EROFS);
	assert_int_equal(other.status, NOT_YET);
	assert_int_equal(f->n_sent, 1);
	assert_int_equal(sent_command(f, 0, 0).type, COMMAND_MKDIR);
	propose_close(&f->propose); /* The proposals are on the stack. */
}

TEST(forwarded_commands_go_into_the_entry, PROPOSE_FIXTURE)
{
	struct tracked_proposal theirs;
	struct tracked_proposal own;

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 1);
	propose_fixture_add(f, &theirs, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_set_target(&f->propose, PROPOSE_NO_LEADER, 3, 0, 0);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	/* Reuse that message as one from a follower. */
	propose_set_target(&f->propose, PROPOSE_LOCAL, 3, 1, 0);
	assert_int_equal(propose_forwarded(&f->propose, PEER, f->sent[0],
					   f->sent_len[0]),
			 0);
	propose_fixture_add(f, &own, COMMAND_UNLINK, 2000);
	propose_flush(&f->propose, 43);
	assert_int_equal(f->n_entries, 1);
	assert_int_equal(propose_fixture_command(f, 0, 0).type, COMMAND_MKDIR);
	assert_int_equal(propose_fixture_command(f, 0, 1).type, COMMAND_UNLINK);
	/* A malformed batch is refused. */
	f->sent[0][f->sent_len[0] - 1] ^= 0xff;
	assert_int_equal(propose_forwarded(&f->propose, PEER, f->sent[0],
					   f->sent_len[0] - 1),
			 -EBADMSG);
	propose_flush(&f->propose, 43);
	assert_int_equal(f->n_entries, 1);
	propose_close(&f->propose);
}

/* Submits and commits n entries, one at a time. */
static void submit_entries(struct propose_fixture *f, unsigned n) ON_LOOP
{
	for (unsigned i = 0; i < n; i++) {
		propose_flush(&f->propose, 42);
		propose_committed(&f->propose, f->n_entries);
	}
	assert_int_equal(f->n_entries, n);
}

/* Under load neither list may ever become empty. */
TEST(local_and_forwarded_commands_take_turns, PROPOSE_FIXTURE)
{
	static const uint64_t seqs[] = {1, 2, 1, 3, 1, 4};
	struct tracked_proposal a[3];

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 1);
	add_large(f, &a[0], 1000);
	/* Sequence number 1 will be the followers' command. */
	propose_flush(&f->propose, 42);
	propose_expire(&f->propose, 1000 + TIMEOUT_MS);
	propose_set_target(&f->propose, PROPOSE_LOCAL, 3, 1, 0);
	for (unsigned i = 0; i < ARRAY_SIZE(a); i++) {
		assert_int_equal(propose_forwarded(&f->propose, PEER,
						   f->sent[0], f->sent_len[0]),
				 0);
		add_large(f, &a[i], 2000);
	}
	submit_entries(f, ARRAY_SIZE(seqs));
	propose_close(&f->propose);
	for (unsigned i = 0; i < ARRAY_SIZE(seqs); i++) {
		assert_int_equal(propose_fixture_command(f, i, 0).seq, seqs[i]);
	}
}

TEST(resent_commands_are_not_overtaken, PROPOSE_FIXTURE)
{
	struct tracked_proposal a[3];

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 1);
	add_large(f, &a[0], 1000);
	add_large(f, &a[1], 1000);
	propose_flush(&f->propose, 42);
	propose_set_target(&f->propose, PROPOSE_LOCAL, 3, 1, 0);
	add_large(f, &a[2], 1000);
	submit_entries(f, ARRAY_SIZE(a));
	propose_close(&f->propose);
	for (unsigned i = 0; i < ARRAY_SIZE(a); i++) {
		assert_int_equal(propose_fixture_command(f, i, 0).seq, i + 1);
	}
}

TEST(a_full_leader_refuses_commands_that_need_space, PROPOSE_FIXTURE)
{
	struct tracked_proposal a[2];

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 1);
	propose_fixture_add(f, &a[0], COMMAND_MKDIR, 1000);
	propose_fixture_add(f, &a[1], COMMAND_UNLINK, 1000);
	propose_flush(&f->propose, 42);
	propose_refused(&f->propose, SESSION, 1, ENOSPC);
	assert_int_equal(a[0].status, -ENOSPC);
	assert_int_equal(a[1].status, NOT_YET);
	/* The leader's side. */
	propose_set_target(&f->propose, PROPOSE_LOCAL, 3, 1, 0);
	propose_flush(&f->propose, 42);
	propose_set_disk_full(&f->propose, true);
	assert_int_equal(propose_forwarded(&f->propose, PEER, f->sent[0],
					   f->sent_len[0]),
			 0);
	assert_int_equal(f->refused_seq, 1);
	assert_int_equal(f->refused_error, ENOSPC);
	propose_flush(&f->propose, 42);
	assert_int_equal(f->n_entries, 2);
	assert_int_equal(propose_fixture_command(f, 1, 0).type, COMMAND_UNLINK);
	propose_close(&f->propose);
}

TEST(a_full_leader_marks_its_own_and_forwarded_cuts, PROPOSE_FIXTURE)
{
	struct tracked_proposal a[2];

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 1);
	propose_fixture_add(f, &a[0], COMMAND_CUT, 1000);
	propose_flush(&f->propose, 42);
	propose_set_target(&f->propose, PROPOSE_LOCAL, 3, 1, 0);
	propose_flush(&f->propose, 42);
	assert_int_equal(propose_fixture_command(f, 0, 0).flags, 0);
	propose_set_disk_full(&f->propose, true);
	propose_fixture_add(f, &a[1], COMMAND_CUT, 1000);
	propose_flush(&f->propose, 42);
	assert_int_equal(propose_forwarded(&f->propose, PEER, f->sent[0],
					   f->sent_len[0]),
			 0);
	propose_flush(&f->propose, 42);
	assert_int_equal(propose_fixture_command(f, 1, 0).flags,
			 COMMAND_DISK_FULL);
	assert_int_equal(propose_fixture_command(f, 2, 0).flags,
			 COMMAND_DISK_FULL);
	propose_close(&f->propose);
}

/* The first leader may have appended the command. */
TEST(a_resent_command_that_is_refused_has_an_unknown_outcome, PROPOSE_FIXTURE)
{
	struct tracked_proposal a;

	thread_become_loop();
	propose_set_target(&f->propose, PROPOSE_FORWARD, 2, 9, 1);
	propose_fixture_add(f, &a, COMMAND_MKDIR, 1000);
	propose_flush(&f->propose, 42);
	propose_set_target(&f->propose, PROPOSE_FORWARD, 3, 8, 2);
	assert_int_equal(f->n_sent, 2);
	propose_refused(&f->propose, SESSION, 1, ENOSPC);
	assert_int_equal(a.status, -ETIMEDOUT);
}
