/* fs/wait: requests that wait for their turn at a lock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include <errno.h>

#include "fs/lock/cleanup.h"
#include "fs/lock/waiter.h"
#include "fs/ops/lock.h"
#include "fs/request/request.h"
#include "tests/lib/fixtures/request_fixture.h"

/* ---- Those beside it -------------------------------------------------- */

/* What errand_cancel() was asked for. */
static unsigned cancels_n;
static uint64_t cancelled_seq;
static uint64_t cancelled_ticket;

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_lock_end(struct request *r, int status);
void __wrap_errand_cancel(struct fs *fs, const struct command *lock,
			  uint64_t ticket);

void __wrap_lock_end(struct request *r, int status)
{
	free(r->wait);
	request_reply(r, status);
}

void __wrap_errand_cancel(struct fs *fs, const struct command *lock,
			  uint64_t ticket)
{
	(void)fs;
	assert_int_equal(lock->ino, INO);
	assert_int_equal(lock->session, SESSION);
	cancels_n++;
	cancelled_seq = lock->seq;
	cancelled_ticket = ticket;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- Waiting ---------------------------------------------------------- */

/* As the kernel knows it, and the cluster. */
struct waiter {
	uint64_t ticket;
	uint64_t seq;
};

static void proposed(struct request *r, int status)
{
	assert_int_equal(status, 0);
	if (r->value == LOCK_QUEUED) {
		wait_watch(r);
	} else {
		lock_end(r, status);
	}
}

/* The i-th one asks for a lock. */
static struct waiter ask(struct request_fixture *f, unsigned i,
			 void (*ended)(struct request *r))
{
	struct request *r =
		request_new(f->fs, request_fixture_ask(f, i), VERB_LOCK, 0);
	struct waiter w;

	cancels_n = 0;
	assert_non_null(r);
	assert_int_equal(wait_prepare(r), 0);
	r->proposal.command.type = COMMAND_LOCK;
	r->proposal.command.ino = INO;
	r->ended = ended;
	request_propose(r, proposed);
	w.ticket = r->ticket;
	w.seq = r->proposal.command.seq;
	return w;
}

/* It is queued. */
static struct waiter enqueue(struct request_fixture *f, unsigned i)
{
	struct waiter w = ask(f, i, wait_begin);

	request_fixture_apply(f, 0, LOCK_QUEUED);
	assert_int_equal(f->req[i].error, NOT_ANSWERED);
	assert_non_null(f->req[i].interrupt);
	return w;
}

static bool is_waiting(struct request_fixture *f, unsigned i)
{
	return f->req[i].error == NOT_ANSWERED;
}

/* ---- Grants ----------------------------------------------------------- */

static void a_grant_is_for_the_one_it_names(void **state)
{
	struct request_fixture *f = *state;
	struct waiter w = enqueue(f, 0);
	struct waiter other = enqueue(f, 1);

	waits_granted(f->fs, SESSION + 1, w.seq);
	waits_granted(f->fs, SESSION, other.seq + 1);
	assert_true(is_waiting(f, 0));
	waits_granted(f->fs, SESSION, w.seq);
	assert_int_equal(f->req[0].error, 0);
	assert_true(is_waiting(f, 1));
	waits_granted(f->fs, SESSION, other.seq);
	assert_int_equal(f->req[1].error, 0);
	assert_int_equal(cancels_n, 0);
}

static void who_is_not_queued_does_not_wait(void **state)
{
	struct request_fixture *f = *state;
	struct waiter w = ask(f, 0, wait_begin);

	request_fixture_apply(f, 0, LOCK_BUSY);
	assert_int_equal(f->req[0].error, 0);
	waits_granted(f->fs, SESSION, w.seq); /* Finds nothing. */
	waits_cancelled(f->fs, w.ticket, 0, true);
}

static void grant_at_once(struct request *r)
{
	wait_begin(r);
	waits_granted(r->fs, SESSION, r->proposal.command.seq);
	/* Who asked has not yet said that it may be interrupted. */
	assert_int_equal(r->req->error, NOT_ANSWERED);
}

static void a_grant_may_come_before_the_watching(void **state)
{
	struct request_fixture *f = *state;

	(void)ask(f, 0, grant_at_once);
	request_fixture_apply(f, 0, LOCK_QUEUED);
	assert_int_equal(f->req[0].error, 0);
}

/* ---- Interrupts ------------------------------------------------------- */

/* Begins to wait, and is interrupted: it goes on until the cancel is known. */
static struct waiter interrupted(struct request_fixture *f)
{
	struct waiter w = enqueue(f, 0);

	request_fixture_interrupt(f, 0);
	request_fixture_interrupt(f, 0); /* Once is enough. */
	assert_int_equal(cancels_n, 1);
	assert_int_equal(cancelled_seq, w.seq);
	assert_int_equal(cancelled_ticket, w.ticket);
	assert_true(is_waiting(f, 0));
	return w;
}

static void what_the_state_decides_is_told(void **state)
{
	static const struct {
		int status;
		bool waited;
		int error;
	} cases[] = {
		{0, true, EINTR},
		{0, false, 0}, /* It had been granted. */
		{-ESTALE, false, ESTALE},
		{-EROFS, false, ETIMEDOUT}, /* The errand is tried again. */
		{-ETIMEDOUT, false, ETIMEDOUT},
	};
	struct request_fixture *f = *state;
	struct waiter w;
	size_t i;

	for (i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		w = interrupted(f);
		waits_cancelled(f->fs, w.ticket, cases[i].status,
				cases[i].waited);
		assert_int_equal(f->req[0].error, cases[i].error);
		waits_cancelled(f->fs, w.ticket, cases[i].status,
				cases[i].waited);
	}
}

static void an_interrupt_after_the_grant_finds_nothing(void **state)
{
	struct request_fixture *f = *state;
	struct waiter w = enqueue(f, 0);
	fuse_interrupt_func_t interrupt = f->req[0].interrupt;
	void *data = f->req[0].interrupt_data;

	waits_granted(f->fs, SESSION, w.seq);
	interrupt(&f->req[0], data);
	assert_int_equal(cancels_n, 0);
}

/* A process that is being killed cannot end before the answer. */
static void who_dies_does_not_wait_for_the_cancel(void **state)
{
	struct request_fixture *f = *state;

	(void)interrupted(f);
	waits_tick(f->fs);
	assert_int_equal(f->looked_n, 1);
	assert_true(is_waiting(f, 0));
	f->dying = true;
	waits_tick(f->fs);
	assert_int_equal(f->req[0].error, EINTR);
	assert_int_equal(cancels_n, 1); /* Which is under way. */
}

static void so_it_is_for_all_who_die(void **state)
{
	struct request_fixture *f = *state;
	unsigned i;

	for (i = 0; i < REQUESTS; i++) {
		(void)enqueue(f, i);
		request_fixture_interrupt(f, i);
	}
	f->dying = true;
	waits_tick(f->fs);
	for (i = 0; i < REQUESTS; i++) {
		assert_int_equal(f->req[i].error, EINTR);
	}
}

static void who_was_not_interrupted_is_not_looked_at(void **state)
{
	struct request_fixture *f = *state;
	struct waiter w = enqueue(f, 0);

	f->dying = true;
	waits_tick(f->fs);
	assert_int_equal(f->looked_n, 0);
	waits_granted(f->fs, SESSION, w.seq);
}

/* ---- The probe -------------------------------------------------------- */

static void without_anybody_there_is_no_probe(void **state)
{
	struct request_fixture *f = *state;

	waits_tick(f->fs);
	assert_null(f->gate);
}

static void probes_come_one_at_a_time_and_not_too_often(void **state)
{
	struct request_fixture *f = *state;
	struct waiter w = enqueue(f, 0);
	struct read_barrier *first;

	waits_tick(f->fs);
	first = f->gate;
	f->gate = NULL;
	f->clock_ms += WAITS_PROBE_MS;
	waits_tick(f->fs); /* The first has no answer yet. */
	assert_null(f->gate);
	f->gate = first;
	request_fixture_gate(f, 0);
	request_fixture_help(f);
	f->clock_ms += WAITS_PROBE_MS - 1;
	waits_tick(f->fs);
	assert_null(f->gate);
	f->clock_ms += 1;
	waits_tick(f->fs);
	request_fixture_gate(f, 0);
	request_fixture_help(f);
	assert_true(is_waiting(f, 0));
	waits_granted(f->fs, SESSION, w.seq);
}

static void without_a_cluster_the_wait_ends(void **state)
{
	struct request_fixture *f = *state;
	struct waiter first = enqueue(f, 0);
	struct waiter later;

	waits_tick(f->fs);
	later = enqueue(f, 1); /* Which may have got through. */
	request_fixture_gate(f, -ETIMEDOUT);
	request_fixture_help(f);
	assert_int_equal(f->req[0].error, ETIMEDOUT);
	assert_int_equal(cancels_n, 1);
	assert_int_equal(cancelled_seq, first.seq);
	assert_int_equal(cancelled_ticket, 0); /* Nobody wants to hear of it. */
	assert_true(is_waiting(f, 1));
	waits_granted(f->fs, SESSION, later.seq);
}

static void the_end_of_the_session_is_the_end_of_its_queueing(void **state)
{
	struct request_fixture *f = *state;

	(void)enqueue(f, 0);
	(void)enqueue(f, 1);
	f->gate_opens = true;
	f->session_rv = -ENOENT;
	waits_tick(f->fs);
	assert_int_equal(f->req[0].error, ESTALE);
	assert_int_equal(f->req[1].error, ESTALE);
}

/* A checkpoint came in the place of the entry that granted it. */
static void a_grant_that_nobody_told_is_found(void **state)
{
	struct request_fixture *f = *state;

	(void)enqueue(f, 0);
	f->gate_opens = true;
	waits_tick(f->fs); /* Without a checkpoint it is not looked for. */
	assert_true(is_waiting(f, 0));
	f->installs++;
	f->clock_ms += WAITS_PROBE_MS;
	waits_tick(f->fs);
	assert_int_equal(f->req[0].error, 0);
	assert_int_equal(cancels_n, 0);
}

static void each_checkpoint_is_looked_at_once(void **state)
{
	struct request_fixture *f = *state;
	struct waiter w = enqueue(f, 0);

	f->gate_opens = true;
	f->installs++;
	f->waits_rv = 1; /* It waits still. */
	waits_tick(f->fs);
	assert_true(is_waiting(f, 0));
	f->waits_rv = -EBADMSG; /* Nobody asks. */
	f->clock_ms += WAITS_PROBE_MS;
	waits_tick(f->fs);
	assert_int_equal(f->damaged, 0);
	assert_true(is_waiting(f, 0));
	waits_granted(f->fs, SESSION, w.seq);
}

/* That it does not wait may be the doing of the cancel. */
static void of_an_interrupted_one_the_cancel_tells(void **state)
{
	struct request_fixture *f = *state;
	struct waiter w = interrupted(f);

	f->gate_opens = true;
	f->installs++;
	waits_tick(f->fs);
	assert_true(is_waiting(f, 0));
	waits_cancelled(f->fs, w.ticket, 0, true);
	assert_int_equal(f->req[0].error, EINTR);
}

static void damage_ends_the_node(void **state)
{
	struct request_fixture *f = *state;
	struct waiter w = enqueue(f, 0);

	f->gate_opens = true;
	f->installs++;
	f->waits_rv = -EBADMSG;
	waits_tick(f->fs);
	assert_int_equal(f->damaged, 1);
	f->session_rv = -EIO;
	f->clock_ms += WAITS_PROBE_MS;
	waits_tick(f->fs);
	assert_int_equal(f->damaged, 2);
	assert_true(is_waiting(f, 0));
	waits_granted(f->fs, SESSION, w.seq);
}

/* ---- The end ---------------------------------------------------------- */

static void the_end_is_the_end_of_all(void **state)
{
	struct request_fixture *f = *state;

	(void)enqueue(f, 0);
	(void)enqueue(f, 1);
	waits_end(f->fs);
	assert_int_equal(f->req[0].error, ETIMEDOUT);
	assert_int_equal(f->req[1].error, ETIMEDOUT);
	assert_int_equal(cancels_n, 2);
	(void)ask(f, 2, wait_begin);
	request_fixture_apply(f, 0, LOCK_QUEUED);
	assert_int_equal(f->req[2].error, ETIMEDOUT);
	assert_int_equal(cancels_n, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		REQUEST_TEST(a_grant_is_for_the_one_it_names),
		REQUEST_TEST(who_is_not_queued_does_not_wait),
		REQUEST_TEST(a_grant_may_come_before_the_watching),
		REQUEST_TEST(what_the_state_decides_is_told),
		REQUEST_TEST(an_interrupt_after_the_grant_finds_nothing),
		REQUEST_TEST(who_dies_does_not_wait_for_the_cancel),
		REQUEST_TEST(so_it_is_for_all_who_die),
		REQUEST_TEST(who_was_not_interrupted_is_not_looked_at),
		REQUEST_TEST(without_anybody_there_is_no_probe),
		REQUEST_TEST(probes_come_one_at_a_time_and_not_too_often),
		REQUEST_TEST(without_a_cluster_the_wait_ends),
		REQUEST_TEST(the_end_of_the_session_is_the_end_of_its_queueing),
		REQUEST_TEST(a_grant_that_nobody_told_is_found),
		REQUEST_TEST(each_checkpoint_is_looked_at_once),
		REQUEST_TEST(of_an_interrupted_one_the_cancel_tells),
		REQUEST_TEST(damage_ends_the_node),
		REQUEST_TEST(the_end_is_the_end_of_all),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
