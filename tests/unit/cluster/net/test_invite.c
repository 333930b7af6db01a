/*
 * Tests invitations into a cluster and client requests (cluster/net/peer.c).
 */
#include "cluster/net/tls.h"
#include "tests/lib/fixtures/peer_fixture.h"
#include "tests/lib/test.h"

static void invited_cb(void *ctx, int error, const struct wire_hello *)
{
	struct side *side = ctx;

	side->invited = error;
}

static void answer_cb(void *ctx, int error)
{
	struct side *side = ctx;

	side->answer = error;
}

/* Waits for the result of this side's invitation. */
static int await_answer(struct peer_fixture *f, const struct side *side) ON_LOOP
{
	while (side->invited == NOT_YET) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	return side->invited;
}

/* Invites b and returns when b has received only the HELLO. */
static void begin_to_invite(struct peer_fixture *f, struct side *side) ON_LOOP
{
	assert_int_equal(peers_invite(&side->peers, f->b.identity.address,
				      invited_cb, side),
			 0);
	while (f->b.admissions == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

static int invite(struct peer_fixture *f, const char *address) ON_LOOP
{
	f->a.invited = NOT_YET;
	assert_int_equal(peers_invite(&f->a.peers, address, invited_cb, &f->a),
			 0);
	assert_int_equal(peers_invite(&f->a.peers, address, invited_cb, &f->a),
			 -EBUSY);
	return await_answer(f, &f->a);
}

TEST(an_uninitialised_node_adopts_the_cluster, PEER_FIXTURE)
{
	thread_become_loop();
	f->b.identity.cluster_id = 0;
	assert_int_equal(invite(f, f->b.identity.address), 0);
	assert_int_equal(f->b.adopted, CLUSTER);
	assert_non_null(peer_fixture_connection(&f->a, 2));
	assert_non_null(peer_fixture_connection(&f->b, 1));
}

TEST(a_failed_invitation_reports_its_cause, PEER_FIXTURE)
{
	static const struct credentials token = {.tokens = {{.len = 20}},
						 .n_tokens = 1};

	thread_become_loop();
	assert_int_equal(invite(f, f->refusing), -ECONNREFUSED);
	assert_int_equal(invite(f, f->a.identity.address), -EEXIST);
	f->b.identity.cluster_id = CLUSTER + 1;
	assert_int_equal(invite(f, f->b.identity.address), -ENOTEMPTY);
	assert_int_equal(f->a.admissions + f->b.admissions, 0);
	f->b.identity.cluster_id = 0;
	f->b.identity.credentials = &token;
	assert_int_equal(invite(f, f->b.identity.address), -EKEYREJECTED);
	assert_int_equal(f->b.adopted, 0);
}

/* Both inviters authenticate before the first cluster id is saved. */
TEST(only_one_of_two_inviting_clusters_is_adopted, PEER_FIXTURE)
{
	thread_become_loop();
	f->b.identity.cluster_id = 0;
	f->b.mute = true;
	f->c.identity.cluster_id = CLUSTER + 1;
	assert_int_equal(peers_invite(&f->c.peers, f->b.identity.address,
				      invited_cb, &f->c),
			 0);
	assert_int_equal(peers_invite(&f->a.peers, f->b.identity.address,
				      invited_cb, &f->a),
			 0);
	while (f->b.adoptions < 2) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	f->b.identity.cluster_id = CLUSTER;
	peers_adopted(&f->b.peers, 0);
	assert_int_equal(await_answer(f, &f->a), 0);
	assert_int_equal(await_answer(f, &f->c), -ENOTEMPTY);
	assert_non_null(peer_fixture_connection(&f->b, 1));
	assert_null(peer_fixture_connection(&f->b, 3));
}

/* The node adopts a cluster between another inviter's HELLO and AUTH. */
TEST(adoption_during_the_handshake_refuses_the_inviter, PEER_FIXTURE)
{
	thread_become_loop();
	f->b.identity.cluster_id = 0;
	f->c.identity.cluster_id = CLUSTER + 1;
	begin_to_invite(f, &f->c);
	f->b.identity.cluster_id = CLUSTER;
	assert_int_equal(await_answer(f, &f->c), -ENOTEMPTY);
	assert_int_equal(f->b.adoptions, 0);
	assert_null(peer_fixture_connection(&f->b, 3));
}

/* The node learns of its removal between HELLO and AUTH. */
TEST(removal_during_the_handshake_refuses_the_inviter, PEER_FIXTURE)
{
	thread_become_loop();
	f->b.identity.cluster_id = 0;
	begin_to_invite(f, &f->a);
	f->b.admits = ENOTEMPTY;
	assert_int_equal(await_answer(f, &f->a), -ENOTEMPTY);
	assert_int_equal(f->b.adoptions, 0);
	assert_null(peer_fixture_connection(&f->b, 1));
}

TEST(a_client_is_answered, PEER_FIXTURE)
{
	const struct wire_member request = {.op = WIRE_MEMBER_ADD, .id = 5};

	thread_become_loop();
	assert_int_equal(peers_request(&f->a.peers, f->b.identity.address,
				       &request, answer_cb, &f->a),
			 0);
	while (f->a.answer == NOT_YET) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.answer, -EBUSY);
}

/* An authenticated client may wait long for its answer. */
TEST(unauthenticated_callers_do_not_evict_a_client, PEER_FIXTURE)
{
	const struct wire_member request = {.op = WIRE_MEMBER_ADD, .id = 5};
	int fds[2 * PEERS_INBOUND_MAX];
	int i;

	thread_become_loop();
	f->b.mute = true;
	assert_int_equal(peers_request(&f->a.peers, f->b.identity.address,
				       &request, answer_cb, &f->a),
			 0);
	while (f->b.requests == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	for (i = 0; i < 2 * PEERS_INBOUND_MAX; i++) {
		fds[i] = peer_fixture_raw_socket(&f->b);
		(void)uv_run(&f->uv, UV_RUN_NOWAIT);
	}
	peer_fixture_until_closed(f, fds[0]);
	peers_answer_client(&f->b.peers, 1, request.id, -EBUSY);
	while (f->a.answer == NOT_YET) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.answer, -EBUSY);
	for (i = 1; i < 2 * PEERS_INBOUND_MAX; i++) {
		(void)close(fds[i]);
	}
}

/* Sends an invitation and a request from a to b, which answers neither. */
static void leave_unanswered(struct peer_fixture *f) ON_LOOP
{
	const struct wire_member request = {.op = WIRE_MEMBER_ADD, .id = 5};

	f->a.answer = NOT_YET;
	f->b.adopted = 0;
	f->b.requests = 0;
	f->b.identity.cluster_id = 0;
	f->b.mute = true;
	f->a.invited = NOT_YET;
	assert_int_equal(peers_invite(&f->a.peers, f->b.identity.address,
				      invited_cb, &f->a),
			 0);
	assert_int_equal(peers_request(&f->a.peers, f->b.identity.address,
				       &request, answer_cb, &f->a),
			 0);
	while (f->b.adopted == 0 || f->b.requests == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.invited, NOT_YET);
	assert_int_equal(f->a.answer, NOT_YET);
}

static void assert_both_fail(struct peer_fixture *f, int error)
{
	while (f->a.invited == NOT_YET || f->a.answer == NOT_YET) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.invited, error);
	assert_int_equal(f->a.answer, error);
}

/* As after a power failure: no answer arrives, and no end of file. */
TEST(unanswered_invitations_and_requests_time_out, PEER_FIXTURE)
{
	thread_become_loop();
	leave_unanswered(f);
	f->a.peers.invite->received_ms -= PEERS_SILENCE_MS;
	f->a.peers.client->received_ms -= PEERS_CLIENT_IDLE_MS;
	assert_both_fail(f, -ETIMEDOUT);
}

TEST(a_token_dropped_at_either_end_ends_invitations_and_requests, PEER_FIXTURE)
{
	static struct credentials of_a_and_b[2];
	struct credentials shared = {.tokens = {{.len = 20}},
				     .n_tokens = 1,
				     .token_context = tls_context_new()};

	thread_become_loop();
	f->a.identity.credentials = &of_a_and_b[0];
	f->b.identity.credentials = &of_a_and_b[1];
	for (int i = 0; i < 2; i++) {
		of_a_and_b[0] = of_a_and_b[1] = shared;
		leave_unanswered(f);
		of_a_and_b[i].tokens[0].bytes[0]++;
		of_a_and_b[i].generation++;
		assert_both_fail(f, -EKEYREJECTED);
	}
	credentials_fini(&shared);
}
