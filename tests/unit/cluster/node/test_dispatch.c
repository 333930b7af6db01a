/*
 * cluster/traffic: what a node makes of its peers' messages, and they of its
 * own.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/traffic_fixture.h"

static void hear_type(struct traffic_fixture *f, enum wire_type type)
{
	traffic_fixture_hear(f, (struct wire_message){.type = type});
}

/* ---- Raft's own messages ---------------------------------------------- */

/* Sent, and come back as if the other one had sent it. */
static void assert_arrives(struct traffic_fixture *f,
			   const struct raft_message *m)
{
	thread_become_loop();
	f->sent_n = 0;
	f->received_n = 0;
	traffic_send(&f->node, PEER, m, NULL);
	assert_int_equal(f->sent_n, 1);
	assert_int_equal(f->sent_to, PEER);
	traffic_fixture_hear(f, f->sent);
	assert_int_equal(f->received_n, 1);
	assert_int_equal(f->received_epoch, EPOCH);
	assert_int_equal(f->received.type, m->type);
}

static void votes_arrive_as_they_were_sent(void **state)
{
	struct traffic_fixture *f = *state;
	const struct raft_message ask = {
		.type = RAFT_REQUEST_VOTE,
		.request_vote = {.version = 2,
				 .term = 1,
				 .candidate_id = 2,
				 .last_log_index = 3,
				 .last_log_term = 4,
				 .disrupt_leader = true,
				 .pre_vote = false},
	};
	const struct raft_message answer = {
		.type = RAFT_REQUEST_VOTE_RESULT,
		.request_vote_result = {.version = 2,
					.term = 5,
					.vote_granted = RAFT_VOTER,
					.pre_vote = true},
	};
	const struct raft_request_vote *got = &f->received.request_vote;

	assert_arrives(f, &ask);
	assert_int_equal(got->version, 2);
	assert_int_equal(got->term, 1);
	assert_int_equal(got->candidate_id, 2);
	assert_int_equal(got->last_log_index, 3);
	assert_int_equal(got->last_log_term, 4);
	assert_true(got->disrupt_leader);
	assert_false(got->pre_vote);
	assert_arrives(f, &answer);
	assert_int_equal(f->received.request_vote_result.term, 5);
	assert_int_equal(f->received.request_vote_result.vote_granted,
			 answer.request_vote_result.vote_granted);
	assert_true(f->received.request_vote_result.pre_vote);
}

static void the_rest_arrives_as_it_was_sent(void **state)
{
	struct traffic_fixture *f = *state;
	const struct raft_message append = {
		.type = RAFT_APPEND_ENTRIES,
		.append_entries = {.term = 1,
				   .prev_log_index = 2,
				   .prev_log_term = 3,
				   .leader_commit = 4},
	};
	const struct raft_message result = {
		.type = RAFT_APPEND_ENTRIES_RESULT,
		.append_entries_result = {.term = 5,
					  .rejected = 6,
					  .last_log_index = 7},
	};
	const struct raft_message leave = {
		.type = RAFT_TIMEOUT_NOW,
		.timeout_now = {.term = 8,
				.last_log_index = 9,
				.last_log_term = 10},
	};

	assert_arrives(f, &append);
	assert_int_equal(f->received.append_entries.term, 1);
	assert_int_equal(f->received.append_entries.prev_log_index, 2);
	assert_int_equal(f->received.append_entries.prev_log_term, 3);
	assert_int_equal(f->received.append_entries.leader_commit, 4);
	assert_int_equal(f->received.append_entries.n_entries, 0);
	assert_arrives(f, &result);
	assert_int_equal(f->received.append_entries_result.term, 5);
	assert_int_equal(f->received.append_entries_result.rejected, 6);
	assert_int_equal(f->received.append_entries_result.last_log_index, 7);
	assert_arrives(f, &leave);
	assert_int_equal(f->received.timeout_now.term, 8);
	assert_int_equal(f->received.timeout_now.last_log_index, 9);
	assert_int_equal(f->received.timeout_now.last_log_term, 10);
}

static void checkpoints_do_not_go_by_raft(void **state)
{
	struct traffic_fixture *f = *state;
	const struct raft_message m = {.type = RAFT_INSTALL_SNAPSHOT};

	thread_become_loop();
	traffic_send(&f->node, PEER, &m, NULL);
	assert_int_equal(f->sent_n, 0);
}

