/* cluster/stream: two ends of a connection on loopback, in one loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cluster/net/tcp.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/loopback.h"

enum {
	DEADLINE_MS = 60000,
	LINGER_MS = 20,
	NOT_BROKEN = 12345,
	LARGE = 8 * 1024 * 1024, /* More than the kernel takes at once. */
	PERIOD = 251, /* Of the bytes: no multiple of it is a buffer's size. */
};

/* Whoever has an end. */
struct side {
	struct stream *stream;
	bool open;
	unsigned roomy;
	int broken;
	unsigned breaks;
	size_t sent;
	size_t received;
	bool closes; /* At the first byte. */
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
		/* The bytes stay until this returns. */
		stream_close(side->stream);
		side->stream = NULL;
	}
	for (i = 0; i < len; i++) {
		assert_int_equal(bytes[i], side->received++ % PERIOD);
	}
}

static void room_cb(void *ctx)
{
	struct side *side = ctx;

	side->roomy++;
}

static void broken_cb(void *ctx, int rv)
{
	struct side *side = ctx;

	side->broken = rv;
	side->breaks++;
}

static struct stream_config config_of(struct fixture *f, struct side *side)
{
	return (struct stream_config){
		.uv = &f->uv,
		.ctx = side,
		.open_cb = open_cb,
		.data_cb = data_cb,
		.room_cb = room_cb,
		.broken_cb = broken_cb,
	};
}

static void connection_cb(uv_stream_t *listener, int status)
{
	struct fixture *f = listener->data;
	const struct stream_config config = config_of(f, &f->b);

	assert_on_loop();
	assert_int_equal(status, 0);
	f->accept_rv = stream_accept(&f->b.stream, &config, listener);
}

static void too_late(uv_timer_t *timer)
{
	(void)timer;
	fail_msg("%s", "nothing happens");
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));
	struct sockaddr *address = (struct sockaddr *)&f->address;
	int len = sizeof(f->address);

	thread_become_loop();
	f->a.broken = NOT_BROKEN;
	f->b.broken = NOT_BROKEN;
	assert_int_equal(uv_loop_init(&f->uv), 0);
	assert_int_equal(uv_timer_init(&f->uv, &f->deadline), 0);
	assert_int_equal(uv_timer_start(&f->deadline, too_late, DEADLINE_MS, 0),
			 0);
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

static void close_side(struct side *side) ON_LOOP;

static void close_side(struct side *side)
{
	if (side->stream != NULL) {
		stream_close(side->stream);
		side->stream = NULL;
	}
}

static void close_listener(struct fixture *f)
{
	if (!uv_is_closing((uv_handle_t *)&f->listener)) {
		uv_close((uv_handle_t *)&f->listener, NULL);
	}
}

/* Everything that was opened closes: uv_loop_close() would say. */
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

static int start(struct fixture *f) ON_LOOP;

static int start(struct fixture *f)
{
	const struct stream_config config = config_of(f, &f->a);

	return stream_connect(&f->a.stream, &config,
			      (const struct sockaddr *)&f->address);
}

/* Both have an end, and it is open. */
static void connect_both(struct fixture *f) ON_LOOP;

static void connect_both(struct fixture *f)
{
	assert_int_equal(start(f), 0);
	assert_false(f->a.open); /* Never from inside. */
	while (!f->a.open || f->b.stream == NULL) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->accept_rv, 0);
}

