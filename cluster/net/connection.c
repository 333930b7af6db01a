/*
 * Sets up a connection, runs its handshake and splits its input into frames.
 *
 *   connection_dial() -> resolved_cb() -> try_next() -> open_cb() sends HELLO
 *     looks up the name                   each address       |
 *                                      .---------------------'
 *                                      v
 *   connection_accept() ----------> on_hello() -> on_offer() -> on_auth() -> up
 *
 * With credentials, on_offer() starts TLS. From then on, send_now() encrypts
 * all frames and decrypt() precedes take_frames().
 *
 * A numeric address needs no lookup. While a lookup is slow, the fallback
 * address is tried once a second.
 *
 * Every way of ending goes through connection_close(). The memory is freed once
 * no frame is being delivered and libuv has closed the timer.
 */
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/net/connection.h"
#include "cluster/net/handshake.h"
#include "cluster/net/lookup.h"
#include "cluster/net/tls.h"
#include "store/base/check.h"

enum {
	BUF_MIN = 4096,
	BUF_RETAINED_MAX = 256 * 1024,
	/* Encrypting a large frame in parts keeps OpenSSL's buffer small. */
	ENCRYPT_MAX = 4 * TLS_RECORD_MAX,
};

static void timer_cb(uv_timer_t *timer);
static void open_cb(void *ctx) ON_LOOP;
static void data_cb(void *ctx, const uint8_t *bytes, size_t len) ON_LOOP;
static void drain_cb(void *ctx);
static void stream_ended_cb(void *ctx, int rv) ON_LOOP;

/* ---- Closing ---------------------------------------------------------- */

static void timer_closed_cb(uv_handle_t *handle)
{
	struct connection *c = handle->data;

	uv_freeaddrinfo(c->found);
	tls_destroy(c->tls);
	free(c->buf);
	free(c);
}

static void release(struct connection *c)
{
	if (!c->delivering && !uv_is_closing((uv_handle_t *)&c->timer)) {
		uv_close((uv_handle_t *)&c->timer, timer_closed_cb);
	}
}

/* Owns: takes `bytes`. */
static void write_bytes(struct connection *c, uint8_t *bytes,
			size_t len) ON_LOOP
{
	c->sent_bytes += len;
	tcp_write(c->stream, bytes, len);
}

static void flush_tls(struct connection *c) ON_LOOP
{
	size_t len;
	uint8_t *bytes = tls_take_output(c->tls, &len);

	if (bytes != NULL) {
		write_bytes(c, bytes, len);
	}
}

static void send_now(struct connection *c, const struct wire_message *m,
		     struct entry *const *entries) ON_LOOP
{
	struct wire_frame frame = wire_encode(m, entries);

	if (c->tls == NULL) {
		write_bytes(c, frame.bytes, frame.len);
		return;
	}
	for (size_t at = 0; at < frame.len; at += ENCRYPT_MAX) {
		tls_write(c->tls, frame.bytes + at,
			  MIN(frame.len - at, ENCRYPT_MAX));
		flush_tls(c);
	}
	free(frame.bytes);
}

void connection_close(struct connection *c, uint32_t refused)
{
	const struct wire_message m = {.type = WIRE_REFUSED,
				       .refused = refused};

	if (c->closed) {
		return;
	}
	c->closed = true;
	c->is_up = false;
	if (c->stream != NULL && refused != 0) {
		send_now(c, &m, NULL);
		tcp_close_linger(c->stream, CONNECTION_LINGER_MS);
	} else if (c->stream != NULL) {
		tcp_close(c->stream);
	}
	c->stream = NULL;
	CHECK(uv_timer_stop(&c->timer) == 0);
	if (c->lookup != NULL) {
		lookup_cancel(c->lookup);
		c->lookup = NULL;
	}
	release(c);
}

void connection_reset(struct connection *c)
{
	tcp_reset_on_close(c->stream);
	connection_close(c, 0);
}

/* Calls ended_cb with `error`, then closes as connection_close() does. */
static void finish(struct connection *c, int error, uint32_t refused) ON_LOOP
{
	if (!c->closed) {
		c->config.ended_cb(c->config.ctx, c, error);
		connection_close(c, refused);
	}
}

static const char *address_for_log(const struct connection *c)
{
	if (c->hello.address[0] != '\0') {
		return c->hello.address;
	}
	return c->dialled ? c->host : "unknown";
}

