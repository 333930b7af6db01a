/*
 * The event loop and its task queue; see loop.h.
 *
 *    any thread    loop_post()        queues a task, and wakes the loop thread
 *                                     unless the loop is owned or the caller
 *                                     has deferred the wake-up
 *    loop thread   loop_main()        polls, then owns the loop to run libuv
 *                                     and the tasks
 *    other thread  loop_run_inline()  owns the loop to run only the tasks, and
 *                                     wakes the loop thread if work remains
 *
 * The loop thread must not own the loop while it sleeps. libuv is therefore
 * embedded: the thread polls uv_backend_fd() itself, and runs libuv with
 * UV_RUN_NOWAIT.
 */
#include <poll.h>

#include "cluster/loop/loop.h"
#include "store/base/check.h"

/* Limits loop_run_inline(), whose caller has work of its own. */
enum { ROUNDS_MAX = 8 };

enum { OFFLOAD_TICK_MS = 100 };

/* The loop that this thread's posts do not wake. */
static _Thread_local const struct loop *wakeup_deferred_for;

/* ---- Ownership ---------------------------------------------------------- */

#define BECOMES_LOOP THREAD_ATTRIBUTE(assert_capability(thread_role_loop))

/* Assumes the loop's thread role. The caller has set `occupied`. */
static void assume_role(struct loop *loop) BECOMES_LOOP
{
	loop->owner_role = thread_role();
	thread_become_loop();
	uv_update_time(&loop->uv);
}

/* Waits until the loop thread can take ownership. */
static void acquire(struct loop *loop) BECOMES_LOOP
{
	mutex_lock(&loop->lock);
	loop->waiting = true;
	while (loop->occupied) {
		cond_wait(&loop->free_cond, &loop->lock);
	}
	loop->waiting = false;
	loop->occupied = true;
	mutex_unlock(&loop->lock);
	assume_role(loop);
}

/* Returns when libuv must run next, or UINT64_MAX if only after an event. */
static uint64_t due_ms(const struct loop *loop) ON_LOOP
{
	int timeout_ms = uv_backend_timeout(&loop->uv);

	return timeout_ms < 0 ? UINT64_MAX
			      : uv_now(&loop->uv) + (uint64_t)timeout_ms;
}

/*
 * Gives up ownership. Wakes the loop thread if tasks remain, or if libuv must
 * run before that thread would wake up by itself.
 */
static void release(struct loop *loop) ON_LOOP
{
	uint64_t next_ms = due_ms(loop);

	mutex_lock(&loop->lock);
	if (!loop->waiting &&
	    (loop->head != NULL || loop->sleeps_until_ms > next_ms)) {
		CHECK(uv_async_send(&loop->wake) == 0);
	}
	loop->occupied = false;
	cond_signal(&loop->free_cond);
	mutex_unlock(&loop->lock);
}

static void run_tasks(struct loop_task *task)
{
	struct loop_task *next;
	loop_task_cb cb;

	for (; task != NULL; task = next) {
		next = task->next;
		cb = task->cb;
		/* From here on the task may be posted again, or freed. */
		atomic_store(&task->posted, false);
		cb(task);
	}
}

/* Runs the tasks that are queued now, in order, and then idle_cb. */
static void run_round(struct loop *loop) ON_LOOP
{
	struct loop_task *tasks;

	mutex_lock(&loop->lock);
	tasks = loop->head;
	loop->head = NULL;
	loop->tail = NULL;
	mutex_unlock(&loop->lock);
	run_tasks(tasks);
	if (!loop->stopping) {
		loop->idle_cb(loop->ctx);
	}
}

/* ---- The loop thread ---------------------------------------------------- */

static bool has_tasks(struct loop *loop)
{
	bool any;

	mutex_lock(&loop->lock);
	any = loop->head != NULL;
	mutex_unlock(&loop->lock);
	return any;
}

/* Runs everything that is ready. Returns false once libuv has no more work. */
static bool run_ready(struct loop *loop) ON_LOOP
{
	int alive;

	do {
		alive = uv_run(&loop->uv, UV_RUN_NOWAIT);
		run_round(loop);
		if (loop->stopping &&
		    !uv_is_closing((uv_handle_t *)&loop->wake)) {
			uv_close((uv_handle_t *)&loop->wake, NULL);
		}
	} while (alive != 0 &&
		 (uv_backend_timeout(&loop->uv) == 0 || has_tasks(loop)));
	return alive != 0;
}

static void *loop_main(void *arg)
{
	struct loop *loop = arg;
	struct pollfd events = {.fd = uv_backend_fd(&loop->uv),
				.events = POLLIN};
	int timeout_ms;
	bool alive;

	do {
		acquire(loop);
		alive = run_ready(loop);
		timeout_ms = uv_backend_timeout(&loop->uv);
		loop->sleeps_until_ms = due_ms(loop);
		release(loop);
		if (alive) { /* The next uv_run() handles the events. */
			(void)poll(&events, 1, timeout_ms);
		}
	} while (alive);
	return NULL;
}

int loop_open(struct loop *loop, void (*idle_cb)(void *ctx), void *ctx)
{
	int rv;

	*loop = (struct loop){.idle_cb = idle_cb, .ctx = ctx};
	mutex_init(&loop->lock);
	cond_init(&loop->free_cond);
	rv = uv_loop_init(&loop->uv);
	if (rv != 0) {
		goto err_lock;
	}
	/* No callback is needed: run_ready() always checks the task queue. */
	rv = uv_async_init(&loop->uv, &loop->wake, NULL);
	if (rv != 0) {
		goto err_uv;
	}
	rv = thread_start(&loop->thread, "loop", loop_main, loop);
	if (rv != 0) {
		goto err_wake;
	}
	return 0;

err_wake:
	uv_close((uv_handle_t *)&loop->wake, NULL);
	(void)uv_run(&loop->uv, UV_RUN_DEFAULT);
err_uv:
	CHECK(uv_loop_close(&loop->uv) == 0);
err_lock:
	cond_fini(&loop->free_cond);
	mutex_fini(&loop->lock);
	return rv;
}

