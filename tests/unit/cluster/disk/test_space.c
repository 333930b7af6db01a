/*
 * cluster/space on a real loop, watching the disk of the temporary directory.
 * The ballast only says what was asked of it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>

#include "cluster/disk/space.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "tests/lib/fixtures/tempdir.h"

enum { DEADLINE_MS = 60000 };

struct fixture {
	char dir[TEMPDIR_MAX];
	struct loop loop;
	struct space space;
	uint64_t reserve_bytes;
	size_t note_bytes;
	bool watched;
	_Atomic int told; /* 1: full, 2: room. */
	atomic_uint looks;
	struct ballast ballast;
	int take_rv;
	atomic_uint gives;
	atomic_uint takes;
	struct ballast seen;
	bool busy;
};

static struct fixture *now;

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_ballast_give(const struct ballast *ballast);
int __wrap_ballast_take(const struct ballast *ballast);

int __wrap_ballast_give(const struct ballast *ballast)
{
	assert_ptr_equal(ballast, &now->ballast);
	now->gives++;
	return 0;
}

int __wrap_ballast_take(const struct ballast *ballast)
{
	assert_ptr_equal(ballast, &now->ballast);
	now->takes++;
	return now->take_rv;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void idle_cb(void *ctx)
{
	(void)ctx;
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	now = f;
	tempdir_create(f->dir);
	assert_int_equal(loop_open(&f->loop, idle_cb, f), 0);
	*state = f;
	return 0;
}

static void stop(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	space_stop(&f->space);
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	loop_call(&f->loop, stop, f);
	loop_close(&f->loop);
	tempdir_remove(f->dir);
	free(f);
	return 0;
}

static void looked(void *ctx)
{
	struct fixture *f = ctx;

	assert_on_loop();
	/* Nobody is told that it is full before the ballast was given. */
	assert_false(f->space.full && f->ballast.state == BALLAST_HELD);
	f->told = f->space.full ? 1 : 2;
	f->looks++;
}

static void begin(void *arg)
{
	struct fixture *f = arg;
	const struct space_config config = {
		.loop = &f->loop,
		.path = f->dir,
		.reserve_bytes = f->reserve_bytes,
		.ballast = &f->ballast,
		.looked_cb = looked,
		.ctx = f,
	};

	assert_on_loop();
	space_init(&f->space, &config);
}

static void note(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	space_note(&f->space, f->note_bytes);
}

static void lower(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	f->space.reserve_bytes = 0;
}

static void watch(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	space_watch(&f->space, f->watched);
}

static void wait_told(struct fixture *f, int what)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (f->told != what && clock_ms() < deadline_ms) {
		(void)poll(NULL, 0, 1);
	}
	assert_int_equal(f->told, what);
}

static void the_free_space_is_known(void **state)
{
	struct fixture *f = *state;
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	loop_call(&f->loop, begin, f);
	while (atomic_load(&f->space.free_bytes) == 0 &&
	       clock_ms() < deadline_ms) {
		(void)poll(NULL, 0, 1);
	}
	assert_true(atomic_load(&f->space.free_bytes) > 0);
	assert_int_equal(f->told, 0); /* Nothing is wrong. */
	f->note_bytes = SPACE_BYTES;  /* Look at once. */
	loop_call(&f->loop, note, f);
}

static void too_little_is_told_and_enough_again_too(void **state)
{
	struct fixture *f = *state;

	f->reserve_bytes = UINT64_MAX;
	loop_call(&f->loop, begin, f);
	wait_told(f, 1);
	/* It looks again by itself while the disk is full. */
	loop_call(&f->loop, lower, f);
	wait_told(f, 2);
}

static void lower_ballast(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	f->ballast.bytes = 1;
}

static void wait_looks(struct fixture *f, unsigned n)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (f->looks < n && clock_ms() < deadline_ms) {
		(void)poll(NULL, 0, 1);
	}
	assert_true(f->looks >= n);
}

static void while_it_is_full_every_look_is_told(void **state)
{
	struct fixture *f = *state;

	f->reserve_bytes = UINT64_MAX;
	loop_call(&f->loop, begin, f);
	wait_looks(f, 3);
	assert_int_equal(f->told, 1);
}