void connection_refuse(struct connection *c, int error, const char *why)
{
	/* Routine: this node is starting, or the two are connected already. */
	const bool is_routine = error == EAGAIN || error == EALREADY;

	logger_event(c->config.logger,
		     is_routine ? LOGGER_DEBUG : LOGGER_WARNING,
		     "connection-refused",
		     "peer=%016llx address=%s host=%s reason=\"%s\"",
		     (unsigned long long)c->hello.node_id, address_for_log(c),
		     c->host, why);
	finish(c, -error, (uint32_t)error);
}

/* ---- Dialling and accepting ------------------------------------------- */

/* Sets the timer to the deadline, or to `at_most_ms` if that is sooner. */
static void start_timer(struct connection *c, uint64_t at_most_ms)
{
	uint64_t now_ms = uv_now(c->config.uv);
	uint64_t left_ms =
		c->deadline_ms > now_ms ? c->deadline_ms - now_ms : 0;

	CHECK(uv_timer_start(&c->timer, timer_cb, MIN(left_ms, at_most_ms),
			     0) == 0);
}

static void start_handshake_clock(struct connection *c)
{
	c->received_ms = uv_now(c->config.uv);
	c->deadline_ms = c->received_ms + CONNECTION_HANDSHAKE_MS;
}

static struct connection *new_connection(const struct connection_config *config)
{
	struct connection *c = check_calloc(1, sizeof(*c));

	c->config = *config;
	c->expected = WIRE_HELLO;
	handshake_make_hello(c);
	start_handshake_clock(c);
	CHECK(uv_timer_init(config->uv, &c->timer) == 0);
	c->timer.data = c;
	start_timer(c, CONNECTION_HANDSHAKE_MS);
	return c;
}

static struct tcp_config tcp_config_of(struct connection *c)
{
	return (struct tcp_config){
		.uv = c->config.uv,
		.ctx = c,
		.open_cb = open_cb,
		.data_cb = data_cb,
		.drain_cb = drain_cb,
		.ended_cb = stream_ended_cb,
	};
}

/*
 * Adds an address and its error to `tried`. Reporting only the last error would
 * mislead if the remote node listens on an earlier address.
 */
static void note_failure(struct connection *c, const struct sockaddr *address,
			 int error)
{
	const size_t len = strlen(c->tried);
	char host[INET6_ADDRSTRLEN];

	if (c->found != NULL && uv_ip_name(address, host, sizeof(host)) == 0) {
		(void)snprintf(c->tried + len, sizeof(c->tried) - len,
			       "%s%s at %s", len == 0 ? "" : ", ",
			       strerror(-error), host);
	}
}

/* Returns 0 if the attempt has started. */
static int try_address(struct connection *c, const struct sockaddr *address,
		       bool is_last) ON_LOOP
{
	const struct tcp_config config = tcp_config_of(c);
	int rv = tcp_connect(&c->stream, &config, address);

	if (rv == 0) {
		memcpy(&c->target, address,
		       address->sa_family == AF_INET6
			       ? sizeof(struct sockaddr_in6)
			       : sizeof(struct sockaddr_in));
		start_timer(c, is_last ? CONNECTION_HANDSHAKE_MS
				       : CONNECTION_ATTEMPT_MS);
	} else {
		note_failure(c, address, rv);
	}
	return rv;
}

/* Tries the remaining addresses. `error` is why the previous attempt failed. */
static void try_next(struct connection *c, int error) ON_LOOP
{
	const struct sockaddr *address;

	while (c->next != NULL) {
		address = c->next->ai_addr;
		c->next = c->next->ai_next;
		error = try_address(c, address, c->next == NULL);
		if (error == 0) {
			return;
		}
	}
	if (c->found == NULL && c->direct.ss_family != AF_UNSPEC) {
		error = try_address(c, (struct sockaddr *)&c->direct, true);
		c->direct.ss_family = AF_UNSPEC;
		if (error == 0) {
			return;
		}
	}
	finish(c, c->lookup_rv != 0 ? c->lookup_rv : error, 0);
}

static void end_attempt(struct connection *c) ON_LOOP
{
	if (c->stream != NULL) {
		tcp_close(c->stream);
		c->stream = NULL;
	}
}

/* Handles an error or timeout. While dialling, moves on to the next address. */
static void fail_attempt(struct connection *c, int error) ON_LOOP
{
	if (c->opened || !c->dialled) {
		finish(c, error, 0);
		return;
	}
	note_failure(c, (struct sockaddr *)&c->target, error);
	end_attempt(c);
	if (c->lookup == NULL) { /* Else timer_cb() or resolved_cb() retries. */
		try_next(c, error);
	}
}

