/*
 * The work queue's threads. The tick runs outside the lock on whichever thread
 * finds it due, so the other threads keep serving the queue. A slow tick delays
 * the next one.
 */
#include "store/base/workqueue.h"

#include "store/base/check.h"

void workqueue_init(struct workqueue *queue, const char *name, unsigned threads,
		    void (*tick)(void *ctx), void *ctx)
{
	CHECK(threads <= WORKQUEUE_THREADS_MAX);
	queue->name = name;
	queue->threads_wanted = threads;
	queue->ctx = ctx;
	queue->tick = tick;
	mutex_init(&queue->lock);
	cond_init(&queue->cond);
}

static void push(struct work_list *list, struct work *work)
{
	work->next = NULL;
	if (list->head == NULL) {
		list->head = work;
	} else {
		list->tail->next = work;
	}
	list->tail = work;
}

/* Moves the oldest yielded item to the ready ones, if it is its turn. */
static void promote(struct workqueue *queue) REQUIRES(queue->lock)
{
	struct work *work = queue->yielded.head;

	if (!queue->has_turn && work != NULL) {
		queue->yielded.head = work->next;
		queue->has_turn = true;
		push(&queue->ready, work);
		cond_signal(&queue->cond);
	}
}

/* Runs the tick if it is due, or else one item, or else waits. */
static void run_once(struct workqueue *queue) REQUIRES(queue->lock)
{
	struct work *work = queue->ready.head;

	if (queue->tick != NULL && !queue->ticking && !queue->stopping &&
	    clock_ms() >= queue->next_tick_ms) {
		queue->ticking = true;
		mutex_unlock(&queue->lock);
		queue->tick(queue->ctx);
		mutex_lock(&queue->lock);
		queue->ticking = false;
		queue->next_tick_ms = clock_ms() + WORKQUEUE_TICK_MS;
	} else if (work != NULL) {
		const bool has_yielded = work->has_yielded;

		queue->ready.head = work->next;
		mutex_unlock(&queue->lock);
		work->run(work);
		mutex_lock(&queue->lock);
		if (has_yielded) {
			queue->has_turn = false;
			promote(queue);
		}
	} else if (queue->tick == NULL) {
		cond_wait(&queue->cond, &queue->lock);
	} else {
		(void)cond_wait_until(&queue->cond, &queue->lock,
				      clock_ms() + WORKQUEUE_TICK_MS);
	}
}

static void *workqueue_main(void *arg)
{
	struct workqueue *queue = arg;

	mutex_lock(&queue->lock);
	while (!queue->stopping || queue->ready.head != NULL) {
		run_once(queue);
	}
	mutex_unlock(&queue->lock);
	return NULL;
}

int workqueue_start(struct workqueue *queue)
{
	int rv = 0;

	while (rv == 0 && queue->threads_n < queue->threads_wanted) {
		rv = thread_start(&queue->threads[queue->threads_n],
				  queue->name, workqueue_main, queue);
		if (rv == 0) {
			queue->threads_n++;
		}
	}
	return rv;
}

void workqueue_post(struct workqueue *queue, struct work *work)
{
	mutex_lock(&queue->lock);
	work->has_yielded = false;
	push(&queue->ready, work);
	/* Signal first: after the unlock the queue may be stopped and freed. */
	cond_signal(&queue->cond);
	mutex_unlock(&queue->lock);
}

void workqueue_yield(struct workqueue *queue, struct work *work)
{
	mutex_lock(&queue->lock);
	work->has_yielded = true;
	push(&queue->yielded, work);
	promote(queue);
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
