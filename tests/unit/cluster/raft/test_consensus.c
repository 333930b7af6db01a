/*
 * Tests the consensus object (consensus.c, start.c and receive.c) with fake
 * disks, network and clock. test_guards.c covers the libraft guards.
 */
#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/cluster_harness.h"
#include "tests/lib/test.h"

static int set_up(void **state)
{
	*state = check_calloc(1, sizeof(struct harness));
	return 0;
}

static int tear_down(void **state)
{
	harness_fini(*state);
	free(*state);
	return 0;
}

#define FIXTURE struct harness *h, set_up, tear_down

/* ---- Replication, membership and leadership ----------------------------- */

TEST(a_sole_voter_leads_at_once_in_a_new_term, FIXTURE)
{
	struct consensus_view view;

	harness_begin(h, 1, 0);
	view = harness_view(h, 1);
	assert_int_equal(view.role, CONSENSUS_LEADER);
	assert_true(view.alone);
	assert_int_equal(h->nodes[1].term, 2);
	assert_int_equal(h->nodes[1].voted_for, 1);
	assert_int_equal(harness_elect(h), 1);
	harness_crash(h, 1);
	assert_int_equal(harness_start(h, 1), 0);
	assert_int_equal(h->nodes[1].term, 3);
	assert_int_equal(harness_elect(h), 1);
}

TEST(a_majority_commits_an_entry, FIXTURE)
{
	uint64_t leader;
	uint64_t before;
	unsigned id;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	before = harness_view(h, leader).commit;
	h->nodes[leader % 3 + 1].slow_disk = true; /* A minority. */
	assert_int_equal(harness_propose(h, leader, 7), 0);
	harness_run(h, 20, 0, NULL);
	assert_int_equal(harness_view(h, leader).commit, before + 1);
	assert_int_equal(h->nodes[leader % 3 + 1].committed, before);
	h->nodes[leader % 3 + 1].slow_disk = false;
	harness_run(h, 20, 0, NULL);
	for (id = 1; id <= 3; id++) {
		assert_int_equal(h->nodes[id].committed, before + 1);
	}
}

TEST(nothing_is_committed_without_a_majority, FIXTURE)
{
	uint64_t leader;
	uint64_t before;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	before = harness_view(h, leader).commit;
	harness_crash(h, leader % 3 + 1);
	harness_crash(h, (leader + 1) % 3 + 1);
	assert_int_equal(harness_propose(h, leader, 7), 0);
	harness_run(h, 2000, 0, NULL);
	assert_int_equal(harness_view(h, leader).commit, before);
	/* The leader has stepped down for lack of a quorum. */
	assert_int_not_equal(harness_view(h, leader).role, CONSENSUS_LEADER);
	assert_int_equal(harness_propose(h, leader, 8), -EAGAIN);
}

/* The commit index does not wait for the next heartbeat. */
TEST(an_idle_follower_gets_entries_at_once, FIXTURE)
{
	uint64_t follower;
	uint64_t leader;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	follower = leader % 3 + 1;
	/* Try each time between two heartbeats. */
	for (uint64_t ms = 200; ms < 250; ms += 10) {
		harness_run(h, 20, 0, NULL);
		harness_link(h, leader, follower, false);
		harness_run(h, 200, 0, NULL);
		harness_link(h, leader, follower, true);
		harness_run(h, ms, 0, NULL);
		assert_int_equal(harness_propose(h, leader, 7), 0);
		harness_run(h, 3, 0, NULL);
		assert_int_equal(harness_view(h, follower).last,
				 harness_view(h, leader).last);
	}
}

TEST(followers_learn_of_a_commit_at_once, FIXTURE)
{
	uint64_t leader;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	harness_run(h, 10, 0, NULL);
	assert_int_equal(harness_propose(h, leader, 7), 0);
	harness_run(h, 6, 0, NULL);
	assert_int_equal(h->nodes[leader % 3 + 1].committed,
			 h->nodes[leader].committed);
}

