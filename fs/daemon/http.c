/*
 * Serves the monitoring endpoints with libmicrohttpd. One thread polls all
 * connections, so a slow client delays no other.
 *
 * Thread: the answers are built on that thread.
 */
#include "fs/daemon/http.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <microhttpd.h>

#include "cluster/net/listen_address.h"
#include "fs/control/health.h"
#include "fs/control/metrics.h"

enum {
	CONNECTIONS_MAX = 32,
	CLIENT_CONNECTIONS_MAX = 16, /* From one IP address. */
	CONNECTION_BYTES_MAX = 16 * 1024,
	IDLE_TIMEOUT_S = 10,
	PROBE_BODY_MAX = 32 * HEALTH_PROBLEMS_MAX,
};

struct answer {
	unsigned code;
	char *body; /* Allocated; NULL without memory. */
};

static struct answer plain(unsigned code, const char *body)
{
	return (struct answer){code, strdup(body)};
}

static struct answer answer_metrics(struct http *http, struct node *node)
{
	if (node == NULL) {
		return plain(MHD_HTTP_SERVICE_UNAVAILABLE, "starting\n");
	}
	return (struct answer){MHD_HTTP_OK,
			       metrics_text(node, &http->control->op_stats,
					    &http->control->mount)};
}

/* Fails with the keywords of the problems that have at least that impact. */
static struct answer answer_probe(struct http *http, struct node *node,
				  enum problem_impact impact)
{
	const char *keywords[HEALTH_PROBLEMS_MAX];
	char body[PROBE_BODY_MAX] = "";
	struct node_status status;
	struct health health;
	unsigned n;

	node_status(node, &status);
	health_examine(&status, &http->control->mount, &health);
	n = health_keywords(&health, impact, keywords);
	for (unsigned i = 0; i < n; i++) {
		const size_t len = strlen(body);

		(void)snprintf(body + len, sizeof(body) - len, "%s\n",
			       keywords[i]);
	}
	return n == 0 ? plain(MHD_HTTP_OK, "ok\n")
		      : plain(MHD_HTTP_SERVICE_UNAVAILABLE, body);
}

static struct answer answer_livez(struct http *http, struct node *node)
{
	/* A shutdown has its own watchdog. */
	return node == NULL || atomic_load(&http->phase) == HTTP_STOPPING
		       ? plain(MHD_HTTP_OK, "ok\n")
		       : answer_probe(http, node, PROBLEM_RESTART);
}

static struct answer answer_readyz(struct http *http, struct node *node)
{
	const enum http_phase phase = atomic_load(&http->phase);

	if (phase == HTTP_STOPPING) {
		return plain(MHD_HTTP_SERVICE_UNAVAILABLE, "stopping\n");
	}
	if (node != NULL) {
		const struct answer answer =
			answer_probe(http, node, PROBLEM_UNREADY);

		if (answer.code != MHD_HTTP_OK || phase == HTTP_MOUNTED) {
			return answer;
		}
		free(answer.body);
	}
	return plain(MHD_HTTP_SERVICE_UNAVAILABLE, "starting\n");
}

static struct answer route(struct http *http, const char *method,
			   const char *path)
{
	struct node *node = atomic_load(&http->node);

	if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
		return plain(MHD_HTTP_METHOD_NOT_ALLOWED, "use GET or HEAD\n");
	}
	if (strcmp(path, "/metrics") == 0) {
		return answer_metrics(http, node);
	}
	if (strcmp(path, "/livez") == 0) {
		return answer_livez(http, node);
	}
	if (strcmp(path, "/readyz") == 0) {
		return answer_readyz(http, node);
	}
	return plain(MHD_HTTP_NOT_FOUND, "try /metrics, /livez or /readyz\n");
}

/*
 * Answers as soon as the headers have arrived. The library then reads no
 * request body, and closes the connection after the answer. MHD_NO closes it at
 * once. The signature is the library's.
 */
/* NOLINTNEXTLINE(readability-function-size) */
static enum MHD_Result request_cb(void *ctx, struct MHD_Connection *connection,
				  const char *path, const char *method,
				  const char *version, const char *upload,
				  size_t *upload_len, void **request_ctx)
{
	const struct answer answer = route(ctx, method, path);
	struct MHD_Response *response = NULL;
	enum MHD_Result result = MHD_NO;

	(void)version;
	(void)upload;
	(void)upload_len;
	(void)request_ctx;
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

/* Returns a listening socket. The library would not report why it has none. */
static int open_socket(const struct sockaddr_storage *address)
{
	const int on = 1;
	const int fd = socket(address->ss_family,
			      SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	int rv;

	if (fd < 0) {
		return -errno;
	}
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
	    bind(fd, (const struct sockaddr *)address, sizeof(*address)) != 0 ||
	    listen(fd, CONNECTIONS_MAX) != 0) {
		rv = -errno;
		(void)close(fd);
		return rv;
	}
	return fd;
}

int http_open(struct http *http, const char *address,
	      const struct control *control, struct err *err)
{
	struct sockaddr_storage resolved = {0};
	int fd;
	int rv;

	if (address[0] == '\0') {
		return 0;
	}
	rv = listen_address_resolve(address, &resolved, err);
	if (rv != 0) {
		return rv;
	}
	fd = open_socket(&resolved);
	if (fd < 0) {
		err_set(err,
			fd == -EADDRINUSE ? ERR_EXIT_IN_USE : ERR_EXIT_FAILURE,
			"--metrics-listen: cannot listen on %s: %s", address,
			strerror(-fd));
		return fd;
	}
	http->control = control;
	http->server = MHD_start_daemon(
		MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_ITC, 0, NULL, NULL,
		request_cb, http, MHD_OPTION_LISTEN_SOCKET, fd,
		MHD_OPTION_CONNECTION_LIMIT, (unsigned)CONNECTIONS_MAX,
		MHD_OPTION_PER_IP_CONNECTION_LIMIT,
		(unsigned)CLIENT_CONNECTIONS_MAX,
		MHD_OPTION_CONNECTION_MEMORY_LIMIT,
		(size_t)CONNECTION_BYTES_MAX, MHD_OPTION_CONNECTION_TIMEOUT,
		(unsigned)IDLE_TIMEOUT_S, MHD_OPTION_END);
	if (http->server == NULL) {
		/* The library may have closed `fd`, and the daemon exits. */
		err_set(err, ERR_EXIT_FAILURE,
			"--metrics-listen: cannot start the HTTP server");
		return -EAGAIN;
	}
	return 0;
}

void http_attach(struct http *http, struct node *node)
{
	atomic_store(&http->node, node);
}

void http_set_phase(struct http *http, enum http_phase phase)
{
	atomic_store(&http->phase, phase);
}

void http_close(struct http *http)
{
	if (http->server != NULL) {
		MHD_stop_daemon(http->server);
		http->server = NULL;
	}
}
