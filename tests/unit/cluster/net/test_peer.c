/*
 * cluster/peer and cluster/stranger: two nodes' tables of connections on
 * loopback, in one loop, and strangers.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <utlist.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/peer_fixture.h"

enum { PINGS = 100 };

static void know_each_other(struct peer_fixture *f) ON_LOOP;

static void know_each_other(struct peer_fixture *f)
{
	const struct peer_address members[] = {{1, f->a.identity.address},
					       {2, f->b.identity.address}};

	peers_set_members(&f->a.peers, members, 2);
	peers_set_members(&f->b.peers, members, 2);
}

static void connect_them(struct peer_fixture *f) ON_LOOP;

static void connect_them(struct peer_fixture *f)
{
	know_each_other(f);
	while (peer_fixture_link(&f->a, 2) == NULL ||
	       peer_fixture_link(&f->b, 1) == NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

static void members_connect_and_keep_the_order(void **state)
{
	struct peer_fixture *f = *state;
	struct wire_message m = {.type = WIRE_PING};
	unsigned i;

	thread_become_loop();
	connect_them(f);
	/* The one with the lower id has dialled. */
	assert_true(peer_fixture_link(&f->a, 2)->dialled);
	assert_false(peer_fixture_link(&f->b, 1)->dialled);
	assert_string_equal(peers_find(&f->a.peers, 2)->name, "n2");
	for (i = 0; i < PINGS; i++) {
		m.ping.id = i;
		assert_true(peers_send(&f->a.peers, 2, &m, NULL));
	}
	while (f->b.pings < PINGS) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_false(peers_send(&f->a.peers, 3, &m, NULL));
}

static void a_lost_connection_is_made_again(void **state)
{
	struct peer_fixture *f = *state;

	thread_become_loop();
	connect_them(f);
	peers_refuse(&f->a.peers, 2, EAGAIN);
	while (f->a.ups < 2 || f->b.ups < 2) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_true(f->b.downs > 0);
	assert_int_equal(f->b.refused_with, EAGAIN);
}