/* Disconnects one follower of a cluster of three, and returns its id. */
static uint64_t isolate_follower(struct harness *h, uint64_t leader)
{
	uint64_t away = leader % 3 + 1;

	harness_link(h, leader, away, false);
	harness_link(h, away % 3 + 1, away, false);
	return away;
}

TEST(a_reconnected_follower_catches_up_from_the_log, FIXTURE)
{
	uint64_t leader;
	uint64_t away;
	int i;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	away = isolate_follower(h, leader);
	for (i = 0; i < 300; i++) {
		assert_int_equal(harness_propose(h, leader, (uint8_t)i), 0);
		harness_run(h, 1, 0, NULL);
	}
	/* Empty the cache, so that the entries must be fetched from the log. */
	entry_cache_trim(&h->nodes[leader].c->cache, h->nodes[leader].committed,
			 0);
	harness_link(h, leader, away, true);
	harness_run(h, 1000, 0, NULL);
	assert_int_equal(h->nodes[away].committed,
			 h->nodes[harness_elect(h)].committed);
	assert_true(h->nodes[away].committed > 300);
}

/* The follower's log ends just before the entries that the leader retains. */
TEST(a_follower_at_the_compaction_point_needs_no_snapshot, FIXTURE)
{
	struct harness_node *node;
	uint64_t compact_to;
	uint64_t away;
	uint64_t has;
	int i;

	harness_begin(h, 3, 0);
	node = &h->nodes[harness_elect(h)];
	harness_run(h, 100, 0, NULL);
	away = isolate_follower(h, node->id);
	has = harness_view(h, away).last;
	for (i = 0; i < 300; i++) {
		assert_int_equal(harness_propose(h, node->id, (uint8_t)i), 0);
		harness_run(h, 1, 0, NULL);
	}
	assert_int_equal(consensus_compact(node->c, node->committed,
					   (unsigned)(node->committed - has),
					   &compact_to, h->now_ms),
			 0);
	node->log_first = compact_to + 1;
	harness_link(h, node->id, away, true);
	harness_run(h, 1000, 0, NULL);
	assert_int_equal(node->snapshot_requests, 0);
	assert_true(h->nodes[away].committed > 300);
}

/* The first transfer may have failed, and the log has grown since. */
TEST(a_missing_snapshot_is_requested_again, FIXTURE)
{
	struct harness_node *node;
	unsigned asked;
	uint64_t compact_to;
	uint64_t away;
	int i;

	harness_begin(h, 3, 0);
	node = &h->nodes[harness_elect(h)];
	away = isolate_follower(h, node->id);
	for (i = 0; i < 20; i++) {
		assert_int_equal(harness_propose(h, node->id, (uint8_t)i), 0);
		harness_run(h, 10, 0, NULL);
		if (i % 10 != 9) {
			continue;
		}
		assert_int_equal(consensus_compact(node->c, node->committed, 1,
						   &compact_to, h->now_ms),
				 0);
		node->log_first = compact_to + 1;
		asked = node->snapshot_requests;
		harness_link(h, node->id, away, true);
		harness_run(h, 2000, 0, NULL);
		assert_true(node->snapshot_requests > asked);
	}
}

/* Asks node 1 for its vote in term 9. `last` is the index and its term. */
static int request_vote(struct harness *h, uint64_t candidate, uint64_t last)
{
	const struct raft_message m = {
		.type = RAFT_REQUEST_VOTE,
		.server_address = "peer",
		.request_vote = {.version = 2,
				 .term = 9,
				 .candidate_id = candidate,
				 .last_log_index = last,
				 .last_log_term = last},
	};

	return consensus_receive(h->nodes[1].c, candidate,
				 h->epochs[candidate][1], &m, NULL, h->now_ms);
}

TEST(a_vote_in_a_known_term_survives_a_restart, FIXTURE)
{
	const struct harness_node *node = &h->nodes[1];

	harness_begin(h, 3, 0);
	/* A candidate with an empty log gets no vote, but brings the term. */
	assert_int_equal(request_vote(h, 2, 0), 0);
	assert_int_equal(node->term, 9);
	assert_int_equal(node->voted_for, 0);
	assert_int_equal(request_vote(h, 3, 1), 0);
	assert_true(node->last_sent.request_vote_result.vote_granted);
	assert_int_equal(node->voted_for, 3);

	harness_crash(h, 1);
	assert_int_equal(harness_start(h, 1), 0);
	assert_int_equal(request_vote(h, 2, 1), 0);
	assert_false(node->last_sent.request_vote_result.vote_granted);
}

