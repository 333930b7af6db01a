/*
 * Sets up a connection, runs its handshake and splits its input into frames.
 *
 *   connection_dial() -> resolved_cb() -> try_next() -> open_cb() sends HELLO
 *     looks up the name                   each address       |
 *                                         in turn            v
 *   connection_accept() ------------------------> on_hello() -> on_auth() -> up
 *
 * A numeric address needs no lookup. While a lookup is slow, the fallback
 * address is tried once a second.
 *
 * Every way of ending goes through connection_close(). The memory is freed once
 * no lookup is pending, no frame is being delivered, and libuv has closed the
 * timer.
 */
#include <errno.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "cluster/net/connection.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/random.h"

enum { BUF_MIN = 4096, BUF_RETAINED_MAX = 256 * 1024 };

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
	free(c->buf);
	free(c);
}

static void release(struct connection *c)
{
	if (!c->looking_up && !c->delivering &&
	    !uv_is_closing((uv_handle_t *)&c->timer)) {
		uv_close((uv_handle_t *)&c->timer, timer_closed_cb);
	}
}

static void send_now(struct connection *c, const struct wire_message *m,
		     struct entry *const *entries) ON_LOOP
{
	struct wire_frame frame = wire_encode(m, entries);

	tcp_write(c->stream, frame.bytes, frame.len);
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
	if (c->looking_up) {
		(void)uv_cancel((uv_req_t *)&c->lookup);
	}
	release(c);
}

/* Calls ended_cb with `error`, then closes as connection_close() does. */
static void finish(struct connection *c, int error, uint32_t refused) ON_LOOP
{
	if (!c->closed) {
		c->config.ended_cb(c->config.ctx, c, error);
		connection_close(c, refused);
	}
}

void connection_refuse(struct connection *c, int error, const char *why)
{
	logger_event(c->config.logger, LOGGER_WARNING, "connection-refused",
		     "peer=%016llx address=%s reason=\"%s\"",
		     (unsigned long long)c->hello.node_id,
		     c->hello.address[0] == '\0' ? "unknown" : c->hello.address,
		     why);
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
	const struct connection_identity *self = config->identity;

	c->config = *config;
	c->own = (struct wire_hello){
		.version = WIRE_VERSION,
		.cluster_id = self->cluster_id,
		.node_id = self->node_id,
	};
	memcpy(c->own.address, self->address, WIRE_TEXT);
	memcpy(c->own.name, self->name, WIRE_TEXT);
	random_bytes(c->own.nonce, WIRE_NONCE);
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
	end_attempt(c);
	if (!c->looking_up) { /* Else timer_cb() or resolved_cb() retries. */
		try_next(c, error);
	}
}

static void fail_lookup(struct connection *c, int status)
{
	c->lookup_rv =
		status == UV_EINVAL ? -EINVAL : -CONNECTION_LOOKUP_FAILED;
	logger_event(c->config.logger, LOGGER_WARNING, "lookup-failed",
		     "host=%s reason=\"%s\"", c->host, uv_strerror(status));
}

