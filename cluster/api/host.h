/*
 * Keeps the nodes safe in the program that hosts them: at its exit, in its
 * forked children, and in its callbacks.
 *
 * exit() runs handlers and destructors in the reverse order of their
 * registration. RocksDB and OpenSSL register theirs in the first huffle_open(),
 * so they are gone before any earlier handler can close a node. The library
 * registers a handler just after them:
 *
 * 1. The handler stops all open nodes. It keeps their handles, because other
 *    threads may still use them.
 * 2. A thread of its own does the stopping. The handler waits up to a minute,
 *    because a node that outlives it can crash the process. It gives up earlier
 *    if a callback does not return, because the callback may need a lock that
 *    the caller of exit() holds. It never gives up early while a node is
 *    closing its database.
 * 3. In a forked child or on a node's thread, the handler stops nothing.
 * 4. After the handler, huffle_close() does nothing.
 *
 * Thread: any.
 */
#pragma once

#include "cluster/huffleraft.h"

/* Registers a node that has opened. */
void host_add(struct huffle_node *h);

/*
 * Stops a registered node and forgets it. Returns false if the process is
 * exiting; the handle must then stay allocated.
 */
bool host_close(struct huffle_node *h);

/* Returns whether this process was forked from one that had opened a node. */
bool host_is_child(void);

/* Calls a callback of the program, and counts it meanwhile for rule 2. */
#define HOST_CALLBACK(call)                                                    \
	(host_count_callback(1), (call), host_count_callback(-1))
void host_count_callback(int change);

/* Marks the calling thread as one that runs callbacks. */
void host_mark_worker(void);

/*
 * Returns 0 if the calling thread may wait for a node. Errors: -ECHILD in a
 * forked child; -EDEADLK in a callback.
 */
int host_check_blocking(void);

/* Like host_check_blocking(), but a callback may use a timeout of 0. */
int host_check_wait(unsigned timeout_ms);

/* Returns the text for an error of those two. */
const char *host_describe_error(int rv);
