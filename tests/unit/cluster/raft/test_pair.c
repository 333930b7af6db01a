/*
 * Tests the rules of the pair commit that concern the log.
 * tests/sim/test_pair.c tests it with whole nodes.
 */
#include "store/base/check.h"
#include "tests/lib/fixtures/cluster_harness.h"
#include "tests/lib/test.h"

static int set_up(void **state)
{
	struct harness *h = check_calloc(1, sizeof(*h));

	harness_begin(h, 3, 0);
	*state = h;
	return 0;
}

static int tear_down(void **state)
{
	harness_fini(*state);
	free(*state);
	return 0;
}

#define FIXTURE struct harness *h, set_up, tear_down

/* ---- The follower, node 2 ----------------------------------------------- */

/* The leader of `term` sends entries 2 and 3, which are of term 2. */
static void receive_entries(struct harness *h, uint64_t term)
{
	struct entry *entries[] = {harness_command(2, 2),
				   harness_command(3, 2)};
	const struct raft_append_entries m = {
		.term = term,
		.prev_log_index = 1,
		.prev_log_term = 1,
		.leader_commit = 1,
		.n_entries = 2,
	};

	harness_send_append(h, 1, 2, m, entries);
}

static void announce(struct harness *h, uint64_t term, uint64_t index)
{
	assert_int_equal(
		consensus_pair_accept(h->nodes[2].c, term, index, h->now_ms),
		0);
}

static void expect_commit(struct harness *h, uint64_t index)
{
	assert_int_equal(harness_view(h, 2).commit, index);
	assert_int_equal(h->nodes[2].committed, index);
}

TEST(only_announced_and_stored_entries_commit, FIXTURE)
{
	receive_entries(h, 2);
	announce(h, 2, 2);
	expect_commit(h, 1);
	harness_persist(h, 2);
	expect_commit(h, 2);
	announce(h, 2, UINT64_MAX);
	expect_commit(h, 3);
}

TEST(the_commit_index_never_falls, FIXTURE)
{
	receive_entries(h, 2);
	harness_persist(h, 2);
	announce(h, 2, 3);
	announce(h, 2, 2);
	receive_entries(h, 2);
	expect_commit(h, 3);
}

/* The leader of term 3 may have other entries there. */
TEST(entries_of_an_earlier_term_do_not_commit, FIXTURE)
{
	receive_entries(h, 3);
	harness_persist(h, 2);
	announce(h, 3, 4);
	expect_commit(h, 1);
}

TEST(a_replaced_entry_does_not_count_as_stored, FIXTURE)
{
	struct entry *entry = harness_command(2, 3);
	const struct raft_append_entries m = {
		.term = 3,
		.prev_log_index = 1,
		.prev_log_term = 1,
		.n_entries = 1,
	};

	receive_entries(h, 2);
	harness_persist(h, 2);
	harness_send_append(h, 3, 2, m, &entry);
	announce(h, 3, 2);
	expect_commit(h, 1);
	harness_persist(h, 2);
	expect_commit(h, 2);
}

/* In term 3, this node may have elected a leader that lacks the entries. */
TEST(an_announcement_ends_with_its_term, FIXTURE)
{
	announce(h, 2, 3);
	receive_entries(h, 4);
	harness_persist(h, 2);
	expect_commit(h, 1);
}

TEST(a_candidate_commits_nothing, FIXTURE)
{
	receive_entries(h, 2);
	harness_persist(h, 2);
	harness_crash(h, 1);
	harness_crash(h, 3);
	harness_run(h, 1000, 0, NULL);
	assert_int_equal(harness_view(h, 2).role, CONSENSUS_CANDIDATE);
	announce(h, 2, 3);
	expect_commit(h, 1);
}

/* The node may have applied them before a restart. */
TEST(a_withdrawal_reports_all_stored_entries, FIXTURE)
{
	receive_entries(h, 2);
	announce(h, 2, 3);
	assert_int_equal(consensus_pair_forget(h->nodes[2].c), 1);
	harness_persist(h, 2);
	expect_commit(h, 1);
	assert_int_equal(consensus_pair_forget(h->nodes[2].c), 3);
}

/* ---- The leader --------------------------------------------------------- */

static uint64_t pair_index(struct harness *h, uint64_t leader)
{
	return consensus_pair_index(h->nodes[leader].c, leader % 3 + 1);
}

static uint64_t elect(struct harness *h)
{
	const uint64_t leader = harness_elect(h);

	harness_run(h, 20, 0, NULL);
	return leader;
}

TEST(the_leader_announces_a_log_that_it_has_stored, FIXTURE)
{
	const uint64_t leader = elect(h);

	assert_int_equal(pair_index(h, leader), 0);
	for (uint8_t i = 0; i < 2; i++) {
		assert_int_equal(harness_propose(h, leader, i), 0);
		assert_int_equal(pair_index(h, leader), 0);
		harness_persist(h, leader);
		assert_int_equal(pair_index(h, leader),
				 harness_view(h, leader).last);
	}
}

TEST(nothing_is_announced_during_a_change, FIXTURE)
{
	const uint64_t leader = elect(h);

	assert_int_equal(consensus_add(h->nodes[leader].c, 4, "a4", h->now_ms),
			 0);
	harness_persist(h, leader);
	assert_int_equal(pair_index(h, leader), 0);
}

TEST(a_new_leader_announces_nothing, FIXTURE)
{
	uint64_t leader;

	for (uint64_t id = 1; id <= 3; id++) {
		h->nodes[id].slow_disk = true;
	}
	harness_run(h, 1000, 0, NULL);
	leader = harness_view(h, 1).leader;
	assert_int_not_equal(leader, 0);
	harness_persist(h, leader);
	assert_int_equal(pair_index(h, leader), 0);
}
