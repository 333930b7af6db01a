/*
 * Runs libmicrohttpd on a thread of its own; see http_server.h. The library's
 * timeout restarts with every byte, so this file keeps its own deadlines. At a
 * deadline it calls shutdown(2), which makes the library see the end of the
 * connection and close it.
 */
#include "fs/daemon/http_server.h"

#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include <microhttpd.h>

#include "cluster/net/listen_address.h"
#include "store/base/thread.h"

enum {
	CONNECTION_BYTES_MAX = 16 * 1024,
	DEADLINE_MS = 10000,
	/* The deadline of the oldest connection while all slots are taken. */
	CROWDED_DEADLINE_MS = 20,
	WAIT_MS_MAX = 100, /* Then the thread checks whether to stop. */
};

/* ---- Deadlines -------------------------------------------------------- */

static void forget_client(struct http_server *server, int fd)
{
	unsigned kept = 0;

	for (unsigned i = 0; i < server->clients_n; i++) {
		if (server->clients[i].fd != fd) {
			server->clients[kept++] = server->clients[i];
		}
	}
	server->clients_n = kept;
}

/*
 * Tracks the open connections. The library reports the end of one before it
 * closes the socket, so no listed descriptor has been reused.
 */
static void connection_cb(void *ctx, struct MHD_Connection *connection, void **,
			  enum MHD_ConnectionNotificationCode code)
{
	const int fd = MHD_get_connection_info(
			       connection, MHD_CONNECTION_INFO_CONNECTION_FD)
			       ->connect_fd;
	struct http_server *server = ctx;

	if (code == MHD_CONNECTION_NOTIFY_CLOSED) {
		forget_client(server, fd);
	} else if (server->clients_n < HTTP_CONNECTIONS_MAX) {
		server->clients[server->clients_n++] =
			(struct http_client){fd, clock_ms()};
	}
}

/* Ends the overdue connections. Returns the time until the next one is due. */
static uint64_t end_overdue(struct http_server *server)
{
	const uint64_t now_ms = clock_ms();

	while (server->clients_n > 0) {
		const struct http_client *oldest = &server->clients[0];
		const uint64_t due_ms =
			oldest->accepted_ms +
			(server->clients_n == HTTP_CONNECTIONS_MAX
				 ? CROWDED_DEADLINE_MS
				 : DEADLINE_MS);

		if (now_ms < due_ms) {
			return due_ms - now_ms;
		}
		(void)shutdown(oldest->fd, SHUT_RDWR);
		forget_client(server, oldest->fd);
	}
	return DEADLINE_MS;
}

/*
 * Without a free descriptor, accept(2) fails and leaves the listening socket
 * readable. The library would try again at once.
 */
static void pause_if_out_of_descriptors(void)
{
	const int fd = eventfd(0, EFD_CLOEXEC);

	if (fd < 0) {
		(void)poll(NULL, 0, WAIT_MS_MAX);
	} else {
		(void)close(fd);
	}
}

static void *serve(void *arg)
{
	struct http_server *server = arg;

	while (!atomic_load(&server->stopping)) {
		const uint64_t wait_ms = end_overdue(server);

		(void)MHD_run_wait(server->daemon,
				   (int32_t)MIN(wait_ms, WAIT_MS_MAX));
		pause_if_out_of_descriptors();
	}
	return NULL;
}

/* ---- Requests --------------------------------------------------------- */

/*
 * Answers as soon as the headers have arrived. The library then reads no
 * request body, and closes the connection after the answer. MHD_NO closes it at
 * once. The signature is the library's.
 */
/* NOLINTNEXTLINE(readability-function-size) */
static enum MHD_Result request_cb(void *ctx, struct MHD_Connection *connection,
				  const char *path, const char *method,
				  const char *, const char *, size_t *, void **)
{
	const struct http_server *server = ctx;
	const struct http_answer answer =
		server->route_cb(server->ctx, method, path);
	struct MHD_Response *response = NULL;
	enum MHD_Result result = MHD_NO;

	if (answer.body != NULL) {
		response = MHD_create_response_from_buffer(
			strlen(answer.body), answer.body,
			MHD_RESPMEM_MUST_FREE);
	}
	if (response == NULL) {
		free(answer.body);
		return MHD_NO;
	}
	if (MHD_add_response_header(
		    response, "Content-Type",
		    "text/plain; version=0.0.4; charset=utf-8") == MHD_YES &&
	    MHD_add_response_header(response, "Allow", "GET, HEAD") ==
		    MHD_YES) {
		result = MHD_queue_response(connection, answer.code, response);
	}
	MHD_destroy_response(response);
	return result;
}

/* ---- Opening and closing ---------------------------------------------- */

int http_server_open(struct http_server *server,
		     const struct sockaddr_storage *address,
		     http_route_cb route_cb, void *ctx)
{
	/* Bind here, because the library would not report why that fails. */
	const int fd = listen_address_bind_early(address);
	int rv;

	if (fd < 0) {
		return fd;
	}
	server->route_cb = route_cb;
	server->ctx = ctx;
	server->daemon = MHD_start_daemon(
		MHD_USE_EPOLL, 0, NULL, NULL, request_cb, server,
		MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT,
		(unsigned)HTTP_CONNECTIONS_MAX,
		MHD_OPTION_CONNECTION_MEMORY_LIMIT,
		(size_t)CONNECTION_BYTES_MAX, MHD_OPTION_NOTIFY_CONNECTION,
		connection_cb, server, MHD_OPTION_END);
	if (server->daemon == NULL) {
		/*
		 * Leave `fd` alone: the library may have closed it, and the
		 * process is about to exit.
		 */
		return -EAGAIN;
	}
	rv = thread_start(&server->thread, "http", serve, server);
	if (rv != 0) {
		MHD_stop_daemon(server->daemon);
		server->daemon = NULL;
	}
	return rv;
}

void http_server_close(struct http_server *server)
{
	if (server->daemon != NULL) {
		atomic_store(&server->stopping, true);
		(void)pthread_join(server->thread, NULL);
		MHD_stop_daemon(server->daemon);
		server->daemon = NULL;
	}
}