TEST(failing_to_save_a_vote_is_fatal, FIXTURE)
{
	unsigned sent;

	harness_begin(h, 3, 0);
	h->nodes[1].vote_fails = true;
	sent = h->nodes[1].sent;
	h->now_ms = h->nodes[1].armed_at_ms;
	/* A real vote must be saved; a pre-vote would not be. */
	assert_int_equal(request_vote(h, 2, 9), -EIO);
	assert_int_equal(h->nodes[1].sent, sent); /* No vote went out. */
	assert_int_equal(consensus_timeout(h->nodes[1].c, h->now_ms), -EIO);
	assert_int_equal(harness_propose(h, 1, 1), -EIO);
}

TEST(replaced_entries_are_not_reported_durable, FIXTURE)
{
	struct entry *old[3];
	struct entry *new[1];
	struct consensus_view view;

	harness_begin(h, 3, 0);
	h->nodes[1].slow_disk = true;
	old[0] = harness_command(2, 2);
	old[1] = harness_command(3, 2);
	old[2] = harness_command(4, 2);
	harness_send_append(h, 2, 1,
			    (struct raft_append_entries){.term = 2,
							 .prev_log_index = 1,
							 .prev_log_term = 1,
							 .n_entries = 3},
			    old);
	new[0] = harness_command(3, 3);
	harness_send_append(h, 3, 1,
			    (struct raft_append_entries){.term = 3,
							 .prev_log_index = 2,
							 .prev_log_term = 2,
							 .n_entries = 1},
			    new);
	view = harness_view(h, 1);
	assert_int_equal(view.last, 3);
	/*
	 * Only the first append is durable, and its entries 3 and 4 are
	 * replaced.
	 */
	assert_int_equal(consensus_persisted(h->nodes[1].c, 1, 4, h->now_ms),
			 0);
	assert_int_equal(harness_view(h, 1).stored, 2);
	assert_int_equal(consensus_persisted(h->nodes[1].c, 2, 3, h->now_ms),
			 0);
	assert_int_equal(harness_view(h, 1).stored, 3);
}

/* The sender may be a member of a configuration that has not arrived yet. */
TEST(messages_from_non_members_are_handled, FIXTURE)
{
	const struct raft_append_entries m = {
		.term = 7,
		.prev_log_index = 1,
		.prev_log_term = 1,
	};

	harness_begin(h, 3, 0);
	h->n = 4;
	harness_link(h, 1, 4, true);
	harness_send_append(h, 4, 1, m, NULL);
	assert_int_equal(harness_view(h, 1).term, 7);
	assert_int_equal(harness_view(h, 1).leader, 4);
	assert_int_equal(h->nodes[1].last_sent.type,
			 RAFT_APPEND_ENTRIES_RESULT);
	assert_int_equal(h->nodes[1].last_sent.server_id, 4);
}

TEST(invalid_messages_are_dropped, FIXTURE)
{
	struct entry *entries[2];
	struct consensus_view before;
	struct consensus_view after;
	struct raft_append_entries m = {.term = 5,
					.prev_log_index = 1,
					.prev_log_term = 1,
					.n_entries = 2};

	harness_begin(h, 3, 0);
	before = harness_view(h, 1);
	entries[0] = harness_command(2, 5);
	entries[1] = harness_command(4, 5); /* A gap. */
	harness_send_append(h, 2, 1, m, entries);
	entries[0] = harness_command(2, 5);
	entries[1] = harness_command(3, 4); /* A decreasing term. */
	harness_send_append(h, 2, 1, m, entries);
	entries[0] = harness_command(2, 6); /* A term above the leader's. */
	entries[1] = harness_command(3, 6);
	harness_send_append(h, 2, 1, m, entries);
	entries[0] = harness_change(2, 5, 3, RAFT_VOTER);
	entries[0]->len -= 8; /* A configuration that does not decode. */
	entries[1] = harness_command(3, 5);
	harness_send_append(h, 2, 1, m, entries);
	m.n_entries = 0;
	m.prev_log_term = 0;
	harness_send_append(h, 2, 1, m, NULL);
	after = harness_view(h, 1);
	assert_int_equal(after.term, before.term);
	assert_int_equal(after.last, before.last);
}

