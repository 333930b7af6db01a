/*
 * An HTTP server for short text answers, on libmicrohttpd. One thread polls all
 * connections, and each connection serves one request.
 *
 * Slow clients cannot keep others out, even if they share an address. A
 * connection has a deadline, and when all slots are taken the oldest gives way.
 *
 * Thread: main. A zeroed struct is a closed server.
 */
#pragma once

#include <pthread.h>
#include <stdint.h>
#include <sys/socket.h>

enum { HTTP_CONNECTIONS_MAX = 64 };

struct http_answer {
	unsigned code;
	char *body; /* Allocated; NULL without memory. */
};

/* Must not block. Owns: the server frees the body. Thread: the server's. */
typedef struct http_answer (*http_route_cb)(void *ctx, const char *method,
					    const char *path);

struct http_server {
	struct MHD_Daemon *daemon;
	http_route_cb route_cb;
	void *ctx;
	pthread_t thread;
	_Atomic bool stopping;

	/* Oldest first, without those shut down. Only the thread uses it. */
	struct http_client {
		int fd;
		uint64_t accepted_ms;
	} clients[HTTP_CONNECTIONS_MAX];
	unsigned clients_n;
};

/*
 * Listens on `address`, even if the machine lacks it, and starts the thread.
 * Errors: those of bind(2) and listen(2); -EAGAIN.
 */
int http_server_open(struct http_server *server,
		     const struct sockaddr_storage *address,
		     http_route_cb route_cb, void *ctx);

/* Joins the thread and closes all connections. Accepts a closed server. */
void http_server_close(struct http_server *server);
