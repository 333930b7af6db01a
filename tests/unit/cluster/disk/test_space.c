/*
 * Tests the free-space monitor on a real loop and the file system of the
 * temporary directory. The ballast is faked and counts its calls.
 */
#include <poll.h>
#include <stdatomic.h>

#include "cluster/disk/space.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "tests/lib/fixtures/tempdir.h"
#include "tests/lib/test.h"

enum { DEADLINE_MS = 60000 };

struct fixture {
	char dir[TEMPDIR_MAX];
	struct loop loop;
	struct space space;
	uint64_t reserve_bytes;
	size_t written_bytes;
	bool log_full;
	_Atomic int reported; /* 0: nothing yet, 1: full, 2: not full. */
	atomic_uint reports;
	struct ballast ballast;
	int reserve_rv;
	int release_rv;
	atomic_uint releases;
	atomic_uint reservations;
	struct ballast seen;
	bool busy;
};

static struct fixture *fixture;

/* Linker --wrap replacements. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_ballast_release(const struct ballast *ballast);
int __wrap_ballast_reserve(const struct ballast *ballast);

int __wrap_ballast_release(const struct ballast *ballast)
{
	assert_ptr_equal(ballast, &fixture->ballast);
	fixture->releases++;
	return fixture->release_rv;
}

int __wrap_ballast_reserve(const struct ballast *ballast)
{
	assert_ptr_equal(ballast, &fixture->ballast);
	fixture->reservations++;
	return fixture->reserve_rv;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void idle_cb(void *)
{
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	fixture = f;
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

#define FIXTURE struct fixture *f, set_up, tear_down

static void on_checked(void *ctx)
{
	struct fixture *f = ctx;

	assert_on_loop();
	/* A full disk is reported only after the release, or its failure. */
	assert_false(f->space.full && f->ballast.state == BALLAST_RESERVED &&
		     f->release_rv == 0);
	f->reported = f->space.full ? 1 : 2;
	f->reports++;
}

static void begin(void *arg)
{
	struct fixture *f = arg;
	const struct space_config config = {
		.loop = &f->loop,
		.path = f->dir,
		.reserve_bytes = f->reserve_bytes,
		.ballast = &f->ballast,
		.checked_cb = on_checked,
		.ctx = f,
	};

	assert_on_loop();
	space_init(&f->space, &config);
}

static void add_written(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	space_add_written(&f->space, f->written_bytes);
}

static void lower_reserve(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	f->space.config.reserve_bytes = 0;
}

static void set_log_full(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	space_set_log_full(&f->space, f->log_full);
}

static void wait_reported(struct fixture *f, int what)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (f->reported != what && clock_ms() < deadline_ms) {
		(void)poll(NULL, 0, 1);
	}
	assert_int_equal(f->reported, what);
}

TEST(the_free_space_is_known, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	loop_call(&f->loop, begin, f);
	while (atomic_load(&f->space.free_bytes) == 0 &&
	       clock_ms() < deadline_ms) {
		(void)poll(NULL, 0, 1);
	}
	assert_true(atomic_load(&f->space.free_bytes) > 0);
	assert_int_equal(f->reported, 0);     /* Nothing is wrong. */
	f->written_bytes = SPACE_CHECK_BYTES; /* Triggers a check at once. */
	loop_call(&f->loop, add_written, f);
}

TEST(low_space_and_recovery_are_reported, FIXTURE)
{
	f->reserve_bytes = UINT64_MAX;
	loop_call(&f->loop, begin, f);
	wait_reported(f, 1);
	/* Checks repeat by themselves while the disk is full. */
	loop_call(&f->loop, lower_reserve, f);
	wait_reported(f, 2);
}

static void lower_ballast(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	f->ballast.bytes = 1;
}

static void wait_reports(struct fixture *f, unsigned n)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (f->reports < n && clock_ms() < deadline_ms) {
		(void)poll(NULL, 0, 1);
	}
	assert_true(f->reports >= n);
}

TEST(every_check_of_a_full_disk_is_reported, FIXTURE)
{
	f->reserve_bytes = UINT64_MAX;
	loop_call(&f->loop, begin, f);
	wait_reports(f, 3);
	assert_int_equal(f->reported, 1);
}

TEST(checks_repeat_while_the_log_is_full, FIXTURE)
{
	loop_call(&f->loop, begin, f);
	f->log_full = true;
	loop_call(&f->loop, set_log_full, f);
	wait_reports(f, 2);
	assert_int_equal(f->reported, 2);
	f->log_full = false;
	loop_call(&f->loop, set_log_full, f);
}

static void copy_ballast(void *arg)
{
	struct fixture *f = arg;

	assert_on_loop();
	f->seen = f->ballast;
	f->busy = f->space.job.running;
}

/* Waits until no work is in flight, and copies the ballast to f->seen. */
static void wait_ballast(struct fixture *f)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	do {
		(void)poll(NULL, 0, 1);
		loop_call(&f->loop, copy_ballast, f);
	} while (f->busy && clock_ms() < deadline_ms);
	assert_false(f->busy);
}

