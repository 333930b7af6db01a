/*
 * The event loop and its task queue; see loop.h.
 *
 *    any thread    loop_post()        queues a task, and wakes a loop thread
 *                                     unless the loop is owned or the caller
 *                                     has deferred the wake-up
 *    loop thread   loop_main()        waits, owns the loop to run libuv and the
 *                                     tasks, then does its blocking work
 *    other thread  loop_run_inline()  owns the loop to run only the tasks, and
 *                                     wakes a loop thread if tasks remain
 *
 * A loop thread must not own the loop while it sleeps. libuv is therefore
 * embedded and runs with UV_RUN_NOWAIT. The loop threads sleep in an epoll set
 * of their own, which holds uv_backend_fd() and a timer for libuv's next
 * timeout. The kernel wakes only one waiter of such a set for each event.
 */
#include <errno.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "cluster/loop/loop.h"
#include "store/base/check.h"

/* Limits loop_run_inline(), whose caller has work of its own. */
enum { ROUNDS_MAX = 8 };

enum { OFFLOAD_TICK_MS = 100 };

/* The loop that this thread's posts do not wake. */
static thread_local const struct loop *wakeup_deferred_for;

/* The calling thread, if it is a loop thread. */
static thread_local struct loop_thread *self;

/* ---- Waking the loop threads -------------------------------------------- */

/* Watches libuv for one event. It must be called again after each event. */
static int watch_uv(struct loop *loop, int op)
{
	int fd = uv_backend_fd(&loop->uv);
	struct epoll_event event = {EPOLLIN | EPOLLONESHOT, {.fd = fd}};

	return epoll_ctl(loop->epoll_fd, op, fd, &event) == 0 ? 0 : -errno;
}

