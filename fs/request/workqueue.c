/*
 * Helper threads: a queue of work and a tick.
 *
 *   loop, apply    sweep_post()   queue it
 *   helper         sweep_main()   run it; once in a while, the tick
 *
 * The tick runs outside the lock on whichever helper finds it due, so that the
 * others go on with the queue.
 *
 * Failure modes: none; a tick that takes long makes the next one late.
 * Thread: as marked.
 */
#include "fs/request/workqueue.h"

#include <stddef.h>

#include "store/base/check.h"

void sweep_init(struct sweep *sweep, void (*tick)(void *ctx), void *ctx)
{
	sweep->ctx = ctx;
	sweep->tick = tick;
	mutex_init(&sweep->lock);
	cond_init(&sweep->cond);
}

static bool take_tick(struct sweep *sweep) REQUIRES(sweep->lock)
{
	if (sweep->ticking || sweep->stopping ||
	    clock_ms() < sweep->next_tick_ms) {
		return false;
	}
	sweep->ticking = true;
	return true;
}

static struct work *take_work(struct sweep *sweep) REQUIRES(sweep->lock)
{
	struct work *work = sweep->head;

	if (work != NULL) {
		sweep->head = work->next;
		if (sweep->head == NULL) {
			sweep->tail = NULL;
		}
	}
	return work;
}

static void sweep_once(struct sweep *sweep) REQUIRES(sweep->lock)
{
	struct work *work;

	if (take_tick(sweep)) {
		mutex_unlock(&sweep->lock);
		sweep->tick(sweep->ctx);
		mutex_lock(&sweep->lock);
		sweep->ticking = false;
		sweep->next_tick_ms = clock_ms() + SWEEP_TICK_MS;
		return;
	}
	work = take_work(sweep);
	if (work != NULL) {
		mutex_unlock(&sweep->lock);
		work->run(work);
		mutex_lock(&sweep->lock);
		return;
	}
	(void)cond_wait_until(&sweep->cond, &sweep->lock,
			      clock_ms() + SWEEP_TICK_MS);
}

static void *sweep_main(void *arg)
{
	struct sweep *sweep = arg;

	mutex_lock(&sweep->lock);
	while (!sweep->stopping || sweep->head != NULL) {
		sweep_once(sweep);
	}
	mutex_unlock(&sweep->lock);
	return NULL;
}

int sweep_start(struct sweep *sweep)
{
	int rv = 0;

	while (rv == 0 && sweep->threads_n < SWEEP_THREADS) {
		rv = thread_start(&sweep->threads[sweep->threads_n],
				  "fs-helper", sweep_main, sweep);
		if (rv == 0) {
			sweep->threads_n++;
		}
	}
	return rv;
}

void sweep_post(struct sweep *sweep, struct work *work)
{
	work->next = NULL;
	mutex_lock(&sweep->lock);
	if (sweep->tail == NULL) {
		sweep->head = work;
	} else {
		sweep->tail->next = work;
	}
	sweep->tail = work;
	/* Under the lock: once it is free the work may be the last. */
	cond_signal(&sweep->cond);
	mutex_unlock(&sweep->lock);
}

void sweep_stop(struct sweep *sweep)
{
	mutex_lock(&sweep->lock);
	sweep->stopping = true;
	mutex_unlock(&sweep->lock);
	cond_broadcast(&sweep->cond);
	while (sweep->threads_n > 0) {
		sweep->threads_n--;
		(void)pthread_join(sweep->threads[sweep->threads_n], NULL);
	}
}

void sweep_fini(struct sweep *sweep)
{
	cond_fini(&sweep->cond);
	mutex_fini(&sweep->lock);
}