/* Runs every CONNECTION_ATTEMPT_MS until the lookup ends. */
static void wait_for_lookup(struct connection *c) ON_LOOP
{
	end_attempt(c);
	if (uv_now(c->config.uv) >= c->deadline_ms) {
		fail_lookup(c, UV_ETIMEDOUT);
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
	if (c->looking_up && !c->opened) {
		wait_for_lookup(c);
	} else {
		fail_attempt(c, -ETIMEDOUT);
	}
}

static void resolved_cb(uv_getaddrinfo_t *request, int status,
			struct addrinfo *found)
{
	struct connection *c = CONTAINER_OF(request, struct connection, lookup);

	assert_on_loop();
	c->looking_up = false;
	c->found = found;
	if (c->closed) {
		release(c);
		return;
	}
	if (c->opened) {
		return; /* The fallback address was faster. */
	}
	if (status != 0) {
		fail_lookup(c, status);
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
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
				       .ai_flags = AI_NUMERICSERV};
	struct connection *c = new_connection(config);
	char port[ADDRESS_PORT_MAX] = "";
	int rv = address_split(address, c->host, port);

	c->dialled = true;
	c->purpose = (uint8_t)purpose;
	c->own.purpose = (uint8_t)purpose;
	/* A numeric address must not wait behind slow lookups. */
	if (rv == 0 && !address_parse(address, &c->direct)) {
		rv = uv_getaddrinfo(config->uv, &c->lookup, resolved_cb,
				    c->host, port, &hints);
		c->looking_up = rv == 0;
	}
	c->lookup_rv = rv;
	if (c->looking_up) {
		c->deadline_ms = c->received_ms + CONNECTION_LOOKUP_MS;
	}
	/* timer_cb() takes the next step, so that no callback runs in here. */
	start_timer(c, c->looking_up ? CONNECTION_ATTEMPT_MS : 0);
	return c;
}

void connection_set_fallback(struct connection *c,
			     const struct sockaddr_storage *address)
{
	if (c->looking_up) {
		c->direct = *address;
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
	return c;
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
	if (c->looking_up) {
		start_handshake_clock(c);
	}
	start_timer(c, CONNECTION_HANDSHAKE_MS);
	send_hello(c);
}

static void mac_hello(struct bytes_writer *w, const struct wire_hello *hello)
{
	bytes_put_u16(w, hello->version);
	bytes_put_u8(w, hello->purpose);
	bytes_put_u64(w, hello->cluster_id);
	bytes_put_u64(w, hello->node_id);
	bytes_put(w, hello->nonce, WIRE_NONCE);
	bytes_put(w, hello->address, WIRE_TEXT);
	bytes_put(w, hello->name, WIRE_TEXT);
}

/* Computes the MAC that the dialler, or else the acceptor, must send. */
static void compute_mac(const struct connection *c, bool for_dialler,
			uint8_t mac[WIRE_MAC])
{
	const struct connection_identity *self = c->config.identity;
	uint8_t text[1 + 2 * (2 + 1 + 8 + 8 + WIRE_NONCE + 2 * WIRE_TEXT)];
	struct bytes_writer w = bytes_writer_init(text, sizeof(text));
	uint8_t key[CONNECTION_TOKEN_MAX + 1];
	size_t key_len = self->token_len;
	unsigned len = WIRE_MAC;

	memset(mac, 0, WIRE_MAC);
	if (self->token_len == 0) {
		return;
	}
	memcpy(key, self->token, key_len);
	if (c->toggles_cr) {
		key[key_len] = '\r';
		key_len = key[key_len - 1] == '\r' ? key_len - 1 : key_len + 1;
	}
	bytes_put_u8(&w, for_dialler ? 'd' : 'a');
	mac_hello(&w, c->dialled ? &c->own : &c->hello);
	mac_hello(&w, c->dialled ? &c->hello : &c->own);
	CHECK(!w.failed && w.left == 0);
	CHECK(HMAC(EVP_sha256(), key, (int)key_len, text, sizeof(text), mac,
		   &len) != NULL &&
	      len == WIRE_MAC);
}

static void send_auth(struct connection *c) ON_LOOP
{
	struct wire_message m = {.type = WIRE_AUTH};

	compute_mac(c, c->dialled, m.mac);
	send_now(c, &m, NULL);
}

static void on_hello(struct connection *c,
		     const struct wire_hello *hello) ON_LOOP
{
	int error;

	c->has_hello = true;
	c->hello = *hello;
	if (!c->dialled) {
		c->purpose = hello->purpose;
	}
	if (hello->version != WIRE_VERSION || hello->node_id == 0 ||
	    c->purpose < WIRE_PEER || c->purpose > WIRE_CLIENT) {
		connection_refuse(c, EPROTO, "incompatible protocol version");
		return;
	}
	error = c->config.hello_cb(c->config.ctx, c);
	if (error < 0) {
		finish(c, error, (uint32_t)-error);
	} else if (error != 0) {
		connection_refuse(c, error, strerror(error));
	} else if (!c->dialled) {
		/* The reply echoes the dialler's purpose. */
		c->own.purpose = c->purpose;
		send_hello(c);
		send_auth(c);
	}
}

static void on_auth(struct connection *c, const uint8_t mac[WIRE_MAC]) ON_LOOP
{
	uint8_t expected[WIRE_MAC];

	compute_mac(c, !c->dialled, expected);
	if (c->dialled && CRYPTO_memcmp(mac, expected, WIRE_MAC) != 0) {
		/*
		 * A token read from a file with CRLF ends in CR. The acceptor
		 * sends AUTH first, so the dialler adopts the acceptor's form.
		 */
		c->toggles_cr = true;
		compute_mac(c, false, expected);
	}
	if (CRYPTO_memcmp(mac, expected, WIRE_MAC) != 0) {
		connection_refuse(c, EKEYREJECTED, "the tokens do not match");
		return;
	}
	if (c->dialled) {
		send_auth(c);
	}
	CHECK(uv_timer_stop(&c->timer) == 0);
	c->is_up = true;
	c->config.up_cb(c->config.ctx, c);
}

/* ---- Frames ----------------------------------------------------------- */

static void on_message(struct connection *c, struct wire_message *m) ON_LOOP
{
	if (m->type == WIRE_REFUSED) {
		bool is_errno = m->refused > 0 && m->refused < 4096;

		finish(c, is_errno ? (int)m->refused : EPROTO, 0);
	} else if (c->is_up && m->type != WIRE_HELLO && m->type != WIRE_AUTH) {
		c->config.message_cb(c->config.ctx, c, m);
	} else if (m->type == WIRE_HELLO && !c->has_hello) {
		on_hello(c, &m->hello);
	} else if (m->type == WIRE_AUTH && c->has_hello && !c->is_up) {
		on_auth(c, m->mac);
	} else {
		connection_refuse(c, EPROTO, "unexpected message");
	}
}

static void buffer_bytes(struct connection *c, const uint8_t *bytes, size_t len,
			 size_t wanted)
{
	if (wanted > c->size) {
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
	ptrdiff_t n = wire_decode(bytes, len, body_max, &m, wanted);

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

static void data_cb(void *ctx, const uint8_t *bytes, size_t len)
{
	struct connection *c = ctx;

	c->received_ms = uv_now(c->config.uv);
	c->delivering = true;
	take_frames(c, bytes, len);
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