static void fail_lookup(struct connection *c, const char *reason)
{
	c->lookup_rv = -CONNECTION_LOOKUP_FAILED;
	logger_event(c->config.logger, LOGGER_WARNING, "lookup-failed",
		     "host=%s reason=\"%s\"", c->host, reason);
}

/* Runs every CONNECTION_ATTEMPT_MS until the lookup ends. */
static void wait_for_lookup(struct connection *c) ON_LOOP
{
	end_attempt(c);
	if (uv_now(c->config.uv) >= c->deadline_ms) {
		fail_lookup(c, "timed out");
		finish(c, c->lookup_rv, 0);
		return;
	}
	if (c->direct.ss_family != AF_UNSPEC) {
		(void)try_address(c, (struct sockaddr *)&c->direct, false);
	}
	start_timer(c, CONNECTION_ATTEMPT_MS);
}

static void timer_cb(uv_timer_t *timer)
{
	struct connection *c = timer->data;

	assert_on_loop();
	if (c->lookup != NULL && !c->opened) {
		wait_for_lookup(c);
	} else {
		fail_attempt(c, -ETIMEDOUT);
	}
}

static void resolved_cb(void *ctx, int status, struct addrinfo *found)
{
	struct connection *c = ctx;

	assert_on_loop();
	c->lookup = NULL;
	c->found = found;
	if (c->opened) {
		return; /* The fallback address was faster. */
	}
	if (status != 0) {
		fail_lookup(c, gai_strerror(status));
	}
	end_attempt(c);
	start_handshake_clock(c);
	c->next = found;
	try_next(c, -EHOSTUNREACH);
}

struct connection *connection_dial(const struct connection_config *config,
				   const char *address,
				   enum wire_purpose purpose)
{
	struct connection *c = new_connection(config);
	char port[ADDRESS_PORT_MAX] = "";
	int rv = address_split(address, c->host, port);

	c->dialled = true;
	c->purpose = (uint8_t)purpose;
	c->own.purpose = (uint8_t)purpose;
	/* A numeric address must not wait behind slow lookups. */
	if (rv == 0 && !address_parse(address, &c->direct)) {
		c->lookup =
			lookup_start(config->uv, c->host, port, resolved_cb, c);
		rv = c->lookup == NULL ? -CONNECTION_LOOKUP_FAILED : 0;
	}
	c->lookup_rv = rv;
	if (c->lookup != NULL) {
		c->deadline_ms = c->received_ms + CONNECTION_LOOKUP_MS;
	}
	/* Leave the next step to timer_cb(), so that no callback runs here. */
	start_timer(c, c->lookup != NULL ? CONNECTION_ATTEMPT_MS : 0);
	return c;
}

void connection_set_fallback(struct connection *c,
			     const struct sockaddr_storage *address)
{
	if (c->lookup != NULL) {
		c->direct = *address;
	}
}

void connection_redial(struct connection *c)
{
	const struct tcp_config config = tcp_config_of(c);
	struct tcp_stream *stream;

	if (c->stream != NULL && !c->opened &&
	    tcp_connect(&stream, &config, (struct sockaddr *)&c->target) == 0) {
		tcp_close(c->stream);
		c->stream = stream;
	}
}

static void note_caller(struct connection *c) ON_LOOP
{
	const struct in6_addr host = tcp_remote_host(c->stream);

	if (IN6_IS_ADDR_UNSPECIFIED(&host)) {
		(void)strcpy(c->host, "unknown");
	} else if (IN6_IS_ADDR_V4COMPAT(&host) || IN6_IS_ADDR_V4MAPPED(&host)) {
		(void)uv_inet_ntop(AF_INET, &host.s6_addr32[3], c->host,
				   sizeof(c->host));
	} else {
		(void)uv_inet_ntop(AF_INET6, &host, c->host, sizeof(c->host));
	}
}

struct connection *connection_accept(const struct connection_config *config,
				     uv_stream_t *listener)
{
	struct connection *c = new_connection(config);
	const struct tcp_config stream = tcp_config_of(c);

	if (tcp_accept(&c->stream, &stream, listener) != 0) {
		connection_close(c, 0);
		return NULL;
	}
	note_caller(c);
	return c;
}

struct in6_addr connection_remote_host(const struct connection *c)
{
	return tcp_remote_host(c->stream);
}

/* ---- Handshake -------------------------------------------------------- */