TEST(the_ballast_is_released_before_reporting, FIXTURE)
{
	f->reserve_bytes = UINT64_MAX;
	f->ballast.bytes = 1;
	f->ballast.state = BALLAST_RESERVED;
	loop_call(&f->loop, begin, f);
	wait_reports(f, 2);
	assert_int_equal(f->reported, 1);
	assert_int_equal(f->releases, 1);
	assert_int_equal(f->reservations, 0);
}

/* A full log releases the ballast, however much space is reported free. */
TEST(a_full_log_releases_the_ballast, FIXTURE)
{
	f->ballast.bytes = 1;
	f->ballast.state = BALLAST_RESERVED;
	loop_call(&f->loop, begin, f);
	f->log_full = true;
	loop_call(&f->loop, set_log_full, f);
	wait_reports(f, 1);
	assert_int_equal(f->reported, 2); /* The disk itself is not full. */
	wait_reports(f, 2);
	assert_int_equal(f->releases, 1);
	assert_int_equal(f->reservations, 0);
	f->log_full = false;
	loop_call(&f->loop, set_log_full, f);
}

/* After a release, space for the reserve alone is not enough. */
TEST(the_disk_is_full_until_the_ballast_fits, FIXTURE)
{
	f->ballast.bytes = UINT64_MAX / 2;
	f->ballast.state = BALLAST_RELEASED;
	loop_call(&f->loop, begin, f);
	wait_reports(f, 2);
	assert_int_equal(f->reported, 1);
	assert_int_equal(f->reservations, 0);
	loop_call(&f->loop, lower_ballast, f);
	wait_reported(f, 2);
	assert_int_equal(f->reservations, 1);
	wait_ballast(f);
	assert_int_equal(f->seen.state, BALLAST_RESERVED);
}

/* Another process takes the space between the check and the allocation. */
TEST(the_disk_stays_full_if_reserving_fails, FIXTURE)
{
	f->ballast.bytes = 1;
	f->ballast.state = BALLAST_RELEASED;
	f->reserve_rv = -ENOSPC;
	loop_call(&f->loop, begin, f);
	wait_reports(f, 1);
	assert_int_equal(f->reported, 1);
	wait_reports(f, 2); /* The next check retries. */
	assert_true(f->reservations >= 2);
}

TEST(a_ballast_that_cannot_be_created_is_harmless, FIXTURE)
{
	f->ballast.bytes = 1;
	f->reserve_rv = -ENOSPC;
	loop_call(&f->loop, begin, f);
	wait_ballast(f);
	assert_int_equal(f->seen.state, BALLAST_NONE);
	f->reserve_rv = -EOPNOTSUPP;
	f->written_bytes = SPACE_CHECK_BYTES;
	loop_call(&f->loop, add_written, f);
	wait_ballast(f);
	assert_int_equal(f->reservations, 2);
	/* After EOPNOTSUPP there is no further attempt. */
	loop_call(&f->loop, add_written, f);
	wait_ballast(f);
	assert_int_equal(f->reservations, 2);
	assert_int_equal(f->seen.bytes, 0);
	assert_int_equal(f->reported, 0);
}

/* Returns after the next check, and any change of the ballast that it starts.
 */
static void check_again(struct fixture *f)
{
	f->written_bytes = SPACE_CHECK_BYTES;
	loop_call(&f->loop, add_written, f);
	wait_ballast(f);
}

/* Leaves all checks but the first to check_again(). */
static void begin_without_timer(void *arg)
{
	struct fixture *f = arg;

	begin(f);
	assert_int_equal(uv_timer_stop(&f->space.timer), 0);
}

TEST(each_check_retries_a_reservation_that_lacked_descriptors, FIXTURE)
{
	f->ballast.bytes = 1;
	f->ballast.state = BALLAST_RELEASED;
	f->reserve_rv = -EMFILE;
	loop_call(&f->loop, begin_without_timer, f);
	wait_ballast(f);
	assert_int_equal(f->reservations, 1);
	assert_int_equal(f->reported, 2); /* The disk is not full. */
	f->reserve_rv = 0;
	check_again(f);
	assert_int_equal(f->seen.state, BALLAST_RESERVED);
}

TEST(each_check_retries_a_release_that_lacked_descriptors, FIXTURE)
{
	f->reserve_bytes = UINT64_MAX;
	f->ballast.bytes = 1;
	f->ballast.state = BALLAST_RESERVED;
	f->release_rv = -EMFILE;
	loop_call(&f->loop, begin_without_timer, f);
	wait_ballast(f);
	assert_int_equal(f->releases, 1);
	assert_int_equal(f->reported, 1);
	f->release_rv = 0;
	check_again(f);
	assert_int_equal(f->seen.state, BALLAST_RELEASED);
}
