/*
 * The life of a link:
 *
 *   link_dial()      resolved_cb()      opened()       frames: on_hello()
 *   look the name -> try_next()      -> HELLO       ->   on_proof() -> up
 *      up            each address in
 *                    turn, until one
 *                    answers
 *   link_accept()  ------------------------------------> the same
 *
 * A numeric address needs no lookup. While a lookup is slow, the fallback
 * address is tried once a second.
 *
 * Every end goes through finish(): the owner hears of it once, and the memory
 * goes when libuv has let go of the last handle.
 *
 * Thread: loop.
 */
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "cluster/net/address.h"
#include "cluster/net/connection.h"
#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/base/random.h"

enum { BUF_MIN = 4096, BUF_KEPT = 256 * 1024 };

static void send_now(struct link *link, const struct wire_message *m,
		     struct entry *const *entries) ON_LOOP;
static void finish(struct link *link, int error) ON_LOOP;
static void fail_attempt(struct link *link, int error) ON_LOOP;
static void wait_for_lookup(struct link *link) ON_LOOP;
static void opened(void *ctx) ON_LOOP;
static void send_hello(struct link *link) ON_LOOP;
static void send_proof(struct link *link) ON_LOOP;
static void arrived(void *ctx, const uint8_t *bytes, size_t len) ON_LOOP;
static void take_frames(struct link *link, const uint8_t *bytes,
			size_t len) ON_LOOP;
static size_t take_frame(struct link *link, const uint8_t *bytes, size_t len,
			 size_t *wanted) ON_LOOP;
static void on_message(struct link *link, struct wire_message *m) ON_LOOP;
static void on_hello(struct link *link, const struct wire_hello *hello) ON_LOOP;
static void on_proof(struct link *link, const uint8_t mac[WIRE_MAC]) ON_LOOP;
static void has_room(void *ctx);
static void broken(void *ctx, int rv) ON_LOOP;

/* ---- The end ---------------------------------------------------------- */

static void timer_closed_cb(uv_handle_t *handle)
{
	struct link *link = handle->data;

	uv_freeaddrinfo(link->found);
	free(link->buf);
	free(link);
}

static void release(struct link *link)
{
	if (!link->looking_up && !link->inside &&
	    !uv_is_closing((uv_handle_t *)&link->timer)) {
		uv_close((uv_handle_t *)&link->timer, timer_closed_cb);
	}
}

static void send_now(struct link *link, const struct wire_message *m,
		     struct entry *const *entries)
{
	struct wire_frame frame = wire_encode(m, entries);

	stream_write(link->stream, frame.bytes, frame.len);
}

void link_close(struct link *link, uint32_t refused)
{
	const struct wire_message m = {.type = WIRE_REFUSED,
				       .refused = refused};

	if (link->closed) {
		return;
	}
	link->closed = true;
	link->is_up = false;
	if (link->stream != NULL && refused != 0) {
		send_now(link, &m, NULL);
		stream_close_gently(link->stream, LINK_LINGER_MS);
	} else if (link->stream != NULL) {
		stream_close(link->stream);
	}
	link->stream = NULL;
	if (link->looking_up) {
		(void)uv_cancel((uv_req_t *)&link->lookup);
	}
	release(link);
}

static void finish(struct link *link, int error)
{
	if (!link->closed) {
		link->config.ended_cb(link->config.ctx, link, error);
		link_close(link, 0);
	}
}

void link_refuse(struct link *link, int error, const char *why)
{
	logger_event(link->config.logger, LOGGER_WARNING, "connection-refused",
		     "peer=%016llx address=%s reason=\"%s\"",
		     (unsigned long long)link->hello.node_id,
		     link->hello.address[0] == '\0' ? "unknown"
						    : link->hello.address,
		     why);
	if (!link->closed) {
		link->config.ended_cb(link->config.ctx, link, -error);
		link_close(link, (uint32_t)error);
	}
}

static void timer_cb(uv_timer_t *timer)
{
	struct link *link = timer->data;

	assert_on_loop();
	if (link->looking_up && !link->opened) {
		wait_for_lookup(link);
	} else {
		fail_attempt(link, -ETIMEDOUT);
	}
}

/* ---- Beginning -------------------------------------------------------- */

static struct link *new_link(const struct link_config *config)
{
	struct link *link = check_calloc(1, sizeof(*link));
	const struct link_identity *self = config->identity;

