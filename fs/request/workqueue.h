/*
 * The helper threads of the mount: they do what must not be done where it is
 * found out.
 *
 * Work is queued by the loop and the apply thread, which must neither block
 * nor read the database (a parked read may go on), and there is a tick for what
 * depends on time (see struct workqueue's tick).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/base/thread.h"

enum {
	WORKQUEUE_THREADS = 2,
	WORKQUEUE_TICK_MS = 100,
};

/* Embedded in what is to be worked on. `run` may free it. */
struct work {
	struct work *next;
	void (*run)(struct work *work);
};

struct workqueue {
	/* Constant. */
	void *ctx;
	void (*tick)(void *ctx); /* Every WORKQUEUE_TICK_MS; one at a time. */

	/* Shared. */
	struct mutex lock;
	struct cond cond;
	struct work *head GUARDED_BY(lock);
	struct work *tail GUARDED_BY(lock);
	uint64_t next_tick_ms GUARDED_BY(lock);
	bool ticking GUARDED_BY(lock);
	bool stopping GUARDED_BY(lock);
	pthread_t threads[WORKQUEUE_THREADS];
	unsigned threads_n;
};

void workqueue_init(struct workqueue *queue, void (*tick)(void *ctx),
		    void *ctx);

/* Starts the threads. Errors: -EAGAIN; workqueue_stop() what was started. */
int workqueue_start(struct workqueue *queue);

/* Runs work->run(work) on a helper thread, soon. Thread: any. */
void workqueue_post(struct workqueue *queue, struct work *work);

/* Does what is queued, then ends the threads. Thread: any but the helpers. */
void workqueue_stop(struct workqueue *queue);
void workqueue_fini(struct workqueue *queue);
