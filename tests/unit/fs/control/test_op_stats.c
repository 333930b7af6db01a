/*
 * Tests how FUSE replies are matched and counted.
 */
#include <linux/fuse.h>

#include "fs/control/op_stats.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

static int set_up(void **state)
{
	*state = check_calloc(1, sizeof(struct op_stats));
	return 0;
}

static int tear_down(void **state)
{
	free(*state);
	return 0;
}

#define FIXTURE struct op_stats *stats, set_up, tear_down

TEST(replies_may_come_in_any_order, FIXTURE)
{
	op_stats_request(stats, 2, FUSE_SETLKW);
	for (uint64_t key = 4; key < 100004; key += 2) {
		op_stats_request(stats, key, FUSE_LOOKUP);
		op_stats_reply(stats, key, -ENOENT);
	}
	op_stats_reply(stats, 2, 0);
	assert_int_equal(stats->replies[FUSE_LOOKUP][ENOENT], 50000);
	assert_int_equal(stats->replies[FUSE_SETLKW][0], 1);
	assert_int_equal(histogram_read(&stats->durations[FUSE_LOOKUP]).count,
			 50000);
}

TEST(messages_without_a_partner_are_ignored, FIXTURE)
{
	op_stats_request(stats, 2, FUSE_FORGET);
	op_stats_request(stats, 4, FUSE_BATCH_FORGET);
	op_stats_request(stats, 5, FUSE_INTERRUPT);
	op_stats_request(stats, 6, UINT32_MAX);
	op_stats_request(stats, 8, OP_STATS_OTHER);
	for (unsigned i = 0; i < OP_STATS_SLOTS; i++) {
		assert_int_equal(stats->slots[i].key, 0);
	}
	for (unsigned error = 0; error < OP_STATS_ERRNOS; error++) {
		assert_int_equal(stats->replies[OP_STATS_OTHER][error], 0);
	}
}

TEST(a_full_table_loses_no_reply, FIXTURE)
{
	const uint64_t n = 2 * (uint64_t)OP_STATS_SLOTS;

	for (uint64_t i = 1; i <= n; i++) {
		op_stats_request(stats, 2 * i, FUSE_SETLKW);
	}
	for (uint64_t i = 1; i <= n; i++) {
		op_stats_reply(stats, 2 * i, -EINTR);
	}
	assert_in_range(stats->replies[FUSE_SETLKW][EINTR], OP_STATS_SLOTS - 99,
			OP_STATS_SLOTS);
	assert_int_equal(stats->replies[FUSE_SETLKW][EINTR] +
				 stats->replies[OP_STATS_OTHER][EINTR],
			 n);
}

TEST(an_unknown_error_counts_as_eio, FIXTURE)
{
	op_stats_reply(stats, 2, -OP_STATS_ERRNOS);
	op_stats_reply(stats, 4, 1);
	assert_int_equal(stats->replies[OP_STATS_OTHER][EIO], 2);
}
