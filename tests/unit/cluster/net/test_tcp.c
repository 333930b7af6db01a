/*
 * Tests TCP streams, with both ends on loopback in one loop.
 */
#include <netinet/in.h>
#include <signal.h>
#include <sys/socket.h>

#include "cluster/net/tcp.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/loopback.h"
#include "tests/lib/test.h"

enum {
	DEADLINE_MS = 60000,
	LINGER_MS = 20,
	NOT_ENDED = 12345,
	LARGE = 8 * 1024 * 1024, /* More than the kernel takes at once. */
	/* Period of the test pattern; it divides no buffer size. */
	PERIOD = 251,
};

/* One end of the stream. */
struct side {
	struct tcp_stream *stream;
	bool open;
	unsigned drains;
	int end_rv;
	unsigned ends;
	size_t sent;
	size_t received;
	bool closes; /* Closes when the first byte arrives. */
};

struct fixture {
	uv_loop_t uv;
	uv_timer_t deadline;
	uv_tcp_t listener;
	struct sockaddr_in address;
	struct side a; /* Connects. */
	struct side b; /* Accepts. */
	int accept_rv;
};

static void open_cb(void *ctx)
{
	struct side *side = ctx;

	assert_false(side->open);
	side->open = true;
}

static void data_cb(void *ctx, const uint8_t *bytes, size_t len)
{
	struct side *side = ctx;
	size_t i;

	assert_on_loop();
	if (side->closes && side->stream != NULL) {
		/* The bytes must stay valid until this returns. */
		tcp_close(side->stream);
		side->stream = NULL;
	}
	for (i = 0; i < len; i++) {
		assert_int_equal(bytes[i], side->received++ % PERIOD);
	}
}

static void drain_cb(void *ctx)
{
	struct side *side = ctx;

	side->drains++;
}

static void ended_cb(void *ctx, int rv)
{
	struct side *side = ctx;

	side->end_rv = rv;
	side->ends++;
}

static struct tcp_config config_of(struct fixture *f, struct side *side)
{
	return (struct tcp_config){
		.uv = &f->uv,
		.ctx = side,
		.open_cb = open_cb,
		.data_cb = data_cb,
		.drain_cb = drain_cb,
		.ended_cb = ended_cb,
	};
}

static void connection_cb(uv_stream_t *listener, int status)
{
	struct fixture *f = listener->data;
	const struct tcp_config config = config_of(f, &f->b);

	assert_on_loop();
	assert_int_equal(status, 0);
	f->accept_rv = tcp_accept(&f->b.stream, &config, listener);
}

static void deadline_cb(uv_timer_t *)
{
	fail_msg("%s", "nothing happens");
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	struct sockaddr *address = (struct sockaddr *)&f->address;
	int len = sizeof(f->address);

	thread_become_loop();
	f->a.end_rv = NOT_ENDED;
	f->b.end_rv = NOT_ENDED;
	assert_int_equal(uv_loop_init(&f->uv), 0);
	assert_int_equal(uv_timer_init(&f->uv, &f->deadline), 0);
	assert_int_equal(
		uv_timer_start(&f->deadline, deadline_cb, DEADLINE_MS, 0), 0);
	assert_int_equal(uv_ip4_addr("127.0.0.1", 0, &f->address), 0);
	assert_int_equal(uv_tcp_init(&f->uv, &f->listener), 0);
	f->listener.data = f;
	assert_int_equal(uv_tcp_bind(&f->listener, address, 0), 0);
	assert_int_equal(
		uv_listen((uv_stream_t *)&f->listener, 4, connection_cb), 0);
	assert_int_equal(uv_tcp_getsockname(&f->listener, address, &len), 0);
	*state = f;
	return 0;
}

static void close_side(struct side *side) ON_LOOP
{
	if (side->stream != NULL) {
		tcp_close(side->stream);
		side->stream = NULL;
	}
}

static void close_listener(struct fixture *f)
{
	if (!uv_is_closing((uv_handle_t *)&f->listener)) {
		uv_close((uv_handle_t *)&f->listener, NULL);
	}
}

