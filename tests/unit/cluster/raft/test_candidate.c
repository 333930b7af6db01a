/*
 * Tests the rules of cluster/raft/candidate.h. Node 1 is the candidate, and the
 * test answers for the other four voters.
 */
#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/cluster_harness.h"
#include "tests/lib/test.h"

static struct harness_node *node;
static uint64_t term; /* In which node 1 asks for votes. */

static void receive(struct harness *h, uint64_t from, struct raft_message m)
{
	m.server_address = "";
	assert_int_equal(consensus_receive(node->c, from, h->epochs[1][from],
					   &m, NULL, h->now_ms),
			 0);
}

static void answer(struct harness *h, uint64_t from, bool pre_vote,
		   bool granted)
{
	receive(h, from,
		(struct raft_message){
			.type = RAFT_REQUEST_VOTE_RESULT,
			.request_vote_result = {.version = 2,
						.term = term,
						.vote_granted = granted,
						.pre_vote = pre_vote}});
}

/* Asks for a vote in the next term, and returns whether it is granted. */
static bool grants(struct harness *h, bool pre_vote)
{
	const unsigned sent = node->sent;

	receive(h, 2,
		(struct raft_message){.type = RAFT_REQUEST_VOTE,
				      .request_vote = {.term = term + 1,
						       .candidate_id = 2,
						       .last_log_index = 1,
						       .last_log_term = 1,
						       .pre_vote = pre_vote}});
	return node->sent > sent &&
	       node->last_sent.request_vote_result.vote_granted;
}

/* Fires the timer `late_ms` after its time, and counts the messages. */
static unsigned time_out(struct harness *h, uint64_t late_ms)
{
	const unsigned sent = node->sent;

	h->now_ms = node->armed_at_ms + late_ms;
	assert_int_equal(consensus_timeout(node->c, h->now_ms), 0);
	return node->sent - sent;
}

static bool stays_for(struct harness *h, unsigned timeouts)
{
	for (unsigned i = 0; i < timeouts; i++) {
		assert_int_not_equal(time_out(h, 0), 0);
	}
	assert_int_equal(node->term, term);
	return !node->last_sent.request_vote.pre_vote;
}

/* Nodes 2 and 3 grant the pre-vote, and the save takes long. */
static int set_up(void **state)
{
	struct harness *h = check_calloc(1, sizeof(*h));

	*state = h;
	harness_begin(h, 5, 0);
	node = &h->nodes[1];
	while (time_out(h, 0) == 0) {
	}
	term = node->last_sent.request_vote.term;
	answer(h, 2, true, true);
	answer(h, 3, true, true);
	assert_int_equal(time_out(h, 10000), 0);
	return 0;
}

static int tear_down(void **state)
{
	harness_fini(*state);
	free(*state);
	return 0;
}

#define FIXTURE struct harness *h, set_up, tear_down

TEST(a_vote_counts_however_late_it_is, FIXTURE)
{
	answer(h, 2, false, true);
	assert_true(stays_for(h, 100));
	answer(h, 5, false, true);
	assert_int_equal(harness_view(h, 1).role, CONSENSUS_LEADER);
}

TEST(only_voters_that_have_not_answered_are_asked_again, FIXTURE)
{
	unsigned sent;

	answer(h, 2, false, true);
	assert_int_equal(time_out(h, 0), 3);
	sent = node->sent;
	for (uint64_t id = 2; id <= 3; id++) {
		harness_link(h, 1, id, false);
		harness_link(h, 1, id, true);
	}
	assert_int_equal(node->sent, sent + 1);
	assert_int_equal(node->last_sent.server_id, 3);
}

TEST(a_refused_candidate_does_not_wait_for_silent_voters, FIXTURE)
{
	answer(h, 2, false, false);
	answer(h, 3, false, true);
	assert_true(grants(h, true));
	assert_false(stays_for(h, 1));
}

TEST(a_refused_candidate_waits_for_a_live_voter_but_not_for_ever, FIXTURE)
{
	answer(h, 2, false, false);
	answer(h, 4, false, true);
	assert_true(stays_for(h, 16));
	assert_false(stays_for(h, 1));
}

TEST(a_quick_majority_does_not_wait_for_a_voter_whose_disk_hangs, FIXTURE)
{
	answer(h, 2, false, false);
	answer(h, 3, false, false);
	assert_false(stays_for(h, 1));
	term++;
	answer(h, 2, true, true);
	answer(h, 3, true, true);
	assert_int_equal(time_out(h, 0), 0); /* This save is quick. */
	answer(h, 2, false, false);
	assert_true(stays_for(h, 1));
	answer(h, 4, false, true);
	assert_true(grants(h, true));
	assert_false(stays_for(h, 1));
}

TEST(a_slightly_slow_majority_waits_twice_as_long_as_its_save, FIXTURE)
{
	const uint64_t half_ms = node->c->config.election_timeout_ms / 2;

	answer(h, 2, false, false);
	answer(h, 3, false, false);
	assert_false(stays_for(h, 1));
	term++;
	answer(h, 2, true, true);
	answer(h, 3, true, true);
	h->now_ms += 2 * half_ms; /* The duration of this save. */
	assert_int_equal(consensus_timeout(node->c, h->now_ms), 0);
	answer(h, 2, false, false);
	answer(h, 4, false, true);
	assert_true(stays_for(h, 2));
	assert_false(stays_for(h, 1));
}

/* In 0.13.0, a candidate with an old log starts term after term. */
TEST(a_quickly_refused_vote_does_not_restart_the_timer, FIXTURE)
{
	uint64_t due_ms;

	assert_true(grants(h, false));
	assert_int_equal(time_out(h, 0), 0);
	due_ms = node->armed_at_ms;
	h->now_ms = due_ms - 10;
	receive(h, 3,
		(struct raft_message){
			.type = RAFT_REQUEST_VOTE,
			.request_vote = {.term = term + 2, .candidate_id = 3}});
	assert_int_equal(node->term, term + 2);
	assert_int_equal(time_out(h, 0), 0);
	assert_int_equal(node->armed_at_ms, due_ms);
}

TEST(a_waiting_candidate_ignores_pre_votes_but_not_for_ever, FIXTURE)
{
	assert_true(stays_for(h, 15));
	assert_false(grants(h, true));
	assert_true(stays_for(h, 1));
	assert_true(grants(h, true));
}

TEST(the_timer_of_a_voter_starts_after_its_save, FIXTURE)
{
	assert_true(grants(h, false));
	assert_int_equal(time_out(h, 10000), 0);
	assert_int_equal(time_out(h, 0), 4);
}

TEST(a_repeated_vote_is_not_saved_again, FIXTURE)
{
	assert_true(grants(h, false));
	assert_int_equal(node->voted_for, 2);
	node->vote_fails = true;
	assert_true(grants(h, false));
}
