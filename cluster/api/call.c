/* The worker thread, and the steps that all calls share. */
#include "cluster/api/call.h"

#include <errno.h>
#include <stdlib.h>

#include "cluster/api/handle_i.h"
#include "cluster/api/host.h"
#include "store/base/check.h"

int call_start_worker(struct huffle_node *h)
{
	int rv;

	workqueue_init(&h->worker, "api-worker", 1, NULL, NULL);
	rv = workqueue_start(&h->worker);
	if (rv != 0) {
		call_stop_worker(h);
	}
	return rv;
}

void call_stop_worker(struct huffle_node *h)
{
	mutex_lock(&h->lock);
	while (h->in_flight > 0) {
		cond_wait(&h->cond, &h->lock);
	}
	mutex_unlock(&h->lock);
	workqueue_stop(&h->worker);
	workqueue_fini(&h->worker);
}

int call_begin(struct huffle_node *h, struct call *call)
{
	int rv = -EROFS;

	if (host_is_child()) {
		free(call);
		return -ECHILD;
	}
	call->h = h;
	mutex_lock(&h->lock);
	if (!h->closing) {
		h->in_flight += 2;
		rv = 0;
	}
	mutex_unlock(&h->lock);
	if (rv != 0) {
		free(call);
	}
	return rv;
}

static void count_down(struct huffle_node *h)
{
	mutex_lock(&h->lock);
	h->in_flight--;
	cond_broadcast(&h->cond);
	mutex_unlock(&h->lock);
}

void call_sent(struct huffle_node *h)
{
	count_down(h);
}

void call_end(struct call *call)
{
	struct huffle_node *h = call->h;

	free(call);
	count_down(h);
}

static void run_call(struct work *work)
{
	struct call *call = CONTAINER_OF(work, struct call, work);

	host_mark_worker();
	call->run(call, call->status);
}

static void barrier_cb(struct read_barrier *barrier, int status)
{
	struct call *call = CONTAINER_OF(barrier, struct call, barrier);

	call->status = status;
	call->work.run = run_call;
	workqueue_post(&call->h->worker, &call->work);
}

/*
 * The call goes to the worker even if the barrier passes at once, because the
 * current thread may be the apply thread.
 */
void call_barrier(struct call *call)
{
	call->barrier = (struct read_barrier){.cb = barrier_cb};
	if (node_read_barrier(call->h->node, &call->barrier)) {
		barrier_cb(&call->barrier, 0);
	}
}

int call_begin_read(struct huffle_node *h, struct call *call)
{
	int rv = call_begin(h, call);

	if (rv == 0) {
		call_barrier(call);
		call_sent(h);
	}
	return rv;
}

void call_propose(struct call *call, struct proposal *p,
		  const struct command *command, proposal_cb cb)
{
	*p = (struct proposal){.command = *command, .cb = cb};
	p->command.has_caller = true;
	node_propose(call->h->node, p);
}

int call_read_error(struct call *call, int rv)
{
	if (rv == -EBADMSG) {
		node_report_corruption(call->h->node);
		return -EIO;
	}
	return rv;
}

int call_write_error(struct call *call, int rv)
{
	/* Nothing is in flight, so after a timeout the write has no effect. */
	return rv == -ETIMEDOUT ? -EROFS : call_read_error(call, rv);
}
