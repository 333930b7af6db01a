/*
 * Shows that each libraft guard is needed (docs/internals/libraft.md). Each
 * scenario runs twice: with all guards, where the bug must not appear, and
 * without one guard, where it must. A guard that has become unnecessary
 * therefore fails its test.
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

/* ---- Guards ------------------------------------------------------------- */

/* Returns true if the bug appeared. */
typedef bool (*scenario)(struct harness *h, unsigned guards_off);

static void needs_guard(struct harness *h, scenario run, unsigned guard)
{
	assert_false(run(h, 0));
	assert_true(run(h, guard));
}

/* A new leader accepts a CHANGE before it has committed in its term. */
static bool change_before_first_commit(struct harness *h, unsigned guards_off)
{
	uint64_t leader = 0;
	unsigned id;

	harness_begin(h, 3, guards_off);
	for (id = 1; id <= 3; id++) {
		h->nodes[id].slow_disk = true;
	}
	while (leader == 0) {
		harness_run(h, 1, 0, NULL);
		for (id = 1; id <= 3; id++) {
			if (harness_view(h, id).role == CONSENSUS_LEADER) {
				leader = id;
			}
		}
	}
	assert_false(harness_view(h, leader).established);
	return consensus_add(h->nodes[leader].c, 4, "a4", h->now_ms) == 0;
}

TEST(guard_change_after_commit, FIXTURE)
{
	needs_guard(h, change_before_first_commit, GUARD_CHANGE_AFTER_COMMIT);
}

/* A member that replaces another in one CHANGE inherits its match index. */
static bool swapped_member_inherits(struct harness *h, unsigned guards_off)
{
	struct raft_configuration members;
	struct consensus_view view;
	uint64_t leader;
	uint64_t gone;
	unsigned i;
	int rv;

	harness_begin(h, 3, guards_off);
	leader = harness_elect(h);
	harness_run(h, 20, 0, NULL);
	gone = leader == 3 ? 2 : 3;
	view = harness_view(h, leader);
	raft_configuration_init(&members);
	for (i = 0; i < 3; i++) {
		uint64_t id = view.members[i].id;

		assert_int_equal(raft_configuration_add(
					 &members, id == gone ? 9 : id,
					 view.members[i].address, RAFT_VOTER),
				 0);
	}
	rv = consensus_submit_change(h->nodes[leader].c, &members, h->now_ms);
	view = harness_view(h, leader);
	for (i = 0; rv == 0 && i < view.n_members; i++) {
		if (view.members[i].id == 9 && view.members[i].match > 0) {
			return true; /* The new member has no entries. */
		}
	}
	assert_int_equal(rv, -EINVAL);
	return false;
}

TEST(guard_single_change, FIXTURE)
{
	needs_guard(h, swapped_member_inherits, GUARD_SINGLE_CHANGE);
}

/* A follower records a CHANGE at the wrong index if it is not first. */
static bool change_behind_others(struct harness *h, unsigned guards_off)
{
	struct entry *entries[3];

	harness_begin(h, 3, guards_off);
	entries[0] = harness_command(2, 2);
	entries[1] = harness_command(3, 2);
	entries[2] = harness_change(4, 2, 4, RAFT_STANDBY);
	harness_send_append(h, 2, 1,
			    (struct raft_append_entries){.term = 2,
							 .prev_log_index = 1,
							 .prev_log_term = 1,
							 .n_entries = 3},
			    entries);
	harness_persist(h, 1);
	harness_send_append(h, 2, 1,
			    (struct raft_append_entries){.term = 2,
							 .prev_log_index = 4,
							 .prev_log_term = 2,
							 .leader_commit = 4},
			    NULL);
	assert_int_equal(h->nodes[1].committed, 4);
	/* The CHANGE stays uncommitted, which blocks every later one. */
	return h->nodes[1].c->raft.configuration_uncommitted_index != 0;
}

TEST(guard_change_first, FIXTURE)
{
	needs_guard(h, change_behind_others, GUARD_CHANGE_FIRST);
}

