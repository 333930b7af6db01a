/* Tests that pruning spares the trees that are held. */
#include "tests/lib/test.h"

#include "tests/lib/fixtures/history_fixture.h"

TEST(a_held_tree_outlasts_a_full_history_and_a_restart, FIXTURE)
{
	const uint64_t busy = fixture_create(f, ROOT, "busy", "");
	uint64_t before;
	char name[16];

	fill(f, busy, 50000, 'b');
	fill(f, fixture_create(f, ROOT, "removed", ""), 900000, 'r');
	before = remove_file(f, "removed");
	assert_int_equal(hold(f, before, 1), 0);
	reopen(f, (struct history_limits){100 * HOUR_MS, 64 * KIB, 0});
	for (int i = 0; i < 100; i++) {
		(void)snprintf(name, sizeof(name), "other%d", i);
		fill(f, fixture_create(f, ROOT, name, ""), 50000, 'o');
		(void)remove_file(f, name);
		fill(f, busy, 50000, 'x');
	}
	assert_true(prune(f).horizon > before);
	assert_in_range(size_of(f), 950000, 1200000);
	assert_int_equal(byte_at(f, before, "removed", 899999), 'r');
	assert_int_equal(byte_at(f, before, "busy", 49999), 'b');

	f->time_ns += 600 * SECOND_NS;
	(void)prune(f);
	assert_in_range(size_of(f), 0, 64 * KIB);
	assert_true(byte_at(f, before, "removed", 0) < 0);
}

TEST(a_hold_ends_only_for_its_owner, FIXTURE)
{
	uint64_t before;

	fill(f, fixture_create(f, ROOT, "a", ""), 900000, 'a');
	before = remove_file(f, "a");
	reopen(f, (struct history_limits){100 * HOUR_MS, 64 * KIB, 0});
	assert_int_equal(hold(f, before, 1), 0);
	assert_int_equal(hold(f, before, 2), 0);
	assert_int_equal(hold(f, 0, 2), 0);
	(void)prune(f);
	assert_int_equal(byte_at(f, before, "a", 0), 'a');
	assert_int_equal(hold(f, 0, 1), 0);
	(void)prune(f);
	assert_int_equal(byte_at(f, before, "a", 0), -EFBIG);
	assert_int_equal(hold(f, before, 1), 0);
	(void)prune(f);
	assert_int_equal(byte_at(f, before, "a", 0), -EFBIG);
}

TEST(holds_are_limited_and_do_not_stop_forget, FIXTURE)
{
	uint64_t before;

	fill(f, fixture_create(f, ROOT, "a", ""), 50000, 'a');
	before = remove_file(f, "a");
	for (uint64_t owner = 0; owner <= HISTORY_HOLDS_MAX; owner++) {
		assert_int_equal(hold(f, before, owner), 0);
	}
	assert_int_equal(hold(f, before + 1, 1), -EBUSY);
	assert_int_equal(forget(f, before + 1), 0);
	(void)prune(f);
	assert_int_equal(size_of(f), 0);
}