/* The timer is edge-triggered, so it need not be read. */
static int watch_timer(struct loop *loop)
{
	int fd = loop->timer_fd;
	struct epoll_event event = {EPOLLIN | EPOLLET, {.fd = fd}};

	return epoll_ctl(loop->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0
		       ? 0
		       : -errno;
}

static void set_timer(struct loop *loop, int timeout_ms)
{
	/* Add a nanosecond, because 0 would stop the timer. */
	const struct itimerspec in = {
		.it_value = {timeout_ms / 1000,
			     timeout_ms % 1000 * 1000000L + 1},
	};

	CHECK(timerfd_settime(loop->timer_fd, 0, &in, NULL) == 0);
}

/* Advances the timer if libuv is due earlier. An early expiry does no harm. */
static void advance_timer(struct loop *loop) ON_LOOP
{
	int timeout_ms = uv_backend_timeout(&loop->uv);
	uint64_t due_ms = uv_now(&loop->uv) + (uint64_t)timeout_ms;

	if (timeout_ms >= 0 && due_ms < loop->timer_ms) {
		loop->timer_ms = due_ms;
		set_timer(loop, timeout_ms);
	}
}

/* Sleeps, and returns the descriptor that has an event. */
static int wait_for_event(struct loop *loop)
{
	struct epoll_event event;

	while (epoll_wait(loop->epoll_fd, &event, 1, -1) != 1) {
		CHECK(errno == EINTR);
	}
	return event.data.fd;
}

/* ---- Ownership ---------------------------------------------------------- */

#define BECOMES_LOOP THREAD_ATTRIBUTE(assert_capability(thread_role_loop))

/* Assumes the loop's thread role. The caller has set `occupied`. */
static void assume_role(struct loop *loop) BECOMES_LOOP
{
	loop->owner_role = thread_role();
	thread_become_loop();
	uv_update_time(&loop->uv);
}

/* Waits until this loop thread can take ownership. */
static void acquire(struct loop *loop) BECOMES_LOOP
{
	mutex_lock(&loop->lock);
	loop->waiting++;
	while (loop->occupied) {
		cond_wait(&loop->free_cond, &loop->lock);
	}
	loop->waiting--;
	loop->occupied = true;
	mutex_unlock(&loop->lock);
	assume_role(loop);
}

/* Gives up ownership. Wakes a loop thread if tasks remain. */
static void release(struct loop *loop) ON_LOOP
{
	advance_timer(loop);
	mutex_lock(&loop->lock);
	if (loop->waiting == 0 && loop->head != NULL) {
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

/* ---- The loop threads --------------------------------------------------- */

static bool has_tasks(struct loop *loop)
{
	bool any;

	mutex_lock(&loop->lock);
	any = loop->head != NULL;
	mutex_unlock(&loop->lock);
	return any;
}

/*
 * Runs everything that is ready, but stops after the current round once
 * loop_run_after() has left work for this thread. Returns false when libuv has
 * no more work.
 */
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
	} while (alive != 0 && self->after_cb == NULL &&
		 (uv_backend_timeout(&loop->uv) == 0 || has_tasks(loop)));
	return alive != 0;
}

bool loop_can_run_after(const struct loop *loop)
{
	const struct loop_thread *busy = atomic_load(&loop->busy_thread);

	return self != NULL && self->loop == loop && self->after_cb == NULL &&
	       (busy == NULL || busy == self);
}

void loop_run_after(struct loop *loop, void (*cb)(void *arg), void *arg)
{
	CHECK(loop_can_run_after(loop));
	self->after_cb = cb;
	self->after_arg = arg;
	atomic_store(&loop->busy_thread, self);
}

/* Loops, because the work may call loop_run_inline() and so cause more work. */
static void run_blocking_work(struct loop *loop)
{
	void (*cb)(void *arg);

	thread_set_role(NULL);
	while ((cb = self->after_cb) != NULL) {
		self->after_cb = NULL;
		cb(self->after_arg);
	}
	atomic_store(&loop->busy_thread, NULL);
}

static void *loop_main(void *arg)
{
	struct loop *loop;
	bool alive;

	self = arg;
	loop = self->loop;
	do {
		const bool is_timer = wait_for_event(loop) == loop->timer_fd;

		acquire(loop);
		if (is_timer) {
			loop->timer_ms = UINT64_MAX;
		}
		alive = run_ready(loop);
		release(loop);
		if (!is_timer) {
			CHECK(watch_uv(loop, EPOLL_CTL_MOD) == 0);
		}
		if (self->after_cb != NULL) {
			run_blocking_work(loop);
		}
	} while (alive);
	set_timer(loop, 0); /* The other thread must end too. */
	return NULL;
}

/* ---- Opening ------------------------------------------------------------ */

/* Frees a loop that has no threads and no open handles. */
static void free_loop(struct loop *loop)
{
	if (loop->timer_fd >= 0) {
		(void)close(loop->timer_fd);
	}
	if (loop->epoll_fd >= 0) {
		(void)close(loop->epoll_fd);
	}
	CHECK(uv_loop_close(&loop->uv) == 0);
	cond_fini(&loop->free_cond);
	mutex_fini(&loop->lock);
}

static int open_wakeups(struct loop *loop)
{
	int rv;

	loop->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
	if (loop->epoll_fd < 0) {
		return -errno;
	}
	loop->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
	rv = loop->timer_fd < 0 ? -errno : watch_timer(loop);
	if (rv == 0) {
		rv = watch_uv(loop, EPOLL_CTL_ADD);
	}
	/* No callback is needed: run_ready() always checks the task queue. */
	return rv == 0 ? uv_async_init(&loop->uv, &loop->wake, NULL) : rv;
}

static int start_thread(struct loop *loop, struct loop_thread *thread)
{
	int rv;

	thread->loop = loop;
	rv = thread_start(&thread->id, "loop", loop_main, thread);
	if (rv != 0) {
		thread->loop = NULL;
	}
	return rv;
}

int loop_open(struct loop *loop, void (*idle_cb)(void *ctx), void *ctx)
{
	int rv;

	*loop = (struct loop){.idle_cb = idle_cb, .ctx = ctx, .timer_fd = -1};
	rv = uv_loop_init(&loop->uv);
	if (rv != 0) {
		return rv;
	}
	mutex_init(&loop->lock);
	cond_init(&loop->free_cond);
	rv = open_wakeups(loop);
	if (rv != 0) {
		free_loop(loop);
		return rv;
	}
	set_timer(loop, 0); /* libuv watches nothing before its first run. */
	rv = start_thread(loop, &loop->threads[0]);
	if (rv != 0) {
		uv_close((uv_handle_t *)&loop->wake, NULL);
		(void)uv_run(&loop->uv, UV_RUN_DEFAULT);
		free_loop(loop);
		return rv;
	}
	rv = start_thread(loop, &loop->threads[1]);
	if (rv != 0) {
		loop_close(loop);
	}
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
	acquired = loop->head != NULL && !loop->occupied && loop->waiting == 0;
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

static void *run_after_work(void *arg)
{
	struct loop_thread *thread = arg;

	thread->moved_cb(thread->after_arg);
	return NULL;
}

static void join_after_work(void *)
{
	CHECK(pthread_join(self->moved_to, NULL) == 0);
}

/*
 * Moves the work of loop_run_after() to a new thread, because this thread may
 * keep the loop for a long time. After the round, this thread then only has to
 * join the new one.
 */
static void start_after_work(void)
{
	if (self == NULL || self->after_cb == NULL ||
	    self->after_cb == join_after_work) {
		return;
	}
	self->moved_cb = self->after_cb;
	if (thread_start(&self->moved_to, "offload", run_after_work, self) ==
	    0) {
		self->after_cb = join_after_work;
	}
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
		start_after_work();
		while (!wait_one_tick(&waiter)) {
			uv_update_time(&loop->uv);
			waiting_cb(arg);
			start_after_work();
		}
		CHECK(pthread_join(thread, NULL) == 0);
	}
	uv_update_time(&loop->uv);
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
	for (size_t i = 0; i < LOOP_THREADS; i++) {
		if (loop->threads[i].loop != NULL) {
			CHECK(pthread_join(loop->threads[i].id, NULL) == 0);
		}
	}
	free_loop(loop);
}
