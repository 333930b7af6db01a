/*
 * The HTTP server of --metrics-listen: /metrics, /livez and /readyz, and on a
 * witness /status.json, /members and /health. It has a thread of its own and
 * waits neither for the cluster nor for the event loop. No answer contains the
 * name or the contents of a replicated file.
 *
 * Thread: main. A zeroed struct is a closed server; all functions accept one.
 */
#pragma once

#include "cluster/node/node.h"
#include "fs/config/options.h"
#include "fs/control/control.h"
#include "fs/daemon/http_server.h"

enum http_phase {
	HTTP_STARTING, /* Not mounted yet. */
	HTTP_STARTED,
	HTTP_STOPPING,
};

struct http {
	struct http_server server;
	const struct control *control;
	bool serves_status;

	/* Shared with the server's thread. */
	_Atomic(struct node *) node; /* NULL while the node is being opened. */
	_Atomic enum http_phase phase;
};

/*
 * Listens on --metrics-listen and starts the thread, so call it after the fork.
 * Does nothing if that is "". `control` must stay valid until http_close().
 * Only a member may listen on an address that the machine lacks.
 * Errors: `err` is filled, with ERR_EXIT_IN_USE if the address is in use.
 */
int http_open(struct http *http, const struct options *o,
	      const struct control *control, struct err *err);

/* Sets the node, which must stay open until http_close(). */
void http_attach(struct http *http, struct node *node);

void http_set_phase(struct http *http, enum http_phase phase);

/* Closes all connections and joins the thread. */
void http_close(struct http *http);