/* The leader sends a CHANGE behind other entries. */
static bool change_is_sent_behind_others(struct harness *h, unsigned guards_off)
{
	uint64_t leader;
	uint64_t away;
	int i;

	harness_begin(h, 3, guards_off);
	leader = harness_elect(h);
	away = leader % 3 + 1;
	harness_link(h, leader, away, false);
	for (i = 0; i < 10; i++) {
		assert_int_equal(harness_propose(h, leader, 1), 0);
	}
	harness_run(h, 5, 0, NULL);
	assert_int_equal(consensus_add(h->nodes[leader].c, 4, "a4", h->now_ms),
			 0);
	assert_int_equal(harness_propose(h, leader, 1), 0);
	harness_run(h, 5, 0, NULL);
	harness_link(h, leader, away, true);
	harness_run(h, 200, 0, NULL);
	assert_int_equal(h->nodes[away].committed, h->nodes[leader].committed);
	return h->nodes[leader].changes_not_first != 0;
}

TEST(guard_change_first_at_the_sender, FIXTURE)
{
	needs_guard(h, change_is_sent_behind_others, GUARD_CHANGE_FIRST);
}

/* A follower rejects a message that starts in its compacted log. */
static bool compacted_follower_rejects(struct harness *h, unsigned guards_off)
{
	struct entry *entries[1];
	uint64_t compact_to;
	uint64_t index;

	harness_begin(h, 3, guards_off);
	for (index = 2; index <= 10; index++) {
		entries[0] = harness_command(index, 2);
		harness_send_append(h, 2, 1,
				    (struct raft_append_entries){
					    .term = 2,
					    .prev_log_index = index - 1,
					    .prev_log_term = index == 2 ? 1 : 2,
					    .leader_commit = index,
					    .n_entries = 1},
				    entries);
		harness_persist(h, 1);
	}
	assert_int_equal(h->nodes[1].committed, 10);
	assert_int_equal(
		consensus_compact(h->nodes[1].c, 10, 2, &compact_to, h->now_ms),
		0);
	assert_int_equal(compact_to, 7);
	harness_send_append(h, 2, 1,
			    (struct raft_append_entries){.term = 2,
							 .prev_log_index = 5,
							 .prev_log_term = 2,
							 .leader_commit = 10},
			    NULL);
	assert_int_equal(h->nodes[1].last_sent.type,
			 RAFT_APPEND_ENTRIES_RESULT);
	return h->nodes[1].last_sent.append_entries_result.rejected != 0;
}

TEST(guard_compacted_prefix, FIXTURE)
{
	needs_guard(h, compacted_follower_rejects, GUARD_COMPACTED_PREFIX);
}

/* A message from an old connection takes effect. */
static bool old_connection_is_accepted(struct harness *h, unsigned guards_off)
{
	struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES,
		.server_address = "peer",
		.append_entries = {.term = 7,
				   .prev_log_index = 1,
				   .prev_log_term = 1},
	};

	harness_begin(h, 3, guards_off);
	assert_int_equal(consensus_receive(h->nodes[1].c, 2,
					   h->epochs[2][1] + 100, &m, NULL,
					   h->now_ms),
			 0);
	return harness_view(h, 1).term == 7;
}

TEST(guard_connection_epoch, FIXTURE)
{
	needs_guard(h, old_connection_is_accepted, GUARD_CONNECTION_EPOCH);
}

/*
 * A voter that lost an election is in a higher term than the leader and rejects
 * its messages. In an idle cluster that rejection looks stale, but it must
 * still reach libraft and depose the leader.
 */