/*
 * Snapshots bypass libraft, because during an installation it rejects entries
 * that it has already acknowledged.
 */
TEST(install_snapshot_is_dropped, FIXTURE)
{
	struct raft_message m = {
		.type = RAFT_INSTALL_SNAPSHOT,
		.server_address = "peer",
		.install_snapshot = {.term = 5,
				     .last_index = 9,
				     .last_term = 4,
				     .conf_index = 1},
	};

	harness_begin(h, 3, 0);
	assert_int_equal(consensus_receive(h->nodes[1].c, 2, h->epochs[2][1],
					   &m, NULL, h->now_ms),
			 0);
	assert_false(h->nodes[1].c->raft.snapshot.installing);
	assert_int_not_equal(harness_view(h, 1).term, 5);
}

/* With a capacity threshold, winning an election fails on full disks. */
TEST(libraft_has_no_capacity_threshold, FIXTURE)
{
	harness_begin(h, 3, 0);
	assert_int_equal(h->nodes[1].c->raft.capacity_threshold, 0);
}

TEST(inconsistent_durable_state_is_refused, FIXTURE)
{
	struct harness_node *node;

	harness_begin(h, 1, 0);
	harness_elect(h);
	assert_int_equal(harness_propose(h, 1, 1), 0);
	harness_run(h, 5, 0, NULL);
	harness_crash(h, 1);
	node = &h->nodes[1];
	node->term--; /* An outdated vote file. */
	node->log[node->log_last]->term++;
	assert_int_equal(harness_start(h, 1), -EBADMSG);
	node->term++;
	node->log[node->log_last]->term--;
	node->applied_term++; /* A database that belongs to another log. */
	assert_int_equal(harness_start(h, 1), -EBADMSG);
	node->applied_term--;
	node->log_last--; /* A truncated log. */
	assert_int_equal(harness_start(h, 1), -EBADMSG);
	node->log_last++;
	node->members->data[0]++;
	assert_int_equal(harness_start(h, 1), -EBADMSG);
	node->members->data[0]--;
	assert_int_equal(harness_start(h, 1), 0);
}

/* Only a new cluster, whose log has one entry of term 1, has no term yet. */
TEST(a_log_with_entries_requires_a_saved_term, FIXTURE)
{
	struct harness_node *node = &h->nodes[1];

	harness_init(h, 3);
	node->term = 5;
	assert_int_equal(harness_start(h, 1), 0);
	assert_int_equal(harness_view(h, 1).term, 5);
	harness_crash(h, 1);
	node->term = 0;
	node->voted_for = 2;
	assert_int_equal(harness_start(h, 1), -EBADMSG);
	node->voted_for = 0;
	node->log[++node->log_last] = harness_command(2, 1);
	assert_int_equal(harness_start(h, 1), -EBADMSG);
	node->term = 1;
	assert_int_equal(harness_start(h, 1), 0);
}

TEST(members_change_one_at_a_time, FIXTURE)
{
	struct consensus *c;
	uint64_t leader;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	c = h->nodes[leader].c;
	assert_int_equal(consensus_add(c, 4, "a4", h->now_ms), 0);
	assert_int_equal(consensus_add(c, 5, "a5", h->now_ms), -EBUSY);
	harness_run(h, 20, 0, NULL);
	assert_int_equal(harness_view(h, leader).n_members, 4);
	assert_int_equal(consensus_add(c, 4, "x", h->now_ms), -EEXIST);
	assert_int_equal(consensus_add(c, 5, "a4", h->now_ms), -EEXIST);
	assert_int_equal(consensus_add(c, 5, "", h->now_ms), -EINVAL);
	/* The standby has not caught up. */
	assert_int_equal(consensus_promote(c, 4, h->now_ms), -EBUSY);
	assert_int_equal(consensus_remove(c, 9, h->now_ms), -ENOENT);
	assert_int_equal(consensus_remove(c, 4, h->now_ms), 0);
	harness_run(h, 20, 0, NULL);
	assert_int_equal(harness_view(h, leader).n_members, 3);
}

