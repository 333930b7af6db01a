/* Lets a thread wait for a callback. */
#include "cluster/api/waiter.h"

#include <string.h>

void waiter_init(struct waiter *w)
{
	memset(w, 0, sizeof(*w));
	mutex_init(&w->lock);
	cond_init(&w->cond);
}

void waiter_wake(void *ctx, int status)
{
	struct waiter *w = ctx;

	mutex_lock(&w->lock);
	w->status = status;
	w->done = true;
	cond_signal(&w->cond);
	mutex_unlock(&w->lock);
}

int waiter_wait(struct waiter *w, int rv)
{
	if (rv == 0) {
		mutex_lock(&w->lock);
		while (!w->done) {
			cond_wait(&w->cond, &w->lock);
		}
		mutex_unlock(&w->lock);
		rv = w->status;
	}
	cond_fini(&w->cond);
	mutex_fini(&w->lock);
	return rv;
}