/* Two entries after 40, with `cut` bytes too few or, below 0, too many. */
static void hear_append(struct traffic_fixture *f, int cut)
{
	struct wire_message m = {.type = WIRE_APPEND,
				 .append = {.prev_index = 40, .n = 2}};
	struct entry *entries[2];
	struct wire_frame frame;
	uint8_t *bytes;
	size_t wanted;
	size_t i;

	for (i = 0; i < 2; i++) {
		entries[i] = entry_new(ENTRY_COMMAND, 5);
		entries[i]->term = TERM;
		memset(entries[i]->data, 'a', 5);
	}
	frame = wire_encode(&m, entries);
	assert_true(wire_decode(frame.bytes, frame.len, WIRE_BODY_MAX, &m,
				&wanted) > 0);
	m.data_len = (size_t)((long)m.data_len - cut);
	bytes = check_calloc(1, m.data_len);
	memcpy(bytes, m.data, cut > 0 ? m.data_len : m.data_len - (size_t)-cut);
	m.data = bytes;
	traffic_fixture_hear(f, m);
	free(bytes);
	free(frame.bytes);
	entry_unref(entries[0]);
	entry_unref(entries[1]);
}

static void entries_get_their_numbers(void **state)
{
	struct traffic_fixture *f = *state;

	hear_append(f, 0);
	assert_int_equal(f->refused, 0);
	assert_int_equal(f->received_n, 1);
	assert_int_equal(f->received.append_entries.n_entries, 2);
	assert_int_equal(f->entries[0]->index, 41);
	assert_int_equal(f->entries[1]->index, 42);
	assert_int_equal(f->entries[1]->len, 5);
}

static void entries_that_make_no_sense_end_the_connection(void **state)
{
	struct traffic_fixture *f = *state;

	hear_append(f, 1);
	assert_int_equal(f->refused, EPROTO);
	f->refused = 0;
	hear_append(f, -1);
	assert_int_equal(f->refused, EPROTO);
	assert_int_equal(f->received_n, 0);
}

/* What a slow disk has not taken yet has to fit into memory. */
static void more_entries_than_can_be_kept_are_lost(void **state)
{
	struct traffic_fixture *f = *state;

	f->log_queued = LOG_QUEUE_BYTES_MAX;
	hear_append(f, 0);
	assert_int_equal(f->received_n, 1); /* The leader is heard. */
	assert_int_equal(f->received.append_entries.prev_log_index, 40);
	assert_int_equal(f->received.append_entries.n_entries, 0);
	f->log_queued = 0;
	f->applier_queued = APPLIER_QUEUE_BYTES_MAX;
	hear_append(f, 0);
	assert_int_equal(f->received.append_entries.n_entries, 0);
	f->applier_queued = 0;
	hear_append(f, 0);
	assert_int_equal(f->received.append_entries.n_entries, 2);
}

static void a_full_line_is_told_and_when_there_is_room(void **state)
{
	struct traffic_fixture *f = *state;
	const struct raft_message m = {.type = RAFT_TIMEOUT_NOW};

	thread_become_loop();
	assert_true(traffic_send(&f->node, PEER, &m, NULL));
	f->full = true;
	assert_false(traffic_send(&f->node, PEER, &m, NULL));
	f->on.drain_cb(f->on.ctx, &f->peer);
	assert_int_equal(f->had_room, 1);
	f->node.consensus = NULL; /* A checkpoint is being installed. */
	f->on.drain_cb(f->on.ctx, &f->peer);
	assert_int_equal(f->had_room, 1);
}

/* ---- The others ------------------------------------------------------- */

static void what_nobody_understands_ends_the_connection(void **state)
{
	struct traffic_fixture *f = *state;

	hear_type(f, WIRE_HELLO); /* It is over. */
	assert_int_equal(f->refused, EPROTO);
	f->refused = 0;
	hear_type(f, WIRE_FORWARD);
	hear_type(f, WIRE_SNAPSHOT_CHUNK);
	assert_int_equal(f->refused, 0);
	assert_int_equal(f->calls, 2);
	f->forwarded_rv = -EBADMSG;
	hear_type(f, WIRE_FORWARD);
	assert_int_equal(f->refused, EPROTO);
	f->refused = 0;
	f->transfer_rv = -EBADMSG;
	hear_type(f, WIRE_SNAPSHOT_CHUNK);
	assert_int_equal(f->refused, EPROTO);
}

/*
 * Elected, it says so to all at once: their commands may be here before the
 * loop has come round, and are not sent a second time.
 */
static void a_new_leader_takes_what_comes_at_once(void **state)
{
	struct traffic_fixture *f = *state;

	f->node.role_changed = true;
	hear_type(f, WIRE_FORWARD);
	assert_int_equal(f->published_first, 1);
	assert_false(f->node.role_changed);
	hear_type(f, WIRE_FORWARD); /* Nothing has changed since. */
	assert_int_equal(f->published, 1);
	assert_int_equal(f->calls, 2);
}

