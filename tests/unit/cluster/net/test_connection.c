/*
 * Tests dialling, name lookup and the handshake, with both ends of a connection
 * on loopback in one loop.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "cluster/net/connection.h"
#include "store/base/check.h"
#include "store/format/version.h"
#include "tests/lib/fakes/names_fake.h"
#include "tests/lib/fixtures/loopback.h"

enum { DEADLINE_MS = 60000, NOT_YET = 12345 };

struct end {
	struct connection_identity identity;
	struct connection_config config;
	struct connection *connection;
	int refuse;
	int ended;
	unsigned ups;
	unsigned messages;
	struct wire_ping last;
};

struct fixture {
	uv_loop_t uv;
	uv_tcp_t listener;
	uv_timer_t deadline;
	char address[64];
	int refusing[2]; /* 127.0.0.2 and .4, at the listener's port. */
	struct logger logger;
	struct end dialling;
	struct end accepting;
};

static int hello_cb(void *ctx, struct connection *connection)
{
	struct end *end = ctx;

	(void)connection;
	return end->refuse;
}

static void up_cb(void *ctx, struct connection *connection)
{
	struct end *end = ctx;

	assert_true(connection->is_up);
	end->ups++;
}

static void message_cb(void *ctx, struct connection *connection,
		       struct wire_message *m)
{
	struct end *end = ctx;

	(void)connection;
	if (m->type == WIRE_PING) {
		end->last = m->ping;
	}
	end->messages++;
}

static void drain_cb(void *ctx, struct connection *connection)
{
	(void)ctx;
	(void)connection;
}

static void ended_cb(void *ctx, struct connection *connection, int error)
{
	struct end *end = ctx;

	assert_int_equal(end->ended, NOT_YET); /* Once. */
	assert_ptr_equal(connection, end->connection);
	end->ended = error;
	end->connection = NULL;
}

static void accept_cb(uv_stream_t *listener, int status)
{
	struct fixture *f = listener->data;

	thread_become_loop();
	assert_int_equal(status, 0);
	f->accepting.connection =
		connection_accept(&f->accepting.config, listener);
}

static void deadline_cb(uv_timer_t *timer)
{
	(void)timer;
	fail_msg("it took too long");
}

static void init_end(struct fixture *f, struct end *end, uint64_t id)
{
	end->identity.cluster_id = 77;
	end->identity.node_id = id;
	strcpy(end->identity.address, "a:1");
	strcpy(end->identity.name, "n");
	end->ended = NOT_YET;
	end->config = (struct connection_config){
		.uv = &f->uv,
		.logger = &f->logger,
		.identity = &end->identity,
		.ctx = end,
		.hello_cb = hello_cb,
		.up_cb = up_cb,
		.message_cb = message_cb,
		.drain_cb = drain_cb,
		.ended_cb = ended_cb,
	};
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	struct sockaddr_in address;
	int len = sizeof(address);

	thread_become_loop();
	f->logger.fd = -1;
	CHECK(uv_loop_init(&f->uv) == 0);
	CHECK(uv_tcp_init(&f->uv, &f->listener) == 0);
	CHECK(uv_timer_init(&f->uv, &f->deadline) == 0);
	CHECK(uv_timer_start(&f->deadline, deadline_cb, DEADLINE_MS, 0) == 0);
	f->listener.data = f;
	CHECK(uv_ip4_addr("127.0.0.1", 0, &address) == 0);
	CHECK(uv_tcp_bind(&f->listener, (struct sockaddr *)&address, 0) == 0);
	CHECK(uv_listen((uv_stream_t *)&f->listener, 16, accept_cb) == 0);
	CHECK(uv_tcp_getsockname(&f->listener, (struct sockaddr *)&address,
				 &len) == 0);
	(void)snprintf(f->address, sizeof(f->address), "127.0.0.1:%u",
		       ntohs(address.sin_port));
	for (unsigned i = 0; i < 2; i++) {
		address.sin_addr.s_addr = htonl(0x7f000002 + 2 * i);
		f->refusing[i] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
		CHECK(bind(f->refusing[i], (struct sockaddr *)&address,
			   sizeof(address)) == 0);
	}
	init_end(f, &f->dialling, 1);
	init_end(f, &f->accepting, 2);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	if (f->dialling.connection != NULL) {
		connection_close(f->dialling.connection, 0);
	}
	if (f->accepting.connection != NULL) {
		connection_close(f->accepting.connection, 0);
	}
	uv_close((uv_handle_t *)&f->listener, NULL);
	uv_close((uv_handle_t *)&f->deadline, NULL);
	CHECK(uv_run(&f->uv, UV_RUN_DEFAULT) == 0);
	CHECK(uv_loop_close(&f->uv) == 0);
	(void)close(f->refusing[0]);
	(void)close(f->refusing[1]);
	free(f);
	return 0;
}

