/*
 * A node's event loop: a libuv loop and a task queue, which together run Raft,
 * the sockets and the timers. One thread at a time owns the loop and may touch
 * that state. Its code runs "on the loop" (ON_LOOP).
 *
 * A dedicated loop thread waits for sockets and timers. Other threads submit
 * tasks with loop_post(). A thread can also take ownership briefly and run its
 * tasks itself, with loop_defer_wakeup() and loop_run_inline(). That saves the
 * latency of waking the loop thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "cluster/loop/task.h"
#include "store/base/thread.h"

struct loop {
	/* Constant. */
	void *ctx;
	void (*idle_cb)(void *ctx);
	pthread_t thread;

	/* Accessed only by the thread that owns the loop. */
	uv_loop_t uv;
	uv_async_t wake;
	/* The owner's role outside the loop. */
	const struct thread_role *owner_role;
	uint64_t sleeps_until_ms; /* When the loop thread wakes up by itself. */
	bool stopping;

	/* Shared. */
	struct loop_task stop; /* Posted by loop_close(). */
	struct mutex lock;
	struct cond free_cond; /* Signalled when `occupied` is cleared. */
	bool occupied GUARDED_BY(lock); /* A thread owns the loop. */
	bool waiting GUARDED_BY(lock);  /* The loop thread wants to own it. */
	struct loop_task *head GUARDED_BY(lock);
	struct loop_task *tail GUARDED_BY(lock);
};

/*
 * Starts the loop thread. idle_cb runs on the loop after each round of events
 * and tasks, so that the node can send in one batch what the handlers queued.
 * Errors: those of uv_loop_init(), and -EAGAIN.
 * Owns: the caller must call loop_close().
 */
int loop_open(struct loop *loop, void (*idle_cb)(void *ctx), void *ctx);

/*
 * Queues cb(task) to run on the loop, never from within this call. The task
 * must stay valid until then. Tasks run in the order of posting. A task that is
 * posted again before it starts runs only once, and sees the writes that
 * preceded each post.
 */
void loop_post(struct loop *loop, struct loop_task *task,
	       loop_task_cb cb) ANY_THREAD;

/*
 * After loop_defer_wakeup(), this thread's posts do not wake the loop thread.
 * loop_run_inline() ends that and runs all queued tasks on the calling thread,
 * unless another thread owns the loop and will run them.
 *
 * The caller must not wait for a task between the two calls, and must not hold
 * a lock that a task takes when it calls loop_run_inline().
 *
 * Thread: one created by thread_start(), because the loop writes to sockets and
 * SIGPIPE must be blocked.
 */
void loop_defer_wakeup(struct loop *loop) OFF_LOOP;
void loop_run_inline(struct loop *loop) OFF_LOOP;

/* Runs fn(arg) on the loop after the queued tasks, and waits for it. */
void loop_call(struct loop *loop, void (*fn)(void *arg), void *arg) OFF_LOOP;

/*
 * Runs work_cb(arg) on another thread and returns when it has finished. The
 * loop handles no events until then, but calls waiting_cb(arg) about ten times
 * a second with an updated clock.
 */
void loop_offload(struct loop *loop, void (*work_cb)(void *arg),
		  void (*waiting_cb)(void *arg), void *arg) ON_LOOP;

/* Runs the posted tasks that have one of these callbacks; the others stay. */
void loop_run_only(struct loop *loop, const loop_task_cb *cbs,
		   size_t n) ON_LOOP;

/*
 * Runs the queued tasks, then ends the loop thread. All handles that other
 * modules opened on loop->uv must be closing by then. No thread may post or run
 * tasks afterwards.
 */
void loop_close(struct loop *loop) OFF_LOOP;