static void one_that_is_watched_is_looked_at_whatever_is_free(void **state)
{
	struct fixture *f = *state;

	loop_call(&f->loop, begin, f);
	f->watched = true;
	loop_call(&f->loop, watch, f);
	wait_looks(f, 2);
	assert_int_equal(f->told, 2);
	f->watched = false;
	loop_call(&f->loop, watch, f);
}

static void see_ballast(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	f->seen = f->ballast;
	f->busy = f->space.running;
}

/* What became of it when nothing is done to it any more. */
static void wait_ballast(struct fixture *f)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	do {
		(void)poll(NULL, 0, 1);
		loop_call(&f->loop, see_ballast, f);
	} while (f->busy && clock_ms() < deadline_ms);
	assert_false(f->busy);
}

static void the_ballast_is_given_before_anybody_is_told(void **state)
{
	struct fixture *f = *state;

	f->reserve_bytes = UINT64_MAX;
	f->ballast.bytes = 1;
	f->ballast.state = BALLAST_HELD;
	loop_call(&f->loop, begin, f);
	wait_looks(f, 2);
	assert_int_equal(f->told, 1);
	assert_int_equal(f->gives, 1);
	assert_int_equal(f->takes, 0);
}

/* The log found no room, whatever is free. */
static void the_ballast_is_given_to_the_log(void **state)
{
	struct fixture *f = *state;

	f->ballast.bytes = 1;
	f->ballast.state = BALLAST_HELD;
	loop_call(&f->loop, begin, f);
	f->watched = true;
	loop_call(&f->loop, watch, f);
	wait_looks(f, 1);
	assert_int_equal(f->told, 2); /* Of what is free since. */
	wait_looks(f, 2);
	assert_int_equal(f->gives, 1);
	assert_int_equal(f->takes, 0);
	f->watched = false;
	loop_call(&f->loop, watch, f);
}

/* The reserve alone is not enough then. */
static void it_is_full_until_there_is_room_for_the_ballast(void **state)
{
	struct fixture *f = *state;

	f->ballast.bytes = UINT64_MAX / 2;
	f->ballast.state = BALLAST_GIVEN;
	loop_call(&f->loop, begin, f);
	wait_looks(f, 2);
	assert_int_equal(f->told, 1);
	assert_int_equal(f->takes, 0);
	loop_call(&f->loop, lower_ballast, f);
	wait_told(f, 2);
	assert_int_equal(f->takes, 1);
	wait_ballast(f);
	assert_int_equal(f->seen.state, BALLAST_HELD);
}

/* Somebody else was faster. */
static void it_stays_full_if_the_ballast_finds_no_room(void **state)
{
	struct fixture *f = *state;

	f->ballast.bytes = 1;
	f->ballast.state = BALLAST_GIVEN;
	f->take_rv = -ENOSPC;
	loop_call(&f->loop, begin, f);
	wait_looks(f, 1);
	assert_int_equal(f->told, 1);
	wait_looks(f, 2); /* And tries again. */
	assert_true(f->takes >= 2);
}

static void a_ballast_that_cannot_be_made_is_no_harm(void **state)
{
	struct fixture *f = *state;

	f->ballast.bytes = 1;
	f->take_rv = -ENOSPC;
	loop_call(&f->loop, begin, f);
	wait_ballast(f);
	assert_int_equal(f->seen.state, BALLAST_NONE);
	f->take_rv = -EOPNOTSUPP;
	f->note_bytes = SPACE_BYTES;
	loop_call(&f->loop, note, f);
	wait_ballast(f);
	assert_int_equal(f->takes, 2);
	/* Never on this disk. */
	loop_call(&f->loop, note, f);
	wait_ballast(f);
	assert_int_equal(f->takes, 2);
	assert_int_equal(f->seen.bytes, 0);
	assert_int_equal(f->told, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_free_space_is_known),
		TEST(too_little_is_told_and_enough_again_too),
		TEST(while_it_is_full_every_look_is_told),
		TEST(one_that_is_watched_is_looked_at_whatever_is_free),
		TEST(the_ballast_is_given_before_anybody_is_told),
		TEST(the_ballast_is_given_to_the_log),
		TEST(it_is_full_until_there_is_room_for_the_ballast),
		TEST(it_stays_full_if_the_ballast_finds_no_room),
		TEST(a_ballast_that_cannot_be_made_is_no_harm),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