static void send_hello(struct connection *c) ON_LOOP
{
	const struct wire_message m = {.type = WIRE_HELLO, .hello = c->own};

	send_now(c, &m, NULL);
}

static void open_cb(void *ctx)
{
	struct connection *c = ctx;

	c->opened = true;
	c->tried[0] = '\0';
	if (c->lookup != NULL) {
		start_handshake_clock(c);
	}
	start_timer(c, CONNECTION_HANDSHAKE_MS);
	send_hello(c);
}

static void send_offer(struct connection *c) ON_LOOP
{
	struct wire_message m;

	handshake_make_offer(c, &m);
	send_now(c, &m, NULL);
}

static void send_auth(struct connection *c) ON_LOOP
{
	struct wire_message m = {.type = WIRE_AUTH};

	handshake_make_auth(c, m.mac);
	send_now(c, &m, NULL);
}

/* Refuses the connection if a check of handshake.h has failed. */
static bool passes(struct connection *c, int error) ON_LOOP
{
	if (error != 0) {
		connection_refuse(c, error, c->handshake.why);
	}
	return error == 0;
}

static void begin_auth(struct connection *c) ON_LOOP
{
	c->expected = WIRE_AUTH;
	if (!c->dialled) {
		send_auth(c);
	}
}

/* Explains the errors of hello_cb whose usual texts are about files. */
static const char *describe_refusal(int error)
{
	switch (error) {
	case ENOTEMPTY:
		return "the two nodes are not members of one cluster";
	case ESTALE:
		return "another node has taken over that member's address";
	case EEXIST:
	case EINVAL:
		return "it has this node's ID";
	default:
		return strerror(error);
	}
}

static void on_hello(struct connection *c,
		     const struct wire_hello *hello) ON_LOOP
{
	int error;

	c->hello = *hello;
	if (!c->dialled) {
		c->purpose = hello->purpose;
	}
	if (!passes(c, handshake_check_hello(c))) {
		return;
	}
	error = c->config.hello_cb(c->config.ctx, c);
	if (error < 0) {
		finish(c, error, (uint32_t)-error);
		return;
	}
	if (error != 0) {
		connection_refuse(c, error, describe_refusal(error));
		return;
	}
	/* Answer first: the HELLO shows that a cluster exists (bootstrap.h). */
	if (!c->dialled) {
		c->own.purpose = c->purpose;
		send_hello(c);
	}
	c->expected = WIRE_OFFER;
	if (passes(c, handshake_check_mark(c)) && c->dialled) {
		send_offer(c);
	}
}

static void on_offer(struct connection *c, const struct wire_message *m) ON_LOOP
{
	int error = handshake_take_offer(c, m);

	/* Send it even before refusing, so that the dialler can log why. */
	if (!c->dialled) {
		send_offer(c);
	}
	if (!passes(c, error)) {
		return;
	}
	c->tls = handshake_new_tls(c);
	if (c->tls == NULL) {
		begin_auth(c);
	}
}

static void on_auth(struct connection *c, const uint8_t mac[WIRE_MAC]) ON_LOOP
{
	if (!passes(c, handshake_check_auth(c, mac))) {
		return;
	}
	if (c->dialled) {
		send_auth(c);
	}
	CHECK(uv_timer_stop(&c->timer) == 0);
	c->is_up = true;
	c->config.up_cb(c->config.ctx, c);
}

static void on_refused(struct connection *c, uint32_t error) ON_LOOP
{
	finish(c, error > 0 && error < 4096 ? (int)error : EPROTO, 0);
}

void connection_review(struct connection *c)
{
	if (c != NULL && c->is_up) {
		(void)passes(c, handshake_review(c));
	}
}

/* ---- Frames ----------------------------------------------------------- */

static void on_message(struct connection *c, struct wire_message *m) ON_LOOP
{
	const bool is_handshake = m->type == WIRE_HELLO ||
				  m->type == WIRE_OFFER || m->type == WIRE_AUTH;

	if (m->type == WIRE_REFUSED) {
		on_refused(c, m->refused);
	} else if (c->is_up && !is_handshake) {
		c->config.message_cb(c->config.ctx, c, m);
	} else if (c->is_up || m->type != c->expected) {
		connection_refuse(c, EPROTO, "unexpected message");
	} else if (m->type == WIRE_HELLO) {
		on_hello(c, &m->hello);
	} else if (m->type == WIRE_OFFER) {
		on_offer(c, m);
	} else {
		on_auth(c, m->mac);
	}
}

