/*
 * Tests the event loop: tasks run once, in order, on one thread at a time.
 */
#include <poll.h>
#include <stdatomic.h>

#include "cluster/loop/loop.h"
#include "store/base/check.h"
#include "tests/lib/test.h"

enum { N_TASKS = 1000, N_THREADS = 4, DEADLINE_MS = 60000 };

struct numbered {
	struct loop_task task;
	struct fixture *fixture;
	unsigned thread;
	unsigned number;
};

struct fixture {
	struct loop loop;
	struct numbered tasks[N_THREADS][N_TASKS];
	unsigned seen[N_THREADS];
	bool out_of_order;
	atomic_uint idle_calls;
};

static void count_idle(void *ctx)
{
	struct fixture *f = ctx;

	assert_on_loop();
	atomic_fetch_add(&f->idle_calls, 1);
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	assert_int_equal(loop_open(&f->loop, count_idle, f), 0);
	*state = f;
	return 0;
}

#define FIXTURE struct fixture *f, set_up, NULL

static void run_numbered(struct loop_task *task)
{
	struct numbered *n = CONTAINER_OF(task, struct numbered, task);
	struct fixture *f = n->fixture;

	assert_on_loop();
	if (n->number != f->seen[n->thread]++) {
		f->out_of_order = true;
	}
}

static void *post_all(void *arg)
{
	struct numbered *tasks = arg;
	unsigned i;

	for (i = 0; i < N_TASKS; i++) {
		loop_post(&tasks[i].fixture->loop, &tasks[i].task,
			  run_numbered);
	}
	return NULL;
}

TEST(tasks_run_in_the_order_of_posting, FIXTURE)
{
	pthread_t threads[N_THREADS];
	unsigned i;
	unsigned j;

	for (i = 0; i < N_THREADS; i++) {
		for (j = 0; j < N_TASKS; j++) {
			f->tasks[i][j].fixture = f;
			f->tasks[i][j].thread = i;
			f->tasks[i][j].number = j;
		}
		assert_int_equal(thread_start(&threads[i], "post", post_all,
					      f->tasks[i]),
				 0);
	}
	for (i = 0; i < N_THREADS; i++) {
		assert_int_equal(pthread_join(threads[i], NULL), 0);
	}
	loop_close(&f->loop); /* Runs what was posted before. */
	for (i = 0; i < N_THREADS; i++) {
		assert_int_equal(f->seen[i], N_TASKS);
	}
	assert_false(f->out_of_order);
	free(f);
}

static void set_flag(void *arg)
{
	bool *flag = arg;

	*flag = true;
}

struct posted {
	struct loop_task task;
	struct loop *loop;
	unsigned runs;
};

static void run_posted(struct loop_task *task)
{
	struct posted *p = CONTAINER_OF(task, struct posted, task);

	if (p->runs++ == 0) {
		/* Allowed once it runs. */
		loop_post(p->loop, task, run_posted);
	}
}

/* Queueing a task twice would truncate the list or make it circular. */
static void post_twice(void *arg)
{
	struct posted *p = arg;

	loop_post(p[0].loop, &p[0].task, run_posted);
	loop_post(p[1].loop, &p[1].task, run_posted);
	loop_post(p[0].loop, &p[0].task, run_posted);
}

TEST(a_task_that_is_posted_again_before_it_runs_runs_once, FIXTURE)
{
	struct posted p[2] = {{.loop = &f->loop}, {.loop = &f->loop}};
	bool done;

	loop_call(&f->loop, post_twice, p);
	loop_call(&f->loop, set_flag, &done); /* Waits for the first runs. */
	loop_call(&f->loop, set_flag, &done); /* Waits for the reposted runs. */
	loop_close(&f->loop);
	assert_int_equal(p[0].runs, 2);
	assert_int_equal(p[1].runs, 2);
	free(f);
}

/* ---- Running tasks inline ----------------------------------------------- */

struct probe {
	struct loop_task task;
	struct loop *loop;
	atomic_bool done;
	pthread_t thread;
	uv_timer_t timer;
};