static void run_until_up(struct fixture *f)
{
	while (f->dialling.ups == 0 || f->accepting.ups == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

static void run_until_ended(struct fixture *f, const struct end *end)
{
	while (end->ended == NOT_YET) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

static void set_token(struct end *end, const char *token)
{
	end->identity.token_len = strlen(token);
	memcpy(end->identity.token, token, strlen(token));
}

static void dial(struct fixture *f) ON_LOOP
{
	f->dialling.connection =
		connection_dial(&f->dialling.config, f->address, WIRE_PEER);
}

static void both_ends_authenticate_and_exchange_messages(void **state)
{
	struct fixture *f = *state;
	struct wire_message m = {.type = WIRE_PING};
	unsigned i;

	thread_become_loop();
	set_token(&f->dialling, "a secret of theirs");
	set_token(&f->accepting, "a secret of theirs");
	dial(f);
	run_until_up(f);
	assert_int_equal(f->dialling.connection->hello.node_id, 2);
	assert_int_equal(f->accepting.connection->hello.node_id, 1);
	assert_int_equal(f->accepting.connection->purpose, WIRE_PEER);
	for (i = 1; i <= 1000; i++) {
		m.ping.id = i;
		connection_send(f->dialling.connection, &m, NULL);
	}
	while (f->accepting.messages < 1000) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->accepting.last.id, 1000);
}

/* Without a token any caller gets this far, and could waste memory. */
static void only_a_peer_may_send_large_frames(void **state)
{
	static const uint8_t data[5000];
	const struct wire_message m = {
		.type = WIRE_SNAPSHOT_CHUNK,
		.data = data,
		.data_len = sizeof(data),
	};
	struct fixture *f = *state;

	thread_become_loop();
	dial(f);
	run_until_up(f);
	f->accepting.connection->is_peer = true;
	connection_send(f->dialling.connection, &m, NULL);
	while (f->accepting.messages < 1) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	f->accepting.connection->is_peer = false;
	connection_send(f->dialling.connection, &m, NULL);
	run_until_ended(f, &f->accepting);
	assert_int_equal(f->accepting.messages, 1);
}

static void the_dialler_drops_its_final_cr(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	set_token(&f->dialling, "a secret of theirs\r");
	set_token(&f->accepting, "a secret of theirs");
	dial(f);
	run_until_up(f);
	assert_true(f->dialling.connection->toggles_cr);
}

/* An older dialler accepts only the form that the acceptor's file has. */
static void the_acceptor_keeps_its_final_cr(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	set_token(&f->dialling, "a secret of theirs");
	set_token(&f->accepting, "a secret of theirs\r");
	dial(f);
	run_until_up(f);
	assert_false(f->accepting.connection->toggles_cr);
}

static void a_wrong_token_is_refused(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	set_token(&f->dialling, "a secret of theirs");
	set_token(&f->accepting, "a secret of others");
	dial(f);
	/* The dialler is the first to see a wrong MAC. */
	run_until_ended(f, &f->dialling);
	run_until_ended(f, &f->accepting);
	assert_int_equal(f->dialling.ended, -EKEYREJECTED);
	assert_int_equal(f->accepting.ended, EKEYREJECTED);
	assert_int_equal(f->dialling.ups + f->accepting.ups, 0);
}

static void a_missing_token_is_refused(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	set_token(&f->accepting, "a secret of theirs");
	dial(f);
	run_until_ended(f, &f->accepting);
	assert_int_equal(f->accepting.ups, 0);
}

static void both_ends_learn_the_other_program(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	f->accepting.identity.cluster_version = CLUSTER_VERSION_NEWEST;
	dial(f);
	run_until_up(f);
	assert_string_equal(f->dialling.connection->release,
			    HUFFLERAFT_VERSION);
	assert_int_equal(f->dialling.connection->newest_version,
			 CLUSTER_VERSION_NEWEST);
	assert_int_equal(f->accepting.connection->newest_version,
			 CLUSTER_VERSION_NEWEST);
}

/* Each end finds the reason itself, so that each can log it. */
static void assert_both_refuse(struct fixture *f, int error) ON_LOOP
{
	dial(f);
	run_until_ended(f, &f->dialling);
	run_until_ended(f, &f->accepting);
	assert_int_equal(f->dialling.ended, -error);
	assert_int_equal(f->accepting.ended, -error);
	assert_int_equal(f->dialling.ups + f->accepting.ups, 0);
}

static void a_newer_cluster_refuses_a_dialler(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	f->accepting.identity.cluster_version = CLUSTER_VERSION_NEWEST + 1;
	assert_both_refuse(f, CONNECTION_TOO_OLD);
}

static void a_newer_cluster_refuses_an_acceptor(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	f->dialling.identity.cluster_version = CLUSTER_VERSION_NEWEST + 1;
	assert_both_refuse(f, CONNECTION_TOO_OLD);
}

static void a_rising_version_ends_an_older_connection(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	dial(f);
	run_until_up(f);
	f->dialling.identity.cluster_version = CLUSTER_VERSION_NEWEST;
	connection_review(f->dialling.connection);
	assert_int_equal(f->dialling.ended, NOT_YET);
	f->dialling.identity.cluster_version++;
	connection_review(f->dialling.connection);
	assert_int_equal(f->dialling.ended, -CONNECTION_TOO_OLD);
	run_until_ended(f, &f->accepting);
	assert_int_equal(f->accepting.ended, CONNECTION_TOO_OLD);
}

static void a_refusal_carries_its_errno(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	f->accepting.refuse = ENOTEMPTY;
	dial(f);
	run_until_ended(f, &f->dialling);
	assert_int_equal(f->dialling.ended, ENOTEMPTY);
}

static void a_closed_port_gives_econnrefused(void **state)
{
	struct fixture *f = *state;
	char address[LOOPBACK_MAX];
	int fd = loopback_hold(address); /* It does not listen. */

	thread_become_loop();
	f->dialling.connection =
		connection_dial(&f->dialling.config, address, WIRE_PEER);
	run_until_ended(f, &f->dialling);
	assert_int_equal(f->dialling.ended, -ECONNREFUSED);
	(void)close(fd);
}

static void a_malformed_address_gives_einval(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	f->dialling.connection =
		connection_dial(&f->dialling.config, "127.0.0.1", WIRE_PEER);
	assert_int_equal(f->dialling.ended, NOT_YET);
	run_until_ended(f, &f->dialling);
	assert_int_equal(f->dialling.ended, -EINVAL);
}

/* Dials the listener's port under a name with these addresses. */
static void dial_several(struct fixture *f, const char *const *addresses,
			 size_t n) ON_LOOP
{
	char address[64];

	names_fake_set(addresses, n);
	(void)snprintf(address, sizeof(address), NAMES_FAKE "%s",
		       strchr(f->address, ':'));
	f->dialling.connection =
		connection_dial(&f->dialling.config, address, WIRE_PEER);
}

/* For example IPv6 and IPv4, of which only one has a listener. */
static void all_addresses_of_a_name_are_tried(void **state)
{
	static const char *const addresses[] = {"127.0.0.4", "127.0.0.2",
						"127.0.0.1", "127.0.0.4"};
	struct fixture *f = *state;

	thread_become_loop();
	dial_several(f, addresses, 4);
	run_until_up(f);
	assert_int_equal(f->dialling.ended, NOT_YET);
}

static void dialling_fails_when_every_address_fails(void **state)
{
	static const char *const addresses[] = {"127.0.0.4", "127.0.0.2"};
	struct fixture *f = *state;

	thread_become_loop();
	dial_several(f, addresses, 2);
	run_until_ended(f, &f->dialling);
	assert_int_equal(f->dialling.ended, -ECONNREFUSED);
}

static void a_failed_lookup_has_its_own_error(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	dial_several(f, NULL, 0);
	run_until_ended(f, &f->dialling);
	assert_int_equal(f->dialling.ended, -CONNECTION_LOOKUP_FAILED);
}

static void the_fallback_replaces_a_failed_lookup(void **state)
{
	struct fixture *f = *state;
	struct sockaddr_storage fallback;

	thread_become_loop();
	assert_true(address_parse(f->address, &fallback));
	dial_several(f, NULL, 0);
	connection_set_fallback(f->dialling.connection, &fallback);
	run_until_up(f);
}

static void a_numeric_address_is_not_looked_up(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	dial(f);
	assert_false(f->dialling.connection->looking_up);
	run_until_up(f);
}

/* Opens a listener that never accepts and fills its backlog. */
static void open_full_listener(const struct fixture *f, int fds[4])
{
	struct sockaddr_in address = {
		.sin_family = AF_INET,
		.sin_port = htons((uint16_t)strtoul(strchr(f->address, ':') + 1,
						    NULL, 10)),
		.sin_addr = {htonl(0x7f000003)},
	};
	int i;

	for (i = 0; i < 4; i++) {
		fds[i] = socket(AF_INET,
				SOCK_STREAM | SOCK_CLOEXEC |
					(i == 0 ? 0 : SOCK_NONBLOCK),
				0);
		CHECK(fds[i] >= 0);
		if (i == 0) {
			CHECK(bind(fds[i], (struct sockaddr *)&address,
				   sizeof(address)) == 0);
			CHECK(listen(fds[i], 0) == 0);
		} else {
			(void)connect(fds[i], (struct sockaddr *)&address,
				      sizeof(address));
		}
	}
}

static void an_address_that_does_not_answer_costs_a_second(void **state)
{
	static const char *const addresses[] = {"127.0.0.3", "127.0.0.1"};
	struct fixture *f = *state;
	uint64_t began_ms;
	int fds[4];
	int i;

	thread_become_loop();
	open_full_listener(f, fds);
	began_ms = uv_now(&f->uv);
	dial_several(f, addresses, 2);
	run_until_up(f);
	/* CONNECTION_HANDSHAKE_MS is the implicit upper bound. */
	assert_true(uv_now(&f->uv) - began_ms >= CONNECTION_ATTEMPT_MS - 1);
	for (i = 0; i < 4; i++) {
		(void)close(fds[i]);
	}
}

static void a_remote_close_is_reported(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	dial(f);
	run_until_up(f);
	connection_close(f->dialling.connection, 0);
	f->dialling.connection = NULL;
	run_until_ended(f, &f->accepting);
	assert_true(f->accepting.ended <= 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(both_ends_authenticate_and_exchange_messages),
		TEST(only_a_peer_may_send_large_frames),
		TEST(the_dialler_drops_its_final_cr),
		TEST(the_acceptor_keeps_its_final_cr),
		TEST(a_wrong_token_is_refused),
		TEST(a_missing_token_is_refused),
		TEST(both_ends_learn_the_other_program),
		TEST(a_newer_cluster_refuses_a_dialler),
		TEST(a_newer_cluster_refuses_an_acceptor),
		TEST(a_rising_version_ends_an_older_connection),
		TEST(a_refusal_carries_its_errno),
		TEST(a_closed_port_gives_econnrefused),
		TEST(a_malformed_address_gives_einval),
		TEST(all_addresses_of_a_name_are_tried),
		TEST(dialling_fails_when_every_address_fails),
		TEST(an_address_that_does_not_answer_costs_a_second),
		TEST(a_failed_lookup_has_its_own_error),
		TEST(the_fallback_replaces_a_failed_lookup),
		TEST(a_numeric_address_is_not_looked_up),
		TEST(a_remote_close_is_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
