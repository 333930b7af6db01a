/*
 * The simulator's event queue, random numbers and host clocks (sim.h), and
 * replacements of store/base/thread.h and random.h that are built on them.
 *
 * Thread: there is only one. It takes on the role of each node thread in turn,
 * so that the thread assertions of the product still hold.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/loop/loop.h"
#include "store/base/check.h"
#include "store/base/random.h"
#include "store/base/thread.h"
#include "tests/sim/invariants.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_files.h"

enum {
	EVENTS_MAX = 1 << 20,
	PORT = 8740,
	POWERED_OFF_RETRY_US = 1000,
	SAME_TIME_EVENTS_MAX =
		100000, /* More events at one time are a busy loop. */
};

struct sim sim;

/* A binary min-heap; heap[1] is the next event. */
static struct sim_event **heap;
static size_t heap_n;
static uint64_t next_order;
static uint64_t last_event_us;    /* The time of the last event. */
static unsigned same_time_events; /* Earlier events at that time. */

/* ---- Random numbers ----------------------------------------------------- */

static uint64_t rotate(uint64_t x, int k)
{
	return x << k | x >> (64 - k);
}

/*
 * The xoshiro256** generator.
 * Source: Blackman, Vigna, "Scrambled Linear Pseudorandom Number Generators"
 * (2021).
 */
static uint64_t next_random(void)
{
	uint64_t *s = sim.random;
	uint64_t result = rotate(s[1] * 5, 7) * 9;
	uint64_t t = s[1] << 17;

	s[2] ^= s[0];
	s[3] ^= s[1];
	s[1] ^= s[2];
	s[0] ^= s[3];
	s[2] ^= t;
	s[3] = rotate(s[3], 45);
	return result;
}

/* Fills the generator's state from one number (splitmix64, same source). */
static void seed_random(uint64_t seed)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(sim.random); i++) {
		uint64_t z = (seed += 0x9e3779b97f4a7c15);

		z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9;
		z = (z ^ (z >> 27)) * 0x94d049bb133111eb;
		sim.random[i] = z ^ (z >> 31);
	}
}

uint64_t sim_random_below(uint64_t below)
{
	CHECK(below > 0);
	return next_random() % below;
}

unsigned sim_random_scale(unsigned low, unsigned high)
{
	unsigned doublings = 1;

	while (low << doublings < high) {
		doublings++;
	}
	low <<= sim_random_below(doublings);
	return low + (unsigned)sim_random_below(MIN(low, high - low));
}

bool sim_chance(unsigned in_1000)
{
	return sim_random_below(1000) < in_1000;
}

void random_bytes(void *out, size_t len)
{
	uint8_t *at = out;

	while (len-- > 0) {
		*at++ = (uint8_t)next_random();
	}
}

uint64_t random_id(void)
{
	return next_random() | 1;
}

/* ---- Events ------------------------------------------------------------- */

static bool is_before(const struct sim_event *a, const struct sim_event *b)
{
	return a->at_us < b->at_us ||
	       (a->at_us == b->at_us && a->order < b->order);
}

static void heap_set(size_t heap_index, struct sim_event *event)
{
	heap[heap_index] = event;
	event->heap_index = heap_index;
}

static void sift_up(struct sim_event *event, size_t heap_index)
{
	while (heap_index > 1 && is_before(event, heap[heap_index / 2])) {
		heap_set(heap_index, heap[heap_index / 2]);
		heap_index /= 2;
	}
	heap_set(heap_index, event);
}

static void sift_down(struct sim_event *event, size_t heap_index)
{
	size_t child;

	while ((child = 2 * heap_index) <= heap_n) {
		if (child < heap_n && is_before(heap[child + 1], heap[child])) {
			child++;
		}
		if (!is_before(heap[child], event)) {
			break;
		}
		heap_set(heap_index, heap[child]);
		heap_index = child;
	}
	heap_set(heap_index, event);
}

void sim_cancel(struct sim_event *event)
{
	size_t heap_index = event->heap_index;
	struct sim_event *last;

	if (heap_index == 0) {
		return;
	}
	event->heap_index = 0;
	last = heap[heap_n--];
	if (last == event) {
		return;
	}
	if (heap_index > 1 && is_before(last, heap[heap_index / 2])) {
		sift_up(last, heap_index);
	} else {
		sift_down(last, heap_index);
	}
}

static void schedule(struct sim_event *event, uint64_t delay_us)
{
	sim_cancel(event);
	CHECK(heap_n + 1 < EVENTS_MAX);
	event->at_us = sim.now_us + delay_us;
	event->order = ++next_order;
	sift_up(event, ++heap_n);
}

