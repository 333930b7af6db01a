/* fs/due: what becomes of folds when nobody writes, as time goes by. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "fs/file/due.h"
#include "tests/lib/fixtures/fold_fixture.h"

static const uint64_t year_ms = UINT64_C(365) * 24 * 3600 * 1000;

static void tick_at(struct fold_fixture *f, uint64_t ms)
{
	f->now_ms = 1000 + ms;
	folds_tick(f->fs);
}

/* (sleep 9999999; echo v) >k: k stays what it was. */
static void time_publishes_no_truncation(void **state)
{
	const pid_t openers[] = {getpid(), 0};
	struct fold_fixture *f = *state;

	for (unsigned i = 0; i < 2; i++) {
		struct handle *h = handle_open(f->fs, INO, openers[i]);

		handle_truncate(f->fs, h, SEEN, false);
		for (uint64_t ms = FOLD_RETRY_MS; ms < year_ms; ms *= 2) {
			tick_at(f, ms);
		}
		assert_int_equal(f->proposed_n, 0);
		fold_fixture_write(f, h, 0, O_WRONLY);
		assert_int_equal(fold_fixture_proposed(f)->flags &
					 COMMAND_REPLACE,
				 COMMAND_REPLACE);
		fold_fixture_answer(f, 0, INO);
		handle_close(f->fs, h);
		assert_int_equal(f->proposed_n, 0);
		f->now_ms = 1000;
	}
}

/* The name is there, with no bytes; the first ones still replace all. */
static void a_new_file_that_is_held_is_made_after_a_while(void **state)
{
	static const uint64_t made[] = {INO, OTHER_INO};
	struct fold_fixture *f = *state;

	for (unsigned i = 0; i < 2; i++) {
		struct handle *h = fold_fixture_create(f, true);

		tick_at(f, FOLD_HELD_MS - 1);
		assert_int_equal(f->proposed_n, 0);
		tick_at(f, FOLD_HELD_MS);
		assert_int_equal(fold_fixture_proposed(f)->type,
				 COMMAND_CREATE);
		assert_int_equal(fold_fixture_proposed(f)->flags,
				 COMMAND_EXCLUSIVE);
		fold_fixture_answer(f, made[i] == INO ? 0 : -EEXIST, made[i]);
		tick_at(f, year_ms);
		assert_int_equal(f->proposed_n, 0);
		fold_fixture_write(f, h, 0, O_WRONLY);
		assert_int_equal(fold_fixture_proposed(f)->ino, made[i]);
		assert_int_equal(fold_fixture_proposed(f)->flags &
					 COMMAND_REPLACE,
				 COMMAND_REPLACE);
		fold_fixture_answer(f, 0, made[i]);
		handle_close(f->fs, h);
		files_forget(f->fs, INO, 1);
		assert_int_equal(f->proposed_n, 0);
		f->now_ms = 1000;
	}
}

/* Nobody has written to it: what others wrote meanwhile stays. */
static void a_file_made_by_time_takes_nothing_away_at_the_end(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, true);

	tick_at(f, FOLD_HELD_MS);
	fold_fixture_answer(f, 0, INO);
	handle_close(f->fs, h);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_TRUNCATE);
	assert_int_equal(fold_fixture_proposed(f)->target, 0); /* No file's. */
	fold_fixture_answer(f, 0, INO);
}

static void a_write_meanwhile_is_the_value(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, true);

	tick_at(f, FOLD_RETRY_MS);
	tick_at(f, FOLD_HELD_MS - 1);
	fold_fixture_write(f, h, 0, O_WRONLY);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_CREATE);
	fold_fixture_answer(f, 0, INO);
	tick_at(f, FOLD_HELD_MS);
	assert_int_equal(f->proposed_n, 0);
	handle_close(f->fs, h);
	assert_int_equal(f->proposed_n, 0);
}

static void what_could_not_be_published_is_tried_again(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, false);

	tick_at(f, FOLD_HELD_MS);
	fold_fixture_lose(f, -EROFS);
	tick_at(f, FOLD_HELD_MS + FOLD_RETRY_MS - 1);
	assert_int_equal(f->proposed_n, 0);
	tick_at(f, FOLD_HELD_MS + FOLD_RETRY_MS);
	assert_int_equal(fold_fixture_proposed(f)->type, COMMAND_CREATE);
	fold_fixture_answer(f, 0, INO);
	handle_close(f->fs, h);
}

/* sleep 9999 >d/x; elsewhere `rmdir d`. */
static void what_is_refused_is_not_tried_again(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *made[] = {fold_fixture_create(f, true),
				 fold_fixture_create(f, false)};

	tick_at(f, FOLD_HELD_MS);
	fold_fixture_answer(f, -EISDIR, 0);
	tick_at(f, FOLD_HELD_MS + FOLD_FULL_MS);
	handle_close(f->fs, made[0]);
	handle_close(f->fs, made[1]);
	assert_int_equal(f->proposed_n, 0);
}

static void what_finds_no_room_waits_for_it(void **state)
{
	struct fold_fixture *f = *state;
	struct handle *h = fold_fixture_create(f, true);

	tick_at(f, FOLD_RETRY_MS);
	tick_at(f, FOLD_HELD_MS);
	fold_fixture_answer(f, -ENOSPC, 0);
	tick_at(f, FOLD_HELD_MS + FOLD_FULL_MS - 1);
	assert_int_equal(f->proposed_n, 0);
	tick_at(f, FOLD_HELD_MS + FOLD_FULL_MS);
	fold_fixture_answer(f, 0, INO);
	handle_close(f->fs, h);
	fold_fixture_answer(f, 0, INO); /* See above. */
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		FOLD_TEST(time_publishes_no_truncation),
		FOLD_TEST(a_new_file_that_is_held_is_made_after_a_while),
		FOLD_TEST(a_file_made_by_time_takes_nothing_away_at_the_end),
		FOLD_TEST(a_write_meanwhile_is_the_value),
		FOLD_TEST(what_could_not_be_published_is_tried_again),
		FOLD_TEST(what_is_refused_is_not_tried_again),
		FOLD_TEST(what_finds_no_room_waits_for_it),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