/* Starts a cluster of one voter and one standby, and returns the voter. */
static uint64_t begin_with_standby(struct harness *h, uint64_t *standby)
{
	struct consensus *c;
	uint64_t leader;

	harness_begin(h, 2, 0);
	leader = harness_elect(h);
	*standby = 3 - leader;
	c = h->nodes[leader].c;
	assert_int_equal(consensus_remove(c, *standby, h->now_ms), 0);
	harness_run(h, 100, 0, NULL);
	assert_int_equal(consensus_add(c, *standby, "new", h->now_ms), 0);
	harness_run(h, 1000, 0, NULL);
	return leader;
}

/* The standby has the whole log, but promoting it would lose the quorum. */
TEST(a_disconnected_standby_is_not_promoted, FIXTURE)
{
	uint64_t standby;
	uint64_t leader = begin_with_standby(h, &standby);
	struct consensus *c = h->nodes[leader].c;

	harness_link(h, leader, standby, false);
	assert_int_equal(consensus_promote(c, standby, h->now_ms), -EBUSY);
	harness_link(h, leader, standby, true);
	assert_int_equal(consensus_promote(c, standby, h->now_ms), 0);
}

/* The newest entry is always still in flight to the standby. */
TEST(a_standby_catches_up_under_load, FIXTURE)
{
	uint64_t standby;
	uint64_t leader = begin_with_standby(h, &standby);
	uint64_t end_ms = h->now_ms + 1000;
	int rv = -EBUSY;

	while (rv == -EBUSY && h->now_ms < end_ms) {
		assert_int_equal(harness_propose(h, leader, 7), 0);
		harness_persist(h, leader);
		rv = consensus_promote(h->nodes[leader].c, standby, h->now_ms);
		harness_run(h, 1, 0, NULL);
	}
	assert_int_equal(rv, 0);
}

TEST(voters_are_limited_to_nine, FIXTURE)
{
	struct consensus *c;
	uint64_t leader;

	harness_begin(h, 9, 0);
	leader = harness_elect(h);
	c = h->nodes[leader].c;
	assert_int_equal(consensus_add(c, 10, "a10", h->now_ms), 0);
	harness_run(h, 20, 0, NULL);
	assert_int_equal(harness_view(h, leader).n_members, 10);
	assert_int_equal(consensus_promote(c, 10, h->now_ms), -EMLINK);
	assert_int_equal(consensus_remove(c, leader % 9 + 1, h->now_ms), 0);
	harness_run(h, 20, 0, NULL);
	/* The limit no longer applies, but the standby has not caught up. */
	assert_int_equal(consensus_promote(c, 10, h->now_ms), -EBUSY);
}

/* The members keep their identity, and so their match indexes. */
TEST(members_may_get_other_addresses, FIXTURE)
{
	const char *moved[] = {"new1", "a3", "a2"};
	const char *twice[] = {"new1", "new1", "a3"};
	struct consensus_view view;
	struct consensus *c;
	uint64_t leader;
	unsigned id;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	c = h->nodes[leader].c;
	harness_run(h, 20, 0, NULL);
	assert_int_equal(consensus_readdress(h->nodes[leader % 3 + 1].c, moved,
					     h->now_ms),
			 -EAGAIN);
	assert_int_equal(consensus_readdress(c, twice, h->now_ms), -EEXIST);
	assert_int_equal(consensus_readdress(c, moved, h->now_ms), 0);
	assert_int_equal(consensus_readdress(c, moved, h->now_ms), -EINVAL);
	assert_int_equal(consensus_add(c, 4, "a4", h->now_ms), -EBUSY);
	harness_run(h, 20, 0, NULL);
	for (id = 1; id <= 3; id++) {
		view = harness_view(h, id);
		assert_false(view.changing);
		assert_string_equal(view.members[0].address, "new1");
		assert_string_equal(view.members[1].address, "a3");
		assert_true(view.members[0].voter);
	}
	view = harness_view(h, leader);
	assert_int_equal(view.role, CONSENSUS_LEADER);
	for (id = 0; id < 3; id++) {
		assert_int_equal(view.members[id].match, view.last);
	}
	/* The new addresses survive a restart. */
	harness_crash(h, 2);
	assert_int_equal(harness_start(h, 2), 0);
	assert_string_equal(harness_view(h, 2).members[0].address, "new1");
}

