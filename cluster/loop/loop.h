/*
 * A node's event loop: a libuv loop and a task queue, which together run Raft,
 * the sockets and the timers. One thread at a time owns the loop and may touch
 * that state. Its code runs "on the loop" (ON_LOOP).
 *
 * Two loop threads wait for sockets and timers, and each event wakes one of
 * them. Other threads submit tasks with loop_post().
 *
 * Waking a thread costs more than most of the work on a request, so there are
 * two ways to avoid it. Any thread can take ownership briefly and run its tasks
 * itself (loop_run_inline()). And a loop thread can give up ownership and then
 * do the blocking work that an event has caused, while the other loop thread
 * handles further events (loop_run_after()).
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "cluster/loop/task.h"
#include "store/base/thread.h"

enum { LOOP_THREADS = 2 };

struct loop_thread {
	struct loop *loop;
	pthread_t id;
	/* Accessed only by the thread itself; see loop_run_after(). */
	void (*after_cb)(void *arg);
	void *after_arg;
	/* The work of after_cb, once loop_offload() has moved it elsewhere. */
	void (*moved_cb)(void *arg);
	pthread_t moved_to;
};

struct loop {
	/* Constant. */
	void *ctx;
	void (*idle_cb)(void *ctx);
	struct loop_thread threads[LOOP_THREADS];
	int epoll_fd; /* The loop threads wait here for libuv and timer_fd. */
	int timer_fd;

	/* Accessed only by the thread that owns the loop. */
	uv_loop_t uv;
	uv_async_t wake;
	/* The owner's role outside the loop. */
	const struct thread_role *owner_role;
	uint64_t timer_ms; /* When timer_fd expires; UINT64_MAX: never. */
	bool stopping;

	/* Shared. */
	struct loop_task stop; /* Posted by loop_close(). */
	/* The loop thread that has work of loop_run_after(), or NULL. */
	struct loop_thread *_Atomic busy_thread;
	struct mutex lock;
	struct cond free_cond; /* Signalled when `occupied` is cleared. */
	bool occupied GUARDED_BY(lock);    /* A thread owns the loop. */
	unsigned waiting GUARDED_BY(lock); /* Loop threads that want it. */
	struct loop_task *head GUARDED_BY(lock);
	struct loop_task *tail GUARDED_BY(lock);
};

/*
 * Starts the loop threads. idle_cb runs on the loop after each round of events
 * and tasks, so that the node can send in one batch what the handlers queued.
 * Errors: those of uv_loop_init(); -EMFILE, -EAGAIN...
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
 * After loop_defer_wakeup(), this thread's posts do not wake a loop thread.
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

/*
 * Returns whether loop_run_after() may be called now: the caller is a loop
 * thread without such work pending, and the other one is free for events.
 */
bool loop_can_run_after(const struct loop *loop) ON_LOOP;

/*
 * Makes the calling thread run cb(arg) as soon as it has ended this round and
 * given up the loop. cb may block for any time.
 */
void loop_run_after(struct loop *loop, void (*cb)(void *arg),
		    void *arg) ON_LOOP;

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
 * Runs the queued tasks, then ends the loop threads. All handles that other
 * modules opened on loop->uv must be closing by then. No thread may post or run
 * tasks afterwards.
 */
void loop_close(struct loop *loop) OFF_LOOP;
