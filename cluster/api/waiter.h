/*
 * Builds a blocking call from an _async one. The waiter is the callback's
 * context; a struct that begins with it can receive further results.
 *
 * Thread: any.
 */
#pragma once

#include "cluster/api/host.h"
#include "store/base/thread.h"

struct waiter {
	struct mutex lock;
	struct cond cond;
	bool done GUARDED_BY(lock);
	int status;
};

void waiter_init(struct waiter *w);

/* A huffle_cb whose `ctx` is the waiter. */
void waiter_wake(void *ctx, int status);

/*
 * Waits for waiter_wake(), destroys the waiter and returns the status. `rv` is
 * the result of the _async call; if it is an error, no callback will come.
 */
int waiter_wait(struct waiter *w, int rv);

/*
 * Makes an _async call and waits for it, unless host_check_blocking() fails.
 * This is a macro because the call must not even start in that case.
 */
#define WAITER_CALL(w, call)                                                   \
	(host_check_blocking() != 0 ? host_check_blocking()                    \
				    : (waiter_init(w), waiter_wait(w, call)))