TEST(rejection_with_a_higher_term_deposes_the_leader, FIXTURE)
{
	struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES_RESULT,
		.server_address = "peer",
		.append_entries_result.version = 1,
	};
	uint64_t leader;
	uint64_t peer;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	peer = leader == 1 ? 2 : 1;
	harness_run(h, 100, 0, NULL);
	m.append_entries_result.term = harness_view(h, leader).term;
	m.append_entries_result.rejected = 1;
	m.append_entries_result.last_log_index = harness_view(h, leader).last;
	assert_int_equal(consensus_receive(h->nodes[leader].c, peer,
					   h->epochs[peer][leader], &m, NULL,
					   h->now_ms),
			 0);
	assert_int_equal(harness_view(h, leader).role, CONSENSUS_LEADER);
	m.append_entries_result.term++;
	assert_int_equal(consensus_receive(h->nodes[leader].c, peer,
					   h->epochs[peer][leader], &m, NULL,
					   h->now_ms),
			 0);
	assert_int_equal(harness_view(h, leader).role, CONSENSUS_FOLLOWER);
	assert_int_equal(harness_view(h, leader).term,
			 m.append_entries_result.term);
}

/* A refused batch leaves the command before its CHANGE in libraft's log. */
static bool refused_entry_stays(struct harness *h, unsigned guards_off)
{
	struct entry *both[2];
	uint64_t leader;
	uint64_t last;

	harness_begin(h, 3, guards_off);
	leader = harness_elect(h);
	assert_int_equal(consensus_add(h->nodes[leader].c, 4, "a4", h->now_ms),
			 0);
	last = harness_view(h, leader).last;
	both[0] = harness_command(0, 0);
	both[1] = harness_change(0, 0, 5, RAFT_STANDBY);
	assert_true(consensus_submit(h->nodes[leader].c, both, 2, h->now_ms) <
		    0);
	entry_unref(both[0]);
	entry_unref(both[1]);
	return harness_view(h, leader).last != last;
}

TEST(guard_change_alone, FIXTURE)
{
	needs_guard(h, refused_entry_stays, GUARD_CHANGE_ALONE);
}

/* Demoting a member to spare leaves libraft's timer in the past. */
static bool spare_spins_the_timer(struct harness *h, unsigned guards_off)
{
	struct entry *entry;
	uint64_t leader;
	int rv;

	harness_begin(h, 3, guards_off);
	leader = harness_elect(h);
	assert_int_equal(consensus_add(h->nodes[leader].c, 4, "a4", h->now_ms),
			 0);
	harness_run(h, 100, 0, NULL);
	entry = harness_change(0, 0, 4, RAFT_SPARE);
	rv = consensus_submit(h->nodes[leader].c, &entry, 1, h->now_ms);
	entry_unref(entry);
	harness_run(h, 500, 0, NULL);
	assert_int_equal(rv, guards_off == 0 ? -EINVAL : 0);
	return h->nodes[leader].armed_late > 0;
}

TEST(guard_no_timer_spin, FIXTURE)
{
	needs_guard(h, spare_spins_the_timer, GUARD_NO_TIMER_SPIN);
}

/*
 * A leader removes itself, which lets the remaining voter lead the same term
 * without an election.
 */
static bool leader_removes_itself(struct harness *h, unsigned guards_off)
{
	uint64_t leader;

	harness_begin(h, 2, guards_off);
	leader = harness_elect(h);
	harness_run(h, 20, 0, NULL);
	return consensus_remove(h->nodes[leader].c, leader, h->now_ms) == 0;
}

TEST(guard_no_self_removal, FIXTURE)
{
	needs_guard(h, leader_removes_itself, GUARD_NO_SELF_REMOVAL);
}

/*
 * A sole voter sends an entry to a standby, loses it in a crash, and leads the
 * same term again. It then creates a different entry with the same index and
 * term, and the standby keeps the old one.
 */