static void record_thread(struct loop_task *task)
{
	struct probe *h = CONTAINER_OF(task, struct probe, task);

	assert_on_loop();
	h->thread = pthread_self();
	atomic_store(&h->done, true);
}

static void await_done(struct probe *h)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (!atomic_load(&h->done)) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
	atomic_store(&h->done, false);
}

/* Waits until the loop threads sleep without a timeout. */
static void await_sleep(struct loop *loop)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	bool sleeps;

	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
		mutex_lock(&loop->lock);
		sleeps = !loop->occupied && loop->waiting == 0 &&
			 loop->busy_thread == NULL &&
			 loop->timer_ms == UINT64_MAX;
		mutex_unlock(&loop->lock);
	} while (!sleeps);
}

TEST(the_posting_thread_runs_tasks_inline, FIXTURE)
{
	struct probe h = {.loop = &f->loop};

	thread_become_apply();
	await_sleep(&f->loop);
	loop_defer_wakeup(&f->loop);
	loop_post(&f->loop, &h.task, record_thread);
	assert_false(atomic_load(&h.done));
	loop_run_inline(&f->loop);
	assert_on_apply();
	assert_true(atomic_load(&h.done));
	assert_true(pthread_equal(h.thread, pthread_self()));

	atomic_store(&h.done, false);
	/* Wakes the loop thread. */
	loop_post(&f->loop, &h.task, record_thread);
	await_done(&h);
	assert_false(pthread_equal(h.thread, pthread_self()));
	loop_close(&f->loop);
	free(f);
}

static void *try_to_run_inline(void *arg)
{
	struct probe *h = arg;

	loop_defer_wakeup(h->loop);
	loop_post(h->loop, &h->task, record_thread);
	loop_run_inline(h->loop);
	return NULL;
}

/* Runs on the loop, so the other thread cannot take ownership. */
static void post_from_elsewhere(void *arg)
{
	struct probe *h = arg;
	pthread_t thread;

	CHECK(thread_start(&thread, "guest", try_to_run_inline, h) == 0);
	CHECK(pthread_join(thread, NULL) == 0);
	CHECK(!atomic_load(&h->done));
}

TEST(the_owner_of_the_loop_runs_the_tasks, FIXTURE)
{
	struct probe h = {.loop = &f->loop};

	loop_call(&f->loop, post_from_elsewhere, &h);
	await_done(&h);
	loop_close(&f->loop);
	free(f);
}

static void timer_cb(uv_timer_t *timer)
{
	struct probe *h = timer->data;

	atomic_store(&h->done, true);
	uv_close((uv_handle_t *)timer, NULL);
}

static void start_timer(struct loop_task *task)
{
	struct probe *h = CONTAINER_OF(task, struct probe, task);

	CHECK(uv_timer_init(&h->loop->uv, &h->timer) == 0);
	h->timer.data = h;
	CHECK(uv_timer_start(&h->timer, timer_cb, 5, 0) == 0);
}

/* The sleeping loop threads must wake up for the new timer. */
TEST(a_timer_started_inline_fires, FIXTURE)
{
	struct probe h = {.loop = &f->loop};

	await_sleep(&f->loop);
	loop_defer_wakeup(&f->loop);
	loop_post(&f->loop, &h.task, start_timer);
	loop_run_inline(&f->loop);
	await_done(&h);
	loop_close(&f->loop);
	free(f);
}

/* ---- Blocking work after a round ---------------------------------------- */

struct blocker {
	struct probe started; /* `thread` is the one that asked for the work. */
	struct probe released;
	bool other_may_block;
};

static void block_until_released(void *arg)
{
	struct blocker *b = arg;

	CHECK(thread_role() == NULL);
	CHECK(pthread_equal(b->started.thread, pthread_self()));
	atomic_store(&b->started.done, true);
	await_done(&b->released);
}

static void ask_for_blocking_work(void *arg)
{
	struct blocker *b = arg;

	assert_on_loop();
	b->started.thread = pthread_self();
	loop_run_after(b->started.loop, block_until_released, b);
	CHECK(!loop_can_run_after(b->started.loop));
	CHECK(!atomic_load(&b->started.done));
}

