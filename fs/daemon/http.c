/*
 * Answers the requests for the monitoring endpoints; see http.h.
 *
 * Thread: the answers are built on the server's thread.
 */
#include "fs/daemon/http.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <microhttpd.h>

#include "cluster/disk/datadir.h"
#include "cluster/net/listen_address.h"
#include "fs/control/health.h"
#include "fs/control/metrics.h"
#include "fs/control/status.h"

enum { PROBE_BODY_MAX = 32 * HEALTH_PROBLEMS_MAX };

static struct http_answer plain(unsigned code, const char *body)
{
	return (struct http_answer){code, strdup(body)};
}

static struct http_answer answer_metrics(struct http *http, struct node *node)
{
	if (node == NULL) {
		return plain(MHD_HTTP_SERVICE_UNAVAILABLE, "starting\n");
	}
	return (struct http_answer){MHD_HTTP_OK,
				    metrics_text(node, http->control)};
}

static struct http_answer answer_status(struct http *http, struct node *node,
					const char *path)
{
	struct node_member members[NODE_MEMBERS_MAX];
	struct node_status status;
	struct health health;

	if (node == NULL) {
		return plain(MHD_HTTP_SERVICE_UNAVAILABLE, "starting\n");
	}
	if (strcmp(path, "/members") == 0) {
		return (struct http_answer){
			MHD_HTTP_OK,
			status_members(members, node_members(node, members))};
	}
	node_status(node, &status);
	health_examine(&status, &http->control->mount, &health);
	return (struct http_answer){
		MHD_HTTP_OK, strcmp(path, "/health") == 0
				     ? health_text(&health)
				     : status_json(&status, &health,
						   http->control->crash_s)};
}

/*
 * Answers a health probe: "ok", or 503 with the keywords of the problems that
 * have at least the given impact.
 */
static struct http_answer answer_probe(struct http *http, struct node *node,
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

static struct http_answer answer_livez(struct http *http, struct node *node)
{
	/*
	 * Report a stopping daemon as live: its own watchdog limits the stop.
	 */
	return node == NULL || atomic_load(&http->phase) == HTTP_STOPPING
		       ? plain(MHD_HTTP_OK, "ok\n")
		       : answer_probe(http, node, PROBLEM_RESTART);
}

static struct http_answer answer_readyz(struct http *http, struct node *node)
{
	const enum http_phase phase = atomic_load(&http->phase);

	if (phase == HTTP_STOPPING) {
		return plain(MHD_HTTP_SERVICE_UNAVAILABLE, "stopping\n");
	}
	if (node != NULL) {
		const struct http_answer answer =
			answer_probe(http, node, PROBLEM_UNREADY);

		if (answer.code != MHD_HTTP_OK || phase == HTTP_STARTED) {
			return answer;
		}
		free(answer.body);
	}
	return plain(MHD_HTTP_SERVICE_UNAVAILABLE, "starting\n");
}

static struct http_answer route(void *ctx, const char *method, const char *path)
{
	struct http *http = ctx;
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
	if (http->serves_status &&
	    (strcmp(path, "/status.json") == 0 ||
	     strcmp(path, "/members") == 0 || strcmp(path, "/health") == 0)) {
		return answer_status(http, node, path);
	}
	return plain(MHD_HTTP_NOT_FOUND, "try /metrics, /livez or /readyz\n");
}

static bool is_member(const struct options *o)
{
	struct datadir datadir;
	struct err ignored; /* node_open() reports it. */

	return datadir_peek(&datadir, o->data_dir, &ignored) == 0 &&
	       datadir.cluster_id != 0;
}

int http_open(struct http *http, const struct options *o,
	      const struct control *control, struct err *err)
{
	const char *address = o->metrics_listen;
	struct sockaddr_storage resolved = {0};
	int rv;

	if (address[0] == '\0') {
		return 0;
	}
	rv = listen_address_resolve(address, &resolved, err);
	if (rv != 0) {
		if (is_member(o)) {
			/*
			 * Report no usage error, so that a supervisor retries:
			 * the name may resolve later.
			 */
			err->exit_status = ERR_EXIT_FAILURE;
		}
		return rv;
	}
	http->control = control;
	http->serves_status = o->witness;
	rv = -EADDRNOTAVAIL;
	if (listen_address_can_bind((struct sockaddr *)&resolved) ||
	    is_member(o)) {
		rv = http_server_open(&http->server, &resolved, route, http);
	}
	if (rv != 0) {
		err_set(err,
			rv == -EADDRINUSE ? ERR_EXIT_IN_USE : ERR_EXIT_FAILURE,
			"--metrics-listen: cannot listen on %s: %s", address,
			strerror(-rv));
	}
	return rv;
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
	http_server_close(&http->server);
}
