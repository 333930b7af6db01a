/*
 * Background threads. They run work for the loop and the apply thread, whose
 * callbacks must neither block nor read the database, and optionally a periodic
 * tick. A queue with one thread runs its work in order.
 */
#pragma once

#include <stdint.h>

#include "store/base/thread.h"

enum {
	WORKQUEUE_THREADS_MAX = 2,
	WORKQUEUE_TICK_MS = 100,
};

/* A work item, embedded in its owner. `run` may free the owner. */
struct work {
	struct work *next;
	void (*run)(struct work *work);
	bool has_yielded; /* Set by the queue. */
};

struct work_list {
	struct work *head;
	struct work *tail;
};

struct workqueue {
	/* Constant. */
	const char *name; /* Of the threads. */
	unsigned threads_wanted;
	void *ctx;
	void (*tick)(void *ctx); /* Periodic; calls never overlap. */

	struct mutex lock;
	struct cond cond;
	struct work_list ready GUARDED_BY(lock);
	struct work_list yielded GUARDED_BY(lock);
	bool has_turn GUARDED_BY(lock); /* A yielded item is ready, or runs. */
	uint64_t next_tick_ms GUARDED_BY(lock);
	bool ticking GUARDED_BY(lock);
	bool stopping GUARDED_BY(lock);
	pthread_t threads[WORKQUEUE_THREADS_MAX];
	unsigned threads_n;
};

/* `tick` may be NULL. */
void workqueue_init(struct workqueue *queue, const char *name, unsigned threads,
		    void (*tick)(void *ctx), void *ctx);

/* Starts the threads. Errors: -EAGAIN; workqueue_stop() is still needed. */
int workqueue_start(struct workqueue *queue);

/* Queues a call of work->run(work). Thread: any. */
void workqueue_post(struct workqueue *queue, struct work *work);

/*
 * Like workqueue_post(), for the next turn of a long job. Such turns run one at
 * a time, so a second thread stays free for the work that workqueue_post()
 * adds.
 */
void workqueue_yield(struct workqueue *queue, struct work *work);

/* Finishes the queued work and joins the threads. Thread: not the queue's. */
void workqueue_stop(struct workqueue *queue);
void workqueue_fini(struct workqueue *queue);
