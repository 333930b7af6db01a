/*
 * The loop and its inbox.
 *
 *   any thread      loop_post()     append to the list; wake the loop's thread
 *                                   unless somebody is in the loop, or this
 *                                   thread gathers
 *   its own thread  loop_main()     waits; then enter(), libuv, work(), leave()
 *   a helper        loop_help()     the same without libuv; it leaves the rest
 *                                   to the loop's thread, and wakes it for that
 *
 * libuv is not to wait while it is held: it is embedded, as its manual says of
 * uv_backend_fd(), and the waiting is done outside.
 *
 * Thread: in the loop, but for what has ANY_THREAD or OFF_LOOP.
 */
#include <poll.h>
#include <string.h>

#include "cluster/loop/loop.h"
#include "store/base/check.h"

/* A helper has work of its own. */
enum { ROUNDS_MAX = 8 };

enum { OFFLOAD_TICK_MS = 100 };

/* The loop for which this thread posts without waking it. */
static _Thread_local const struct loop *gathers_for;

/* ---- In and out --------------------------------------------------------- */

/* Nobody else is in the loop, and now this thread is. */
static void begin(struct loop *loop)
	THREAD_ATTRIBUTE(assert_capability(thread_role_loop));
/* The loop's thread comes in, as soon as nobody else is there. */
static void enter(struct loop *loop)
	THREAD_ATTRIBUTE(assert_capability(thread_role_loop));
/*
 * Others may come in. The loop's thread is woken for what has to be done before
 * it would wake by itself.
 */
static void leave(struct loop *loop) ON_LOOP;
/* Runs what was posted until now, in this order. */
static void run_posted(struct loop *loop) ON_LOOP;
/* The same, and then idle_cb. */
static void work(struct loop *loop) ON_LOOP;

static void begin(struct loop *loop)
{
	loop->guest = thread_role();
	thread_become_loop();
	uv_update_time(&loop->uv);
}

static void enter(struct loop *loop)
{
	mutex_lock(&loop->lock);
	loop->waiting = true;
	while (loop->occupied) {
		cond_wait(&loop->free_cond, &loop->lock);
	}
	loop->waiting = false;
	loop->occupied = true;
	mutex_unlock(&loop->lock);
	begin(loop);
}

/* When libuv has to run again; UINT64_MAX: when there is an event. */
static uint64_t due_ms(const struct loop *loop) ON_LOOP;

static uint64_t due_ms(const struct loop *loop)
{
	int timeout_ms = uv_backend_timeout(&loop->uv);

	return timeout_ms < 0 ? UINT64_MAX
			      : uv_now(&loop->uv) + (uint64_t)timeout_ms;
}

static void leave(struct loop *loop)
{
	uint64_t wanted_ms = due_ms(loop);

	mutex_lock(&loop->lock);
	if (!loop->waiting &&
	    (loop->head != NULL || loop->sleeps_until_ms > wanted_ms)) {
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
		/* From now on it may be posted again, or be freed. */
		atomic_store(&task->posted, false);
		cb(task);
	}
}

static void run_posted(struct loop *loop)
{
	struct loop_task *task;

	mutex_lock(&loop->lock);
	task = loop->head;
	loop->head = NULL;
	loop->tail = NULL;
	mutex_unlock(&loop->lock);
	run_tasks(task);
}

static void work(struct loop *loop)
{
	run_posted(loop);
	if (!loop->stopping) {
		loop->idle_cb(loop->ctx);
	}
}

/* ---- Its own thread ----------------------------------------------------- */

static bool is_posted(struct loop *loop)
{
	bool any;

	mutex_lock(&loop->lock);
	any = loop->head != NULL;
	mutex_unlock(&loop->lock);
	return any;
}

/* All that can be done without waiting; false: libuv has nothing left. */
static bool run(struct loop *loop) ON_LOOP;

static bool run(struct loop *loop)
{
	int alive;

	do {
		alive = uv_run(&loop->uv, UV_RUN_NOWAIT);
		work(loop);
		if (loop->stopping &&
		    !uv_is_closing((uv_handle_t *)&loop->wake)) {
			uv_close((uv_handle_t *)&loop->wake, NULL);
		}
	} while (alive != 0 &&
		 (uv_backend_timeout(&loop->uv) == 0 || is_posted(loop)));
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
		enter(loop);
		alive = run(loop);
		timeout_ms = uv_backend_timeout(&loop->uv);
		loop->sleeps_until_ms = due_ms(loop);
		leave(loop);
		if (alive) { /* libuv will see what there is. */
			(void)poll(&events, 1, timeout_ms);
		}
	} while (alive);
	return NULL;
}

int loop_open(struct loop *loop, void (*idle_cb)(void *ctx), void *ctx)
{
	int rv;

	memset(loop, 0, sizeof(*loop));
	loop->idle_cb = idle_cb;
	loop->ctx = ctx;
	mutex_init(&loop->lock);
	cond_init(&loop->free_cond);
	rv = uv_loop_init(&loop->uv);
	if (rv != 0) {
		goto err_lock;
	}
	/* Without a callback: run() looks for what was posted in any case. */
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

/* ---- Others ------------------------------------------------------------- */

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
	wakes = !loop->occupied && gathers_for != loop;
	mutex_unlock(&loop->lock);
	if (wakes) {
		CHECK(uv_async_send(&loop->wake) == 0);
	}
}

void loop_gather(struct loop *loop)
{
	gathers_for = loop;
}

void loop_help(struct loop *loop)
{
	const struct thread_role *role = thread_role();
	unsigned rounds = 0;
	bool enters;

	gathers_for = NULL;
	mutex_lock(&loop->lock);
	enters = loop->head != NULL && !loop->occupied && !loop->waiting;
	loop->occupied = loop->occupied || enters;
	mutex_unlock(&loop->lock);
	if (!enters) {
		return;
	}
	begin(loop);
	do {
		work(loop);
	} while (++rounds < ROUNDS_MAX && is_posted(loop));
	leave(loop);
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

static void run_and_tell(struct loop_task *task)
{
	struct loop_waiter *waiter =
		CONTAINER_OF(task, struct loop_waiter, task);

	assert_on_loop();
	waiter->fn(waiter->arg);
	mutex_lock(&waiter->lock);
	waiter->done = true;
	cond_signal(&waiter->cond);
	mutex_unlock(&waiter->lock);
}

void loop_call(struct loop *loop, void (*fn)(void *arg), void *arg)
{
	struct loop_waiter waiter = {.fn = fn, .arg = arg};

	CHECK(gathers_for != loop); /* Nobody would wake it. */
	mutex_init(&waiter.lock);
	cond_init(&waiter.cond);
	loop_post(loop, &waiter.task, run_and_tell);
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
	struct loop_waiter *waiter = arg;

	waiter->fn(waiter->arg);
	mutex_lock(&waiter->lock);
	waiter->done = true;
	cond_signal(&waiter->cond);
	mutex_unlock(&waiter->lock);
	return NULL;
}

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

/* Not in libuv's pool, whose threads may all be waiting for the same disk. */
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

struct loop_stop {
	struct loop_task task;
	struct loop *loop;
};

static void stop(struct loop_task *task)
{
	CONTAINER_OF(task, struct loop_stop, task)->loop->stopping = true;
}

void loop_close(struct loop *loop)
{
	struct loop_stop request = {.loop = loop};

	loop_post(loop, &request.task, stop);
	CHECK(pthread_join(loop->thread, NULL) == 0);
	CHECK(uv_loop_close(&loop->uv) == 0);
	cond_fini(&loop->free_cond);
	mutex_fini(&loop->lock);
}
