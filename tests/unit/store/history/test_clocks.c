/* Tests the retention and the search by time under wrong clocks. */
#include "tests/lib/test.h"

#include <sys/param.h>

#include "tests/lib/fixtures/history_fixture.h"

/* Runs the node until the leader's time has advanced by `ns`. */
static struct history_status run_for(struct store_fixture *f, int64_t ns,
				     int64_t error_ns)
{
	const int64_t step_ns = MIN(ns, HOUR_NS / 6);
	struct history_status status = {0};

	for (; ns > 0; ns -= step_ns) {
		f->time_ns += step_ns;
		status = prune_at(
			f, (struct history_now){f->time_ns + error_ns,
						(uint64_t)f->time_ns / 1000000,
						true});
	}
	return status;
}

static void overwrite_with_error(struct store_fixture *f, uint64_t ino,
				 const char *text, int64_t error_ns)
{
	f->time_ns += error_ns;
	overwrite(f, ino, text);
	f->time_ns -= error_ns;
}

TEST(a_clock_that_is_ahead_for_less_than_an_hour_drops_nothing, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	overwrite(f, ino, "1");
	for (int i = 0; i < 8; i++) {
		if (i % 2 == 0) {
			reopen(f, f->config.history);
		}
		(void)run_for(f, HOUR_NS * 5 / 6, 30 * DAY_NS);
		(void)run_for(f, HOUR_NS / 3, 0);
	}
	assert_int_equal(byte_at(f, first, "a", 0), '0');
}

TEST(a_leader_whose_clock_is_behind_drops_nothing, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	/* All that is older has expired, so no earlier event protects it. */
	f->time_ns += 40 * DAY_NS;
	assert_int_equal(run_for(f, 2 * HOUR_NS, 0).horizon, first);
	overwrite_with_error(f, ino, "1", -30 * DAY_NS);
	reopen(f, f->config.history);
	assert_int_equal(run_for(f, 99 * HOUR_NS, 0).horizon, first);
	assert_int_equal(run_for(f, 4 * HOUR_NS, 0).horizon, first + 1);
}

TEST(time_that_a_node_was_down_counts_despite_restarts, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	overwrite(f, ino, "1");
	(void)prune(f);
	f->time_ns += 102 * HOUR_NS;
	for (int i = 0; i < 8; i++) {
		reopen(f, f->config.history);
		(void)run_for(f, HOUR_NS / 2, 0);
	}
	assert_int_equal(byte_at(f, first, "a", 0), -ENODATA);
}

TEST(time_that_a_node_was_down_counts_after_hours_of_running, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	overwrite(f, ino, "1");
	(void)run_for(f, 2 * HOUR_NS, 0);
	reopen(f, f->config.history);
	f->time_ns += 102 * HOUR_NS;
	(void)run_for(f, 3 * HOUR_NS, 0);
	assert_int_equal(byte_at(f, first, "a", 0), -ENODATA);
}

TEST(the_retention_ends_although_the_nodes_clock_stays_behind, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);

	f->time_ns += 40 * DAY_NS;
	overwrite(f, ino, "1");
	(void)run_for(f, 99 * HOUR_NS, -30 * DAY_NS);
	assert_int_equal(byte_at(f, first, "a", 0), '0');
	(void)run_for(f, 4 * HOUR_NS, -30 * DAY_NS);
	assert_int_equal(byte_at(f, first, "a", 0), -ENODATA);
}

TEST(a_node_that_catches_up_goes_by_the_leaders_times, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const uint64_t first = store_revision(f->store);
	const int64_t late_ns = f->time_ns + 102 * HOUR_NS;

	(void)run_for(f, HOUR_NS, 0);
	(void)prune_at(f, (struct history_now){
				  late_ns, (uint64_t)late_ns / 1000000, false});
	overwrite(f, ino, "1");
	f->time_ns = late_ns;
	assert_int_equal(run_for(f, HOUR_NS, 0).horizon, first + 1);
}

TEST(a_time_that_fits_two_trees_finds_both, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const int64_t first = (int64_t)store_revision(f->store);
	int64_t changed_ns;

	(void)run_for(f, 3 * HOUR_NS, 0);
	changed_ns = f->time_ns;
	overwrite_with_error(f, ino, "1", -HOUR_NS);
	(void)run_for(f, HOUR_NS, 0);
	overwrite(f, ino, "2");
	assert_int_equal(revision_at(f, changed_ns - 2 * HOUR_NS), first);
	assert_int_equal(revision_at(f, changed_ns - HOUR_NS / 2), -ENOTUNIQ);
	assert_int_equal(revision_at(f, changed_ns + HOUR_NS / 2), first + 1);
	assert_int_equal(revision_at(f, f->time_ns), first + 2);
	/* The later tree must not pass for the only one that fits. */
	assert_int_equal(forget(f, (uint64_t)first + 1), 0);
	assert_int_equal(revision_at(f, changed_ns - HOUR_NS / 2), -ENODATA);
}

TEST(a_time_in_the_future_does_not_spoil_later_ones, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	const int64_t first = (int64_t)store_revision(f->store);
	const int64_t first_ns = f->time_ns;

	overwrite_with_error(f, ino, "1", clock_realtime_ns() + DAY_NS);
	overwrite(f, ino, "2");
	overwrite(f, ino, "3");
	assert_int_equal(revision_at(f, first_ns), -ENOTUNIQ);
	assert_int_equal(revision_at(f, f->time_ns - 1), first + 2);
	assert_int_equal(revision_at(f, f->time_ns), first + 3);
}

TEST(a_horizon_in_the_future_gives_no_tree_a_wrong_time, FIXTURE)
{
	const uint64_t ino = fixture_create(f, ROOT, "a", "0");
	struct history_hour *hours;
	struct history *history;
	uint32_t n;

	overwrite_with_error(f, ino, "1", clock_realtime_ns() + DAY_NS);
	assert_int_equal(forget(f, store_revision(f->store)), 0);
	overwrite(f, ino, "2");
	assert_int_equal(revision_at(f, f->time_ns - 1), -ENODATA);
	assert_int_equal(revision_at(f, f->time_ns), store_revision(f->store));
	assert_int_equal(history_open(&history, f->store), 0);
	assert_int_equal(history_list_hours(history, &hours, &n), 0);
	history_close(history);
	assert_int_equal(n, 1);
	assert_int_equal(hours[0].revision, store_revision(f->store));
	free(hours);
}