/* An errno, however large the number that came. */
static void a_refusal_is_an_errno(void **state)
{
	struct traffic_fixture *f = *state;

	traffic_fixture_hear(
		f, (struct wire_message){.type = WIRE_FORWARD_REFUSED,
					 .forward_refused = {8, 9, ENOSPC}});
	assert_int_equal(f->refused_error, ENOSPC);
	traffic_fixture_hear(f, (struct wire_message){
					.type = WIRE_FORWARD_REFUSED,
					.forward_refused = {8, 9, 0x80000001}});
	assert_int_equal(f->refused_error, 1);
}

static void the_leader_alone_answers_reads(void **state)
{
	struct traffic_fixture *f = *state;

	f->node.readindex.leader.id = OTHER;
	hear_type(f, WIRE_READ_ANSWER);
	assert_int_equal(f->calls, 0);
	f->node.readindex.leader.id = PEER;
	hear_type(f, WIRE_READ_ANSWER);
	assert_int_equal(f->calls, 1);
}

/* Else it says that it has elected nobody since, which is not so. */
static void a_ping_of_another_term_is_not_answered(void **state)
{
	struct traffic_fixture *f = *state;
	struct wire_message m = {.type = WIRE_PING, .ping = {TERM - 1, 5}};

	traffic_fixture_hear(f, m);
	m.ping.term = TERM + 1;
	traffic_fixture_hear(f, m);
	assert_int_equal(f->sent_n, 0);
	m.ping.term = TERM;
	traffic_fixture_hear(f, m);
	assert_int_equal(f->sent.type, WIRE_PONG);
	assert_int_equal(f->sent.ping.term, TERM);
	assert_int_equal(f->sent.ping.id, 5);
}

/* The core is away: all is as good as lost, and who asks is told. */
static void while_a_checkpoint_is_installed_nothing_is_heard(void **state)
{
	const struct wire_member request = {.id = 5, .op = WIRE_MEMBER_ADD};
	struct traffic_fixture *f = *state;

	f->node.consensus = NULL;
	hear_type(f, WIRE_VOTE);
	hear_type(f, WIRE_FORWARD);
	hear_type(f, WIRE_HELLO);
	assert_int_equal(f->received_n + f->calls + f->refused, 0);
	f->on.up_cb(&f->node, &f->peer);
	assert_int_equal(f->connected_epoch, 0);
	assert_int_equal(f->sent_n, 0);
	assert_int_equal(f->on.admit_cb(&f->node, &f->connection), EAGAIN);
	f->on.client_cb(&f->node, 4, &request);
	assert_int_equal(f->client_error, -EAGAIN);
	assert_null(f->asked);
}

/* ---- Fetching --------------------------------------------------------- */

static void
fetched_entries_are_for_the_connection_they_were_read_for(void **state)
{
	struct traffic_fixture *f = *state;

	thread_become_loop();
	traffic_fetch(&f->node, PEER, 20, 3);
	traffic_fixture_work(f);
	assert_int_equal(f->fetches, 1);
	assert_int_equal(f->fetched_n, 1);
	traffic_fetch(&f->node, PEER, 20, 3);
	f->peer.epoch++;
	traffic_fixture_work(f);
	assert_int_equal(f->fetches, 1);
	traffic_fetch(&f->node, PEER, 20, 3);
	f->peer.connection = NULL;
	traffic_fixture_work(f);
	assert_int_equal(f->fetches, 1);
}

static void what_cannot_be_read_is_nothing(void **state)
{
	struct traffic_fixture *f = *state;

	thread_become_loop();
	f->read_rv = -EIO;
	traffic_fetch(&f->node, PEER, 20, 3);
	traffic_fixture_work(f);
	assert_int_equal(f->fetches, 1);
	assert_int_equal(f->fetched_n, 0);
}

/* ---- Members ---------------------------------------------------------- */

