/* fs/lock/waiter: requests that wait for their turn at a lock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include <errno.h>

#include "fs/lock/cleanup.h"
#include "fs/lock/waiter.h"
#include "fs/request/request.h"
#include "tests/lib/fixtures/request_fixture.h"

/* ---- Those beside it -------------------------------------------------- */

/* What cleanup_cancel() was asked for. */
static unsigned cancels_n;
static uint64_t cancelled_seq;
static uint64_t cancelled_id;

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_cleanup_cancel(struct cleanups *cleanups,
			   const struct command *lock, uint64_t id);

void __wrap_cleanup_cancel(struct cleanups *cleanups,
			   const struct command *lock, uint64_t id)
{
	(void)cleanups;
	assert_int_equal(lock->ino, INO);
	assert_int_equal(lock->session, SESSION);
	cancels_n++;
	cancelled_seq = lock->seq;
	cancelled_id = id;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- Waiting ---------------------------------------------------------- */

/* As the kernel knows it, and the cluster. */
struct asked {
	uint64_t id;
	uint64_t seq;
};

/* What fs/ops/lock.c does around a wait. */
struct waiting_request {
	struct request base;
	struct waiter waiter;
};

static struct waiter *wait_of(struct request *r)
{
	return &CONTAINER_OF(r, struct waiting_request, base)->waiter;
}

static void applied(struct request *r)
{
	waiter_begin(&fs_of(r)->waiters, wait_of(r));
}

static void interrupt_cb(fuse_req_t req, void *id)
{
	waiters_interrupt(&fs_of_req(req)->waiters, (uintptr_t)id);
}

static void proposed(struct request *r, int status)
{
	assert_int_equal(status, 0);
	if (r->value == LOCK_QUEUED) {
		fuse_req_interrupt_func(r->req, interrupt_cb,
					pointer_from_u64(r->id));
		waiter_watch(&fs_of(r)->waiters, wait_of(r));
	} else {
		request_reply(r, status);
	}
}

/* The i-th one asks for a lock. */
static struct asked ask(struct request_fixture *f, unsigned i,
			void (*ended)(struct request *r))
{
	struct request *r = request_new_embedded(
		&f->fs->requests, request_fixture_request(f, i), VERB_LOCK,
		sizeof(struct waiting_request), 0);
	struct asked w;

	cancels_n = 0;
	assert_non_null(r);
	waiter_prepare(wait_of(r), r, request_reply);
	r->proposal.command.type = COMMAND_LOCK;
	r->proposal.command.ino = INO;
	r->result_cb = ended;
	request_propose(r, proposed);
	w.id = r->id;
	w.seq = r->proposal.command.seq;
	return w;
}

/* It is queued. */
static struct asked enqueue(struct request_fixture *f, unsigned i)
{
	struct asked w = ask(f, i, applied);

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
	struct asked w = enqueue(f, 0);
	struct asked other = enqueue(f, 1);

	waiters_granted(&f->fs->waiters, SESSION + 1, w.seq);
	waiters_granted(&f->fs->waiters, SESSION, other.seq + 1);
	assert_true(is_waiting(f, 0));
	waiters_granted(&f->fs->waiters, SESSION, w.seq);
	assert_int_equal(f->req[0].error, 0);
	assert_true(is_waiting(f, 1));
	waiters_granted(&f->fs->waiters, SESSION, other.seq);
	assert_int_equal(f->req[1].error, 0);
	assert_int_equal(cancels_n, 0);
}

static void who_is_not_queued_does_not_wait(void **state)
{
	struct request_fixture *f = *state;
	struct asked w = ask(f, 0, applied);

	request_fixture_apply(f, 0, LOCK_BUSY);
	assert_int_equal(f->req[0].error, 0);
	waiters_granted(&f->fs->waiters, SESSION, w.seq); /* Finds nothing. */
	waiters_cancelled(&f->fs->waiters, w.id, 0, true);
}

static void grant_at_once(struct request *r)
{
	applied(r);
	waiters_granted(&fs_of(r)->waiters, SESSION, r->proposal.command.seq);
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
static struct asked interrupted(struct request_fixture *f)
{
	struct asked w = enqueue(f, 0);

	request_fixture_interrupt(f, 0);
	request_fixture_interrupt(f, 0); /* Once is enough. */
	assert_int_equal(cancels_n, 1);
	assert_int_equal(cancelled_seq, w.seq);
	assert_int_equal(cancelled_id, w.id);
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
	struct asked w;
	size_t i;

	for (i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		w = interrupted(f);
		waiters_cancelled(&f->fs->waiters, w.id, cases[i].status,
				  cases[i].waited);
		assert_int_equal(f->req[0].error, cases[i].error);
		waiters_cancelled(&f->fs->waiters, w.id, cases[i].status,
				  cases[i].waited);
	}
}

static void an_interrupt_after_the_grant_finds_nothing(void **state)
{
	struct request_fixture *f = *state;
	struct asked w = enqueue(f, 0);
	fuse_interrupt_func_t interrupt = f->req[0].interrupt;
	void *data = f->req[0].interrupt_data;

	waiters_granted(&f->fs->waiters, SESSION, w.seq);
	interrupt(&f->req[0], data);
	assert_int_equal(cancels_n, 0);
}

/* A process that is being killed cannot end before the answer. */
static void who_dies_does_not_wait_for_the_cancel(void **state)
{
	struct request_fixture *f = *state;

	(void)interrupted(f);
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->inspected_n, 1);
	assert_true(is_waiting(f, 0));
	f->dying = true;
	waiters_tick(&f->fs->waiters);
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
	waiters_tick(&f->fs->waiters);
	for (i = 0; i < REQUESTS; i++) {
		assert_int_equal(f->req[i].error, EINTR);
	}
}

static void who_was_not_interrupted_is_not_looked_at(void **state)
{
	struct request_fixture *f = *state;
	struct asked w = enqueue(f, 0);

	f->dying = true;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->inspected_n, 0);
	waiters_granted(&f->fs->waiters, SESSION, w.seq);
}

