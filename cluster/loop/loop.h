/*
 * The loop: raft, sockets and timers of a node, which one thread at a time may
 * touch. Whoever may is "in the loop".
 *
 * A thread of its own waits there for sockets and timers. Everybody else
 * reaches it by loop_post(), or lends a hand with loop_gather() and
 * loop_help(): who has news handles them, instead of waking another thread and
 * waiting until that one has got a processor.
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
	/* Runs in the loop after everything that happened at once. */
	void (*idle_cb)(void *ctx);
	pthread_t thread;

	/* Owned by whoever is in the loop. */
	uv_loop_t uv;
	uv_async_t wake;
	const struct thread_role *guest; /* What its thread is elsewhere. */
	uint64_t sleeps_until_ms; /* The loop's thread, when it is outside. */
	bool stopping;

	/* Shared. */
	struct mutex lock;
	struct cond free_cond;
	bool occupied GUARDED_BY(lock);
	bool waiting GUARDED_BY(lock); /* Its thread, to come in. */
	struct loop_task *head GUARDED_BY(lock);
	struct loop_task *tail GUARDED_BY(lock);
};

/*
 * Starts the thread. idle_cb runs after everything that happened at once was
 * handled; there the loop sends what the handlers queued.
 * Errors: those of uv_loop_init() and -EAGAIN. Owns: loop_close() it.
 */
int loop_open(struct loop *loop, void (*idle_cb)(void *ctx), void *ctx);

/*
 * Runs cb(task) in the loop, but never within this call. The task is the loop's
 * until then. Tasks run in the order in which they were posted. One that is
 * posted again before it runs, runs once, and sees what was done before each
 * post. Thread: any.
 */
void loop_post(struct loop *loop, struct loop_task *task,
	       loop_task_cb cb) ANY_THREAD;

/*
 * Between these two the loop is not woken by what this thread posts. The second
 * one runs it, with whatever else was posted, unless somebody is in the loop
 * and will. So nothing of it may be waited for in between, and no lock that a
 * task takes may be held at the end. Thread: of thread_start(), since the loop
 * writes to sockets and SIGPIPE must be blocked; not in the loop.
 */
void loop_gather(struct loop *loop) OFF_LOOP;
void loop_help(struct loop *loop) OFF_LOOP;

/* Runs fn(arg) in the loop, behind what was posted, and waits for its end. */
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
 * Runs what was posted, then ends the thread. The handles that others opened
 * on loop->uv must be closing by then. Nobody may post or help any more.
 */
void loop_close(struct loop *loop) OFF_LOOP;
