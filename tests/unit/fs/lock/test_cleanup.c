/*
 * fs/lock/cleanup: background unlocks and cancels, and their retries.
 */
#include "fs/file/lock_owner.h"
#include "fs/lock/cleanup.h"
#include "tests/lib/fixtures/request_fixture.h"
#include "tests/lib/test.h"

enum { OWNER_ID = 9, SEQ = 33, WAITER_ID = 55 };

/* The arguments of the last waiters_cancelled(). */
static struct {
	uint64_t id;
	int status;
	bool waited;
} reported;

/* This replaces the real function (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_waiters_cancelled(struct waiters *waiters, uint64_t id, int status,
			      bool waited);

void __wrap_waiters_cancelled(struct waiters *, uint64_t id, int status,
			      bool waited)
{
	reported.id = id;
	reported.status = status;
	reported.waited = waited;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void unlock(struct request_fixture *f, bool gone)
{
	const struct lock_identity identity = {
		.ino = INO,
		.id = OWNER_ID,
		.session = SESSION,
		.kind = LOCK_KIND_POSIX,
	};

	cleanup_unlock(&f->fs->cleanups, &identity, gone);
}

static void cancel(struct request_fixture *f, uint64_t id)
{
	const struct command lock = {
		.type = COMMAND_LOCK,
		.ino = INO,
		.session = SESSION,
		.seq = SEQ,
	};

	reported.id = 0;
	cleanup_cancel(&f->fs->cleanups, &lock, id);
	assert_int_equal(f->proposed_n, 0); /* libfuse's lock is held. */
	request_fixture_run_queue(f);
}

static void assert_unlocks(const struct request_fixture *f, uint32_t flags)
{
	const struct proposal *p = f->proposed[0];

	assert_int_equal(f->proposed_n, 1);
	assert_int_equal(p->command.type, COMMAND_LOCK);
	assert_int_equal(p->command.ino, INO);
	assert_int_equal(p->command.flags, flags);
	assert_int_equal(p->command.lock.owner, OWNER_ID);
	assert_int_equal(p->command.lock.kind, LOCK_KIND_POSIX);
	assert_int_equal(p->command.lock.type, LOCK_TYPE_UNLOCK);
	assert_int_equal(p->command.lock.start, 0);
	assert_int_equal(p->command.lock.end, LOCK_END_MAX);
	/* In another session, the ID could belong to another owner. */
	assert_int_equal(p->fence, SESSION);
}

static void tick_after(struct request_fixture *f, uint64_t ms)
{
	f->clock_ms += ms;
	cleanups_tick(&f->fs->cleanups);
}

TEST(an_unlock_covers_the_whole_file, REQUEST_FIXTURE)
{
	unlock(f, false);
	assert_unlocks(f, 0);
	request_fixture_apply(f, 0, LOCK_GRANTED);
	unlock(f, true);
	assert_unlocks(f, COMMAND_LOCK_OWNER_GONE);
	request_fixture_apply(f, 0, LOCK_GRANTED);
	tick_after(f, CLEANUP_RETRY_MS);
	assert_int_equal(f->proposed_n, 0); /* No retry after success. */
}

TEST(a_cancel_names_the_request, REQUEST_FIXTURE)
{
	const struct proposal *p;

	cancel(f, WAITER_ID);
	assert_int_equal(f->proposed_n, 1);
	p = f->proposed[0];
	assert_int_equal(p->command.type, COMMAND_LOCK_CANCEL);
	assert_int_equal(p->command.ino, INO);
	assert_int_equal(p->command.target, SEQ);
	assert_int_equal(p->fence, SESSION);
	request_fixture_apply(f, 0, 1);
	assert_int_equal(reported.id, WAITER_ID);
	assert_int_equal(reported.status, 0);
	assert_true(reported.waited);
	cancel(f, WAITER_ID);
	request_fixture_apply(f, 0, 0);
	assert_int_equal(reported.id, WAITER_ID);
	assert_false(reported.waited);
}

TEST(a_cancel_without_an_id_is_not_reported, REQUEST_FIXTURE)
{
	cancel(f, 0);
	request_fixture_apply(f, 0, 1);
	assert_int_equal(reported.id, 0);
}