static bool sole_voter_leads_a_term_twice(struct harness *h,
					  unsigned guards_off)
{
	const struct entry *before;
	const struct entry *after;
	uint64_t standby;
	uint64_t leader;
	uint64_t index;

	harness_begin(h, 2, guards_off);
	leader = harness_elect(h);
	standby = 3 - leader;
	harness_run(h, 20, 0, NULL);
	assert_int_equal(
		consensus_remove(h->nodes[leader].c, standby, h->now_ms), 0);
	harness_run(h, 100, 0, NULL);
	assert_int_equal(
		consensus_add(h->nodes[leader].c, standby, "a", h->now_ms), 0);
	harness_run(h, 1000, 0, NULL);

	h->nodes[leader].slow_disk = true;
	assert_int_equal(harness_propose(h, leader, 1), 0);
	harness_run(h, 5, 0, NULL);
	index = harness_view(h, leader).last;
	before = h->nodes[standby].log[index];
	assert_int_equal(before->type, ENTRY_COMMAND);
	harness_crash(h, leader);
	h->nodes[leader].slow_disk = false;
	assert_int_equal(harness_start(h, leader), 0);
	assert_int_equal(harness_view(h, leader).role, CONSENSUS_LEADER);
	assert_int_equal(harness_propose(h, leader, 2), 0);
	after = h->nodes[leader].memory[index];
	assert_non_null(after);
	return after->term == before->term && after->type != before->type;
}

TEST(guard_new_term_at_start, FIXTURE)
{
	needs_guard(h, sole_voter_leads_a_term_twice, GUARD_NEW_TERM_AT_START);
}

/* The second of two CHANGEs is truncated, and the first is lost with it. */
static bool forgets_a_committed_change(struct harness *h, unsigned guards_off)
{
	struct entry *entries[1];

	harness_begin(h, 3, guards_off);
	entries[0] = harness_change(2, 2, 4, RAFT_STANDBY);
	harness_send_append(h, 2, 1,
			    (struct raft_append_entries){.term = 2,
							 .prev_log_index = 1,
							 .prev_log_term = 1,
							 .n_entries = 1},
			    entries);
	/* The leader has committed that CHANGE and appends the next. */
	entries[0] = harness_change(3, 2, 5, RAFT_STANDBY);
	entries[0]->term = 2;
	harness_send_append(h, 2, 1,
			    (struct raft_append_entries){.term = 2,
							 .prev_log_index = 2,
							 .prev_log_term = 2,
							 .n_entries = 1},
			    entries);
	assert_int_equal(harness_view(h, 1).n_members, 5);
	/* A new leader overwrites the second CHANGE. */
	entries[0] = harness_command(3, 3);
	harness_send_append(h, 3, 1,
			    (struct raft_append_entries){.term = 3,
							 .prev_log_index = 2,
							 .prev_log_term = 2,
							 .n_entries = 1},
			    entries);
	return harness_view(h, 1).n_members != 4;
}

TEST(guard_previous_change, FIXTURE)
{
	needs_guard(h, forgets_a_committed_change, GUARD_PREVIOUS_CHANGE);
}

TEST(a_deposed_leaders_change_is_rejected_and_commits_nothing, FIXTURE)
{
	const struct raft_append_entries current = {.term = 3,
						    .prev_log_index = 1,
						    .prev_log_term = 1,
						    .n_entries = 1};
	const struct raft_append_entries late = {.term = 2,
						 .prev_log_index = 2,
						 .prev_log_term = 2,
						 .n_entries = 1};
	const struct raft_message *reply = &h->nodes[1].last_sent;
	struct entry *entry;

	harness_begin(h, 3, 0);
	entry = harness_change(2, 3, 4, RAFT_STANDBY);
	harness_send_append(h, 3, 1, current, &entry);
	entry = harness_change(3, 2, 4, RAFT_STANDBY);
	harness_send_append(h, 2, 1, late, &entry);
	assert_true(harness_view(h, 1).changing);
	assert_int_equal(reply->server_id, 2);
	assert_int_equal(reply->append_entries_result.term, 3);
	assert_int_equal(reply->append_entries_result.rejected, 2);
}

/* Connects a node to all running nodes, or disconnects it from them. */
static void link_to_all(struct harness *h, uint64_t id, bool up)
{
	uint64_t other;

	for (other = 1; other <= h->n; other++) {
		if (other != id && h->nodes[other].c != NULL) {
			harness_link(h, id, other, up);
		}
	}
}

