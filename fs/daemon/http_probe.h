/*
 * The client of --check-ready. It serves as the health check of a container,
 * which has no other program that could send an HTTP request.
 *
 * Thread: main.
 */
#pragma once

#include "store/base/err.h"

/*
 * Asks the daemon that listens on `address` for /readyz. Returns 0 if the node
 * is ready. Otherwise `err` has the node's reason, or that of the failure.
 */
int http_probe_ready(const char *address, struct err *err);