void sim_schedule(struct sim_event *event, uint64_t delay_us, sim_event_fn run,
		  struct sim_host *host)
{
	event->run = run;
	event->host = host;
	event->off_loop = false;
	schedule(event, delay_us);
}

void sim_schedule_off_loop(struct sim_event *event, uint64_t delay_us,
			   sim_event_fn run, struct sim_host *host)
{
	event->run = run;
	event->host = host;
	event->off_loop = true;
	schedule(event, delay_us);
}

struct sim_host *sim_enter(struct sim_host *host)
{
	struct sim_host *before = sim.host;

	sim.host = host;
	return before;
}

void sim_pause(struct sim_host *host, uint64_t until_us)
{
	host->resume_us =
		host->paused ? MAX(host->resume_us, until_us) : until_us;
	host->paused = true;
}

/* Postpones an event whose host is paused or off. Returns true if it did. */
static bool postpone(struct sim_event *event)
{
	struct sim_host *host = event->host;

	if (host != NULL && host->powered_off) {
		schedule(event, POWERED_OFF_RETRY_US);
		return true;
	}
	if (host == NULL || !host->paused) {
		return false;
	}
	if (sim.now_us >= host->resume_us) {
		host->paused = false;
		return false;
	}
	schedule(event, host->resume_us - sim.now_us);
	return true;
}

static void run(struct sim_event *event)
{
	struct sim_host *host = event->host;
	struct sim_host *before = sim_enter(host);
	bool on_loop = host != NULL && !event->off_loop;

	sim_cancel(event);
	sim.events++;
	same_time_events =
		sim.now_us == last_event_us ? same_time_events + 1 : 0;
	last_event_us = sim.now_us;
	if (same_time_events > SAME_TIME_EVENTS_MAX) {
		invariant_violated("simulated time does not advance");
	}
	thread_set_role(on_loop ? &thread_role_loop : NULL);
	event->run(event); /* This may free the event. */
	if (on_loop && host->loop != NULL && !host->loop->stopping) {
		thread_become_loop();
		host->loop->idle_cb(host->loop->ctx);
		if (sim.stepped_cb != NULL && !host->powered_off) {
			sim.stepped_cb(host);
		}
	}
	if (host != NULL && host->powered_off && sim.power_cut_cb != NULL) {
		sim.power_cut_cb(host);
	}
	(void)sim_enter(before);
}

bool sim_step(uint64_t until_us)
{
	struct sim_event *event;

	for (;;) {
		event = heap_n == 0 ? NULL : heap[1];
		if (event == NULL || event->at_us > until_us) {
			if (until_us != UINT64_MAX) {
				sim.now_us = until_us;
			}
			return false;
		}
		sim.now_us = event->at_us;
		if (!postpone(event)) {
			run(event);
			return true;
		}
	}
}

bool sim_step_host(struct sim_host *host)
{
	struct sim_event *found = NULL;
	size_t i;

	for (i = 1; i <= heap_n; i++) {
		if (heap[i]->host == host &&
		    (found == NULL || is_before(heap[i], found))) {
			found = heap[i];
		}
	}
	if (found != NULL) {
		run(found);
	}
	return found != NULL;
}

/* ---- Hosts and their clocks --------------------------------------------- */

void sim_init(uint64_t seed, const char *dir)
{
	unsigned i;

	memset(&sim, 0, sizeof(sim));
	heap = check_calloc(EVENTS_MAX, sizeof(struct sim_event *));
	heap_n = 0;
	next_order = 0;
	seed_random(seed);
	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		struct sim_host *host = &sim.hosts[i];

		host->number = i;
		(void)snprintf(host->dir, sizeof(host->dir), "%s/%u", dir, i);
		/* A node would ask the real machine for any other address. */
		(void)snprintf(host->address, sizeof(host->address),
			       "127.0.0.%u:%d", i + 1, PORT);
		host->clock_offset_us = sim_random_below(100000000);
		host->clock_rate = 900 + sim_random_below(201);
		host->realtime_offset_ns =
			(int64_t)sim_random_below(7200) * 1000000000;
		host->disk_max_us = 400;
		host->apply_max_us = 100;
		sim_disk_wipe(host);
	}
	sim_net_init();
	sim_files_init(dir);
}

void sim_fini(void)
{
	unsigned i;

	sim_files_fini();
	for (i = 0; i < SIM_HOSTS_MAX; i++) {
		sim_disk_wipe(&sim.hosts[i]);
		free(sim.hosts[i].log);
		sim.hosts[i].log = NULL;
	}
	CHECK(heap_n == 0);
	free(heap);
}

static uint64_t host_us(const struct sim_host *host)
{
	return host->clock_offset_us + sim.now_us * host->clock_rate / 1000;
}