/* uv_loop_close() fails if a handle was left open. */
static int tear_down(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	close_side(&f->a);
	close_side(&f->b);
	close_listener(f);
	uv_close((uv_handle_t *)&f->deadline, NULL);
	assert_int_equal(uv_run(&f->uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&f->uv), 0);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static int start(struct fixture *f) ON_LOOP
{
	const struct tcp_config config = config_of(f, &f->a);

	return tcp_connect(&f->a.stream, &config,
			   (const struct sockaddr *)&f->address);
}

/* Connects a to b and waits until both ends are open. */
static void connect_both(struct fixture *f) ON_LOOP
{
	assert_int_equal(start(f), 0);
	assert_false(f->a.open); /* No callback from inside the call. */
	while (!f->a.open || f->b.stream == NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->accept_rv, 0);
}

static void await_end(struct fixture *f, const struct side *side)
{
	while (side->ends == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

/* Writes the next `len` bytes of the pattern, which the receiver checks. */
static void write_next(struct side *side, size_t len) ON_LOOP
{
	uint8_t *bytes = check_malloc(len);
	size_t i;

	for (i = 0; i < len; i++) {
		bytes[i] = (uint8_t)(side->sent++ % PERIOD);
	}
	tcp_write(side->stream, bytes, len);
}

/* ---- Bytes ------------------------------------------------------------ */

TEST(bytes_go_both_ways, FIXTURE)
{
	thread_become_loop();
	connect_both(f);
	write_next(&f->a, 3);
	write_next(&f->b, 5);
	write_next(&f->a, 4);
	while (f->b.received < 7 || f->a.received < 5) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->b.received, 7);
	assert_int_equal(f->a.received, 5);
	assert_false(f->b.open); /* It was accepted. */
	assert_int_equal(f->a.ends, 0);
}

TEST(drain_cb_follows_a_full_queue, FIXTURE)
{
	thread_become_loop();
	connect_both(f);
	write_next(&f->a, 1); /* A small write causes no drain_cb. */
	while (tcp_queued_bytes(f->a.stream) < TCP_FULL_BYTES) {
		write_next(&f->a, LARGE);
	}
	while (f->b.received < f->a.sent) {
		assert_true(f->a.drains == 0 ||
			    tcp_queued_bytes(f->a.stream) < TCP_FULL_BYTES);
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.drains, 1); /* Once, not after each write. */
}

/* ---- Ends ------------------------------------------------------------- */

TEST(a_remote_close_is_not_an_error, FIXTURE)
{
	thread_become_loop();
	connect_both(f);
	close_side(&f->b);
	await_end(f, &f->a);
	assert_int_equal(f->a.end_rv, 0);
	/* No callback for the side that closed. */
	assert_int_equal(f->b.ends, 0);
	close_side(&f->a);
	assert_int_equal(f->a.ends, 1);
}

/* Closing with unread bytes makes the kernel reset the connection. */
TEST(a_reset_is_an_error, FIXTURE)
{
	thread_become_loop();
	connect_both(f);
	write_next(&f->a, LARGE);
	f->b.closes = true;
	await_end(f, &f->a);
	assert_true(f->a.end_rv == -ECONNRESET || f->a.end_rv == -EPIPE);
}

TEST(a_closed_port_is_an_error, FIXTURE)
{
	socklen_t len = sizeof(f->address);
	char address[LOOPBACK_MAX];
	int fd = loopback_hold(address); /* It does not listen. */

	thread_become_loop();
	assert_int_equal(getsockname(fd, (struct sockaddr *)&f->address, &len),
			 0);
	assert_int_equal(start(f), 0);
	await_end(f, &f->a);
	assert_int_equal(f->a.end_rv, -ECONNREFUSED);
	assert_false(f->a.open);
	(void)close(fd);
}

TEST(a_bad_address_family_fails_at_once, FIXTURE)
{
	thread_become_loop();
	f->address.sin_family = AF_UNIX;
	assert_int_equal(start(f), -EINVAL);
	assert_null(f->a.stream);
}

TEST(without_a_connection_nothing_is_accepted, FIXTURE)
{
	const struct tcp_config config = config_of(f, &f->b);

	thread_become_loop();
	assert_int_equal(
		tcp_accept(&f->b.stream, &config, (uv_stream_t *)&f->listener),
		-EAGAIN);
	assert_null(f->b.stream);
}

/* ---- Closing ---------------------------------------------------------- */

TEST(no_callback_runs_after_closing, FIXTURE)
{
	thread_become_loop();
	assert_int_equal(start(f), 0);
	close_side(&f->a); /* Before it was connected. */
	close_listener(f);
	uv_unref((uv_handle_t *)&f->deadline);
	assert_int_equal(uv_run(&f->uv, UV_RUN_DEFAULT), 0);
	assert_false(f->a.open);
	assert_int_equal(f->a.ends, 0);
}

TEST(data_cb_may_close_the_stream, FIXTURE)
{
	thread_become_loop();
	connect_both(f);
	f->b.closes = true;
	write_next(&f->a, 1);
	await_end(f, &f->a);
	assert_int_equal(f->b.received, 1);
	assert_int_equal(f->b.ends, 0);
}

/* Queued bytes are delivered, and incoming bytes are discarded. */
TEST(lingering_delivers_queued_bytes, FIXTURE)
{
	uint64_t began_ms;

	thread_become_loop();
	connect_both(f);
	write_next(&f->b, 1);
	write_next(&f->a, 9);
	tcp_close_linger(f->a.stream, LINGER_MS);
	write_next(&f->a, 1); /* Writes after closing are dropped. */
	f->a.stream = NULL;
	uv_update_time(&f->uv);
	began_ms = uv_now(&f->uv);
	await_end(f, &f->b);
	assert_int_equal(f->b.received, 9);
	assert_int_equal(f->b.end_rv, 0);
	assert_int_equal(f->a.received, 0);
	assert_int_equal(f->a.drains, 0);
	uv_update_time(&f->uv);
	assert_true(uv_now(&f->uv) - began_ms >= LINGER_MS - 1);
}

TEST(closing_at_once_ends_the_lingering, FIXTURE)
{
	thread_become_loop();
	connect_both(f);
	tcp_close_linger(f->a.stream, DEADLINE_MS);
	close_side(&f->a);
	await_end(f, &f->b);
	assert_int_equal(f->b.end_rv, 0);
}

int main(int argc, char **argv)
{
	/* The loop of a node has all signals blocked. */
	(void)signal(SIGPIPE, SIG_IGN);
	return test_main(argc, argv);
}