	link->config = *config;
	link->own = (struct wire_hello){
		.version = WIRE_VERSION,
		.cluster_id = self->cluster_id,
		.node_id = self->node_id,
	};
	memcpy(link->own.address, self->address, WIRE_TEXT);
	memcpy(link->own.name, self->name, WIRE_TEXT);
	random_bytes(link->own.nonce, WIRE_NONCE);
	link->heard_ms = uv_now(config->uv);
	link->deadline_ms = link->heard_ms + LINK_HANDSHAKE_MS;
	CHECK(uv_timer_init(config->uv, &link->timer) == 0);
	link->timer.data = link;
	CHECK(uv_timer_start(&link->timer, timer_cb, LINK_HANDSHAKE_MS, 0) ==
	      0);
	return link;
}

static struct stream_config stream_config_of(struct link *link)
{
	return (struct stream_config){
		.uv = link->config.uv,
		.ctx = link,
		.open_cb = opened,
		.data_cb = arrived,
		.room_cb = has_room,
		.broken_cb = broken,
	};
}

static void start_timer(struct link *link, uint64_t at_most_ms)
{
	uint64_t now_ms = uv_now(link->config.uv);
	uint64_t left_ms =
		link->deadline_ms > now_ms ? link->deadline_ms - now_ms : 0;

	CHECK(uv_timer_start(&link->timer, timer_cb,
			     left_ms < at_most_ms ? left_ms : at_most_ms,
			     0) == 0);
}

/* Returns 0 if the attempt has started. */
static int try_address(struct link *link, const struct sockaddr *address,
		       bool is_last) ON_LOOP;

static int try_address(struct link *link, const struct sockaddr *address,
		       bool is_last)
{
	const struct stream_config config = stream_config_of(link);
	int rv = stream_connect(&link->stream, &config, address);

	if (rv == 0) {
		memcpy(&link->target, address,
		       address->sa_family == AF_INET6
			       ? sizeof(struct sockaddr_in6)
			       : sizeof(struct sockaddr_in));
		start_timer(link,
			    is_last ? LINK_HANDSHAKE_MS : LINK_ATTEMPT_MS);
	}
	return rv;
}

/* `error`: why the one before was no good. */
static void try_next(struct link *link, int error) ON_LOOP;

static void try_next(struct link *link, int error)
{
	const struct sockaddr *address;

	while (link->next != NULL) {
		address = link->next->ai_addr;
		link->next = link->next->ai_next;
		error = try_address(link, address, link->next == NULL);
		if (error == 0) {
			return;
		}
	}
	if (link->found == NULL && link->direct.ss_family != AF_UNSPEC) {
		error = try_address(link, (struct sockaddr *)&link->direct,
				    true);
		link->direct.ss_family = AF_UNSPEC;
		if (error == 0) {
			return;
		}
	}
	finish(link, link->lookup_rv != 0 ? link->lookup_rv : error);
}

static void end_attempt(struct link *link) ON_LOOP;

static void end_attempt(struct link *link)
{
	if (link->stream != NULL) {
		stream_close(link->stream);
		link->stream = NULL;
	}
}

/* It broke, or took too long: there may be another address. */
static void fail_attempt(struct link *link, int error)
{
	if (link->opened || !link->dialled) {
		finish(link, error);
		return;
	}
	end_attempt(link);
	if (!link->looking_up) {
		try_next(link, error);
	} /* Otherwise the timer or the lookup continues. */
}

static void fail_lookup(struct link *link, int status)
{
	link->lookup_rv = status == UV_EINVAL ? -EINVAL : -LINK_LOOKUP_FAILED;
	logger_event(link->config.logger, LOGGER_WARNING, "lookup-failed",
		     "host=%s reason=\"%s\"", link->host, uv_strerror(status));
}

/* Runs every LINK_ATTEMPT_MS until the lookup ends. */
static void wait_for_lookup(struct link *link)
{
	end_attempt(link);
	if (uv_now(link->config.uv) >= link->deadline_ms) {
		fail_lookup(link, UV_ETIMEDOUT);
		finish(link, link->lookup_rv);
		return;
	}
	if (link->direct.ss_family != AF_UNSPEC) {
		(void)try_address(link, (struct sockaddr *)&link->direct,
				  false);
	}
	start_timer(link, LINK_ATTEMPT_MS);
}

static void start_handshake_clock(struct link *link)
{
	link->heard_ms = uv_now(link->config.uv);
	link->deadline_ms = link->heard_ms + LINK_HANDSHAKE_MS;
}

static void resolved_cb(uv_getaddrinfo_t *request, int status,
			struct addrinfo *found)
{
	struct link *link = CONTAINER_OF(request, struct link, lookup);

	assert_on_loop();
	link->looking_up = false;
	link->found = found;
	if (link->closed) {
		release(link);
		return;
	}
	if (link->opened) {
		return; /* The fallback address was faster. */
	}
	if (status != 0) {
		fail_lookup(link, status);
	}
	end_attempt(link);
	start_handshake_clock(link);
	link->next = found;
	try_next(link, -EHOSTUNREACH);
}