static void each_hears_how_the_other_is(void **state)
{
	struct peer_fixture *f = *state;

	thread_become_loop();
	connect_them(f);
	while (f->a.told.n_matches == 0 || f->b.told.n_matches == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_true(f->a.told.disk_full);
	assert_true(peers_find(&f->a.peers, 2)->disk_full);
	assert_false(f->b.told.disk_full);
	assert_int_equal(f->b.told.matches[0].id, 1);
	assert_int_equal(f->b.told.matches[0].index, 42);
}

static void the_other_side_dials_when_it_must(void **state)
{
	struct peer_fixture *f = *state;
	const struct peer_address wrong[] = {{2, "127.0.0.1:1"}};
	const struct peer_address right[] = {{1, f->a.identity.address}};

	thread_become_loop();
	peers_set_members(&f->a.peers, wrong, 1);
	peers_set_members(&f->b.peers, right, 1);
	while (peer_fixture_link(&f->a, 2) == NULL ||
	       peer_fixture_link(&f->b, 1) == NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_true(peer_fixture_link(&f->b, 1)->dialled);
	/* What it says of itself is newer than the list of members. */
	assert_string_equal(peers_find(&f->a.peers, 2)->address,
			    f->b.identity.address);
}

static void a_dead_address_is_an_error_of_the_peer(void **state)
{
	struct peer_fixture *f = *state;
	const struct peer_address dead[] = {{2, "127.0.0.1:1"}};

	thread_become_loop();
	peers_set_members(&f->a.peers, dead, 1);
	while (peers_find(&f->a.peers, 2)->error == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(peers_find(&f->a.peers, 2)->error, -ECONNREFUSED);
	peers_set_members(&f->a.peers, NULL, 0);
	assert_null(peers_find(&f->a.peers, 2));
}

static void a_list_that_has_changed_is_believed(void **state)
{
	struct peer_fixture *f = *state;
	const struct peer_address old[] = {{2, "127.0.0.1:1"}};
	const struct peer_address new[] = {{2, f->b.identity.address}};

	thread_become_loop();
	peers_set_members(&f->a.peers, old, 1);
	while (peers_find(&f->a.peers, 2)->error == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	peers_set_members(&f->a.peers, new, 1);
	while (peer_fixture_link(&f->a, 2) == NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

/* It hears so when both have proved who they are. */
static void one_that_is_no_member_hears_it(void **state)
{
	struct peer_fixture *f = *state;
	const struct peer_address members[] = {{2, f->b.identity.address}};

	thread_become_loop();
	f->b.admits = EIDRM;
	peers_set_members(&f->a.peers, members, 1);
	while (f->a.refused_with == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.refused_with, EIDRM);
	assert_int_equal(f->a.refused_by, 2);
	assert_int_equal(f->a.refused_term, 0);
	assert_int_equal(f->b.ups, 0);
	assert_null(peer_fixture_link(&f->b, 1));
}

static void the_one_that_dials_may_refuse_as_well(void **state)
{
	struct peer_fixture *f = *state;

	thread_become_loop();
	f->a.admits = EIDRM;
	know_each_other(f);
	while (f->b.refused_with == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.refused_with, EIDRM);
	assert_int_equal(f->b.refused_by, 1);
	assert_int_equal(f->a.ups, 0);
}

static void one_that_is_excluded_hears_in_which_term(void **state)
{
	struct peer_fixture *f = *state;

	thread_become_loop();
	connect_them(f);
	peers_exclude(&f->a.peers, 2, 7);
	while (f->b.refused_with == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.refused_with, EIDRM);
	assert_int_equal(f->b.refused_term, 7);
}

/* ---- Two nodes with one id -------------------------------------------- */

/* c dials `member` with the id of `original`. */
static void start_clone(struct peer_fixture *f, const struct side *original,
			const struct side *member) ON_LOOP;

static void start_clone(struct peer_fixture *f, const struct side *original,
			const struct side *member)
{
	const struct peer_address members[] = {
		{member->identity.node_id, member->identity.address}};

	f->c.identity.node_id = original->identity.node_id;
	peers_set_members(&f->c.peers, members, 1);
}

static void refuse_clone(struct peer_fixture *f, struct side *original,
			 struct side *member) ON_LOOP;

static void refuse_clone(struct peer_fixture *f, struct side *original,
			 struct side *member)
{
	uint64_t id = original->identity.node_id;
	uint64_t epoch;

	connect_them(f);
	epoch = member->epoch;
	start_clone(f, original, member);
	while (f->c.refused_with != PEERS_DUPLICATE && member->epoch == epoch) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(member->epoch, epoch);
	assert_string_equal(peers_find(&member->peers, id)->address,
			    original->identity.address);
}

static void a_clone_with_the_lower_id_is_refused(void **state)
{
	struct peer_fixture *f = *state;

	thread_become_loop();
	refuse_clone(f, &f->a, &f->b);
}

static void a_clone_with_the_higher_id_is_refused(void **state)
{
	struct peer_fixture *f = *state;

	thread_become_loop();
	refuse_clone(f, &f->b, &f->a);
}

static void a_moved_member_replaces_its_silent_connection(void **state)
{
	struct peer_fixture *f = *state;
	const struct peer *moved;

	thread_become_loop();
	connect_them(f);
	moved = peers_find(&f->a.peers, 2);
	CHECK(uv_timer_stop(&f->b.peers.timer) == 0); /* No more NEWS. */
	start_clone(f, &f->b, &f->a);
	while (moved->link != NULL &&
	       strcmp(moved->address, f->c.identity.address) != 0) {
		assert_int_not_equal(f->c.refused_with, PEERS_DUPLICATE);
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	/* It did not have to wait until the old connection timed out. */
	assert_non_null(moved->link);
}

static void an_isolated_node_refuses_its_peers(void **state)
{
	struct peer_fixture *f = *state;
	struct peer *peer;

	thread_become_loop();
	connect_them(f);
	peer = peers_find(&f->a.peers, 2);
	peers_isolate(&f->b.peers, PEERS_ROLLED_BACK);
	while (peer->link != NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(peer->error, -PEERS_ROLLED_BACK);
	peer->error = 0;
	while (peer->error == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(peer->error, -PEERS_ROLLED_BACK);
	assert_int_equal(f->a.ups, 1);
	assert_int_equal(f->b.ups, 1);
}

/* ---- Strangers -------------------------------------------------------- */

static void say(int fd, const struct wire_message *m)
{
	struct wire_frame frame = wire_encode(m, NULL);

	assert_int_equal(write(fd, frame.bytes, frame.len), frame.len);
	free(frame.bytes);
}

static void a_stranger_cannot_remove_a_member(void **state)
{
	struct peer_fixture *f = *state;
	struct wire_message hello = {.type = WIRE_HELLO};
	const struct wire_message refused = {.type = WIRE_REFUSED,
					     .refused = EIDRM};
	int fd;

	thread_become_loop();
	connect_them(f);
	memset(f->b.identity.token, 7, 20);
	f->b.identity.token_len = 20; /* Which the stranger does not know. */
	hello.hello = (struct wire_hello){
		.version = WIRE_VERSION,
		.purpose = WIRE_PEER,
		.cluster_id = CLUSTER,
		.node_id = 1,
		.address = "a:1",
		.name = "n1",
	};
	fd = peer_fixture_stranger(&f->b);
	while (f->b.peers.strangers_n == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	say(fd, &hello);
	say(fd, &refused);
	peer_fixture_until_closed(f, fd);
	assert_int_equal(f->b.refused_with, 0);
	/* The real one is still there. */
	assert_non_null(peer_fixture_link(&f->b, 1));
}

/* A client of b that has proved who it is, as far as that needs no token. */
static int call_as_client(struct peer_fixture *f) ON_LOOP;

static int call_as_client(struct peer_fixture *f)
{
	const struct wire_message proof = {.type = WIRE_PROOF};
	struct wire_message hello = {.type = WIRE_HELLO};
	int fd = peer_fixture_stranger(&f->b);

	hello.hello = (struct wire_hello){
		.version = WIRE_VERSION,
		.purpose = WIRE_CLIENT,
		.node_id = 9,
	};
	while (f->b.peers.strangers_n == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	say(fd, &hello);
	say(fd, &proof);
	return fd;
}

static void begin_log(struct peer_fixture *f)
{
	f->log = tmpfile();
	assert_non_null(f->log);
	f->logger.fd = fileno(f->log);
	f->logger.level = LOGGER_WARNING;
}

/* So many lines tell of strangers; *out: of how many strangers. */
static unsigned lines_of_strangers(struct peer_fixture *f, unsigned *out)
{
	const char *number;
	unsigned lines = 0;
	char line[1024];

	*out = 0;
	rewind(f->log);
	while (fgets(line, sizeof(line), f->log) != NULL) {
		number = strstr(line, " connections=");
		if (strstr(line, " connection-refused ") != NULL &&
		    number != NULL) {
			lines++;
			*out += (unsigned)strtoul(strchr(number, '=') + 1, NULL,
						  10);
		}
	}
	return lines;
}

static bool log_has(struct peer_fixture *f, const char *text)
{
	char line[1024];

	rewind(f->log);
	while (fgets(line, sizeof(line), f->log) != NULL) {
		if (strstr(line, text) != NULL) {
			return true;
		}
	}
	return false;
}

static void a_client_asks_one_thing_at_a_time(void **state)
{
	const struct wire_message request = {.type = WIRE_MEMBER_REQUEST};
	struct peer_fixture *f = *state;
	int fd;

	thread_become_loop();
	begin_log(f);
	f->b.mute = true;
	fd = call_as_client(f);
	say(fd, &request);
	while (f->b.requests == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_false(log_has(f, "connection-refused"));
	say(fd, &request);
	while (f->b.peers.strangers_n > 0 && f->b.requests == 1) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.requests, 1);
	assert_true(log_has(f, "asked before it had read its answer"));
	peer_fixture_until_closed(f, fd);
}

/* What the kernel does not take of its answers is ours to keep. */
static void a_client_reads_before_it_asks_again(void **state)
{
	const struct wire_message request = {.type = WIRE_MEMBER_REQUEST};
	struct peer_fixture *f = *state;
	struct peers *peers = &f->b.peers;
	unsigned i;
	int fd;

	thread_become_loop();
	begin_log(f);
	fd = call_as_client(f);
	for (i = 1; i <= 3; i++) {
		say(fd, &request);
		while (f->b.requests < i) {
			(void)uv_run(&f->uv, UV_RUN_ONCE);
		}
	}
	assert_false(log_has(f, "connection-refused"));
	while (stream_queued(peers->strangers->link->stream) == 0) {
		peers_answer_client(peers, peers->strangers->client, 0, 0);
	}
	say(fd, &request);
	while (peers->strangers_n > 0 && f->b.requests == 3) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.requests, 3);
	assert_true(log_has(f, "asked before it had read its answer"));
	peer_fixture_until_closed(f, fd);
}

static void who_says_nothing_is_counted_in_the_log(void **state)
{
	const char half[] = "\x40\0\0\0\x01\0\0\0half";
	struct peer_fixture *f = *state;
	struct peers *peers = &f->a.peers;
	struct stranger *stranger;
	unsigned told;
	int fds[3];
	int i;

	thread_become_loop();
	begin_log(f);
	for (i = 0; i < 3; i++) {
		fds[i] = peer_fixture_stranger(&f->a);
	}
	while (peers->strangers_n < 3) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(write(fds[0], half, sizeof(half)), sizeof(half));
	while (peers->strangers->link->len == 0 &&
	       peers->strangers->next->link->len == 0 &&
	       peers->strangers->next->next->link->len == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	/* Their time is over. */
	DL_FOREACH (peers->strangers, stranger) {
		uv_timer_t *timer = &stranger->link->timer;

		CHECK(uv_timer_start(timer, timer->timer_cb, 0, 0) == 0);
	}
	while (peers->strangers_n > 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	/* The others within the same second. */
	assert_int_equal(lines_of_strangers(f, &told), 1);
	assert_int_equal(told, 1);
	peers->turned_away_ms -= PEERS_TURNED_AWAY_MS;
	while (peers->turned_away > 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(lines_of_strangers(f, &told), 2);
	assert_int_equal(told, 3);
	for (i = 0; i < 3; i++) {
		(void)close(fds[i]);
	}
}

static void strangers_are_limited(void **state)
{
	struct peer_fixture *f = *state;
	int fds[2 * PEERS_STRANGERS_MAX];
	unsigned told;
	int i;

	thread_become_loop();
	begin_log(f);
	connect_them(f);
	for (i = 0; i < 2 * PEERS_STRANGERS_MAX; i++) {
		fds[i] = peer_fixture_stranger(&f->a);
		(void)uv_run(&f->uv, UV_RUN_NOWAIT);
	}
	/* The oldest have made room. */
	peer_fixture_until_closed(f, fds[0]);
	assert_true(f->a.peers.strangers_n <= PEERS_STRANGERS_MAX);
	assert_true(lines_of_strangers(f, &told) > 0);
	assert_non_null(peer_fixture_link(&f->a, 2));
	for (i = 1; i < 2 * PEERS_STRANGERS_MAX; i++) {
		(void)close(fds[i]);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		PEER_TEST(members_connect_and_keep_the_order),
		PEER_TEST(a_lost_connection_is_made_again),
		PEER_TEST(each_hears_how_the_other_is),
		PEER_TEST(the_other_side_dials_when_it_must),
		PEER_TEST(a_list_that_has_changed_is_believed),
		PEER_TEST(a_dead_address_is_an_error_of_the_peer),
		PEER_TEST(one_that_is_no_member_hears_it),
		PEER_TEST(the_one_that_dials_may_refuse_as_well),
		PEER_TEST(one_that_is_excluded_hears_in_which_term),
		PEER_TEST(a_clone_with_the_lower_id_is_refused),
		PEER_TEST(a_clone_with_the_higher_id_is_refused),
		PEER_TEST(a_moved_member_replaces_its_silent_connection),
		PEER_TEST(an_isolated_node_refuses_its_peers),
		PEER_TEST(a_stranger_cannot_remove_a_member),
		PEER_TEST(a_client_asks_one_thing_at_a_time),
		PEER_TEST(a_client_reads_before_it_asks_again),
		PEER_TEST(who_says_nothing_is_counted_in_the_log),
		PEER_TEST(strangers_are_limited),
	};

	cmocka_set_message_output(CM_OUTPUT_TAP);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
