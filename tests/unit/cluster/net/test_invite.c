/* cluster/peer: invitations into a cluster, and requests to other nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <unistd.h>

#include "tests/lib/fixtures/peer_fixture.h"

static void invited_cb(void *ctx, int error, const struct wire_hello *hello)
{
	struct side *side = ctx;

	(void)hello;
	side->invited = error;
}

static void asked_cb(void *ctx, int error)
{
	struct side *side = ctx;

	side->asked = error;
}

/* What this side is told, when it is. */
static int await_answer(struct peer_fixture *f,
			const struct side *side) ON_LOOP;

static int await_answer(struct peer_fixture *f, const struct side *side)
{
	while (side->invited == NOT_YET) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	return side->invited;
}

/* It invites b, which has only heard the hello then. */
static void begin_to_invite(struct peer_fixture *f, struct side *side) ON_LOOP;

static void begin_to_invite(struct peer_fixture *f, struct side *side)
{
	assert_int_equal(peers_invite(&side->peers, f->b.identity.address,
				      invited_cb, side),
			 0);
	while (f->b.admissions == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

static int invite(struct peer_fixture *f, const char *address) ON_LOOP;

static int invite(struct peer_fixture *f, const char *address)
{
	f->a.invited = NOT_YET;
	assert_int_equal(peers_invite(&f->a.peers, address, invited_cb, &f->a),
			 0);
	assert_int_equal(peers_invite(&f->a.peers, address, invited_cb, &f->a),
			 -EBUSY);
	return await_answer(f, &f->a);
}

static void a_blank_node_adopts_the_cluster(void **state)
{
	struct peer_fixture *f = *state;

	thread_become_loop();
	f->b.identity.cluster_id = 0;
	assert_int_equal(invite(f, f->b.identity.address), 0);
	assert_int_equal(f->b.adopted, CLUSTER);
	assert_non_null(peer_fixture_link(&f->a, 2));
	assert_non_null(peer_fixture_link(&f->b, 1));
}

static void who_cannot_be_invited_says_why(void **state)
{
	struct peer_fixture *f = *state;

	thread_become_loop();
	assert_int_equal(invite(f, "127.0.0.1:1"), -ECONNREFUSED);
	assert_int_equal(invite(f, f->a.identity.address), -EEXIST);
	f->b.identity.cluster_id = CLUSTER + 1;
	assert_int_equal(invite(f, f->b.identity.address), -ENOTEMPTY);
	f->b.identity.cluster_id = 0;
	f->b.identity.token_len = 20;
	assert_int_equal(invite(f, f->b.identity.address), -EKEYREJECTED);
	assert_int_equal(f->b.adopted, 0);
}

/* Both are proved before the first one is saved. */
static void of_two_clusters_that_invite_it_has_one(void **state)
{
	struct peer_fixture *f = *state;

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
	assert_non_null(peer_fixture_link(&f->b, 1));
	assert_null(peer_fixture_link(&f->b, 3));
}

/* It was blank when the other one called, and is not when that is proved. */
static void who_has_a_cluster_meanwhile_adopts_no_other(void **state)
{
	struct peer_fixture *f = *state;

	thread_become_loop();
	f->b.identity.cluster_id = 0;
	f->c.identity.cluster_id = CLUSTER + 1;
	begin_to_invite(f, &f->c);
	f->b.identity.cluster_id = CLUSTER;
	assert_int_equal(await_answer(f, &f->c), -ENOTEMPTY);
	assert_int_equal(f->b.adoptions, 0);
	assert_null(peer_fixture_link(&f->b, 3));
}

/* It hears of its removal between the hello and the proof. */
static void who_was_removed_meanwhile_is_not_adopted(void **state)
{
	struct peer_fixture *f = *state;

	thread_become_loop();
	f->b.identity.cluster_id = 0;
	begin_to_invite(f, &f->a);
	f->b.admits = ENOTEMPTY;
	assert_int_equal(await_answer(f, &f->a), -ENOTEMPTY);
	assert_int_equal(f->b.adoptions, 0);
	assert_null(peer_fixture_link(&f->b, 1));
}

static void a_client_is_answered(void **state)
{
	const struct wire_member request = {.op = WIRE_MEMBER_ADD, .id = 5};
	struct peer_fixture *f = *state;

	thread_become_loop();
	assert_int_equal(peers_ask(&f->a.peers, f->b.identity.address, &request,
				   asked_cb, &f->a),
			 0);
	while (f->a.asked == NOT_YET) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.asked, -EBUSY);
}

/* It has proved who it is, and waits for as long as it takes. */
static void strangers_push_no_client_out(void **state)
{
	const struct wire_member request = {.op = WIRE_MEMBER_ADD, .id = 5};
	struct peer_fixture *f = *state;
	int fds[2 * PEERS_STRANGERS_MAX];
	int i;

	thread_become_loop();
	f->b.mute = true;
	assert_int_equal(peers_ask(&f->a.peers, f->b.identity.address, &request,
				   asked_cb, &f->a),
			 0);
	while (f->b.requests == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	for (i = 0; i < 2 * PEERS_STRANGERS_MAX; i++) {
		fds[i] = peer_fixture_stranger(&f->b);
		(void)uv_run(&f->uv, UV_RUN_NOWAIT);
	}
	peer_fixture_until_closed(f, fds[0]);
	peers_answer_client(&f->b.peers, 1, request.id, -EBUSY);
	while (f->a.asked == NOT_YET) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.asked, -EBUSY);
	for (i = 1; i < 2 * PEERS_STRANGERS_MAX; i++) {
		(void)close(fds[i]);
	}
}

/* As when its machine lost its power: nothing comes back, not even an end. */
static void who_does_not_answer_is_given_up(void **state)
{
	const struct wire_member request = {.op = WIRE_MEMBER_ADD, .id = 5};
	struct peer_fixture *f = *state;

	thread_become_loop();
	f->b.identity.cluster_id = 0;
	f->b.mute = true;
	f->a.invited = NOT_YET;
	assert_int_equal(peers_invite(&f->a.peers, f->b.identity.address,
				      invited_cb, &f->a),
			 0);
	assert_int_equal(peers_ask(&f->a.peers, f->b.identity.address, &request,
				   asked_cb, &f->a),
			 0);
	while (f->b.adopted == 0 || f->b.requests == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.invited, NOT_YET);
	assert_int_equal(f->a.asked, NOT_YET);
	f->a.peers.invite->heard_ms -= PEERS_SILENCE_MS;
	f->a.peers.ask->heard_ms -= PEERS_CLIENT_IDLE_MS;
	while (f->a.invited == NOT_YET || f->a.asked == NOT_YET) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.invited, -ETIMEDOUT);
	assert_int_equal(f->a.asked, -ETIMEDOUT);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		PEER_TEST(a_blank_node_adopts_the_cluster),
		PEER_TEST(who_cannot_be_invited_says_why),
		PEER_TEST(of_two_clusters_that_invite_it_has_one),
		PEER_TEST(who_has_a_cluster_meanwhile_adopts_no_other),
		PEER_TEST(who_was_removed_meanwhile_is_not_adopted),
		PEER_TEST(a_client_is_answered),
		PEER_TEST(strangers_push_no_client_out),
		PEER_TEST(who_does_not_answer_is_given_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