struct link *link_dial(const struct link_config *config, const char *address,
		       enum wire_purpose purpose)
{
	const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
				       .ai_flags = AI_NUMERICSERV};
	struct link *link = new_link(config);
	char port[ADDRESS_PORT_MAX] = "";
	int rv = address_split(address, link->host, port);

	link->dialled = true;
	link->purpose = (uint8_t)purpose;
	link->own.purpose = (uint8_t)purpose;
	/* A numeric address must not queue behind slow lookups in the pool. */
	if (rv == 0 && !address_parse(address, &link->direct)) {
		rv = uv_getaddrinfo(config->uv, &link->lookup, resolved_cb,
				    link->host, port, &hints);
		link->looking_up = rv == 0;
	}
	link->lookup_rv = rv;
	if (link->looking_up) {
		link->deadline_ms = link->heard_ms + LINK_LOOKUP_MS;
	}
	/* The timer continues: no callback comes from inside this call. */
	start_timer(link, link->looking_up ? LINK_ATTEMPT_MS : 0);
	return link;
}

void link_set_fallback(struct link *link,
		       const struct sockaddr_storage *address)
{
	if (link->looking_up) {
		link->direct = *address;
	}
}

struct link *link_accept(const struct link_config *config,
			 uv_stream_t *listener)
{
	struct link *link = new_link(config);
	const struct stream_config stream = stream_config_of(link);

	if (stream_accept(&link->stream, &stream, listener) != 0) {
		link_close(link, 0);
		return NULL;
	}
	return link;
}

/* ---- Who is there ----------------------------------------------------- */

static void send_hello(struct link *link)
{
	struct wire_message m = {.type = WIRE_HELLO};

	m.hello = link->own;
	send_now(link, &m, NULL);
}