/* ---- The probe -------------------------------------------------------- */

static void without_anybody_there_is_no_probe(void **state)
{
	struct request_fixture *f = *state;

	waiters_tick(&f->fs->waiters);
	assert_null(f->barrier);
}

static void probes_come_one_at_a_time_and_not_too_often(void **state)
{
	struct request_fixture *f = *state;
	struct asked w = enqueue(f, 0);
	struct read_barrier *first;

	waiters_tick(&f->fs->waiters);
	first = f->barrier;
	f->barrier = NULL;
	f->clock_ms += WAITERS_PROBE_MS;
	waiters_tick(&f->fs->waiters); /* The first has no answer yet. */
	assert_null(f->barrier);
	f->barrier = first;
	request_fixture_end_barrier(f, 0);
	request_fixture_run_queue(f);
	f->clock_ms += WAITERS_PROBE_MS - 1;
	waiters_tick(&f->fs->waiters);
	assert_null(f->barrier);
	f->clock_ms += 1;
	waiters_tick(&f->fs->waiters);
	request_fixture_end_barrier(f, 0);
	request_fixture_run_queue(f);
	assert_true(is_waiting(f, 0));
	waiters_granted(&f->fs->waiters, SESSION, w.seq);
}

static void without_a_cluster_the_wait_ends(void **state)
{
	struct request_fixture *f = *state;
	struct asked first = enqueue(f, 0);
	struct asked later;

	waiters_tick(&f->fs->waiters);
	later = enqueue(f, 1); /* Which may have got through. */
	request_fixture_end_barrier(f, -ETIMEDOUT);
	request_fixture_run_queue(f);
	assert_int_equal(f->req[0].error, ETIMEDOUT);
	assert_int_equal(cancels_n, 1);
	assert_int_equal(cancelled_seq, first.seq);
	assert_int_equal(cancelled_id, 0); /* Nobody wants to hear of it. */
	assert_true(is_waiting(f, 1));
	waiters_granted(&f->fs->waiters, SESSION, later.seq);
}

static void the_end_of_the_session_is_the_end_of_its_queueing(void **state)
{
	struct request_fixture *f = *state;

	(void)enqueue(f, 0);
	(void)enqueue(f, 1);
	f->barrier_passes = true;
	f->session_rv = -ENOENT;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->req[0].error, ESTALE);
	assert_int_equal(f->req[1].error, ESTALE);
}

/* A checkpoint came in the place of the entry that granted it. */
static void a_grant_that_nobody_told_is_found(void **state)
{
	struct request_fixture *f = *state;

	(void)enqueue(f, 0);
	f->barrier_passes = true;
	waiters_tick(&f->fs->waiters); /* Without a checkpoint it is not looked
					  for. */
	assert_true(is_waiting(f, 0));
	f->installs++;
	f->clock_ms += WAITERS_PROBE_MS;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->req[0].error, 0);
	assert_int_equal(cancels_n, 0);
}

static void each_checkpoint_is_looked_at_once(void **state)
{
	struct request_fixture *f = *state;
	struct asked w = enqueue(f, 0);

	f->barrier_passes = true;
	f->installs++;
	f->waits_rv = 1; /* It waits still. */
	waiters_tick(&f->fs->waiters);
	assert_true(is_waiting(f, 0));
	f->waits_rv = -EBADMSG; /* Nobody asks. */
	f->clock_ms += WAITERS_PROBE_MS;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->corruptions_n, 0);
	assert_true(is_waiting(f, 0));
	waiters_granted(&f->fs->waiters, SESSION, w.seq);
}

/* That it does not wait may be the doing of the cancel. */
static void of_an_interrupted_one_the_cancel_tells(void **state)
{
	struct request_fixture *f = *state;
	struct asked w = interrupted(f);

	f->barrier_passes = true;
	f->installs++;
	waiters_tick(&f->fs->waiters);
	assert_true(is_waiting(f, 0));
	waiters_cancelled(&f->fs->waiters, w.id, 0, true);
	assert_int_equal(f->req[0].error, EINTR);
}

static void damage_ends_the_node(void **state)
{
	struct request_fixture *f = *state;
	struct asked w = enqueue(f, 0);

	f->barrier_passes = true;
	f->installs++;
	f->waits_rv = -EBADMSG;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->corruptions_n, 1);
	f->session_rv = -EIO;
	f->clock_ms += WAITERS_PROBE_MS;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->corruptions_n, 2);
	assert_true(is_waiting(f, 0));
	waiters_granted(&f->fs->waiters, SESSION, w.seq);
}

/* ---- The end ---------------------------------------------------------- */

static void the_end_is_the_end_of_all(void **state)
{
	struct request_fixture *f = *state;

	(void)enqueue(f, 0);
	(void)enqueue(f, 1);
	waiters_shutdown(&f->fs->waiters);
	assert_int_equal(f->req[0].error, ETIMEDOUT);
	assert_int_equal(f->req[1].error, ETIMEDOUT);
	assert_int_equal(cancels_n, 2);
	(void)ask(f, 2, applied);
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