static void await_broken(struct fixture *f, const struct side *side)
{
	while (side->breaks == 0) {
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
}

/* The next `len` bytes; the other side checks that it is they. */
static void write_next(struct side *side, size_t len) ON_LOOP;

static void write_next(struct side *side, size_t len)
{
	uint8_t *bytes = check_malloc(len);
	size_t i;

	for (i = 0; i < len; i++) {
		bytes[i] = (uint8_t)(side->sent++ % PERIOD);
	}
	stream_write(side->stream, bytes, len);
}

/* ---- Bytes ------------------------------------------------------------ */

static void bytes_go_both_ways(void **state)
{
	struct fixture *f = *state;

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
	assert_int_equal(f->a.breaks, 0);
}

static void it_says_when_there_is_room_again(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	connect_both(f);
	write_next(&f->a, 1); /* Little: not told. */
	while (stream_queued(f->a.stream) < STREAM_FULL_BYTES) {
		write_next(&f->a, LARGE);
	}
	while (f->b.received < f->a.sent) {
		assert_true(f->a.roomy == 0 ||
			    stream_queued(f->a.stream) < STREAM_FULL_BYTES);
		(void)uv_run(&f->uv, UV_RUN_ONCE);
	}
	assert_int_equal(f->a.roomy, 1); /* Not after each. */
}

/* ---- Ends ------------------------------------------------------------- */

static void the_end_of_the_other_side_is_no_error(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	connect_both(f);
	close_side(&f->b);
	await_broken(f, &f->a);
	assert_int_equal(f->a.broken, 0);
	assert_int_equal(f->b.breaks, 0); /* It knows. */
	close_side(&f->a);
	assert_int_equal(f->a.breaks, 1);
}

/* Bytes that nobody has read make the kernel reset the connection. */
static void a_reset_is_an_error(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	connect_both(f);
	write_next(&f->a, LARGE);
	f->b.closes = true;
	await_broken(f, &f->a);
	assert_true(f->a.broken == -ECONNRESET || f->a.broken == -EPIPE);
}

static void nobody_there_is_an_error(void **state)
{
	struct fixture *f = *state;
	socklen_t len = sizeof(f->address);
	char address[LOOPBACK_MAX];
	int fd = loopback_hold(address); /* It does not listen. */

	thread_become_loop();
	assert_int_equal(getsockname(fd, (struct sockaddr *)&f->address, &len),
			 0);
	assert_int_equal(start(f), 0);
	await_broken(f, &f->a);
	assert_int_equal(f->a.broken, -ECONNREFUSED);
	assert_false(f->a.open);
	(void)close(fd);
}

static void what_is_no_address_is_refused_at_once(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	f->address.sin_family = AF_UNIX;
	assert_int_equal(start(f), -EINVAL);
	assert_null(f->a.stream);
}

static void without_a_connection_nothing_is_accepted(void **state)
{
	struct fixture *f = *state;
	const struct stream_config config = config_of(f, &f->b);

	thread_become_loop();
	assert_int_equal(stream_accept(&f->b.stream, &config,
				       (uv_stream_t *)&f->listener),
			 -EAGAIN);
	assert_null(f->b.stream);
}

/* ---- Closing ---------------------------------------------------------- */

static void after_closing_nothing_is_told(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	assert_int_equal(start(f), 0);
	close_side(&f->a); /* Before it was connected. */
	close_listener(f);
	uv_unref((uv_handle_t *)&f->deadline);
	assert_int_equal(uv_run(&f->uv, UV_RUN_DEFAULT), 0);
	assert_false(f->a.open);
	assert_int_equal(f->a.breaks, 0);
}

static void it_may_be_closed_by_what_it_says(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	connect_both(f);
	f->b.closes = true;
	write_next(&f->a, 1);
	await_broken(f, &f->a);
	assert_int_equal(f->b.received, 1);
	assert_int_equal(f->b.breaks, 0);
}

/* The last word gets through, and what comes meanwhile is left unheard. */
static void closing_gently_lets_the_last_word_out(void **state)
{
	struct fixture *f = *state;
	uint64_t began_ms;

	thread_become_loop();
	connect_both(f);
	write_next(&f->b, 1);
	write_next(&f->a, 9);
	stream_close_gently(f->a.stream, LINGER_MS);
	write_next(&f->a, 1); /* It is closed to whoever writes. */
	f->a.stream = NULL;
	uv_update_time(&f->uv);
	began_ms = uv_now(&f->uv);
	await_broken(f, &f->b);
	assert_int_equal(f->b.received, 9);
	assert_int_equal(f->b.broken, 0);
	assert_int_equal(f->a.received, 0);
	assert_int_equal(f->a.roomy, 0);
	uv_update_time(&f->uv);
	assert_true(uv_now(&f->uv) - began_ms >= LINGER_MS - 1);
}

static void closing_at_once_ends_the_lingering(void **state)
{
	struct fixture *f = *state;

	thread_become_loop();
	connect_both(f);
	stream_close_gently(f->a.stream, DEADLINE_MS);
	close_side(&f->a);
	await_broken(f, &f->b);
	assert_int_equal(f->b.broken, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(bytes_go_both_ways),
		TEST(it_says_when_there_is_room_again),
		TEST(the_end_of_the_other_side_is_no_error),
		TEST(a_reset_is_an_error),
		TEST(nobody_there_is_an_error),
		TEST(what_is_no_address_is_refused_at_once),
		TEST(without_a_connection_nothing_is_accepted),
		TEST(after_closing_nothing_is_told),
		TEST(it_may_be_closed_by_what_it_says),
		TEST(closing_gently_lets_the_last_word_out),
		TEST(closing_at_once_ends_the_lingering),
	};

	/* The loop of a node has all signals blocked. */
	(void)signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
