/*
 * Helper threads: a queue of work and a tick.
 *
 *   loop, apply  workqueue_post()  queues the work
 *   work queue   workqueue_main()  runs it, and the tick when it is due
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

void workqueue_init(struct workqueue *queue, void (*tick)(void *ctx), void *ctx)
{
	queue->ctx = ctx;
	queue->tick = tick;
	mutex_init(&queue->lock);
	cond_init(&queue->cond);
}

static bool take_tick(struct workqueue *queue) REQUIRES(queue->lock)
{
	if (queue->ticking || queue->stopping ||
	    clock_ms() < queue->next_tick_ms) {
		return false;
	}
	queue->ticking = true;
	return true;
}

static struct work *take_work(struct workqueue *queue) REQUIRES(queue->lock)
{
	struct work *work = queue->head;

	if (work != NULL) {
		queue->head = work->next;
		if (queue->head == NULL) {
			queue->tail = NULL;
		}
	}
	return work;
}

static void run_once(struct workqueue *queue) REQUIRES(queue->lock)
{
	struct work *work;

	if (take_tick(queue)) {
		mutex_unlock(&queue->lock);
		queue->tick(queue->ctx);
		mutex_lock(&queue->lock);
		queue->ticking = false;
		queue->next_tick_ms = clock_ms() + WORKQUEUE_TICK_MS;
		return;
	}
	work = take_work(queue);
	if (work != NULL) {
		mutex_unlock(&queue->lock);
		work->run(work);
		mutex_lock(&queue->lock);
		return;
	}
	(void)cond_wait_until(&queue->cond, &queue->lock,
			      clock_ms() + WORKQUEUE_TICK_MS);
}

static void *workqueue_main(void *arg)
{
	struct workqueue *queue = arg;

	mutex_lock(&queue->lock);
	while (!queue->stopping || queue->head != NULL) {
		run_once(queue);
	}
	mutex_unlock(&queue->lock);
	return NULL;
}

int workqueue_start(struct workqueue *queue)
{
	int rv = 0;

	while (rv == 0 && queue->threads_n < WORKQUEUE_THREADS) {
		rv = thread_start(&queue->threads[queue->threads_n],
				  "fs-helper", workqueue_main, queue);
		if (rv == 0) {
			queue->threads_n++;
		}
	}
	return rv;
}

void workqueue_post(struct workqueue *queue, struct work *work)
{
	work->next = NULL;
	mutex_lock(&queue->lock);
	if (queue->tail == NULL) {
		queue->head = work;
	} else {
		queue->tail->next = work;
	}
	queue->tail = work;
	/* Under the lock: once it is free the work may be the last. */
	cond_signal(&queue->cond);
	mutex_unlock(&queue->lock);
}

void workqueue_stop(struct workqueue *queue)
{
	mutex_lock(&queue->lock);
	queue->stopping = true;
	mutex_unlock(&queue->lock);
	cond_broadcast(&queue->cond);
	while (queue->threads_n > 0) {
		queue->threads_n--;
		(void)pthread_join(queue->threads[queue->threads_n], NULL);
	}
}

void workqueue_fini(struct workqueue *queue)
{
	cond_fini(&queue->cond);
	mutex_fini(&queue->lock);
}