/* A standby misses its promotion, and then an election needs its vote. */
static bool new_voter_does_not_vote(struct harness *h, unsigned guards_off)
{
	struct consensus *c;
	uint64_t leader;
	uint64_t late;

	harness_begin(h, 4, guards_off);
	leader = harness_elect(h);
	late = leader == 4 ? 3 : 4;
	c = h->nodes[leader].c;
	assert_int_equal(consensus_remove(c, late, h->now_ms), 0);
	harness_run(h, 100, 0, NULL);
	assert_int_equal(consensus_add(c, late, "late", h->now_ms), 0);
	harness_run(h, 1000, 0, NULL);
	assert_int_equal(consensus_promote(c, late, h->now_ms), 0);
	link_to_all(h, late, false);
	harness_run(h, 100, 0, NULL);
	assert_false(harness_view(h, leader).changing);
	harness_crash(h, leader);
	link_to_all(h, late, true);
	/* The three remaining voters are a quorum of the four. */
	harness_run(h, 20000, 0, NULL);
	return harness_leader(h) == 0;
}

TEST(guard_standby_votes, FIXTURE)
{
	needs_guard(h, new_voter_does_not_vote, GUARD_STANDBY_VOTES);
}

/*
 * Of two voters, one has the longer log and the other the higher term. Neither
 * can be elected until the first learns that term from a rejected pre-vote.
 */
static bool higher_term_is_never_learnt(struct harness *h, unsigned guards_off)
{
	harness_begin(h, 2, guards_off);
	harness_crash(h, 1);
	harness_crash(h, 2);
	h->nodes[1].term = 3;
	h->nodes[1].log[2] = harness_command(2, 3);
	h->nodes[1].log_last = 2;
	h->nodes[2].term = 5;
	harness_start_all(h);
	harness_run(h, 20000, 0, NULL);
	return harness_leader(h) == 0;
}

TEST(guard_pre_vote_term, FIXTURE)
{
	needs_guard(h, higher_term_is_never_learnt, GUARD_PRE_VOTE_TERM);
}

/* A follower enters the term of a pre-vote that it has already given up. */
static bool late_refusal_raises_the_term(struct harness *h, unsigned guards_off)
{
	const struct raft_message refusal = {
		.type = RAFT_REQUEST_VOTE_RESULT,
		.server_address = "peer",
		.request_vote_result = {.version = 2,
					.term = 2,
					.pre_vote = true},
	};

	harness_begin(h, 3, guards_off);
	assert_int_equal(harness_view(h, 1).term, 1);
	assert_int_equal(consensus_receive(h->nodes[1].c, 2, h->epochs[1][2],
					   &refusal, NULL, h->now_ms),
			 0);
	return harness_view(h, 1).term == 2;
}

TEST(guard_late_pre_vote, FIXTURE)
{
	needs_guard(h, late_refusal_raises_the_term, GUARD_LATE_PRE_VOTE);
}

/* The reply to a leader of an older term looks like success. */
static bool old_leader_is_not_refused(struct harness *h, unsigned guards_off)
{
	uint64_t leader;
	uint64_t follower;

	harness_begin(h, 3, guards_off);
	leader = harness_elect(h);
	follower = leader % 3 + 1;
	harness_run(h, 20, 0, NULL);
	harness_send_append(h, leader, follower,
			    (struct raft_append_entries){
				    .term = harness_view(h, follower).term - 1},
			    NULL);
	assert_int_equal(h->nodes[follower].last_sent.type,
			 RAFT_APPEND_ENTRIES_RESULT);
	return h->nodes[follower].last_sent.append_entries_result.rejected == 0;
}

TEST(guard_reject_old_term, FIXTURE)
{
	needs_guard(h, old_leader_is_not_refused, GUARD_REJECT_OLD_TERM);
}