/* ---- Other threads ------------------------------------------------------ */

void loop_post(struct loop *loop, struct loop_task *task, loop_task_cb cb)
{
	bool wakes;

	if (atomic_exchange(&task->posted, true)) {
		return;
	}
	task->next = NULL;
	task->cb = cb;
	mutex_lock(&loop->lock);
	if (loop->head == NULL) {
		loop->head = task;
	} else {
		loop->tail->next = task;
	}
	loop->tail = task;
	wakes = !loop->occupied && wakeup_deferred_for != loop;
	mutex_unlock(&loop->lock);
	if (wakes) {
		CHECK(uv_async_send(&loop->wake) == 0);
	}
}

void loop_defer_wakeup(struct loop *loop)
{
	wakeup_deferred_for = loop;
}

void loop_run_inline(struct loop *loop)
{
	const struct thread_role *role = thread_role();
	unsigned rounds = 0;
	bool acquired;

	wakeup_deferred_for = NULL;
	mutex_lock(&loop->lock);
	acquired = loop->head != NULL && !loop->occupied && !loop->waiting;
	loop->occupied = loop->occupied || acquired;
	mutex_unlock(&loop->lock);
	if (!acquired) {
		return;
	}
	assume_role(loop);
	do {
		run_round(loop);
	} while (++rounds < ROUNDS_MAX && has_tasks(loop));
	release(loop);
	thread_set_role(role);
}

struct loop_waiter {
	struct loop_task task;
	void (*fn)(void *arg);
	void *arg;
	struct mutex lock;
	struct cond cond;
	bool done GUARDED_BY(lock);
};

static void run_waiter(struct loop_waiter *waiter)
{
	waiter->fn(waiter->arg);
	mutex_lock(&waiter->lock);
	waiter->done = true;
	cond_signal(&waiter->cond);
	mutex_unlock(&waiter->lock);
}

static void run_call(struct loop_task *task)
{
	assert_on_loop();
	run_waiter(CONTAINER_OF(task, struct loop_waiter, task));
}

void loop_call(struct loop *loop, void (*fn)(void *arg), void *arg)
{
	struct loop_waiter waiter = {.fn = fn, .arg = arg};

	CHECK(wakeup_deferred_for != loop); /* The loop would never wake up. */
	mutex_init(&waiter.lock);
	cond_init(&waiter.cond);
	loop_post(loop, &waiter.task, run_call);
	mutex_lock(&waiter.lock);
	while (!waiter.done) {
		cond_wait(&waiter.cond, &waiter.lock);
	}
	mutex_unlock(&waiter.lock);
	cond_fini(&waiter.cond);
	mutex_fini(&waiter.lock);
}

static void *run_offloaded(void *arg)
{
	run_waiter(arg);
	return NULL;
}

/* Returns true if the waiter has finished. */
static bool wait_one_tick(struct loop_waiter *waiter)
{
	uint64_t deadline_ms = clock_ms() + OFFLOAD_TICK_MS;
	bool done;
	int rv = 0;

	mutex_lock(&waiter->lock);
	while (!waiter->done && rv == 0) {
		rv = cond_wait_until(&waiter->cond, &waiter->lock, deadline_ms);
	}
	done = waiter->done;
	mutex_unlock(&waiter->lock);
	return done;
}

/* Uses its own thread: libuv's pool may be blocked on the same disk. */
void loop_offload(struct loop *loop, void (*work_cb)(void *arg),
		  void (*waiting_cb)(void *arg), void *arg)
{
	struct loop_waiter waiter = {.fn = work_cb, .arg = arg};
	pthread_t thread;

	mutex_init(&waiter.lock);
	cond_init(&waiter.cond);
	if (thread_start(&thread, "offload", run_offloaded, &waiter) != 0) {
		work_cb(arg);
	} else {
		while (!wait_one_tick(&waiter)) {
			uv_update_time(&loop->uv);
			waiting_cb(arg);
		}
		CHECK(pthread_join(thread, NULL) == 0);
	}
	cond_fini(&waiter.cond);
	mutex_fini(&waiter.lock);
}

static bool is_among(loop_task_cb cb, const loop_task_cb *cbs, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		if (cbs[i] == cb) {
			return true;
		}
	}
	return false;
}

void loop_run_only(struct loop *loop, const loop_task_cb *cbs, size_t n)
{
	struct loop_task *chosen = NULL;
	struct loop_task **end = &chosen;
	struct loop_task **at = &loop->head;
	struct loop_task *task;

	mutex_lock(&loop->lock);
	loop->tail = NULL;
	while ((task = *at) != NULL) {
		if (is_among(task->cb, cbs, n)) {
			*at = task->next;
			*end = task;
			end = &task->next;
		} else {
			loop->tail = task;
			at = &task->next;
		}
	}
	*end = NULL;
	mutex_unlock(&loop->lock);
	run_tasks(chosen);
}

static void stop_cb(struct loop_task *task)
{
	CONTAINER_OF(task, struct loop, stop)->stopping = true;
}

void loop_close(struct loop *loop)
{
	loop_post(loop, &loop->stop, stop_cb);
	CHECK(pthread_join(loop->thread, NULL) == 0);
	CHECK(uv_loop_close(&loop->uv) == 0);
	cond_fini(&loop->free_cond);
	mutex_fini(&loop->lock);
}
