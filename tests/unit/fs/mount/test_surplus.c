/*
 * Tests when a FUSE worker pauses.
 */
#include <time.h>

#include "fs/mount/surplus.h"
#include "tests/lib/test.h"

enum { TID = 7 };

static bool paused;

/* Replaces nanosleep() through --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_nanosleep(const struct timespec *duration, struct timespec *left);

int __wrap_nanosleep(const struct timespec *, struct timespec *)
{
	paused = true;
	return 0;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* A worker receives a request of `tid`. Returns true if it paused first. */
static bool receive(struct surplus *surplus, pid_t tid)
{
	paused = false;
	surplus_receive_begin(surplus);
	surplus_note_caller(surplus, tid);
	surplus_receive_end(surplus);
	return paused;
}

TEST(the_only_free_worker_never_pauses)
{
	struct surplus surplus = {0};

	for (unsigned i = 0; i < 2 * SURPLUS_RUN_MIN; i++) {
		assert_false(receive(&surplus, TID));
	}
}

TEST(a_second_worker_pauses_while_one_thread_calls)
{
	struct surplus surplus = {0};

	surplus_receive_begin(&surplus);
	for (unsigned i = 0; i < SURPLUS_RUN_MIN; i++) {
		assert_false(receive(&surplus, TID));
	}
	assert_true(receive(&surplus, TID));
	assert_true(receive(&surplus, 0)); /* A RELEASE continues the run. */
	assert_true(receive(&surplus, TID + 1));
	assert_false(receive(&surplus, TID));
}

/* Any number of threads in another PID namespace may be behind ID 0. */
TEST(unknown_callers_end_the_run)
{
	struct surplus surplus = {0};

	surplus_receive_begin(&surplus);
	for (unsigned i = 0; i < 10 * SURPLUS_RUN_MIN; i++) {
		(void)receive(&surplus, TID);
	}
	for (unsigned i = 0; i < 2 * SURPLUS_RUN_MIN; i++) {
		(void)receive(&surplus, 0);
	}
	assert_false(receive(&surplus, 0));
}