static void buffer_bytes(struct connection *c, const uint8_t *bytes, size_t len,
			 size_t wanted)
{
	if (c->buf == NULL || wanted > c->size) {
		c->size = MAX(wanted, BUF_MIN);
		c->buf = check_realloc(c->buf, c->size);
	}
	memcpy(c->buf + c->len, bytes, len);
	c->len += len;
}

/* Frees a large buffer after use, because large frames are rare. */
static void shrink_buffer(struct connection *c)
{
	if (c->size > BUF_RETAINED_MAX) {
		free(c->buf);
		c->buf = NULL;
		c->size = 0;
	}
}

/* Handles one frame. Returns its length, or 0 if incomplete or invalid. */
static size_t take_frame(struct connection *c, const uint8_t *bytes, size_t len,
			 size_t *wanted) ON_LOOP
{
	size_t body_max = c->is_peer ? WIRE_BODY_MAX : WIRE_NON_PEER_BODY_MAX;
	struct wire_message m;
	ptrdiff_t n;

	/*
	 * Refuse plain text that follows the OFFER, or it would be taken for
	 * decrypted text.
	 */
	if (c->tls != NULL && !tls_is_established(c->tls)) {
		connection_refuse(c, EPROTO, "unexpected message");
		return 0;
	}
	n = wire_decode(bytes, len, body_max, &m, wanted);
	if (n < 0) {
		connection_refuse(c, EPROTO, "malformed frame");
		return 0;
	}
	if (n > 0) {
		on_message(c, &m);
	}
	return (size_t)n;
}

/* Completes the buffered frame, then decodes the rest without copying. */
static void take_frames(struct connection *c, const uint8_t *bytes,
			size_t len) ON_LOOP
{
	size_t wanted = 0;

	while (!c->closed && c->len > 0) {
		size_t n = take_frame(c, c->buf, c->len, &wanted);

		if (n > 0) {
			CHECK(n == c->len);
			c->len = 0;
			shrink_buffer(c);
		} else if (c->closed || len == 0) {
			return;
		} else {
			size_t part = MIN(wanted - c->len, len);

			buffer_bytes(c, bytes, part, wanted);
			bytes += part;
			len -= part;
		}
	}
	while (!c->closed && len > 0) {
		size_t n = take_frame(c, bytes, len, &wanted);

		if (n == 0 && !c->closed) {
			buffer_bytes(c, bytes, len, wanted);
			return;
		}
		bytes += n;
		len -= n;
	}
}

/* Continues the TLS handshake, and delivers all that can be decrypted. */
static void decrypt(struct connection *c) ON_LOOP
{
	uint8_t plain[TLS_RECORD_MAX];
	ssize_t n = 1;

	while (n > 0 && !c->closed) {
		n = tls_read(c->tls, plain, sizeof(plain));
		flush_tls(c);
		if (c->expected == WIRE_OFFER && tls_is_established(c->tls)) {
			begin_auth(c);
		}
		if (n > 0) {
			/* Only a whole TLS record ends the silence. */
			c->received_ms = uv_now(c->config.uv);
			take_frames(c, plain, (size_t)n);
		}
	}
	if (n < 0) {
		connection_refuse(c, c->is_up ? EBADMSG : EKEYREJECTED,
				  tls_failure(c->tls));
	}
}

static void data_cb(void *ctx, const uint8_t *bytes, size_t len)
{
	struct connection *c = ctx;

	c->received_bytes += len;
	c->delivering = true;
	if (c->tls != NULL) {
		tls_feed(c->tls, bytes, len);
	} else {
		c->received_ms = uv_now(c->config.uv);
		take_frames(c, bytes, len);
	}
	if (c->tls != NULL) { /* It may have started just now. */
		decrypt(c);
	}
	c->delivering = false;
	if (c->closed) {
		release(c);
	}
}

static void drain_cb(void *ctx)
{
	struct connection *c = ctx;

	if (c->is_up) {
		c->config.drain_cb(c->config.ctx, c);
	}
}

static void stream_ended_cb(void *ctx, int rv)
{
	fail_attempt(ctx, rv);
}

void connection_send(struct connection *c, const struct wire_message *m,
		     struct entry *const *entries)
{
	if (!c->closed) {
		CHECK(c->is_up);
		send_now(c, m, entries);
	}
}

bool connection_is_full(const struct connection *c)
{
	return !c->closed && tcp_queued_bytes(c->stream) >= TCP_FULL_BYTES;
}

bool connection_has_unsent(const struct connection *c)
{
	return !c->closed && tcp_queued_bytes(c->stream) > 0;
}