static void opened(void *ctx)
{
	struct link *link = ctx;

	link->opened = true;
	if (link->looking_up) {
		start_handshake_clock(link);
	}
	start_timer(link, LINK_HANDSHAKE_MS);
	send_hello(link);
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

/* What the side that dialled, or the other one, has to say as its proof. */
static void make_proof(const struct link *link, bool of_dialler,
		       uint8_t mac[WIRE_MAC])
{
	const struct link_identity *self = link->config.identity;
	uint8_t text[1 + 2 * (2 + 1 + 8 + 8 + WIRE_NONCE + 2 * WIRE_TEXT)];
	struct bytes_writer w = bytes_writer_init(text, sizeof(text));
	uint8_t key[LINK_TOKEN_MAX + 1];
	size_t key_len = self->token_len;
	unsigned len = WIRE_MAC;

	memset(mac, 0, WIRE_MAC);
	if (self->token_len == 0) {
		return;
	}
	memcpy(key, self->token, key_len);
	if (link->toggles_cr) {
		key[key_len] = '\r';
		key_len = key[key_len - 1] == '\r' ? key_len - 1 : key_len + 1;
	}
	bytes_put_u8(&w, of_dialler ? 'd' : 'a');
	mac_hello(&w, link->dialled ? &link->own : &link->hello);
	mac_hello(&w, link->dialled ? &link->hello : &link->own);
	CHECK(!w.failed && w.left == 0);
	CHECK(HMAC(EVP_sha256(), key, (int)key_len, text, sizeof(text), mac,
		   &len) != NULL &&
	      len == WIRE_MAC);
}

static void send_proof(struct link *link)
{
	struct wire_message m = {.type = WIRE_PROOF};

	make_proof(link, link->dialled, m.mac);
	send_now(link, &m, NULL);
}

static void on_hello(struct link *link, const struct wire_hello *hello)
{
	int error = 0;

	link->heard_hello = true;
	link->hello = *hello;
	if (!link->dialled) {
		link->purpose = hello->purpose;
	}
	if (hello->version != WIRE_VERSION || hello->node_id == 0 ||
	    link->purpose < WIRE_PEER || link->purpose > WIRE_CLIENT) {
		link_refuse(link, EPROTO, "another version of the protocol");
		return;
	}
	error = link->config.hello_cb(link->config.ctx, link);
	if (error < 0) {
		link->config.ended_cb(link->config.ctx, link, error);
		link_close(link, (uint32_t)-error);
		return;
	}
	if (error != 0) {
		link_refuse(link, error, strerror(error));
		return;
	}
	if (!link->dialled) {
		/* It answers for what it was asked for. */
		link->own.purpose = link->purpose;
		send_hello(link);
		send_proof(link);
	}
}

static void on_proof(struct link *link, const uint8_t mac[WIRE_MAC])
{
	uint8_t wanted[WIRE_MAC];

	make_proof(link, !link->dialled, wanted);
	if (link->dialled && CRYPTO_memcmp(mac, wanted, WIRE_MAC) != 0) {
		/*
		 * A token read from a file with CRLF ends in CR. The acceptor
		 * proves first, so the dialler adopts the acceptor's form.
		 */
		link->toggles_cr = true;
		make_proof(link, false, wanted);
	}
	if (CRYPTO_memcmp(mac, wanted, WIRE_MAC) != 0) {
		link_refuse(link, EKEYREJECTED, "the token is another one");
		return;
	}
	if (link->dialled) {
		send_proof(link);
	}
	CHECK(uv_timer_stop(&link->timer) == 0);
	link->is_up = true;
	link->config.up_cb(link->config.ctx, link);
}

/* ---- Frames ----------------------------------------------------------- */

static void on_message(struct link *link, struct wire_message *m)
{
	if (m->type == WIRE_REFUSED) {
		finish(link, m->refused > 0 && m->refused < 4096
				     ? (int)m->refused
				     : EPROTO);
	} else if (link->is_up && m->type != WIRE_HELLO &&
		   m->type != WIRE_PROOF) {
		link->config.message_cb(link->config.ctx, link, m);
	} else if (m->type == WIRE_HELLO && !link->heard_hello) {
		on_hello(link, &m->hello);
	} else if (m->type == WIRE_PROOF && link->heard_hello && !link->is_up) {
		on_proof(link, m->mac);
	} else {
		link_refuse(link, EPROTO, "a message out of its turn");
	}
}

static void keep(struct link *link, const uint8_t *bytes, size_t len,
		 size_t wanted)
{
	if (wanted > link->size) {
		link->size = wanted > BUF_MIN ? wanted : BUF_MIN;
		link->buf = check_realloc(link->buf, link->size);
	}
	memcpy(link->buf + link->len, bytes, len);
	link->len += len;
}

/* A large frame is rare: its room is not kept for each link. */
static void shrink(struct link *link)
{
	if (link->size > BUF_KEPT) {
		free(link->buf);
		link->buf = NULL;
		link->size = 0;
	}
}

static size_t body_max(const struct link *link)
{
	return link->is_peer ? WIRE_BODY_MAX : WIRE_STRANGER_MAX;
}

/* Handles one frame; returns the bytes it took, 0: more are needed. */
static size_t take_frame(struct link *link, const uint8_t *bytes, size_t len,
			 size_t *wanted)
{
	struct wire_message m;
	ptrdiff_t n = wire_decode(bytes, len, body_max(link), &m, wanted);

	if (n < 0) {
		link_refuse(link, EPROTO, "no frame of this protocol");
		return 0;
	}
	if (n > 0) {
		on_message(link, &m);
	}
	return (size_t)n;
}

/* First what is kept of an unfinished frame, then straight from the bytes. */
static void take_frames(struct link *link, const uint8_t *bytes, size_t len)
{
	size_t wanted = 0;
	size_t part;
	size_t n;

	while (!link->closed && link->len > 0) {
		n = take_frame(link, link->buf, link->len, &wanted);
		if (n > 0) {
			CHECK(n == link->len);
			link->len = 0;
			shrink(link);
		} else if (link->closed || len == 0) {
			return;
		} else {
			part = wanted - link->len;
			part = part < len ? part : len;
			keep(link, bytes, part, wanted);
			bytes += part;
			len -= part;
		}
	}
	while (!link->closed && len > 0) {
		n = take_frame(link, bytes, len, &wanted);
		if (n == 0 && !link->closed) {
			keep(link, bytes, len, wanted);
			return;
		}
		bytes += n;
		len -= n;
	}
}

static void arrived(void *ctx, const uint8_t *bytes, size_t len)
{
	struct link *link = ctx;

	link->heard_ms = uv_now(link->config.uv);
	link->inside = true;
	take_frames(link, bytes, len);
	link->inside = false;
	if (link->closed) {
		release(link);
	}
}

static void has_room(void *ctx)
{
	struct link *link = ctx;

	if (link->is_up) {
		link->config.room_cb(link->config.ctx, link);
	}
}

static void broken(void *ctx, int rv)
{
	fail_attempt(ctx, rv);
}

void link_send(struct link *link, const struct wire_message *m,
	       struct entry *const *entries)
{
	if (!link->closed) {
		CHECK(link->is_up);
		send_now(link, m, entries);
	}
}

bool link_is_full(const struct link *link)
{
	return !link->closed &&
	       stream_queued(link->stream) >= STREAM_FULL_BYTES;
}

bool link_has_unsent(const struct link *link)
{
	return !link->closed && stream_queued(link->stream) > 0;
}