/* Of an older term, it does not know whom a newer leader has added. */
static void only_a_member_is_removed_and_not_by_one_who_is_behind(void **state)
{
	struct traffic_fixture *f = *state;

	f->on.refused_cb(&f->node, PEER, EIDRM, TERM - 1);
	f->on.refused_cb(&f->node, PEER, EBUSY, TERM);
	f->view.leader = PEER + 1; /* Of a newer term; what it sent is old. */
	f->view.term = TERM + 1;
	f->on.refused_cb(&f->node, PEER, EIDRM, TERM);
	assert_false(f->node.removed);
	f->view.leader = PEER;
	f->connection.purpose = WIRE_INVITE;
	assert_int_equal(f->on.admit_cb(&f->node, &f->connection), 0);
	/* It may have been invited by one that lost the lead then. */
	f->view.admitted = false;
	f->on.refused_cb(&f->node, PEER, EIDRM, TERM);
	assert_false(f->node.removed);
	f->view.admitted = true;
	f->on.refused_cb(&f->node, PEER, EIDRM, TERM);
	assert_true(f->node.removed);
	/* To come back it has to be wiped. */
	assert_int_equal(f->on.admit_cb(&f->node, &f->connection), ENOTEMPTY);
}

static void a_client_asks_for_members_but_not_to_move_one(void **state)
{
	struct wire_member request = {.id = 5, .op = WIRE_MEMBER_MOVE};
	struct traffic_fixture *f = *state;

	f->on.client_cb(&f->node, 4, &request);
	assert_int_equal(f->client_error, -EINVAL);
	request.op = WIRE_MEMBER_REMOVE;
	f->on.client_cb(&f->node, 4, &request);
	assert_non_null(f->asked);
	assert_int_equal(f->asked->message.op, WIRE_MEMBER_REMOVE);
	f->asked->cb(f->asked, -ENOENT);
	assert_int_equal(f->client_error, -ENOENT);
}

static void a_peer_that_comes_gets_the_ping_it_missed(void **state)
{
	struct traffic_fixture *f = *state;

	f->on.up_cb(&f->node, &f->peer);
	assert_int_equal(f->connected_epoch, EPOCH);
	assert_int_equal(f->sent_n, 0);
	f->ping = 6;
	f->node.readindex.leader.term = TERM;
	f->on.up_cb(&f->node, &f->peer);
	assert_int_equal(f->sent.type, WIRE_PING);
	assert_int_equal(f->sent.ping.id, 6);
	assert_int_equal(f->sent.ping.term, TERM);
}

static void the_leader_tells_how_far_each_is(void **state)
{
	struct traffic_fixture *f = *state;
	struct wire_status news = {.n_matches = 0};

	f->view.n_members = 2;
	f->view.stored = 50;
	f->view.members[0] = (struct consensus_member){.id = SELF, .match = 1};
	f->view.members[1] = (struct consensus_member){.id = PEER, .match = 30};
	f->node.log_full = true;
	f->on.fill_status_cb(&f->node, &news);
	assert_int_equal(news.n_matches, 0); /* It does not know. */
	assert_true(news.disk_full);
	f->view.role = CONSENSUS_LEADER;
	f->on.fill_status_cb(&f->node, &news);
	assert_int_equal(news.n_matches, 2);
	assert_int_equal(news.matches[0].index, 50);
	assert_int_equal(news.matches[1].id, PEER);
	assert_int_equal(news.matches[1].index, 30);
	/* And is believed only as the leader. */
	f->node.propose.target_leader = OTHER;
	f->on.status_cb(&f->node, &f->peer, &news);
	assert_int_equal(f->node.n_told_matches, 0);
	f->node.propose.target_leader = PEER;
	f->on.status_cb(&f->node, &f->peer, &news);
	assert_int_equal(f->node.n_told_matches, 2);
}

#define TEST(name)                                                             \
	cmocka_unit_test_setup_teardown(name, traffic_fixture_set_up,          \
					traffic_fixture_tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(votes_arrive_as_they_were_sent),
		TEST(the_rest_arrives_as_it_was_sent),
		TEST(checkpoints_do_not_go_by_raft),
		TEST(entries_get_their_numbers),
		TEST(entries_that_make_no_sense_end_the_connection),
		TEST(more_entries_than_can_be_kept_are_lost),
		TEST(a_full_line_is_told_and_when_there_is_room),
		TEST(what_nobody_understands_ends_the_connection),
		TEST(a_new_leader_takes_what_comes_at_once),
		TEST(a_refusal_is_an_errno),
		TEST(the_leader_alone_answers_reads),
		TEST(a_ping_of_another_term_is_not_answered),
		TEST(while_a_checkpoint_is_installed_nothing_is_heard),
		TEST(fetched_entries_are_for_the_connection_they_were_read_for),
		TEST(what_cannot_be_read_is_nothing),
		TEST(only_a_member_is_removed_and_not_by_one_who_is_behind),
		TEST(a_client_asks_for_members_but_not_to_move_one),
		TEST(a_peer_that_comes_gets_the_ping_it_missed),
		TEST(the_leader_tells_how_far_each_is),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