TEST(leadership_can_be_transferred, FIXTURE)
{
	uint64_t leader;
	uint64_t transferee;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	transferee = leader % 3 + 1;
	harness_run(h, 20, 0, NULL);
	assert_int_equal(
		consensus_transfer(h->nodes[leader].c, transferee, h->now_ms),
		0);
	harness_run(h, 100, 0, NULL);
	assert_int_equal(harness_elect(h), transferee);
}

/* Starts a transfer to a voter with a stalled disk. Returns the leader. */
static uint64_t transfer_to_slow_voter(struct harness *h)
{
	uint64_t leader;
	uint64_t transferee;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	transferee = leader % 3 + 1;
	harness_run(h, 20, 0, NULL);
	h->nodes[transferee].slow_disk = true;
	assert_int_equal(harness_propose(h, leader, 1), 0);
	assert_int_equal(
		consensus_transfer(h->nodes[leader].c, transferee, h->now_ms),
		0);
	return leader;
}

/* A transferee that lacks entries would ignore TimeoutNow. */
TEST(the_transferee_gets_all_entries_first, FIXTURE)
{
	uint64_t leader = transfer_to_slow_voter(h);
	uint64_t transferee = leader % 3 + 1;

	harness_run(h, 20, 0, NULL);
	assert_int_equal(harness_propose(h, leader, 2), -EAGAIN);
	assert_int_equal(harness_leader(h), leader);
	h->nodes[transferee].slow_disk = false;
	harness_run(h, 20, 0, NULL);
	assert_int_equal(harness_leader(h), transferee);
}

TEST(a_stalled_transfer_times_out, FIXTURE)
{
	uint64_t leader = transfer_to_slow_voter(h);

	harness_run(h, 1000, 0, NULL);
	assert_int_equal(harness_leader(h), leader);
	assert_int_equal(harness_propose(h, leader, 2), 0);
	assert_int_equal(
		consensus_transfer(h->nodes[leader].c, leader, h->now_ms),
		-ENOENT);
}

/* In an idle cluster a disconnected voter looks up to date to libraft. */
TEST(leadership_goes_to_a_connected_voter, FIXTURE)
{
	uint64_t leader;
	uint64_t reachable;
	uint64_t id;

	harness_begin(h, 5, 0);
	leader = harness_elect(h);
	reachable = leader % 5 + 1;
	harness_run(h, 20, 0, NULL);
	for (id = 1; id <= 5; id++) {
		if (id != leader && id != reachable) {
			harness_link(h, leader, id, false);
		}
	}
	assert_int_equal(
		consensus_transfer(h->nodes[reachable].c, 0, h->now_ms),
		-EAGAIN);
	assert_int_equal(consensus_transfer(h->nodes[leader].c, 0, h->now_ms),
			 0);
	assert_int_equal(h->nodes[leader].last_sent.type, RAFT_TIMEOUT_NOW);
	assert_int_equal(h->nodes[leader].last_sent.server_id, reachable);
	harness_run(h, 100, 0, NULL);
	assert_int_equal(harness_elect(h), reachable);
	for (id = 1; id <= 5; id++) {
		if (id != reachable) {
			harness_link(h, reachable, id, false);
		}
	}
	assert_int_equal(
		consensus_transfer(h->nodes[reachable].c, 0, h->now_ms),
		-ENOENT);
}

/* ---- Random faults ------------------------------------------------------ */

