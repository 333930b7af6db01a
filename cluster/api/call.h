/*
 * Carries a call of the library from the caller's thread to its callback.
 *
 *    call_begin()     caller   registers it, for huffle_close() to wait for
 *    call_barrier()   any      starts a read barrier
 *    call_sent()      caller   ends the caller's use of the node
 *    call->run()      worker   reads the store; may call call_propose()
 *    call_end()       any      frees it, after the caller's callback
 *
 * Each handle has one worker thread, because store reads can block and so must
 * not run on the event loop or the apply thread.
 *
 * Thread: any, except as shown above.
 */
#pragma once

#include <stddef.h>

#include "cluster/huffleraft.h"
#include "cluster/node/node.h"
#include "store/base/workqueue.h"

/* The first member of each kind of call, which is one allocation. */
struct call {
	/* `status` is 0, or the read barrier's error. */
	void (*run)(struct call *call, int status);
	void *ctx; /* For the caller's callback. */

	/* Set by the functions below. */
	struct huffle_node *h;
	struct read_barrier barrier;
	int status;
	struct work work;
};

/* Starts the worker. Errors: -EAGAIN. */
int call_start_worker(struct huffle_node *h);

/* Waits for all calls to end, then stops the worker. No new call may begin. */
void call_stop_worker(struct huffle_node *h);

/*
 * Keeps the node open until both call_sent() and call_end() have been called,
 * in either order. Owns: takes `call`, and frees it on an error. Errors: -EROFS
 * the node is closing; -ECHILD.
 */
int call_begin(struct huffle_node *h, struct call *call);
void call_sent(struct huffle_node *h);
void call_end(struct call *call);

/* Starts a read barrier, after which the worker calls call->run. */
void call_barrier(struct call *call);

/* Calls call_begin() and, if that succeeds, call_barrier() and call_sent(). */
int call_begin_read(struct huffle_node *h, struct call *call);

/* Proposes `command` on behalf of root. `p` belongs to the call. */
void call_propose(struct call *call, struct proposal *p,
		  const struct command *command, proposal_cb cb);

/* Returns `rv`, except that corruption fails the node and becomes -EIO. */
int call_read_error(struct call *call, int rv);

/* Like call_read_error(), for a write that has no command in flight. */
int call_write_error(struct call *call, int rv);
