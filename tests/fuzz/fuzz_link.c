/*
 * cluster/link: what a stranger sends, in pieces. It has to say who it is
 * before anything else is believed; without the token it gets no further; and
 * it costs no more memory than one frame.
 *
 *   0  1  enum flag
 *   1  1  bytes of a piece, less one
 *   2     the stream
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/net/connection.h"
#include "store/base/check.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/repair.h"

enum flag {
	REPAIR = 1 << 0,  /* Checksums are put right. */
	TOKEN = 1 << 1,   /* The cluster has one. */
	DIALLED = 1 << 2, /* By us. */
	REFUSE = 1 << 3,  /* hello_cb does. */
	CLOSE = 1 << 4,   /* The owner closes at the first message. */
};

/* The other side: what the fuzzer has. */
struct stream {
	struct stream_config config;
	bool open;
};

static struct {
	uint8_t flags;
	uv_loop_t loop;
	bool has_loop;
	struct stream stream;
	uv_getaddrinfo_cb resolved_cb;
	uv_getaddrinfo_t *lookup;
	bool heard; /* hello_cb was called. */
	bool up;
	bool ended;
} now;

/* ---- The rest of the node --------------------------------------------- */

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __wrap_stream_connect(struct stream **out,
			  const struct stream_config *config,
			  const struct sockaddr *address);
int __wrap_stream_accept(struct stream **out,
			 const struct stream_config *config,
			 uv_stream_t *listener);
void __wrap_stream_write(struct stream *stream, uint8_t *bytes, size_t len);
size_t __wrap_stream_queued(const struct stream *stream);
void __wrap_stream_close(struct stream *stream);
void __wrap_stream_close_gently(struct stream *stream, unsigned linger_ms);
void __wrap_random_bytes(void *out, size_t len);
int __wrap_uv_getaddrinfo(uv_loop_t *loop, uv_getaddrinfo_t *request,
			  uv_getaddrinfo_cb cb, const char *host,
			  const char *port, const struct addrinfo *hints);
void __wrap_uv_freeaddrinfo(struct addrinfo *found);

int __wrap_stream_connect(struct stream **out,
			  const struct stream_config *config,
			  const struct sockaddr *address)
{
	(void)address;
	now.stream = (struct stream){.config = *config, .open = true};
	*out = &now.stream;
	return 0;
}

int __wrap_stream_accept(struct stream **out,
			 const struct stream_config *config,
			 uv_stream_t *listener)
{
	(void)listener;
	return __wrap_stream_connect(out, config, NULL);
}

void __wrap_stream_write(struct stream *stream, uint8_t *bytes, size_t len)
{
	struct wire_message m;
	size_t wanted;

	CHECK(stream == &now.stream && stream->open);
	CHECK(wire_decode(bytes, len, WIRE_BODY_MAX, &m, &wanted) ==
	      (ptrdiff_t)len);
	free(bytes);
}

size_t __wrap_stream_queued(const struct stream *stream)
{
	CHECK(stream->open);
	return 0;
}

void __wrap_stream_close(struct stream *stream)
{
	CHECK(stream == &now.stream && stream->open);
	stream->open = false;
}

void __wrap_stream_close_gently(struct stream *stream, unsigned linger_ms)
{
	(void)linger_ms;
	__wrap_stream_close(stream);
}

/* A nonce that is the same for each input. */
void __wrap_random_bytes(void *out, size_t len)
{
	memset(out, 0x5a, len);
}

int __wrap_uv_getaddrinfo(uv_loop_t *loop, uv_getaddrinfo_t *request,
			  uv_getaddrinfo_cb cb, const char *host,
			  const char *port, const struct addrinfo *hints)
{
	(void)loop;
	(void)host;
	(void)port;
	(void)hints;
	now.lookup = request;
	now.resolved_cb = cb;
	return 0;
}