uint64_t sim_host_ms(const struct sim_host *host)
{
	return host_us(host) / 1000;
}

void sim_set_clock_rate(struct sim_host *host, uint64_t rate)
{
	uint64_t now_us = host_us(host);

	host->clock_rate = rate;
	host->clock_offset_us = now_us - sim.now_us * rate / 1000;
	sim_clock_changed(host);
}

uint64_t sim_until_host_ms(const struct sim_host *host, uint64_t at_ms)
{
	uint64_t now_us = host_us(host);

	return at_ms * 1000 <= now_us
		       ? 0
		       : (at_ms * 1000 - now_us) * 1000 / host->clock_rate + 2;
}

/* ---- store/base/thread.h ------------------------------------------------ */

struct thread_role thread_role_loop;
struct thread_role thread_role_apply;
struct thread_role thread_role_log_writer;

/* The role that the thread plays now, or NULL. */
static const struct thread_role *current_role;

const struct thread_role *thread_role(void)
{
	return current_role;
}

void thread_set_role(const struct thread_role *role)
{
	current_role = role;
}

void thread_prepare_start(void)
{
}

#define NOT_ANALYSED THREAD_ATTRIBUTE(no_thread_safety_analysis)

NOT_ANALYSED void thread_become_loop(void)
{
	current_role = &thread_role_loop;
}

NOT_ANALYSED void thread_become_apply(void)
{
	current_role = &thread_role_apply;
}

NOT_ANALYSED void thread_become_log_writer(void)
{
	current_role = &thread_role_log_writer;
}

NOT_ANALYSED void assert_on_loop(void)
{
	CHECK(current_role == &thread_role_loop);
}

NOT_ANALYSED void assert_on_apply(void)
{
	CHECK(current_role == &thread_role_apply);
}

/* The simulator has one thread. It has no watchers, so theirs need not run. */
int thread_start(pthread_t *out, const char *name, void *(*)(void *), void *)
{
	CHECK(strcmp(name, "watch") == 0);
	*out = pthread_self();
	return 0;
}

typeof(pthread_join) __wrap_pthread_join;

int __wrap_pthread_join(pthread_t thread, void **)
{
	CHECK(pthread_equal(thread, pthread_self()));
	return 0;
}

/* Tracks the mutex's state: locking it twice would be a deadlock. */
static void set_held(struct mutex *mutex, bool held)
{
	uint8_t was;

	memcpy(&was, &mutex->m, 1);
	CHECK(was == !held);
	memset(&mutex->m, held ? 1 : 0, 1);
}

void mutex_init(struct mutex *mutex)
{
	memset(mutex, 0, sizeof(*mutex));
}

void mutex_fini(struct mutex *mutex)
{
	uint8_t held;

	memcpy(&held, &mutex->m, 1);
	CHECK(!held);
}

NOT_ANALYSED void mutex_lock(struct mutex *mutex)
{
	set_held(mutex, true);
}

NOT_ANALYSED void mutex_unlock(struct mutex *mutex)
{
	set_held(mutex, false);
}

void cond_init(struct cond *cond)
{
	memset(cond, 0, sizeof(*cond));
}

void cond_fini(struct cond *)
{
}

void cond_signal(struct cond *)
{
}

void cond_broadcast(struct cond *)
{
}

/* Runs one event in place of blocking. Returns false if none is due. */
NOT_ANALYSED static bool wait_one_event(struct mutex *mutex, uint64_t until_us)
{
	const struct thread_role *before = thread_role();
	struct sim_host *host = sim.host;
	bool any;

	mutex_unlock(mutex);
	sim.nested++;
	any = host->powered_off ? sim_step_host(host) : sim_step(until_us);
	sim.nested--;
	(void)sim_enter(host);
	thread_set_role(before);
	mutex_lock(mutex);
	return any;
}

void cond_wait(struct cond *, struct mutex *mutex)
{
	CHECK(wait_one_event(mutex, UINT64_MAX));
}

int cond_wait_until(struct cond *, struct mutex *mutex, uint64_t deadline_ms)
{
	struct sim_host *host = sim.host;

	if (host->powered_off || sim_host_ms(host) >= deadline_ms) {
		return -ETIMEDOUT;
	}
	(void)wait_one_event(mutex,
			     sim.now_us + sim_until_host_ms(host, deadline_ms));
	return 0;
}

uint64_t clock_ms(void)
{
	return sim_host_ms(sim.host);
}

uint64_t clock_boot_ms(void)
{
	return sim_host_ms(sim.host);
}

int64_t clock_realtime_ns(void)
{
	return (int64_t)host_us(sim.host) * 1000 + sim.host->realtime_offset_ns;
}