TEST(an_unlock_is_late_until_the_cluster_has_answered, REQUEST_FIXTURE)
{
	struct cleanups *cleanups = &f->fs->cleanups;

	unlock(f, true);
	request_fixture_apply(f, 0, LOCK_GRANTED);
	unlock(f, true);
	assert_false(
		cleanups_are_late(cleanups)); /* A busy node is not late. */
	tick_after(f, CLEANUP_RETRY_MS);
	assert_true(cleanups_are_late(cleanups));
	request_fixture_end(f, -EROFS);
	assert_true(cleanups_are_late(cleanups));
	tick_after(f, CLEANUP_RETRY_MS);
	assert_true(cleanups_are_late(cleanups));
	request_fixture_apply(f, 0, LOCK_GRANTED);
	tick_after(f, CLEANUP_RETRY_MS);
	assert_false(cleanups_are_late(cleanups));
}

TEST(transient_errors_are_retried, REQUEST_FIXTURE)
{
	static const int failures[] = {-EROFS, -ETIMEDOUT, -ENOSPC};
	size_t i;

	unlock(f, true);
	for (i = 0; i < sizeof(failures) / sizeof(failures[0]); i++) {
		request_fixture_end(f, failures[i]);
		tick_after(f, CLEANUP_RETRY_MS - 1);
		assert_int_equal(f->proposed_n, 0);
		tick_after(f, 1);
		assert_unlocks(f, COMMAND_LOCK_OWNER_GONE);
	}
	request_fixture_apply(f, 0, LOCK_GRANTED);
}

/* -ENOENT: there is nothing to unlock. -ESTALE: the session has ended. */
TEST(final_errors_are_not_retried, REQUEST_FIXTURE)
{
	static const int last_errors[] = {-ENOENT, -ESTALE, -EINVAL};
	size_t i;

	for (i = 0; i < sizeof(last_errors) / sizeof(last_errors[0]); i++) {
		unlock(f, true);
		request_fixture_apply(f, last_errors[i], 0);
		tick_after(f, CLEANUP_RETRY_MS);
		assert_int_equal(f->proposed_n, 0);
	}
}

/* The waiter has timed out, but must still leave the cluster's queue. */
TEST(a_failed_cancel_is_reported_once_and_retried, REQUEST_FIXTURE)
{
	cancel(f, WAITER_ID);
	request_fixture_end(f, -ETIMEDOUT);
	assert_int_equal(reported.id, WAITER_ID);
	assert_int_equal(reported.status, -ETIMEDOUT);
	reported.id = 0;
	tick_after(f, CLEANUP_RETRY_MS);
	assert_int_equal(f->proposed_n, 1);
	assert_int_equal(f->proposed[0]->command.target, SEQ);
	request_fixture_apply(f, 0, 1);
	assert_int_equal(reported.id, 0);
}

TEST(one_tick_retries_all_that_are_due, REQUEST_FIXTURE)
{
	unlock(f, true);
	request_fixture_end(f, -EROFS);
	cancel(f, 0);
	request_fixture_end(f, -EROFS);
	f->clock_ms += 1;
	cancel(f, 0);
	request_fixture_end(f, -EROFS);
	tick_after(f, CLEANUP_RETRY_MS - 1);
	assert_int_equal(f->proposed_n, 2);
	tick_after(f, 1);
	assert_int_equal(f->proposed_n, 3);
	while (f->proposed_n > 0) {
		request_fixture_apply(f, 0, 0);
	}
}

/* Closing the session releases the locks anyway. */
TEST(shutdown_stops_new_retries, REQUEST_FIXTURE)
{
	unlock(f, true);
	unlock(f, true);
	request_fixture_end(f, -EROFS);
	cleanups_shutdown(&f->fs->cleanups);
	request_fixture_end(f, -EROFS);
	tick_after(f, CLEANUP_RETRY_MS);
	assert_int_equal(f->proposed_n, 1); /* Scheduled before the shutdown. */
	request_fixture_end(f, -EROFS);
	tick_after(f, CLEANUP_RETRY_MS);
	assert_int_equal(f->proposed_n, 0);
}

TEST(pending_retries_are_freed, REQUEST_FIXTURE)
{
	unlock(f, true);
	unlock(f, true);
	request_fixture_end(f, -EROFS);
	request_fixture_end(f, -EROFS); /* ASan checks the tear-down. */
}
