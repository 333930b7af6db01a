/*
 * A stream of bytes to another process: TCP, through libuv. TLS would stand
 * behind the same few calls.
 *
 * Thread: loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

#include <uv.h>

#include "store/base/thread.h"

enum {
	/* So much waits to be sent, and whoever can wait should. */
	STREAM_FULL_BYTES = 4 * 1024 * 1024,
};

struct stream;

struct stream_config {
	uv_loop_t *uv;
	void *ctx;
	/* The connection was made. Not for one that was accepted. */
	void (*open_cb)(void *ctx);
	/* Bytes came; they are gone when this returns. */
	void (*data_cb)(void *ctx, const uint8_t *bytes, size_t len);
	/* Less than STREAM_FULL_BYTES are queued again, after it was more. */
	void (*room_cb)(void *ctx);
	/*
	 * It broke: -errno, or 0, the other side ended it. Once; the owner
	 * calls stream_close() then, which it may do at any time before, too.
	 */
	void (*broken_cb)(void *ctx, int rv);
};

/*
 * Connects. Errors: -errno, at once; later ones go to broken_cb.
 * Owns: stream_close().
 */
int stream_connect(struct stream **out, const struct stream_config *config,
		   const struct sockaddr *address) ON_LOOP;

/* Takes a connection from a listener that has one. As above. */
int stream_accept(struct stream **out, const struct stream_config *config,
		  uv_stream_t *listener) ON_LOOP;

/*
 * Writes, in order; takes `bytes` (free()). Never fails at once: what cannot
 * be written is lost with the connection, and broken_cb says so.
 */
void stream_write(struct stream *stream, uint8_t *bytes, size_t len) ON_LOOP;

/* Bytes written that the kernel has not taken yet. */
size_t stream_queued(const struct stream *stream) ON_LOOP;

/* No callback comes after this. What is queued is lost. */
void stream_close(struct stream *stream) ON_LOOP;
/* The same, but what is queued has linger_ms to leave. */
void stream_close_gently(struct stream *stream, unsigned linger_ms) ON_LOOP;
