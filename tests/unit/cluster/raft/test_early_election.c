/*
 * Tests the early election with fake disks, network and clock.
 * tests/sim/test_failover.c tests it with whole nodes.
 */
#include "store/base/check.h"
#include "tests/lib/fixtures/cluster_harness.h"
#include "tests/lib/test.h"

/* These follow from the harness's election timeout. */
enum { TIMEOUT_MS = 300, TURN_MS = 30 };

struct fixture {
	struct harness h;
	uint64_t leader;
	uint64_t term;
	uint64_t first; /* The followers, in the order of their turns. */
	uint64_t second;
};

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	harness_begin(&f->h, 3, 0);
	f->leader = harness_elect(&f->h);
	harness_run(&f->h, 20, 0, NULL);
	f->term = harness_view(&f->h, f->leader).term;
	f->first = f->leader == 1 ? 2 : 1;
	f->second = f->leader == 3 ? 2 : 3;
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	harness_fini(&f->h);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static void run(struct fixture *f, uint64_t ms)
{
	harness_run(&f->h, ms, 0, NULL);
}

static void report_gone(struct fixture *f, uint64_t id, uint64_t peer)
{
	harness_link(&f->h, id, peer, false);
	assert_int_equal(
		consensus_peer_gone(f->h.nodes[id].c, peer, f->h.now_ms), 0);
}

static void kill_leader(struct fixture *f)
{
	harness_crash(&f->h, f->leader);
	report_gone(f, f->first, f->leader);
	report_gone(f, f->second, f->leader);
}

static void expect_leader(struct fixture *f, uint64_t id, uint64_t term)
{
	assert_int_equal(harness_leader(&f->h), id);
	assert_int_equal(harness_view(&f->h, f->first).term, term);
	assert_int_equal(harness_view(&f->h, f->second).term, term);
}

/* Only `id` gets an entry. */
static void give_longer_log(struct fixture *f, uint64_t id)
{
	harness_link(&f->h, f->leader, f->first + f->second - id, false);
	assert_int_equal(harness_propose(&f->h, f->leader, 7), 0);
	run(f, 5);
}

TEST(the_first_voter_wins_its_turn, FIXTURE)
{
	kill_leader(f);
	run(f, TURN_MS);
	expect_leader(f, f->first, f->term + 1);
}

TEST(an_older_log_loses_its_turn, FIXTURE)
{
	give_longer_log(f, f->second);
	kill_leader(f);
	run(f, TURN_MS + TURN_MS);
	expect_leader(f, f->second, f->term + 1);
}

TEST(a_turn_comes_again_for_late_evidence, FIXTURE)
{
	give_longer_log(f, f->first);
	harness_crash(&f->h, f->leader);
	report_gone(f, f->first, f->leader);
	run(f, TURN_MS);
	expect_leader(f, 0, f->term);
	report_gone(f, f->second, f->leader);
	run(f, TURN_MS + TURN_MS);
	expect_leader(f, f->first, f->term + 1);
}

TEST(simultaneous_turns_do_not_split_the_vote, FIXTURE)
{
	harness_crash(&f->h, f->leader);
	report_gone(f, f->second, f->leader);
	run(f, TURN_MS);
	report_gone(f, f->first, f->leader);
	run(f, TURN_MS);
	expect_leader(f, f->first, f->term + 1);
}

/* The second voter never gets the evidence, as in an older release. */
TEST(the_turns_outlast_the_timeout_of_another_voter, FIXTURE)
{
	give_longer_log(f, f->first);
	harness_crash(&f->h, f->leader);
	report_gone(f, f->first, f->leader);
	while (harness_view(&f->h, f->second).leader == f->leader) {
		run(f, 1);
	}
	run(f, TURN_MS + TURN_MS + 10);
	expect_leader(f, f->first, f->term + 1);
}

TEST(one_voter_cannot_depose_the_leader, FIXTURE)
{
	report_gone(f, f->first, f->leader);
	run(f, TIMEOUT_MS);
	assert_int_equal(harness_view(&f->h, f->first).role,
			 CONSENSUS_CANDIDATE);
	assert_int_equal(harness_view(&f->h, f->second).leader, f->leader);
	harness_link(&f->h, f->first, f->leader, true);
	run(f, TURN_MS + TURN_MS);
	for (unsigned ms = 0; ms < TIMEOUT_MS; ms++) {
		assert_int_equal(harness_view(&f->h, f->first).leader,
				 f->leader);
		run(f, 1);
	}
	expect_leader(f, f->leader, f->term);
}

TEST(the_end_of_a_follower_is_ignored, FIXTURE)
{
	report_gone(f, f->first, f->second);
	report_gone(f, f->leader, f->second);
	assert_int_equal(harness_view(&f->h, f->first).leader, f->leader);
	expect_leader(f, f->leader, f->term);
}

TEST(the_turns_end_without_a_quorum, FIXTURE)
{
	unsigned sent;

	kill_leader(f);
	harness_crash(&f->h, f->second);
	run(f, 1000);
	sent = f->h.nodes[f->first].sent;
	run(f, TIMEOUT_MS);
	assert_in_range(f->h.nodes[f->first].sent - sent, 0, 1);
	assert_int_equal(harness_view(&f->h, f->first).term, f->term);
}
