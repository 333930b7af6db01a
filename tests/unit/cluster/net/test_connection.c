/*
 * Tests dialling, name lookup and framing, with both ends of a connection
 * on loopback in one loop.
 */
#include <sys/socket.h>

#include "cluster/net/connection.h"
#include "store/base/check.h"
#include "tests/lib/fakes/names_fake.h"
#include "tests/lib/fixtures/connection_fixture.h"
#include "tests/lib/fixtures/loopback.h"
#include "tests/lib/test.h"

TEST(both_ends_exchange_messages, CONNECTION_FIXTURE)
{
	struct wire_message m = {.type = WIRE_PING};
	unsigned i;

	thread_become_loop();
	connection_fixture_dial(f);
	connection_fixture_until_up(f);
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
TEST(only_a_peer_may_send_large_frames, CONNECTION_FIXTURE)
{
	static const uint8_t data[5000];
	const struct wire_message m = {
		.type = WIRE_SNAPSHOT_CHUNK,
		.data = data,
		.data_len = sizeof(data),
	};

	thread_become_loop();
	connection_fixture_dial(f);
	connection_fixture_until_up(f);
	f->accepting.connection->is_peer = true;
	connection_send(f->dialling.connection, &m, NULL);
	while (f->accepting.messages < 1) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	f->accepting.connection->is_peer = false;
	connection_send(f->dialling.connection, &m, NULL);
	connection_fixture_until_ended(f, &f->accepting);
	assert_int_equal(f->accepting.messages, 1);
}

TEST(a_refusal_carries_its_errno, CONNECTION_FIXTURE)
{
	thread_become_loop();
	f->accepting.refuse = ENOTEMPTY;
	connection_fixture_dial(f);
	connection_fixture_until_ended(f, &f->dialling);
	assert_int_equal(f->dialling.ended, ENOTEMPTY);
}

TEST(a_closed_port_gives_econnrefused, CONNECTION_FIXTURE)
{
	char address[LOOPBACK_MAX];
	int fd = loopback_hold(address); /* It does not listen. */

	thread_become_loop();
	f->dialling.connection =
		connection_dial(&f->dialling.config, address, WIRE_PEER);
	connection_fixture_until_ended(f, &f->dialling);
	assert_int_equal(f->dialling.ended, -ECONNREFUSED);
	(void)close(fd);
}

TEST(a_malformed_address_gives_einval, CONNECTION_FIXTURE)
{
	thread_become_loop();
	f->dialling.connection =
		connection_dial(&f->dialling.config, "127.0.0.1", WIRE_PEER);
	assert_int_equal(f->dialling.ended, NOT_YET);
	connection_fixture_until_ended(f, &f->dialling);
	assert_int_equal(f->dialling.ended, -EINVAL);
}

/* Dials the listener's port under a name with these addresses. */
static void dial_several(struct connection_fixture *f,
			 const char *const *addresses, size_t n) ON_LOOP
{
	char address[64];

	names_fake_set(addresses, n);
	(void)snprintf(address, sizeof(address), NAMES_FAKE "%s",
		       strchr(f->address, ':'));
	f->dialling.connection =
		connection_dial(&f->dialling.config, address, WIRE_PEER);
}

/* For example IPv6 and IPv4, of which only one has a listener. */
TEST(all_addresses_of_a_name_are_tried, CONNECTION_FIXTURE)
{
	static const char *const addresses[] = {"127.0.0.4", "127.0.0.2",
						"127.0.0.1", "127.0.0.4"};

	thread_become_loop();
	dial_several(f, addresses, 4);
	connection_fixture_until_up(f);
	assert_int_equal(f->dialling.ended, NOT_YET);
}

TEST(dialling_fails_when_every_address_fails, CONNECTION_FIXTURE)
{
	static const char *const addresses[] = {"127.0.0.4", "127.0.0.2"};

	thread_become_loop();
	dial_several(f, addresses, 2);
	connection_fixture_until_ended(f, &f->dialling);
	assert_int_equal(f->dialling.ended, -ECONNREFUSED);
}

TEST(a_failed_lookup_has_its_own_error, CONNECTION_FIXTURE)
{
	thread_become_loop();
	dial_several(f, NULL, 0);
	connection_fixture_until_ended(f, &f->dialling);
	assert_int_equal(f->dialling.ended, -CONNECTION_LOOKUP_FAILED);
}

TEST(the_fallback_replaces_a_failed_lookup, CONNECTION_FIXTURE)
{
	struct sockaddr_storage fallback;

	thread_become_loop();
	assert_true(address_parse(f->address, &fallback));
	dial_several(f, NULL, 0);
	connection_set_fallback(f->dialling.connection, &fallback);
	connection_fixture_until_up(f);
}

/* Its timer would dial the fallback. */
TEST(closing_during_a_lookup_stops_the_timer, CONNECTION_FIXTURE)
{
	struct connection *c;

	thread_become_loop();
	dial_several(f, NULL, 0);
	c = f->dialling.connection;
	f->dialling.connection = NULL;
	assert_non_null(c->lookup);
	connection_close(c, 0);
	assert_false(uv_is_active((uv_handle_t *)&c->timer));
}

TEST(a_numeric_address_is_not_looked_up, CONNECTION_FIXTURE)
{
	thread_become_loop();
	connection_fixture_dial(f);
	assert_null(f->dialling.connection->lookup);
	connection_fixture_until_up(f);
}

/* Opens a listener that never accepts and fills its backlog. */
static void open_full_listener(const struct connection_fixture *f, int fds[4])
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
			CHECK(connect(fds[i], (struct sockaddr *)&address,
				      sizeof(address)) == 0 ||
			      errno == EINPROGRESS);
		}
	}
}

TEST(an_address_that_does_not_answer_costs_a_second, CONNECTION_FIXTURE)
{
	static const char *const addresses[] = {"127.0.0.3", "127.0.0.1"};
	uint64_t began_ms;
	int fds[4];
	int i;

	thread_become_loop();
	open_full_listener(f, fds);
	began_ms = uv_now(&f->uv);
	dial_several(f, addresses, 2);
	connection_fixture_until_up(f);
	/* CONNECTION_HANDSHAKE_MS is the implicit upper bound. */
	assert_true(uv_now(&f->uv) - began_ms >= CONNECTION_ATTEMPT_MS - 1);
	for (i = 0; i < 4; i++) {
		(void)close(fds[i]);
	}
}

TEST(a_remote_close_is_reported, CONNECTION_FIXTURE)
{
	thread_become_loop();
	connection_fixture_dial(f);
	connection_fixture_until_up(f);
	connection_close(f->dialling.connection, 0);
	f->dialling.connection = NULL;
	connection_fixture_until_ended(f, &f->accepting);
	assert_true(f->accepting.ended <= 0);
}