/* A message that ends before the follower's commit index lowers it. */
static bool commit_index_goes_back(struct harness *h, unsigned guards_off)
{
	struct entry *entries[3];
	struct raft_append_entries m = {
		.term = 2,
		.prev_log_index = 1,
		.prev_log_term = 1,
		.leader_commit = 4,
		.n_entries = 3,
	};

	harness_begin(h, 3, guards_off);
	entries[0] = harness_command(2, 2);
	entries[1] = harness_command(3, 2);
	entries[2] = harness_command(4, 2);
	harness_send_append(h, 2, 1, m, entries);
	harness_persist(h, 1);
	assert_int_equal(harness_view(h, 1).commit, 4);
	m.n_entries = 0;
	m.leader_commit = 5;
	harness_send_append(h, 2, 1, m, NULL);
	return harness_view(h, 1).commit < 4;
}

TEST(guard_commit_monotonic, FIXTURE)
{
	needs_guard(h, commit_index_goes_back, GUARD_COMMIT_MONOTONIC);
}

/* Delivers a rejection that carries the given term. */
static void send_rejection(struct harness *h, uint64_t from, uint64_t to,
			   uint64_t term)
{
	const struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES_RESULT,
		.server_address = "peer",
		.append_entries_result = {.version = 1,
					  .term = term,
					  .rejected = 1},
	};

	assert_int_equal(consensus_receive(h->nodes[to].c, from,
					   h->epochs[from][to], &m, NULL,
					   h->now_ms),
			 0);
}

/* A deposed sole voter leads the higher term without having voted in it. */
static bool sole_voter_leads_without_a_vote(struct harness *h,
					    unsigned guards_off)
{
	uint64_t leader;
	uint64_t other;
	uint64_t term;

	harness_begin(h, 2, guards_off);
	leader = harness_elect(h);
	other = 3 - leader;
	harness_run(h, 20, 0, NULL);
	assert_int_equal(consensus_remove(h->nodes[leader].c, other, h->now_ms),
			 0);
	harness_run(h, 100, 0, NULL);
	harness_crash(h, other);
	term = harness_view(h, leader).term + 5;
	send_rejection(h, other, leader, term);
	assert_int_equal(harness_view(h, leader).role, CONSENSUS_FOLLOWER);
	assert_int_equal(harness_elect(h), leader);
	assert_int_equal(h->nodes[leader].term, harness_view(h, leader).term);
	return harness_view(h, leader).term == term;
}

TEST(guard_new_term_at_timeout, FIXTURE)
{
	needs_guard(h, sole_voter_leads_without_a_vote,
		    GUARD_NEW_TERM_AT_TIMEOUT);
}

/* A transferee is partitioned and removed, returns, and deposes the leader. */
static bool transferee_deposes_leader(struct harness *h, unsigned guards_off)
{
	uint64_t leader;
	uint64_t transferee;
	uint64_t term;

	harness_begin(h, 4, guards_off);
	leader = harness_elect(h);
	transferee = leader % 4 + 1;
	harness_run(h, 20, 0, NULL);
	assert_int_equal(
		consensus_transfer(h->nodes[leader].c, transferee, h->now_ms),
		0);
	harness_deliver(h, 0, NULL);
	assert_int_equal(harness_view(h, transferee).role, CONSENSUS_CANDIDATE);
	link_to_all(h, transferee, false);
	harness_run(h, 1000, 0, NULL);
	leader = harness_elect(h);
	assert_int_equal(
		consensus_remove(h->nodes[leader].c, transferee, h->now_ms), 0);
	harness_run(h, 1000, 0, NULL);
	term = harness_view(h, leader).term;
	link_to_all(h, transferee, true);
	harness_run(h, 20000, 0, NULL);
	return harness_view(h, leader).term > term;
}

TEST(guard_transfer_expires, FIXTURE)
{
	needs_guard(h, transferee_deposes_leader, GUARD_TRANSFER_EXPIRES);
}
