/*
 * Agreement, with fake disks, network and clock; the guards have a test of
 * their own, test_guards.c. (start.c, receive.c and outbox.c have no calls of
 * their own: this is their test as well.)
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/raft/consensus_i.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/cluster_harness.h"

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

/* ---- Agreement ---------------------------------------------------------- */

static void a_lone_voter_leads_at_once_in_a_term_of_its_own(void **state)
{
	struct harness *h = *state;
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

static void what_a_majority_holds_is_committed(void **state)
{
	struct harness *h = *state;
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

static void nothing_is_committed_without_a_majority(void **state)
{
	struct harness *h = *state;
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
	/* And it noticed that nobody is there. */
	assert_int_not_equal(harness_view(h, leader).role, CONSENSUS_LEADER);
	assert_int_equal(harness_propose(h, leader, 8), -EAGAIN);
}

/* Commits travel at once, not with the next heartbeat. */
static void followers_hear_of_a_commit_at_once(void **state)
{
	struct harness *h = *state;
	uint64_t leader;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	harness_run(h, 10, 0, NULL);
	assert_int_equal(harness_propose(h, leader, 7), 0);
	harness_run(h, 6, 0, NULL);
	assert_int_equal(h->nodes[leader % 3 + 1].committed,
			 h->nodes[leader].committed);
}

/* One of the two others of a cluster of three; returns which. */
static uint64_t cut_one_off(struct harness *h, uint64_t leader)
{
	uint64_t away = leader % 3 + 1;

	harness_link(h, leader, away, false);
	harness_link(h, away % 3 + 1, away, false);
	return away;
}

static void one_that_was_away_is_sent_what_it_lacks(void **state)
{
	struct harness *h = *state;
	uint64_t leader;
	uint64_t away;
	int i;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	away = cut_one_off(h, leader);
	for (i = 0; i < 300; i++) {
		assert_int_equal(harness_propose(h, leader, (uint8_t)i), 0);
		harness_run(h, 1, 0, NULL);
	}
	/* Of most of it the memory is gone: it is read from the disk. */
	window_trim(&h->nodes[leader].c->window, h->nodes[leader].committed, 0);
	harness_link(h, leader, away, true);
	harness_run(h, 1000, 0, NULL);
	assert_int_equal(h->nodes[away].committed,
			 h->nodes[harness_elect(h)].committed);
	assert_true(h->nodes[away].committed > 300);
}

/* It has what the log was kept behind: as after a checkpoint of that index. */
static void who_has_all_before_the_log_goes_on_with_it(void **state)
{
	struct harness *h = *state;
	struct harness_node *node;
	uint64_t forget;
	uint64_t away;
	uint64_t has;
	int i;

	harness_begin(h, 3, 0);
	node = &h->nodes[harness_elect(h)];
	harness_run(h, 100, 0, NULL);
	away = cut_one_off(h, node->id);
	has = harness_view(h, away).last;
	for (i = 0; i < 300; i++) {
		assert_int_equal(harness_propose(h, node->id, (uint8_t)i), 0);
		harness_run(h, 1, 0, NULL);
	}
	assert_int_equal(consensus_compact(node->c, node->committed,
					   (unsigned)(node->committed - has),
					   &forget, h->now_ms),
			 0);
	node->log_first = forget + 1;
	harness_link(h, node->id, away, true);
	harness_run(h, 1000, 0, NULL);
	assert_int_equal(node->checkpoints, 0);
	assert_true(h->nodes[away].committed > 300);
}

/* The first one may have been broken off, and much was written since. */
static void who_still_lacks_a_checkpoint_is_soon_sent_another(void **state)
{
	struct harness *h = *state;
	struct harness_node *node;
	unsigned asked;
	uint64_t forget;
	uint64_t away;
	int i;

	harness_begin(h, 3, 0);
	node = &h->nodes[harness_elect(h)];
	away = cut_one_off(h, node->id);
	for (i = 0; i < 20; i++) {
		assert_int_equal(harness_propose(h, node->id, (uint8_t)i), 0);
		harness_run(h, 10, 0, NULL);
		if (i % 10 != 9) {
			continue;
		}
		assert_int_equal(consensus_compact(node->c, node->committed, 1,
						   &forget, h->now_ms),
				 0);
		node->log_first = forget + 1;
		asked = node->checkpoints;
		harness_link(h, node->id, away, true);
		harness_run(h, 2000, 0, NULL);
		assert_true(node->checkpoints > asked);
	}
}

static void a_vote_that_cannot_be_saved_is_the_end(void **state)
{
	struct harness *h = *state;
	unsigned sent;

	harness_begin(h, 3, 0);
	h->nodes[1].no_vote = true;
	sent = h->nodes[1].sent;
	h->now_ms = h->nodes[1].armed_at_ms;
	/* Pre-votes need no disk; a vote of another's does. */
	{
		struct raft_message m = {
			.type = RAFT_REQUEST_VOTE,
			.server_address = "peer",
			.request_vote = {.version = 2,
					 .term = 9,
					 .candidate_id = 2,
					 .last_log_index = 9,
					 .last_log_term = 9},
		};

		assert_int_equal(consensus_receive(h->nodes[1].c, 2,
						   h->epochs[2][1], &m, NULL,
						   h->now_ms),
				 -EIO);
	}
	assert_int_equal(h->nodes[1].sent, sent); /* No vote went out. */
	assert_int_equal(consensus_timeout(h->nodes[1].c, h->now_ms), -EIO);
	assert_int_equal(harness_propose(h, 1, 1), -EIO);
}

static void replaced_entries_are_not_reported_durable(void **state)
{
	struct harness *h = *state;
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
	/* The first append alone is durable: 2 stands, 3 and 4 do not. */
	assert_int_equal(consensus_persisted(h->nodes[1].c, 1, 4, h->now_ms),
			 0);
	assert_int_equal(harness_view(h, 1).stored, 2);
	assert_int_equal(consensus_persisted(h->nodes[1].c, 2, 3, h->now_ms),
			 0);
	assert_int_equal(harness_view(h, 1).stored, 3);
}

/* It may be a member that we have not heard of yet. */
static void who_is_unknown_is_listened_to(void **state)
{
	struct harness *h = *state;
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

static void impossible_messages_are_dropped(void **state)
{
	struct harness *h = *state;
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
	entries[1] = harness_command(3, 4); /* Terms go down. */
	harness_send_append(h, 2, 1, m, entries);
	entries[0] = harness_command(2, 6); /* Newer than its leader. */
	entries[1] = harness_command(3, 6);
	harness_send_append(h, 2, 1, m, entries);
	entries[0] = harness_change(2, 5, 3, RAFT_VOTER);
	entries[0]->len -= 8; /* Members that do not decode. */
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
 * Checkpoints travel beside the core: while it installs one it rejects entries
 * that it had acknowledged (guard N).
 */
static void the_core_installs_nothing(void **state)
{
	struct harness *h = *state;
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

/* With a threshold the core cannot begin to lead on a full disk (guard O). */
static void the_core_does_not_ask_for_space(void **state)
{
	struct harness *h = *state;

	harness_begin(h, 3, 0);
	assert_int_equal(h->nodes[1].c->raft.capacity_threshold, 0);
}

static void a_start_that_cannot_be_is_refused(void **state)
{
	struct harness *h = *state;
	struct harness_node *node;

	harness_begin(h, 1, 0);
	harness_elect(h);
	assert_int_equal(harness_propose(h, 1, 1), 0);
	harness_run(h, 5, 0, NULL);
	harness_crash(h, 1);
	node = &h->nodes[1];
	node->term--; /* A vote that was put back. */
	node->log[node->log_last]->term++;
	assert_int_equal(harness_start(h, 1), -EBADMSG);
	node->term++;
	node->log[node->log_last]->term--;
	node->applied_term++; /* A database of another log. */
	assert_int_equal(harness_start(h, 1), -EBADMSG);
	node->applied_term--;
	node->log_last--; /* A log that lost its end. */
	assert_int_equal(harness_start(h, 1), -EBADMSG);
	node->log_last++;
	node->members->data[0]++;
	assert_int_equal(harness_start(h, 1), -EBADMSG);
	node->members->data[0]--;
	assert_int_equal(harness_start(h, 1), 0);
}

static void members_come_one_by_one_and_go(void **state)
{
	struct harness *h = *state;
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
	/* It has nothing yet. */
	assert_int_equal(consensus_promote(c, 4, h->now_ms), -EBUSY);
	assert_int_equal(consensus_remove(c, 9, h->now_ms), -ENOENT);
	assert_int_equal(consensus_remove(c, 4, h->now_ms), 0);
	harness_run(h, 20, 0, NULL);
	assert_int_equal(harness_view(h, leader).n_members, 3);
}

/* A leader that is the only voter, and a standby. Returns the leader. */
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

/* It had all of the log. Made a voter, it would take the majority with it. */
static void a_standby_that_is_gone_gets_no_vote(void **state)
{
	struct harness *h = *state;
	uint64_t standby;
	uint64_t leader = begin_with_standby(h, &standby);
	struct consensus *c = h->nodes[leader].c;

	harness_link(h, leader, standby, false);
	assert_int_equal(consensus_promote(c, standby, h->now_ms), -EBUSY);
	harness_link(h, leader, standby, true);
	assert_int_equal(consensus_promote(c, standby, h->now_ms), 0);
}

/* What was written last is always on its way to it. */
static void a_standby_catches_up_under_load(void **state)
{
	struct harness *h = *state;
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

static void no_more_than_nine_vote(void **state)
{
	struct harness *h = *state;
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
	/* Now it is only that it has nothing yet. */
	assert_int_equal(consensus_promote(c, 10, h->now_ms), -EBUSY);
}

/* The members stay who they are: what was replicated to them counts. */
static void members_may_get_other_addresses(void **state)
{
	const char *moved[] = {"new1", "a3", "a2"};
	const char *twice[] = {"new1", "new1", "a3"};
	struct harness *h = *state;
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
	/* The new list is what a start finds. */
	harness_crash(h, 2);
	assert_int_equal(harness_start(h, 2), 0);
	assert_string_equal(harness_view(h, 2).members[0].address, "new1");
}

static void leadership_can_be_handed_over(void **state)
{
	struct harness *h = *state;
	uint64_t leader;
	uint64_t heir;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	heir = leader % 3 + 1;
	harness_run(h, 20, 0, NULL);
	assert_int_equal(
		consensus_transfer(h->nodes[leader].c, heir, h->now_ms), 0);
	harness_run(h, 100, 0, NULL);
	assert_int_equal(harness_elect(h), heir);
}

/* To one that does not get on with the last entry. Returns who leads. */
static uint64_t hand_over_to_slow(struct harness *h)
{
	uint64_t leader;
	uint64_t heir;

	harness_begin(h, 3, 0);
	leader = harness_elect(h);
	heir = leader % 3 + 1;
	harness_run(h, 20, 0, NULL);
	h->nodes[heir].slow_disk = true;
	assert_int_equal(harness_propose(h, leader, 1), 0);
	assert_int_equal(
		consensus_transfer(h->nodes[leader].c, heir, h->now_ms), 0);
	return leader;
}

/* Asked to stand for election without them, it would not. */
static void the_heir_gets_all_entries_first(void **state)
{
	struct harness *h = *state;
	uint64_t leader = hand_over_to_slow(h);
	uint64_t heir = leader % 3 + 1;

	harness_run(h, 20, 0, NULL);
	assert_int_equal(harness_propose(h, leader, 2), -EAGAIN);
	assert_int_equal(harness_leader(h), leader);
	h->nodes[heir].slow_disk = false;
	harness_run(h, 20, 0, NULL);
	assert_int_equal(harness_leader(h), heir);
}

static void an_heir_that_never_gets_them_is_given_up(void **state)
{
	struct harness *h = *state;
	uint64_t leader = hand_over_to_slow(h);

	harness_run(h, 1000, 0, NULL);
	assert_int_equal(harness_leader(h), leader);
	assert_int_equal(harness_propose(h, leader, 2), 0);
	assert_int_equal(
		consensus_transfer(h->nodes[leader].c, leader, h->now_ms),
		-ENOENT);
}

/* Nothing was written since one went: to the core it looks up to date. */
static void leadership_goes_to_one_that_is_there(void **state)
{
	struct harness *h = *state;
	uint64_t leader;
	uint64_t there;
	uint64_t id;

	harness_begin(h, 5, 0);
	leader = harness_elect(h);
	there = leader % 5 + 1;
	harness_run(h, 20, 0, NULL);
	for (id = 1; id <= 5; id++) {
		if (id != leader && id != there) {
			harness_link(h, leader, id, false);
		}
	}
	assert_int_equal(consensus_transfer(h->nodes[there].c, 0, h->now_ms),
			 -EAGAIN);
	assert_int_equal(consensus_transfer(h->nodes[leader].c, 0, h->now_ms),
			 0);
	assert_int_equal(h->nodes[leader].last_sent.type, RAFT_TIMEOUT_NOW);
	assert_int_equal(h->nodes[leader].last_sent.server_id, there);
	harness_run(h, 100, 0, NULL);
	assert_int_equal(harness_elect(h), there);
	for (id = 1; id <= 5; id++) {
		if (id != there) {
			harness_link(h, there, id, false);
		}
	}
	assert_int_equal(consensus_transfer(h->nodes[there].c, 0, h->now_ms),
			 -ENOENT);
}

/* ---- At random ---------------------------------------------------------- */

static void one_random_event(struct harness *h, unsigned *random)
{
	uint64_t id = 1 + (uint64_t)(unsigned)rand_r(random) % h->n;
	uint64_t other = id % h->n + 1;
	struct harness_node *node = &h->nodes[id];
	uint64_t forget;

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
		    consensus_compact(node->c, node->committed, 40, &forget,
				      h->now_ms) == 0 &&
		    forget >= node->log_first) {
			node->log_first = forget + 1;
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

/* Whatever happens, the harness finds no two that differ. */
static void a_random_life(struct harness *h, unsigned seed)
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
		if (h->nodes[leader].checkpoints == 0) {
			assert_int_equal(h->nodes[id].committed,
					 h->nodes[leader].committed);
		}
	}
}

static void random_lives_agree(void **state)
{
	const char *given = getenv("SEED");
	const char *many = getenv("RUNS");
	unsigned seed = given != NULL ? (unsigned)strtoul(given, NULL, 10) : 1;
	unsigned runs = many != NULL ? (unsigned)strtoul(many, NULL, 10) : 30;

	for (; runs > 0; runs--, seed++) {
		print_message("# seed %u\n", seed);
		a_random_life(*state, seed);
		print_message(
			"# %llu entries in %llu ms\n",
			(unsigned long long)harness_view(*state, 1).commit,
			(unsigned long long)((struct harness *)*state)->now_ms);
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_lone_voter_leads_at_once_in_a_term_of_its_own),
		TEST(what_a_majority_holds_is_committed),
		TEST(nothing_is_committed_without_a_majority),
		TEST(followers_hear_of_a_commit_at_once),
		TEST(one_that_was_away_is_sent_what_it_lacks),
		TEST(who_has_all_before_the_log_goes_on_with_it),
		TEST(who_still_lacks_a_checkpoint_is_soon_sent_another),
		TEST(a_vote_that_cannot_be_saved_is_the_end),
		TEST(replaced_entries_are_not_reported_durable),
		TEST(who_is_unknown_is_listened_to),
		TEST(impossible_messages_are_dropped),
		TEST(the_core_installs_nothing),
		TEST(the_core_does_not_ask_for_space),
		TEST(a_start_that_cannot_be_is_refused),
		TEST(members_come_one_by_one_and_go),
		TEST(a_standby_that_is_gone_gets_no_vote),
		TEST(a_standby_catches_up_under_load),
		TEST(no_more_than_nine_vote),
		TEST(members_may_get_other_addresses),
		TEST(leadership_can_be_handed_over),
		TEST(the_heir_gets_all_entries_first),
		TEST(an_heir_that_never_gets_them_is_given_up),
		TEST(leadership_goes_to_one_that_is_there),
		TEST(random_lives_agree),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
