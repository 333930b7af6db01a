/*
 * TCP for stream.h.
 *
 * A connection whose other end went away without a word is found out by the
 * kernel (TCP_USER_TIMEOUT) when something waits to be acknowledged; silence
 * is the business of whoever expects signs of life.
 *
 * Thread: loop.
 */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdlib.h>

#include "cluster/net/tcp.h"
#include "store/base/check.h"

enum {
	READ_BYTES = 64 * 1024,
	UNHEARD_BYTES = 512,
	/* Sent and not acknowledged for so long: the connection is dead. */
	UNACKNOWLEDGED_MS = 10000,
};

struct stream {
	struct stream_config config;
	uv_tcp_t tcp;
	uv_timer_t linger;
	uv_connect_t connect;
	uint8_t *buf; /* NULL: nothing came yet, or data_cb has it. */
	char unheard[UNHEARD_BYTES]; /* What comes after closing. */
	unsigned open_handles;
	bool full;    /* room_cb is to come. */
	bool closing; /* No callback any more. */
};

struct writing {
	uv_write_t request;
	uint8_t *bytes;
};

static void broken(struct stream *stream, int rv)
{
	if (!stream->closing) {
		stream->config.broken_cb(stream->config.ctx, rv);
	}
}

static struct stream *new_stream(const struct stream_config *config)
{
	struct stream *stream = check_calloc(1, sizeof(*stream));

	stream->config = *config;
	CHECK(uv_tcp_init(config->uv, &stream->tcp) == 0);
	CHECK(uv_timer_init(config->uv, &stream->linger) == 0);
	stream->tcp.data = stream;
	stream->linger.data = stream;
	stream->open_handles = 2;
	return stream;
}

static void tune(struct stream *stream)
{
	int timeout_ms = UNACKNOWLEDGED_MS;
	int fd;

	(void)uv_tcp_nodelay(&stream->tcp, 1);
	if (uv_fileno((uv_handle_t *)&stream->tcp, &fd) == 0) {
		/* Only makes it notice sooner. */
		(void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms,
				 sizeof(timeout_ms));
	}
}

static void alloc_cb(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
	struct stream *stream = handle->data;

	(void)suggested;
	if (stream->closing) {
		*buf = uv_buf_init(stream->unheard, UNHEARD_BYTES);
		return;
	}
	if (stream->buf == NULL) {
		stream->buf = check_malloc(READ_BYTES);
	}
	buf->base = (char *)stream->buf;
	buf->len = READ_BYTES;
}

static void read_cb(uv_stream_t *tcp, ssize_t n, const uv_buf_t *buf)
{
	struct stream *stream = tcp->data;
	uint8_t *bytes = stream->buf;

	(void)buf;
	assert_on_loop();
	if (stream->closing) {
		return;
	}
	if (n > 0) {
		/* It may close the stream, and go on reading them. */
		stream->buf = NULL;
		stream->config.data_cb(stream->config.ctx, bytes, (size_t)n);
		if (stream->closing) {
			free(bytes);
		} else {
			stream->buf = bytes;
		}
	} else if (n < 0) {
		broken(stream, n == UV_EOF ? 0 : (int)n);
	}
}

static int start_reading(struct stream *stream)
{
	tune(stream);
	return uv_read_start((uv_stream_t *)&stream->tcp, alloc_cb, read_cb);
}

static void connect_cb(uv_connect_t *request, int status)
{
	struct stream *stream = CONTAINER_OF(request, struct stream, connect);

	assert_on_loop();
	if (stream->closing) {
		return;
	}
	if (status == 0) {
		status = start_reading(stream);
	}
	if (status != 0) {
		broken(stream, status);
		return;
	}
	stream->config.open_cb(stream->config.ctx);
}

int stream_connect(struct stream **out, const struct stream_config *config,
		   const struct sockaddr *address)
{
	struct stream *stream = new_stream(config);
	int rv;

	rv = uv_tcp_connect(&stream->connect, &stream->tcp, address,
			    connect_cb);
	if (rv != 0) {
		stream_close(stream);
		return rv;
	}
	*out = stream;
	return 0;
}

int stream_accept(struct stream **out, const struct stream_config *config,
		  uv_stream_t *listener)
{
	struct stream *stream = new_stream(config);
	int rv;

	rv = uv_accept(listener, (uv_stream_t *)&stream->tcp);
	if (rv == 0) {
		rv = start_reading(stream);
	}
	if (rv != 0) {
		stream_close(stream);
		return rv;
	}
	*out = stream;
	return 0;
}

static void write_cb(uv_write_t *request, int status)
{
	struct writing *writing =
		CONTAINER_OF(request, struct writing, request);
	struct stream *stream = request->handle->data;

	assert_on_loop();
	free(writing->bytes);
	free(writing);
	if (stream->closing) {
		return;
	}
	if (status != 0) {
		broken(stream, status);
	} else if (stream->full && stream_queued(stream) < STREAM_FULL_BYTES) {
		stream->full = false;
		stream->config.room_cb(stream->config.ctx);
	}
}

void stream_write(struct stream *stream, uint8_t *bytes, size_t len)
{
	struct writing *writing;
	uv_buf_t buf = uv_buf_init((char *)bytes, (unsigned)len);
	int sent;

	if (stream->closing) {
		free(bytes);
		return;
	}
	/* As a rule the kernel takes it all, and nothing comes back. */
	sent = uv_try_write((uv_stream_t *)&stream->tcp, &buf, 1);
	if (sent == (int)len) {
		free(bytes);
		return;
	}
	if (sent > 0) {
		buf.base += sent;
		buf.len -= (size_t)sent;
	}
	writing = check_malloc(sizeof(*writing));
	writing->bytes = bytes;
	if (uv_write(&writing->request, (uv_stream_t *)&stream->tcp, &buf, 1,
		     write_cb) != 0) {
		/* Not connected any more: reading will say so, too. */
		free(bytes);
		free(writing);
	}
	if (stream_queued(stream) >= STREAM_FULL_BYTES) {
		stream->full = true;
	}
}

size_t stream_queued(const struct stream *stream)
{
	return uv_stream_get_write_queue_size(
		(const uv_stream_t *)&stream->tcp);
}

static void handle_closed_cb(uv_handle_t *handle)
{
	struct stream *stream = handle->data;

	if (--stream->open_handles == 0) {
		free(stream);
	}
}

static void close_handles(struct stream *stream)
{
	if (!uv_is_closing((uv_handle_t *)&stream->tcp)) {
		uv_close((uv_handle_t *)&stream->tcp, handle_closed_cb);
		uv_close((uv_handle_t *)&stream->linger, handle_closed_cb);
	}
}

/* No callback any more, and no room for what they would be told. */
static void fall_silent(struct stream *stream)
{
	stream->closing = true;
	free(stream->buf);
	stream->buf = NULL;
}

void stream_close(struct stream *stream)
{
	fall_silent(stream);
	close_handles(stream);
}

static void linger_cb(uv_timer_t *timer)
{
	close_handles(timer->data);
}

void stream_close_gently(struct stream *stream, unsigned linger_ms)
{
	/*
	 * It goes on reading: bytes left unread make the kernel reset the
	 * connection, and what we said last would be lost. There may be any
	 * number of these, so each has to be small.
	 */
	fall_silent(stream);
	CHECK(uv_timer_start(&stream->linger, linger_cb, linger_ms, 0) == 0);
}
