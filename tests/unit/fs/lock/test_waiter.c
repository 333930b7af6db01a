/*
 * fs/lock/waiter: how the wait of a queued lock request ends.
 */
#include "fs/lock/cleanup.h"
#include "fs/lock/waiter.h"
#include "fs/request/request.h"
#include "tests/lib/fixtures/request_fixture.h"
#include "tests/lib/test.h"

/* The calls of cleanup_cancel(). */
static unsigned cancels_n;
static uint64_t cancelled_seq;
static uint64_t cancelled_id;

/* This replaces the real function (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_cleanup_cancel(struct cleanups *cleanups,
			   const struct command *lock, uint64_t id);

void __wrap_cleanup_cancel(struct cleanups *, const struct command *lock,
			   uint64_t id)
{
	assert_int_equal(lock->ino, INO);
	assert_int_equal(lock->session, SESSION);
	cancels_n++;
	cancelled_seq = lock->seq;
	cancelled_id = id;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- Waiting ---------------------------------------------------------- */

/* Identifies a lock request on this node and in the cluster. */
struct lock_ids {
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

/* Proposes a LOCK for the fixture's request i. */
static struct lock_ids propose_lock(struct request_fixture *f, unsigned i,
				    void (*ended)(struct request *r))
{
	struct request *r = request_new_embedded(
		&f->fs->requests, request_fixture_request(f, i), VERB_LOCK,
		sizeof(struct waiting_request), 0);
	struct lock_ids w;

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

/* Proposes a LOCK and applies it as queued. */
static struct lock_ids enqueue(struct request_fixture *f, unsigned i)
{
	struct lock_ids w = propose_lock(f, i, applied);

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

TEST(a_grant_ends_only_the_wait_that_it_names, REQUEST_FIXTURE)
{
	struct lock_ids w = enqueue(f, 0);
	struct lock_ids other = enqueue(f, 1);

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

TEST(a_request_that_is_not_queued_does_not_wait, REQUEST_FIXTURE)
{
	struct lock_ids w = propose_lock(f, 0, applied);

	request_fixture_apply(f, 0, LOCK_BUSY);
	assert_int_equal(f->req[0].error, 0);
	waiters_granted(&f->fs->waiters, SESSION, w.seq); /* Finds nothing. */
	waiters_cancelled(&f->fs->waiters, w.id, 0, true);
}

static void grant_at_once(struct request *r)
{
	applied(r);
	waiters_granted(&fs_of(r)->waiters, SESSION, r->proposal.command.seq);
	/* The interrupt function is not registered yet. */
	assert_int_equal(r->req->error, NOT_ANSWERED);
}

TEST(a_grant_may_precede_waiter_watch, REQUEST_FIXTURE)
{
	(void)propose_lock(f, 0, grant_at_once);
	request_fixture_apply(f, 0, LOCK_QUEUED);
	assert_int_equal(f->req[0].error, 0);
}

/* ---- Interrupts ------------------------------------------------------- */

/* Queues and interrupts a request, which then waits for its cancel. */
static struct lock_ids interrupted(struct request_fixture *f)
{
	struct lock_ids w = enqueue(f, 0);

	request_fixture_interrupt(f, 0);
	request_fixture_interrupt(f, 0); /* Must not cancel twice. */
	assert_int_equal(cancels_n, 1);
	assert_int_equal(cancelled_seq, w.seq);
	assert_int_equal(cancelled_id, w.id);
	assert_true(is_waiting(f, 0));
	return w;
}

TEST(the_result_of_the_cancel_decides_the_reply, REQUEST_FIXTURE)
{
	static const struct {
		int status;
		bool waited;
		int error;
	} cases[] = {
		{0, true, EINTR},
		{0, false, 0}, /* It had been granted. */
		{-ESTALE, false, ESTALE},
		{-EROFS, false, ETIMEDOUT}, /* The cancel is retried. */
		{-ETIMEDOUT, false, ETIMEDOUT},
	};
	struct lock_ids w;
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

TEST(an_interrupt_after_the_grant_finds_nothing, REQUEST_FIXTURE)
{
	struct lock_ids w = enqueue(f, 0);
	fuse_interrupt_func_t interrupt = f->req[0].interrupt;
	void *data = f->req[0].interrupt_data;

	waiters_granted(&f->fs->waiters, SESSION, w.seq);
	interrupt(&f->req[0], data);
	assert_int_equal(cancels_n, 0);
}

/* A process that is being killed cannot exit before the reply. */
TEST(a_dying_process_does_not_wait_for_its_cancel, REQUEST_FIXTURE)
{
	(void)interrupted(f);
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->inspected_n, 1);
	assert_true(is_waiting(f, 0));
	f->dying = true;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->req[0].error, EINTR);
	assert_int_equal(cancels_n, 1); /* No second cancel. */
}

TEST(one_tick_ends_the_waits_of_all_dying_processes, REQUEST_FIXTURE)
{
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

TEST(only_interrupted_callers_are_inspected, REQUEST_FIXTURE)
{
	struct lock_ids w = enqueue(f, 0);

	f->dying = true;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->inspected_n, 0);
	waiters_granted(&f->fs->waiters, SESSION, w.seq);
}

/* ---- The probe -------------------------------------------------------- */

TEST(there_is_no_probe_without_waiters, REQUEST_FIXTURE)
{
	waiters_tick(&f->fs->waiters);
	assert_null(f->barrier);
}

TEST(probes_come_one_at_a_time_and_not_too_often, REQUEST_FIXTURE)
{
	struct lock_ids w = enqueue(f, 0);
	struct read_barrier *first;

	waiters_tick(&f->fs->waiters);
	first = f->barrier;
	assert_true(first->needs_quorum); /* Locks rely on no lease. */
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

TEST(a_failed_probe_ends_the_older_waits, REQUEST_FIXTURE)
{
	struct lock_ids first = enqueue(f, 0);
	struct lock_ids later;

	waiters_tick(&f->fs->waiters);
	later = enqueue(f, 1); /* Newer than the failed probe. */
	request_fixture_end_barrier(f, -ETIMEDOUT);
	request_fixture_run_queue(f);
	assert_int_equal(f->req[0].error, ETIMEDOUT);
	assert_int_equal(cancels_n, 1);
	assert_int_equal(cancelled_seq, first.seq);
	assert_int_equal(cancelled_id, 0); /* No result is requested. */
	assert_true(is_waiting(f, 1));
	waiters_granted(&f->fs->waiters, SESSION, later.seq);
}

TEST(an_expired_session_ends_its_waits, REQUEST_FIXTURE)
{
	(void)enqueue(f, 0);
	(void)enqueue(f, 1);
	f->barrier_passes = true;
	f->session_rv = -ENOENT;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->req[0].error, ESTALE);
	assert_int_equal(f->req[1].error, ESTALE);
}

/* An installed snapshot contained the entry that granted the lock. */
TEST(a_grant_inside_a_snapshot_is_found, REQUEST_FIXTURE)
{
	(void)enqueue(f, 0);
	f->barrier_passes = true;
	waiters_tick(&f->fs->waiters); /* No snapshot yet, so no check. */
	assert_true(is_waiting(f, 0));
	f->installs++;
	f->clock_ms += WAITERS_PROBE_MS;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->req[0].error, 0);
	assert_int_equal(cancels_n, 0);
}

TEST(each_snapshot_is_checked_once, REQUEST_FIXTURE)
{
	struct lock_ids w = enqueue(f, 0);

	f->barrier_passes = true;
	f->installs++;
	f->waits_rv = 1; /* Still queued. */
	waiters_tick(&f->fs->waiters);
	assert_true(is_waiting(f, 0));
	f->waits_rv = -EBADMSG; /* Would be reported if it were checked. */
	f->clock_ms += WAITERS_PROBE_MS;
	waiters_tick(&f->fs->waiters);
	assert_int_equal(f->corruptions_n, 0);
	assert_true(is_waiting(f, 0));
	waiters_granted(&f->fs->waiters, SESSION, w.seq);
}

/* The request may have left the queue through its cancel, not a grant. */
TEST(the_probe_does_not_grant_an_interrupted_wait, REQUEST_FIXTURE)
{
	struct lock_ids w = interrupted(f);

	f->barrier_passes = true;
	f->installs++;
	waiters_tick(&f->fs->waiters);
	assert_true(is_waiting(f, 0));
	waiters_cancelled(&f->fs->waiters, w.id, 0, true);
	assert_int_equal(f->req[0].error, EINTR);
}

TEST(store_errors_are_reported_as_corruption, REQUEST_FIXTURE)
{
	struct lock_ids w = enqueue(f, 0);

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

/* ---- Shutdown ------------------------------------------------------- */

TEST(shutdown_ends_present_and_future_waits, REQUEST_FIXTURE)
{
	(void)enqueue(f, 0);
	(void)enqueue(f, 1);
	waiters_shutdown(&f->fs->waiters);
	assert_int_equal(f->req[0].error, ETIMEDOUT);
	assert_int_equal(f->req[1].error, ETIMEDOUT);
	assert_int_equal(cancels_n, 2);
	(void)propose_lock(f, 2, applied);
	request_fixture_apply(f, 0, LOCK_QUEUED);
	assert_int_equal(f->req[2].error, ETIMEDOUT);
	assert_int_equal(cancels_n, 1);
}
