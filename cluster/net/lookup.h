/*
 * Resolves a host name on a thread of its own.
 *
 * getaddrinfo(3) cannot be interrupted, and takes minutes if the name servers
 * are silent. In libuv's pool it would delay the end of the loop and of the
 * process for that long. Nothing waits for these threads.
 */
#pragma once

#include <netdb.h>

#include <uv.h>

#include "store/base/thread.h"

struct lookup;

/*
 * Gets 0 or an error of getaddrinfo(3), on the loop. The lookup is then freed.
 * Owns: the callee calls freeaddrinfo(3).
 */
typedef void (*lookup_cb)(void *ctx, int status, struct addrinfo *found);

/* Returns NULL if no further thread can be started. */
struct lookup *lookup_start(uv_loop_t *uv, const char *host, const char *port,
			    lookup_cb cb, void *ctx) ON_LOOP;

/* Abandons a lookup whose callback has not run. It then never runs. */
void lookup_cancel(struct lookup *lookup) ON_LOOP;
