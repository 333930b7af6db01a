/*
 * Tests the work queue and its tick, with real threads.
 */
#include <poll.h>

#include "store/base/check.h"
#include "store/base/workqueue.h"
#include "tests/lib/test.h"

enum { DEADLINE_MS = 60000, MANY = 1000 };

struct fixture {
	struct workqueue queue;
	_Atomic unsigned done;
	_Atomic unsigned ticks;
	_Atomic unsigned ticking;
	_Atomic unsigned overlaps;
};

struct item {
	struct work work;
	struct fixture *f;
};

static void tick(void *ctx)
{
	struct fixture *f = ctx;

	if (f->ticking++ != 0) {
		f->overlaps++;
	}
	f->ticks++;
	f->ticking--;
}

static void run(struct work *work)
{
	struct item *item = CONTAINER_OF(work, struct item, work);

	item->f->done++;
	free(item); /* A work function may free its item. */
}

static int set_up(void **state)
{
	struct fixture *f = check_calloc(1, sizeof(*f));

	workqueue_init(&f->queue, "test", WORKQUEUE_THREADS_MAX, tick, f);
	assert_int_equal(workqueue_start(&f->queue), 0);
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	workqueue_stop(&f->queue);
	workqueue_fini(&f->queue);
	free(f);
	return 0;
}

#define FIXTURE struct fixture *f, set_up, tear_down

static void post(struct fixture *f)
{
	struct item *item = check_calloc(1, sizeof(*item));

	item->work.run = run;
	item->f = f;
	workqueue_post(&f->queue, &item->work);
}

TEST(each_item_runs_once, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	unsigned i;

	for (i = 0; i < MANY; i++) {
		post(f);
	}
	while (f->done < MANY && clock_ms() < deadline_ms) {
		(void)poll(NULL, 0, 1);
	}
	assert_int_equal(f->done, MANY);
}

TEST(stop_finishes_queued_work, FIXTURE)
{
	unsigned i;

	for (i = 0; i < MANY; i++) {
		post(f);
	}
	workqueue_stop(&f->queue);
	assert_int_equal(f->done, MANY);
}

TEST(ticks_do_not_overlap, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	while (f->ticks < 3 && clock_ms() < deadline_ms) {
		(void)poll(NULL, 0, 1);
	}
	assert_true(f->ticks >= 3);
	assert_int_equal(f->overlaps, 0);
}

static struct work turns[MANY];
static ptrdiff_t order[MANY];
static size_t order_n;

static void note_turn(struct work *work)
{
	order[order_n++] = work - turns;
}

TEST(only_one_of_many_yielded_turns_delays_other_work)
{
	struct workqueue queue = {0};

	workqueue_init(&queue, "test", 1, NULL, NULL);
	for (size_t i = 0; i < MANY; i++) {
		turns[i].run = note_turn;
		if (i != 1) {
			workqueue_yield(&queue, &turns[i]);
		}
	}
	workqueue_post(&queue, &turns[1]);
	assert_int_equal(workqueue_start(&queue), 0);
	workqueue_stop(&queue);
	workqueue_fini(&queue);
	for (size_t i = 0; i < MANY; i++) {
		assert_int_equal(order[i], i);
	}
}

static _Atomic unsigned long_turns;
static _Atomic unsigned long_turns_seen;

/* Lasts until the other work has run, unless that has no thread left. */
static void take_long_turn(struct work *)
{
	long_turns++;
	while (long_turns_seen == 0 && long_turns == 1) {
		(void)poll(NULL, 0, 1);
	}
}

static void count_long_turns(struct work *)
{
	long_turns_seen = long_turns;
}

TEST(yielded_turns_leave_a_thread_for_other_work)
{
	struct work jobs[] = {{.run = take_long_turn}, {.run = take_long_turn}};
	struct work other = {.run = count_long_turns};
	struct workqueue queue = {0};

	workqueue_init(&queue, "test", 2, NULL, NULL);
	workqueue_yield(&queue, &jobs[0]);
	workqueue_yield(&queue, &jobs[1]);
	assert_int_equal(workqueue_start(&queue), 0);
	while (long_turns == 0) {
		(void)poll(NULL, 0, 1);
	}
	workqueue_post(&queue, &other);
	workqueue_stop(&queue);
	workqueue_fini(&queue);
	assert_int_equal(long_turns_seen, 1);
	assert_int_equal(long_turns, 2);
}