static void try_more_blocking_work(void *arg)
{
	struct blocker *b = arg;

	assert_on_loop();
	b->other_may_block = loop_can_run_after(b->started.loop);
}

TEST(tasks_and_timers_run_during_blocking_work, FIXTURE)
{
	struct blocker b = {.started.loop = &f->loop,
			    .released.loop = &f->loop};

	loop_call(&f->loop, ask_for_blocking_work, &b);
	await_done(&b.started);
	loop_call(&f->loop, try_more_blocking_work, &b);
	assert_false(b.other_may_block);
	loop_post(&f->loop, &b.released.task, start_timer);
	loop_close(&f->loop); /* Waits for the timer and for the work. */
	free(f);
}

/* ---- Calls -------------------------------------------------------------- */

TEST(a_call_waits_for_completion, FIXTURE)
{
	bool flag = false;

	loop_call(&f->loop, set_flag, &flag);
	assert_true(flag);
	loop_close(&f->loop);
	assert_true(atomic_load(&f->idle_calls) > 0);
	free(f);
}

struct offloaded {
	struct fixture *fixture;
	struct loop_task chosen;
	atomic_bool released;
	unsigned others_run; /* Counted when the work had finished. */
};

static void release_work(struct loop_task *task)
{
	atomic_store(&CONTAINER_OF(task, struct offloaded, chosen)->released,
		     true);
}

static void work_until_released(void *arg)
{
	struct offloaded *o = arg;
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (!atomic_load(&o->released)) {
		CHECK(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
}

static void run_chosen(void *arg)
{
	static const loop_task_cb cbs[] = {release_work};
	struct offloaded *o = arg;

	assert_on_loop();
	loop_run_only(&o->fixture->loop, cbs, ARRAY_SIZE(cbs));
}

static void offload(void *arg)
{
	struct offloaded *o = arg;
	struct fixture *f = o->fixture;

	assert_on_loop();
	for (unsigned i = 0; i < 2; i++) {
		f->tasks[0][i] = (struct numbered){.fixture = f, .number = i};
	}
	loop_post(&f->loop, &f->tasks[0][0].task, run_numbered);
	loop_post(&f->loop, &o->chosen, release_work);
	loop_offload(&f->loop, work_until_released, run_chosen, o);
	o->others_run = f->seen[0];
	loop_post(&f->loop, &f->tasks[0][1].task, run_numbered);
}

TEST(only_chosen_tasks_run_during_offloaded_work, FIXTURE)
{
	struct offloaded o = {.fixture = f};

	loop_call(&f->loop, offload, &o);
	loop_close(&f->loop);
	assert_int_equal(o.others_run, 0);
	assert_int_equal(f->seen[0], 2);
	assert_false(f->out_of_order);
	free(f);
}

static void release_offloaded(void *arg)
{
	atomic_store(&((struct offloaded *)arg)->released, true);
}

static void defer_release(void *arg)
{
	struct loop *loop = &((struct offloaded *)arg)->fixture->loop;

	assert_on_loop();
	if (loop_can_run_after(loop)) {
		loop_run_after(loop, release_offloaded, arg);
	}
}

static void defer_and_offload(void *arg)
{
	struct offloaded *o = arg;

	assert_on_loop();
	defer_release(o);
	loop_offload(&o->fixture->loop, work_until_released, defer_release, o);
}

static void offload_and_defer(void *arg)
{
	struct offloaded *o = arg;

	assert_on_loop();
	loop_offload(&o->fixture->loop, work_until_released, defer_release, o);
}

/* A reply must not wait for a vote that a hung disk cannot save. */
TEST(blocking_work_does_not_wait_for_offloaded_work, FIXTURE)
{
	struct offloaded before = {.fixture = f};
	struct offloaded during = {.fixture = f};

	loop_call(&f->loop, defer_and_offload, &before);
	await_sleep(&f->loop);
	loop_call(&f->loop, offload_and_defer, &during);
	loop_close(&f->loop);
	assert_true(atomic_load(&before.released));
	assert_true(atomic_load(&during.released));
	free(f);
}