static void one_random_event(struct harness *h, unsigned *random)
{
	uint64_t id = 1 + (uint64_t)(unsigned)rand_r(random) % h->n;
	uint64_t other = id % h->n + 1;
	struct harness_node *node = &h->nodes[id];
	uint64_t compact_to;

	switch (rand_r(random) % 20) {
	case 0:
		harness_crash(h, id);
		break;
	case 1:
	case 2:
	case 3:
		if (node->c == NULL) {
			assert_int_equal(harness_start(h, id), 0);
		}
		break;
	case 4:
	case 5:
		harness_link(h, id, other, rand_r(random) % 3 != 0);
		break;
	case 6:
		node->slow_disk = rand_r(random) % 3 == 0;
		break;
	case 7:
		if (node->c != NULL && node->committed > 10 &&
		    consensus_compact(node->c, node->committed, 40, &compact_to,
				      h->now_ms) == 0 &&
		    compact_to >= node->log_first) {
			node->log_first = compact_to + 1;
		}
		break;
	default:
		id = harness_leader(h);
		if (id != 0) {
			(void)harness_propose(h, id, (uint8_t)rand_r(random));
		}
		break;
	}
}

/* The harness checks throughout that all nodes commit the same entries. */
static void run_random_faults(struct harness *h, unsigned seed)
{
	unsigned random = seed;
	unsigned n = seed % 2 == 0 ? 3 : 5;
	unsigned step;
	unsigned id;
	uint64_t leader;

	harness_begin(h, n, 0);
	for (step = 0; step < 400; step++) {
		one_random_event(h, &random);
		harness_run(h, (uint64_t)(unsigned)rand_r(&random) % 60,
			    seed % 3 * 10, &random);
	}
	for (id = 1; id <= n; id++) {
		h->nodes[id].slow_disk = false;
		if (h->nodes[id].c == NULL) {
			assert_int_equal(harness_start(h, id), 0);
		}
		harness_link(h, id, id % n + 1, true);
		harness_link(h, id, (id + 1) % n + 1, (id + 1) % n + 1 != id);
	}
	harness_run(h, 2000, 0, NULL);
	leader = harness_elect(h);
	assert_int_equal(harness_propose(h, leader, 1), 0);
	harness_run(h, 1000, 0, NULL);
	for (id = 1; id <= n; id++) {
		if (h->nodes[leader].snapshot_requests == 0) {
			assert_int_equal(h->nodes[id].committed,
					 h->nodes[leader].committed);
		}
	}
}

TEST(nodes_agree_under_random_faults, FIXTURE)
{
	const char *given = getenv("SEED");
	const char *many = getenv("RUNS");
	unsigned seed = given != NULL ? (unsigned)strtoul(given, NULL, 10) : 1;
	unsigned runs = many != NULL ? (unsigned)strtoul(many, NULL, 10) : 30;

	for (; runs > 0; runs--, seed++) {
		print_message("# seed %u\n", seed);
		run_random_faults(h, seed);
		print_message("# %llu entries in %llu ms\n",
			      (unsigned long long)harness_view(h, 1).commit,
			      (unsigned long long)h->now_ms);
	}
}

/* Returns whether node 2 answers a part of a message from `id`. */
static bool answers_a_part(struct harness *h, uint64_t id)
{
	const unsigned before = h->nodes[2].sent;

	h->now_ms += 1000;
	assert_int_equal(consensus_message_arriving(h->nodes[2].c, id,
						    h->now_ms, h->now_ms),
			 0);
	return h->nodes[2].sent > before;
}

TEST(only_a_leader_is_kept_by_parts, FIXTURE)
{
	const struct raft_append_entries m = {.term = 2,
					      .prev_log_index = 1,
					      .prev_log_term = 1,
					      .n_entries = 1};
	struct entry *entries[] = {harness_command(2, 2)};

	harness_begin(h, 3, 0);
	harness_send_append(h, 1, 2, m, &entries[0]);
	assert_false(answers_a_part(h, 3));
	assert_true(answers_a_part(h, 1));
	assert_int_equal(
		h->nodes[2].last_sent.append_entries_result.last_log_index, 0);
}
