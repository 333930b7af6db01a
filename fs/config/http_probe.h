/*
 * Sends an HTTP request to a daemon's --metrics-listen address. This serves
 * --check-ready, which is the health check of a container, and huffctl on a
 * witness.
 *
 * Thread: main.
 */
#pragma once

#include <stddef.h>

#include "store/base/err.h"

enum { HTTP_PROBE_OK = 200 };

/*
 * Gets `path` as a string, and waits at most 5 s for each step. `size` must
 * also hold the headers. Returns the HTTP status, or a negative errno with
 * `err`.
 */
int http_probe_get(const char *address, const char *path, char *body,
		   size_t size, struct err *err);

/*
 * Asks the daemon that listens on `address` for /readyz. Returns 0 if the node
 * is ready. Otherwise `err` has the node's reason, or that of the failure.
 */
int http_probe_ready(const char *address, struct err *err);