void __wrap_uv_freeaddrinfo(struct addrinfo *found)
{
	(void)found; /* Static. */
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* ---- The owner -------------------------------------------------------- */

static int hello_cb(void *ctx, struct link *link)
{
	(void)ctx;
	CHECK(!now.heard && !now.up && !now.ended);
	CHECK(link->hello.version == WIRE_VERSION && link->hello.node_id != 0);
	now.heard = true;
	return (now.flags & REFUSE) != 0 ? EPERM : 0;
}

static void up_cb(void *ctx, struct link *link)
{
	(void)ctx;
	CHECK(link->is_up && now.heard && !now.up && !now.ended);
	/* Nobody guesses a proof. */
	CHECK((now.flags & TOKEN) == 0);
	now.up = true;
	fuzz_accept();
}

static void message_cb(void *ctx, struct link *link, struct wire_message *m)
{
	const struct wire_message pong = {.type = WIRE_PONG};

	(void)ctx;
	assert_on_loop();
	CHECK(now.up && !now.ended);
	CHECK(m->type != WIRE_HELLO && m->type != WIRE_PROOF);
	if ((now.flags & CLOSE) != 0) {
		now.ended = true;
		link_close(link, 0);
	}
	link_send(link, &pong, NULL);
}

static void room_cb(void *ctx, struct link *link)
{
	(void)ctx;
	(void)link;
}

static void ended_cb(void *ctx, struct link *link, int error)
{
	(void)ctx;
	(void)link;
	(void)error;
	CHECK(!now.ended);
	now.ended = true;
}

static struct link *open_link(const struct link_config *config) ON_LOOP;

static struct link *open_link(const struct link_config *config)
{
	static struct sockaddr address;
	static struct addrinfo found = {.ai_addr = &address};
	struct link *link;

	if ((now.flags & DIALLED) == 0) {
		return link_accept(config, NULL);
	}
	link = link_dial(config, "member.example:8740", WIRE_PEER);
	now.resolved_cb(now.lookup, 0, &found);
	now.stream.config.open_cb(now.stream.config.ctx);
	return link;
}

static void feed(const struct link *link, uint8_t *bytes, size_t left,
		 size_t piece)
{
	size_t n;

	while (left > 0 && now.stream.open) {
		n = piece < left ? piece : left;
		now.stream.config.data_cb(now.stream.config.ctx, bytes, n);
		/* What is kept is one frame, of a size for who is there. */
		CHECK(link->size <=
		      WIRE_HEADER +
			      (size_t)(now.up ? WIRE_BODY_MAX
					      : WIRE_STRANGER_MAX) +
			      4096);
		CHECK(link->len <= link->size);
		bytes += n;
		left -= n;
	}
}

/* Each frame of the stream. */
static void repair_all(uint8_t *bytes, size_t left)
{
	struct wire_message m;
	ptrdiff_t n = 1;
	size_t wanted;

	while (n > 0) {
		repair_frame(bytes, left);
		n = wire_decode(bytes, left, WIRE_BODY_MAX, &m, &wanted);
		bytes += n > 0 ? n : 0;
		left -= n > 0 ? (size_t)n : 0;
	}
}

void fuzz_one(const uint8_t *data, size_t size)
{
	static const struct logger logger = {.fd = -1};
	static struct link_identity identity = {
		.cluster_id = 1, .node_id = 2, .name = "n1"};
	struct fuzz_input in = {data, size};
	struct link_config config = {.uv = &now.loop,
				     .logger = &logger,
				     .identity = &identity,
				     .hello_cb = hello_cb,
				     .up_cb = up_cb,
				     .message_cb = message_cb,
				     .room_cb = room_cb,
				     .ended_cb = ended_cb};
	struct link *link;
	uint8_t *bytes;
	size_t piece;

	thread_become_loop();
	if (!now.has_loop) {
		CHECK(uv_loop_init(&now.loop) == 0);
		now.has_loop = true;
	}
	now.flags = fuzz_u8(&in);
	now.heard = false;
	now.up = false;
	now.ended = false;
	identity.token_len = (now.flags & TOKEN) != 0 ? 16 : 0;
	piece = (size_t)fuzz_u8(&in) + 1;
	bytes = fuzz_copy(in.at, in.left);
	if ((now.flags & REPAIR) != 0) {
		repair_all(bytes, in.left);
	}
	link = open_link(&config);
	feed(link, bytes, in.left, piece);
	CHECK(now.stream.open != now.ended);
	if (!now.ended) {
		link_close(link, 0);
	}
	CHECK(uv_run(&now.loop, UV_RUN_DEFAULT) == 0); /* It is freed. */
	free(bytes);
}

/* ---- Seeds ------------------------------------------------------------ */

static size_t add(uint8_t *input, size_t used, const struct wire_message *m)
{
	struct wire_frame frame = wire_encode(m, NULL);

	memcpy(input + used, frame.bytes, frame.len);
	free(frame.bytes);
	return used + frame.len;
}

void fuzz_make_seeds(void)
{
	uint8_t input[512] = {REPAIR, 20};
	struct wire_message m = {.type = WIRE_HELLO};
	size_t used = 2;

	m.hello = (struct wire_hello){.version = WIRE_VERSION,
				      .purpose = WIRE_PEER,
				      .cluster_id = 1,
				      .node_id = 3,
				      .address = "127.0.0.1:8741",
				      .name = "n2"};
	used = add(input, used, &m);
	m = (struct wire_message){.type = WIRE_PROOF};
	used = add(input, used, &m);
	m = (struct wire_message){.type = WIRE_PING};
	used = add(input, used, &m);
	fuzz_seed("accepted", input, used);
	input[0] = REPAIR | DIALLED;
	fuzz_seed("dialled", input, used);
	input[0] = REPAIR | CLOSE;
	fuzz_seed("closed", input, used);
}
