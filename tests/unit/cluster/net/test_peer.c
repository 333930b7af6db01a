/*
 * Tests the peer table on loopback: reconnecting, refusals, clones, and
 * connections from non-peers.
 */
#include <fcntl.h>
#include <utlist.h>

#include "cluster/net/handshake.h"
#include "store/base/check.h"
#include "store/format/version.h"
#include "tests/lib/fixtures/peer_fixture.h"
#include "tests/lib/test.h"

enum { PINGS = 100 };

static void set_members(struct peer_fixture *f) ON_LOOP
{
	const struct peer_address members[] = {{1, f->a.identity.address},
					       {2, f->b.identity.address}};

	peers_set_members(&f->a.peers, members, 2);
	peers_set_members(&f->b.peers, members, 2);
}

static void connect_members(struct peer_fixture *f) ON_LOOP
{
	set_members(f);
	while (peer_fixture_connection(&f->a, 2) == NULL ||
	       peer_fixture_connection(&f->b, 1) == NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

TEST(members_connect_and_keep_the_order, PEER_FIXTURE)
{
	struct wire_message m = {.type = WIRE_PING};
	unsigned i;

	thread_become_loop();
	connect_members(f);
	/* The lower id has dialled. */
	assert_true(peer_fixture_connection(&f->a, 2)->dialled);
	assert_false(peer_fixture_connection(&f->b, 1)->dialled);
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

TEST(a_lost_connection_is_redialled, PEER_FIXTURE)
{
	thread_become_loop();
	connect_members(f);
	peers_refuse(&f->a.peers, 2, EAGAIN);
	while (f->a.ups < 2 || f->b.ups < 2) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_true(f->b.downs > 0);
	assert_int_equal(f->b.refused_with, EAGAIN);
}

static void silence_b(struct peer_fixture *f) ON_LOOP
{
	CHECK(uv_timer_stop(&f->b.peers.timer) == 0); /* No more STATUS. */
	/* No CLOCK is asked for, so b has nothing to answer. */
	f->a.peers.clocks_ms = uv_now(&f->uv);
}

/* Ages a's connection to b, until a dials beside it. */
static struct peer *dial_beside_silence(struct peer_fixture *f) ON_LOOP
{
	struct peer *peer;

	connect_members(f);
	silence_b(f);
	peer = peers_find(&f->a.peers, 2);
	while (!peer->has_settings || peer->dialling != NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	while (peer->dialling == NULL) {
		peer->connection->received_ms = uv_now(&f->uv) - PEERS_STALE_MS;
		(void)uv_run(&f->uv, UV_RUN_ONCE);
		assert_non_null(peer->connection);
	}
	return peer;
}

TEST(a_silent_connection_is_replaced_if_a_dial_is_answered, PEER_FIXTURE)
{
	const struct peer *peer;
	uint64_t epoch;

	thread_become_loop();
	peer = dial_beside_silence(f);
	epoch = f->b.epoch;
	while (f->b.epoch == epoch) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_non_null(peer->connection);
}

TEST(a_silent_connection_stays_if_it_delivers_first, PEER_FIXTURE)
{
	const struct peer *peer;
	unsigned downs;

	thread_become_loop();
	peer = dial_beside_silence(f);
	downs = f->a.downs;
	peers_send_status(&f->b.peers);
	while (peer->dialling != NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.downs, downs);
	assert_int_equal(peer->error, 0);
	assert_int_equal(peer->contested_ms, 0);
}

TEST(a_leader_that_closes_its_port_is_gone, PEER_FIXTURE)
{
	thread_become_loop();
	connect_members(f);
	peers_set_leader(&f->b.peers, 1);
	peers_stop(&f->a.peers);
	while (f->b.leaders_gone == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.downs, 1);
}

TEST(a_leader_that_answers_is_not_gone, PEER_FIXTURE)
{
	thread_become_loop();
	connect_members(f);
	peers_set_leader(&f->b.peers, 1);
	f->a.admits = EKEYREJECTED;
	peers_refuse(&f->a.peers, 2, 0); /* Closes without a REFUSED frame. */
	while (peers_find(&f->b.peers, 1)->error != -EKEYREJECTED) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.leaders_gone, 0);
}

TEST(peers_exchange_status, PEER_FIXTURE)
{
	thread_become_loop();
	connect_members(f);
	while (f->a.last_status.n_matches == 0 ||
	       f->b.last_status.n_matches == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_true(f->a.last_status.disk_full);
	assert_true(peers_find(&f->a.peers, 2)->disk_full);
	assert_false(f->b.last_status.disk_full);
	assert_int_equal(f->b.last_status.matches[0].id, 1);
	assert_int_equal(f->b.last_status.matches[0].index, 42);
}

TEST(a_peer_is_described_and_measured, PEER_FIXTURE)
{
	const struct peer *peer;

	thread_become_loop();
	connect_members(f);
	peer = peers_find(&f->a.peers, 2);
	while (peer->round_trip_us == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_string_equal(peer->release, HUFFLERAFT_VERSION);
	assert_int_equal(peer->newest_version, CLUSTER_VERSION_NEWEST);
	/* Both read the same clock. */
	assert_in_range(llabs(peer->clock_offset_ms), 0,
			peer->round_trip_us / 1000 + 1000);
	assert_true(peer->sent_bytes > 0 && peer->received_bytes > 0);
}

TEST(the_higher_id_dials_if_the_lower_cannot, PEER_FIXTURE)
{
	const struct peer_address wrong[] = {{2, f->refusing}};
	const struct peer_address right[] = {{1, f->a.identity.address}};

	thread_become_loop();
	peers_set_members(&f->a.peers, wrong, 1);
	peers_set_members(&f->b.peers, right, 1);
	while (peer_fixture_connection(&f->a, 2) == NULL ||
	       peer_fixture_connection(&f->b, 1) == NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_true(peer_fixture_connection(&f->b, 1)->dialled);
	/* The address in its HELLO overrides the configured one. */
	assert_string_equal(peers_find(&f->a.peers, 2)->address,
			    f->b.identity.address);
}

TEST(a_dead_address_is_an_error_of_the_peer, PEER_FIXTURE)
{
	const struct peer_address dead[] = {{2, f->refusing}};

	thread_become_loop();
	peers_set_members(&f->a.peers, dead, 1);
	while (peers_find(&f->a.peers, 2)->error == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(peers_find(&f->a.peers, 2)->error, -ECONNREFUSED);
	peers_set_members(&f->a.peers, NULL, 0);
	assert_null(peers_find(&f->a.peers, 2));
}

TEST(a_changed_member_address_is_dialled, PEER_FIXTURE)
{
	const struct peer_address old[] = {{2, f->refusing}};
	const struct peer_address new[] = {{2, f->b.identity.address}};

	thread_become_loop();
	peers_set_members(&f->a.peers, old, 1);
	while (peers_find(&f->a.peers, 2)->error == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	peers_set_members(&f->a.peers, new, 1);
	while (peer_fixture_connection(&f->a, 2) == NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

/* The refusal is sent after both sides have authenticated. */
TEST(a_non_member_is_refused_with_eidrm, PEER_FIXTURE)
{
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
	assert_null(peer_fixture_connection(&f->b, 1));
}

TEST(the_dialler_can_refuse_too, PEER_FIXTURE)
{
	thread_become_loop();
	f->a.admits = EIDRM;
	set_members(f);
	while (f->b.refused_with == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.refused_with, EIDRM);
	assert_int_equal(f->b.refused_by, 1);
	assert_int_equal(f->a.ups, 0);
}

TEST(an_excluded_peer_learns_the_term, PEER_FIXTURE)
{
	thread_become_loop();
	connect_members(f);
	peers_exclude(&f->a.peers, 2, 7);
	while (f->b.refused_with == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.refused_with, EIDRM);
	assert_int_equal(f->b.refused_term, 7);
}

/* ---- Two nodes with one id -------------------------------------------- */

/* Makes c dial `member` with the id of `original`. */
static void start_clone(struct peer_fixture *f, const struct side *original,
			const struct side *member) ON_LOOP
{
	const struct peer_address members[] = {
		{member->identity.node_id, member->identity.address}};

	f->c.identity.node_id = original->identity.node_id;
	peers_set_members(&f->c.peers, members, 1);
}

static void refuse_clone(struct peer_fixture *f, struct side *original,
			 struct side *member) ON_LOOP
{
	uint64_t id = original->identity.node_id;
	uint64_t epoch;

	connect_members(f);
	epoch = member->epoch;
	start_clone(f, original, member);
	while (f->c.refused_with != PEERS_DUPLICATE && member->epoch == epoch) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(member->epoch, epoch);
	assert_string_equal(peers_find(&member->peers, id)->address,
			    original->identity.address);
}

TEST(a_clone_with_the_lower_id_is_refused, PEER_FIXTURE)
{
	thread_become_loop();
	refuse_clone(f, &f->a, &f->b);
}

TEST(a_clone_with_the_higher_id_is_refused, PEER_FIXTURE)
{
	thread_become_loop();
	refuse_clone(f, &f->b, &f->a);
}

/* Member b falls silent, and continues at the address of c. */
static void move_member(struct peer_fixture *f) ON_LOOP
{
	const struct peer *moved = peers_find(&f->a.peers, 2);

	silence_b(f);
	uv_close((uv_handle_t *)&f->b.peers.listener, NULL);
	f->b.peers.listening = false;
	start_clone(f, &f->b, &f->a);
	while (moved->connection != NULL &&
	       strcmp(moved->address, f->c.identity.address) != 0) {
		assert_int_not_equal(f->c.refused_with, PEERS_DUPLICATE);
		silence_b(f);
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	/* It did not have to wait until the old connection timed out. */
	assert_non_null(moved->connection);
}

TEST(a_moved_member_replaces_its_silent_connection, PEER_FIXTURE)
{
	thread_become_loop();
	connect_members(f);
	move_member(f);
}

TEST(an_earlier_clone_does_not_count_against_a_move, PEER_FIXTURE)
{
	struct peer *peer;

	thread_become_loop();
	connect_members(f);
	peer = peers_find(&f->a.peers, 2);
	peer->contested_ms = peer->connection->received_ms - PEERS_DUPLICATE_MS;
	peer->attempt_ms = peer->connection->received_ms;
	move_member(f);
}

/* A member may dial twice, go on using one connection, and later restart. */
TEST(an_earlier_attempt_does_not_count_against_a_restart, PEER_FIXTURE)
{
	struct peer *peer;

	thread_become_loop();
	connect_members(f);
	peer = peers_find(&f->a.peers, 2);
	peer->contested_ms = peer->connection->received_ms - PEERS_DUPLICATE_MS;
	peer->attempt_ms = peer->contested_ms;
	memcpy(peer->contender, f->c.identity.address, sizeof(peer->contender));
	move_member(f);
}

TEST(an_isolated_node_refuses_its_peers, PEER_FIXTURE)
{
	struct peer *peer;

	thread_become_loop();
	connect_members(f);
	peer = peers_find(&f->a.peers, 2);
	peers_isolate(&f->b.peers, PEERS_ROLLED_BACK);
	while (peer->connection != NULL) {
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

/* ---- Non-peer connections --------------------------------------------- */

static void write_frame(int fd, const struct wire_message *m)
{
	struct wire_frame frame = wire_encode(m, NULL);

	assert_int_equal(write(fd, frame.bytes, frame.len), frame.len);
	free(frame.bytes);
}

TEST(an_unauthenticated_refusal_is_ignored, PEER_FIXTURE)
{
	static const struct credentials token = {.tokens = {{.len = 20}},
						 .n_tokens = 1};
	struct wire_message hello = {.type = WIRE_HELLO};
	const struct wire_message refused = {.type = WIRE_REFUSED,
					     .refused = EIDRM};
	int fd;

	thread_become_loop();
	connect_members(f);
	f->b.identity.credentials = &token; /* The caller lacks it. */
	hello.hello = (struct wire_hello){
		.version = WIRE_VERSION,
		.purpose = WIRE_PEER,
		.cluster_id = CLUSTER,
		.node_id = 1,
		.nonce = "OFFER",
		.address = "a:1",
		.name = "n1",
	};
	fd = peer_fixture_raw_socket(&f->b);
	while (f->b.peers.inbound_n == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	write_frame(fd, &hello);
	write_frame(fd, &refused);
	peer_fixture_until_closed(f, fd);
	assert_int_equal(f->b.refused_with, 0);
	/* The real member is still connected. */
	assert_non_null(peer_fixture_connection(&f->b, 1));
}

/* Connects to b as a client and sends a handshake without a token. */
static int connect_client(struct peer_fixture *f) ON_LOOP
{
	const struct wire_message offer = {.type = WIRE_OFFER,
					   .offer.newest_version =
						   CLUSTER_VERSION_NEWEST};
	struct wire_message auth = {.type = WIRE_AUTH};
	struct connection dialler;
	struct wire_message hello = {.type = WIRE_HELLO};
	int fd = peer_fixture_raw_socket(&f->b);

	hello.hello = (struct wire_hello){
		.version = WIRE_VERSION,
		.purpose = WIRE_CLIENT,
		.node_id = 9,
		.nonce = "OFFER",
	};
	while (f->b.peers.inbound_n == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	write_frame(fd, &hello);
	write_frame(fd, &offer);
	while (f->b.peers.inbound->connection->expected != WIRE_AUTH) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	dialler = *f->b.peers.inbound->connection; /* It has the transcript. */
	dialler.dialled = true;
	handshake_make_auth(&dialler, auth.mac);
	write_frame(fd, &auth);
	return fd;
}

static void begin_log(struct peer_fixture *f)
{
	f->log = tmpfile();
	assert_non_null(f->log);
	f->logger.fd = fileno(f->log);
	f->logger.level = LOGGER_WARNING;
}

/* Returns the number of log lines about drops, and their total in *out. */
static unsigned count_drop_lines(struct peer_fixture *f, unsigned *out)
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

static void probe_b(struct peer_fixture *f) ON_LOOP
{
	peers_probe(&f->a.peers, f->b.identity.address);
	while (f->a.peers.probe != NULL || f->b.peers.inbound_n > 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

TEST(the_refusals_of_a_normal_start_are_no_warnings, PEER_FIXTURE)
{
	thread_become_loop();
	begin_log(f);
	f->logger.level = LOGGER_DEBUG;
	f->a.admits = EAGAIN;
	probe_b(f);
	assert_true(log_has(f, strerror(EAGAIN)));
	while (f->b.downs < f->b.ups) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	f->a.admits = 0;
	probe_b(f);
	probe_b(f);
	assert_true(log_has(f, strerror(EALREADY)));
	assert_false(log_has(f, "warning connection-refused"));
}

TEST(a_client_may_have_only_one_request, PEER_FIXTURE)
{
	const struct wire_message request = {.type = WIRE_MEMBER_REQUEST};
	int fd;

	thread_become_loop();
	begin_log(f);
	f->b.mute = true;
	fd = connect_client(f);
	write_frame(fd, &request);
	while (f->b.requests == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_false(log_has(f, "connection-refused"));
	write_frame(fd, &request);
	while (f->b.peers.inbound_n > 0 && f->b.requests == 1) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.requests, 1);
	assert_true(log_has(f, "before the last answer was read"));
	peer_fixture_until_closed(f, fd);
}

/* Otherwise unread answers would pile up in the node's memory. */
TEST(a_client_must_read_its_answers, PEER_FIXTURE)
{
	const struct wire_message request = {.type = WIRE_MEMBER_REQUEST};
	struct peers *peers = &f->b.peers;
	unsigned i;
	int fd;

	thread_become_loop();
	begin_log(f);
	fd = connect_client(f);
	for (i = 1; i <= 3; i++) {
		write_frame(fd, &request);
		while (f->b.requests < i) {
			(void)uv_run(&f->uv, UV_RUN_ONCE);
		}
	}
	assert_false(log_has(f, "connection-refused"));
	while (tcp_queued_bytes(peers->inbound->connection->stream) == 0) {
		peers_answer_client(peers, peers->inbound->client, 0, 0);
	}
	write_frame(fd, &request);
	while (peers->inbound_n > 0 && f->b.requests == 3) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.requests, 3);
	assert_true(log_has(f, "before the last answer was read"));
	peer_fixture_until_closed(f, fd);
}

TEST(handshake_timeouts_are_counted_in_the_log, PEER_FIXTURE)
{
	const char half[] = "\x40\0\0\0\x01\0\0\0half";
	struct peers *peers = &f->a.peers;
	struct inbound *inbound;
	unsigned drops;
	int fds[3];
	int i;

	thread_become_loop();
	begin_log(f);
	for (i = 0; i < 3; i++) {
		fds[i] = peer_fixture_raw_socket(&f->a);
	}
	while (peers->inbound_n < 3) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(write(fds[0], half, sizeof(half)), sizeof(half));
	while (peers->inbound->connection->len == 0 &&
	       peers->inbound->next->connection->len == 0 &&
	       peers->inbound->next->next->connection->len == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	/* Expire their handshake timers. */
	DL_FOREACH (peers->inbound, inbound) {
		uv_timer_t *timer = &inbound->connection->timer;

		CHECK(uv_timer_start(timer, timer->timer_cb, 0, 0) == 0);
	}
	while (peers->inbound_n > 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	/* Only the first drop within a second is logged at once. */
	assert_int_equal(count_drop_lines(f, &drops), 1);
	assert_int_equal(drops, 1);
	assert_true(log_has(f, " host=127.0.0.1 connections=1 "));
	peers->drops_logged_ms -= PEERS_DROP_LOG_MS;
	while (peers->drops > 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(count_drop_lines(f, &drops), 2);
	assert_int_equal(drops, 3);
	for (i = 0; i < 3; i++) {
		(void)close(fds[i]);
	}
}

TEST(inbound_connections_are_limited, PEER_FIXTURE)
{
	int fds[2 * PEERS_INBOUND_MAX];
	unsigned drops;
	int i;

	thread_become_loop();
	begin_log(f);
	connect_members(f);
	for (i = 0; i < 2 * PEERS_INBOUND_MAX; i++) {
		fds[i] = peer_fixture_raw_socket(&f->a);
		(void)uv_run(&f->uv, UV_RUN_NOWAIT);
	}
	/* The oldest have been evicted. */
	peer_fixture_until_closed(f, fds[0]);
	assert_true(f->a.peers.inbound_n <= PEERS_INBOUND_MAX);
	assert_true(count_drop_lines(f, &drops) > 0);
	assert_non_null(peer_fixture_connection(&f->a, 2));
	for (i = 1; i < 2 * PEERS_INBOUND_MAX; i++) {
		(void)close(fds[i]);
	}
}

TEST(a_flood_does_not_evict_a_handshake, PEER_FIXTURE)
{
	const struct wire_message hello = {
		.type = WIRE_HELLO,
		.hello = {.version = WIRE_VERSION,
			  .purpose = WIRE_CLIENT,
			  .node_id = 9,
			  .nonce = "OFFER"},
	};
	int fds[2 * PEERS_INBOUND_MAX];
	struct peers *peers = &f->a.peers;
	int fd;

	thread_become_loop();
	fd = peer_fixture_raw_socket(&f->a);
	while (peers->inbound_n == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	write_frame(fd, &hello);
	while (peers->inbound->connection->expected == WIRE_HELLO) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	for (size_t i = 0; i < ARRAY_SIZE(fds); i++) {
		fds[i] = peer_fixture_raw_socket(&f->a);
		(void)uv_run(&f->uv, UV_RUN_NOWAIT);
	}
	peer_fixture_until_closed(f, fds[0]);
	assert_int_equal(peers->inbound->connection->hello.node_id, 9);
	for (size_t i = 1; i < ARRAY_SIZE(fds); i++) {
		(void)close(fds[i]);
	}
	(void)close(fd);
}

static unsigned count_descriptors(void)
{
	unsigned n = 0;

	for (int fd = 0; fd < 1024; fd++) {
		n += fcntl(fd, F_GETFD) >= 0;
	}
	return n;
}

TEST(refused_connections_keep_few_descriptors, PEER_FIXTURE)
{
	const struct wire_message unexpected = {.type = WIRE_AUTH};
	const unsigned before = count_descriptors();

	thread_become_loop();
	for (int i = 0; i < 3 * TCP_LINGERING_MAX; i++) {
		const int fd = peer_fixture_raw_socket(&f->a);

		while (f->a.peers.inbound_n == 0) {
			(void)uv_run(&f->uv, UV_RUN_ONCE);
		}
		write_frame(fd, &unexpected);
		while (f->a.peers.inbound_n > 0) {
			(void)uv_run(&f->uv, UV_RUN_ONCE);
		}
		(void)close(fd);
	}
	assert_true(count_descriptors() <= before + TCP_LINGERING_MAX);
}
