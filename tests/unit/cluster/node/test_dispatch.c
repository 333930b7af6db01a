/*
 * Tests how a node routes the messages of its peers (node/dispatch.c), and how
 * it translates them to and from the consensus core (replica/rpc.c).
 */
#include "cluster/replica/rpc.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/dispatch_fixture.h"
#include "tests/lib/test.h"

static void receive_type(struct dispatch_fixture *f, enum wire_type type)
{
	dispatch_fixture_receive(f, (struct wire_message){.type = type});
}

/* ---- Raft messages ------------------------------------------------------- */

/* Sends a message, then delivers it as if the peer had sent it. */
static void assert_arrives(struct dispatch_fixture *f,
			   const struct raft_message *m)
{
	thread_become_loop();
	f->sent_n = 0;
	f->received_n = 0;
	rpc_send(&f->node.replica, PEER, m, NULL);
	assert_int_equal(f->sent_n, 1);
	assert_int_equal(f->sent_to, PEER);
	dispatch_fixture_receive(f, f->sent);
	assert_int_equal(f->received_n, 1);
	assert_int_equal(f->received_epoch, EPOCH);
	assert_int_equal(f->received.type, m->type);
}

TEST(votes_arrive_as_they_were_sent, DISPATCH_FIXTURE)
{
	const struct raft_message request = {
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

	assert_arrives(f, &request);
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

TEST(other_raft_messages_arrive_as_they_were_sent, DISPATCH_FIXTURE)
{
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
	const struct raft_message timeout_now = {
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
	assert_arrives(f, &timeout_now);
	assert_int_equal(f->received.timeout_now.term, 8);
	assert_int_equal(f->received.timeout_now.last_log_index, 9);
	assert_int_equal(f->received.timeout_now.last_log_term, 10);
}

TEST(install_snapshot_messages_are_not_sent, DISPATCH_FIXTURE)
{
	const struct raft_message m = {.type = RAFT_INSTALL_SNAPSHOT};

	thread_become_loop();
	rpc_send(&f->node.replica, PEER, &m, NULL);
	assert_int_equal(f->sent_n, 0);
}

/* Delivers entries 41 and 42, `cut` bytes too short (negative: too long). */
static void receive_append(struct dispatch_fixture *f, int cut)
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
	dispatch_fixture_receive(f, m);
	free(bytes);
	free(frame.bytes);
	entry_unref(entries[0]);
	entry_unref(entries[1]);
}

TEST(entries_get_their_indexes, DISPATCH_FIXTURE)
{
	receive_append(f, 0);
	assert_int_equal(f->refused, 0);
	assert_int_equal(f->received_n, 1);
	assert_int_equal(f->received.append_entries.n_entries, 2);
	assert_int_equal(f->entries[0]->index, 41);
	assert_int_equal(f->entries[1]->index, 42);
	assert_int_equal(f->entries[1]->len, 5);
}

TEST(malformed_entries_close_the_connection, DISPATCH_FIXTURE)
{
	receive_append(f, 1);
	assert_int_equal(f->refused, EPROTO);
	f->refused = 0;
	receive_append(f, -1);
	assert_int_equal(f->refused, EPROTO);
	assert_int_equal(f->received_n, 0);
}

/* The backlog of a slow disk has to fit into memory. */
TEST(a_backlog_drops_new_entries, DISPATCH_FIXTURE)
{
	f->log_queued = LOG_QUEUE_BYTES_MAX;
	receive_append(f, 0);
	assert_int_equal(f->received_n, 1); /* As a heartbeat. */
	assert_int_equal(f->received.append_entries.prev_log_index, 0);
	assert_int_equal(f->received.append_entries.n_entries, 0);
	f->log_queued = 0;
	f->applier_queued = APPLIER_QUEUE_BYTES_MAX;
	receive_append(f, 0);
	assert_int_equal(f->received.append_entries.n_entries, 0);
	f->applier_queued = 0;
	receive_append(f, 0);
	assert_int_equal(f->received.append_entries.n_entries, 2);
}

TEST(backpressure_reaches_the_core, DISPATCH_FIXTURE)
{
	const struct raft_message m = {.type = RAFT_TIMEOUT_NOW};

	thread_become_loop();
	assert_true(rpc_send(&f->node.replica, PEER, &m, NULL));
	f->full = true;
	assert_false(rpc_send(&f->node.replica, PEER, &m, NULL));
	f->on.drain_cb(f->on.ctx, &f->peer);
	assert_int_equal(f->writable_calls, 1);
	f->node.replica.phase = REPLICA_INSTALLING;
	f->on.drain_cb(f->on.ctx, &f->peer);
	assert_int_equal(f->writable_calls, 1);
}

/* ---- Other messages ------------------------------------------------------ */

TEST(a_protocol_error_closes_the_connection, DISPATCH_FIXTURE)
{
	receive_type(f, WIRE_HELLO); /* The handshake is over. */
	assert_int_equal(f->refused, EPROTO);
	f->refused = 0;
	receive_type(f, WIRE_FORWARD);
	receive_type(f, WIRE_SNAPSHOT_CHUNK);
	assert_int_equal(f->refused, 0);
	assert_int_equal(f->calls, 2);
	f->forwarded_rv = -EBADMSG;
	receive_type(f, WIRE_FORWARD);
	assert_int_equal(f->refused, EPROTO);
	f->refused = 0;
	f->snapshot_rv = -EBADMSG;
	receive_type(f, WIRE_SNAPSHOT_CHUNK);
	assert_int_equal(f->refused, EPROTO);
}

/*
 * A new leader announces itself at once. Forwarded commands may arrive in the
 * same loop round, and the followers do not send them a second time.
 */
TEST(a_new_leader_accepts_forwarded_commands_at_once, DISPATCH_FIXTURE)
{
	f->node.replica.changed = true;
	receive_type(f, WIRE_FORWARD);
	assert_int_equal(f->reconciled_before, 1);
	assert_false(f->node.replica.changed);
	receive_type(f, WIRE_FORWARD); /* Nothing has changed since. */
	assert_int_equal(f->reconciled, 1);
	assert_int_equal(f->calls, 2);
}

/* Any number from the wire is reduced to the range of errno. */
TEST(a_forwarding_error_is_an_errno, DISPATCH_FIXTURE)
{
	dispatch_fixture_receive(
		f, (struct wire_message){.type = WIRE_FORWARD_REFUSED,
					 .forward_refused = {8, 9, ENOSPC}});
	assert_int_equal(f->refused_error, ENOSPC);
	dispatch_fixture_receive(
		f,
		(struct wire_message){.type = WIRE_FORWARD_REFUSED,
				      .forward_refused = {8, 9, 0x80000001}});
	assert_int_equal(f->refused_error, 1);
}

TEST(only_the_leader_answers_reads, DISPATCH_FIXTURE)
{
	f->node.replica.read_index.leader.id = OTHER;
	receive_type(f, WIRE_READ_ANSWER);
	assert_int_equal(f->calls, 0);
	f->node.replica.read_index.leader.id = PEER;
	receive_type(f, WIRE_READ_ANSWER);
	assert_int_equal(f->calls, 1);
}

/* A PONG would wrongly confirm the leadership of that term. */
TEST(a_ping_of_another_term_is_not_answered, DISPATCH_FIXTURE)
{
	struct wire_message m = {.type = WIRE_PING, .ping = {TERM - 1, 5}};

	dispatch_fixture_receive(f, m);
	m.ping.term = TERM + 1;
	dispatch_fixture_receive(f, m);
	assert_int_equal(f->sent_n, 0);
	m.ping.term = TERM;
	dispatch_fixture_receive(f, m);
	assert_int_equal(f->sent.type, WIRE_PONG);
	assert_int_equal(f->sent.ping.term, TERM);
	assert_int_equal(f->sent.ping.id, 5);
}

/* Messages count as lost, and clients get EAGAIN. */
TEST(messages_are_dropped_during_an_install, DISPATCH_FIXTURE)
{
	const struct wire_member request = {.id = 5, .op = WIRE_MEMBER_ADD};

	f->node.replica.phase = REPLICA_INSTALLING;
	receive_type(f, WIRE_VOTE);
	receive_type(f, WIRE_FORWARD);
	receive_type(f, WIRE_HELLO);
	assert_int_equal(f->received_n + f->calls + f->refused, 0);
	f->on.up_cb(&f->node, &f->peer);
	assert_int_equal(f->connected_epoch, 0);
	assert_int_equal(f->sent_n, 0);
	assert_int_equal(f->on.admit_cb(&f->node, &f->connection), EAGAIN);
	f->on.client_cb(&f->node, 4, &request);
	assert_int_equal(f->client_error, -EAGAIN);
	assert_null(f->member_request);
}

/* ---- Fetching ------------------------------------------------------------ */

TEST(a_fetch_is_dropped_if_the_connection_changes, DISPATCH_FIXTURE)
{
	thread_become_loop();
	rpc_fetch(&f->node.replica, PEER, 20, 3);
	dispatch_fixture_run_jobs(f);
	assert_int_equal(f->fetches, 1);
	assert_int_equal(f->fetched_n, 1);
	rpc_fetch(&f->node.replica, PEER, 20, 3);
	f->peer.epoch++;
	dispatch_fixture_run_jobs(f);
	assert_int_equal(f->fetches, 1);
	rpc_fetch(&f->node.replica, PEER, 20, 3);
	f->peer.connection = NULL;
	dispatch_fixture_run_jobs(f);
	assert_int_equal(f->fetches, 1);
}

TEST(a_failed_fetch_returns_no_entries, DISPATCH_FIXTURE)
{
	thread_become_loop();
	f->read_rv = -EIO;
	rpc_fetch(&f->node.replica, PEER, 20, 3);
	dispatch_fixture_run_jobs(f);
	assert_int_equal(f->fetches, 1);
	assert_int_equal(f->fetched_n, 0);
}

/* ---- Members ------------------------------------------------------------- */

/* An outdated leader does not know the members that a newer one added. */
TEST(only_a_current_leader_removes_a_member, DISPATCH_FIXTURE)
{
	f->on.refused_cb(&f->node, PEER, EIDRM, TERM - 1);
	f->on.refused_cb(&f->node, PEER, EBUSY, TERM);
	f->view.leader = PEER + 1; /* A newer leader exists. */
	f->view.term = TERM + 1;
	f->on.refused_cb(&f->node, PEER, EIDRM, TERM);
	assert_false(f->node.replica.removed);
	f->view.leader = PEER;
	f->connection.purpose = WIRE_INVITE;
	assert_int_equal(f->on.admit_cb(&f->node, &f->connection), 0);
	/* Its addition may never have been committed. */
	f->view.admitted = false;
	f->on.refused_cb(&f->node, PEER, EIDRM, TERM);
	assert_false(f->node.replica.removed);
	f->view.admitted = true;
	f->on.refused_cb(&f->node, PEER, EIDRM, TERM);
	assert_true(f->node.replica.removed);
	/* It must be emptied before it can return. */
	assert_int_equal(f->on.admit_cb(&f->node, &f->connection), ENOTEMPTY);
}

TEST(a_client_may_change_members_but_not_addresses, DISPATCH_FIXTURE)
{
	struct wire_member request = {.id = 5, .op = WIRE_MEMBER_MOVE};

	/* A node without a cluster answers at once. */
	f->on.client_cb(&f->node, 4, &request);
	assert_int_equal(f->client_error, -EROFS);
	f->node.identity.cluster_id = CLUSTER;
	f->on.client_cb(&f->node, 4, &request);
	assert_int_equal(f->client_error, -EINVAL);
	request.op = WIRE_MEMBER_REMOVE;
	f->on.client_cb(&f->node, 4, &request);
	assert_non_null(f->member_request);
	assert_int_equal(f->member_request->message.op, WIRE_MEMBER_REMOVE);
	f->member_request->cb(f->member_request, -ENOENT);
	assert_int_equal(f->client_error, -ENOENT);
}

TEST(a_reconnected_peer_gets_the_pending_ping, DISPATCH_FIXTURE)
{
	f->on.up_cb(&f->node, &f->peer);
	assert_int_equal(f->connected_epoch, EPOCH);
	assert_int_equal(f->sent_n, 0);
	f->ping = 6;
	f->node.replica.read_index.leader.term = TERM;
	f->on.up_cb(&f->node, &f->peer);
	assert_int_equal(f->sent.type, WIRE_PING);
	assert_int_equal(f->sent.ping.id, 6);
	assert_int_equal(f->sent.ping.term, TERM);
}

TEST(the_leader_reports_the_match_indexes, DISPATCH_FIXTURE)
{
	struct wire_status status = {.n_matches = 0};

	f->view.n_members = 2;
	f->view.stored = 50;
	f->view.members[0] = (struct consensus_member){.id = SELF, .match = 1};
	f->view.members[1] = (struct consensus_member){.id = PEER, .match = 30};
	f->node.replica.log_full = true;
	f->on.fill_status_cb(&f->node, &status);
	assert_int_equal(status.n_matches, 0); /* A follower has none. */
	assert_true(status.disk_full);
	f->view.role = CONSENSUS_LEADER;
	f->on.fill_status_cb(&f->node, &status);
	assert_int_equal(status.n_matches, 2);
	assert_int_equal(status.matches[0].index, 50);
	assert_int_equal(status.matches[1].id, PEER);
	assert_int_equal(status.matches[1].index, 30);
	/* Only the leader's match indexes are accepted. */
	f->node.replica.propose.target_leader = OTHER;
	f->on.status_cb(&f->node, &f->peer, &status);
	assert_int_equal(f->node.status.n_matches, 0);
	f->node.replica.propose.target_leader = PEER;
	f->on.status_cb(&f->node, &f->peer, &status);
	assert_int_equal(f->node.status.n_matches, 2);
}
