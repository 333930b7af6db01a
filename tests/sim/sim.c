/*
 * Time, chance and events; and store/base/thread.h and random.h as they are on
 * a machine that has one thread and a simulated clock.
 *
 * Thread: the only one, which says which of a node's threads it plays.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/loop/loop.h"
#include "store/base/check.h"
#include "store/base/random.h"
#include "store/base/thread.h"
#include "tests/sim/check.h"
#include "tests/sim/sim.h"
#include "tests/sim/sim_files.h"

enum {
	EVENTS_MAX = 1 << 20,
	PORT = 8740,
	DEAD_RETRY_US = 1000,
	AT_ONCE_MAX = 100000, /* Events of one moment. */
};

struct sim sim;

/* A binary heap; the first to come is heap[1]. */
static struct sim_event **heap;
static size_t heap_n;
static uint64_t next_order;
static uint64_t moment_us; /* Of the last event, and */
static unsigned at_once;   /* how many came before it then. */

/* ---- Chance ------------------------------------------------------------- */

static uint64_t rotate(uint64_t x, int k)
{
	return x << k | x >> (64 - k);
}

/* Source: Blackman, Vigna, "Scrambled Linear Pseudorandom Number Generators"
 * (2021): xoshiro256**. */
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

uint64_t sim_below(uint64_t below)
{
	CHECK(below > 0);
	return next_random() % below;
}

bool sim_chance(unsigned in_1000)
{
	return sim_below(1000) < in_1000;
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

static void put(size_t place, struct sim_event *event)
{
	heap[place] = event;
	event->place = place;
}

static void sift_up(struct sim_event *event, size_t place)
{
	while (place > 1 && is_before(event, heap[place / 2])) {
		put(place, heap[place / 2]);
		place /= 2;
	}
	put(place, event);
}

static void sift_down(struct sim_event *event, size_t place)
{
	size_t child;

	while ((child = 2 * place) <= heap_n) {
		if (child < heap_n && is_before(heap[child + 1], heap[child])) {
			child++;
		}
		if (!is_before(heap[child], event)) {
			break;
		}
		put(place, heap[child]);
		place = child;
	}
	put(place, event);
}

void sim_cancel(struct sim_event *event)
{
	size_t place = event->place;
	struct sim_event *last;

	if (place == 0) {
		return;
	}
	event->place = 0;
	last = heap[heap_n--];
	if (last == event) {
		return;
	}
	if (place > 1 && is_before(last, heap[place / 2])) {
		sift_up(last, place);
	} else {
		sift_down(last, place);
	}
}

static void plan(struct sim_event *event, uint64_t delay_us)
{
	sim_cancel(event);
	CHECK(heap_n + 1 < EVENTS_MAX);
	event->at_us = sim.now_us + delay_us;
	event->order = ++next_order;
	sift_up(event, ++heap_n);
}

void sim_plan(struct sim_event *event, uint64_t delay_us, sim_event_fn run,
	      struct sim_host *host)
{
	event->run = run;
	event->host = host;
	event->off_loop = false;
	plan(event, delay_us);
}

void sim_plan_off_loop(struct sim_event *event, uint64_t delay_us,
		       sim_event_fn run, struct sim_host *host)
{
	event->run = run;
	event->host = host;
	event->off_loop = true;
	plan(event, delay_us);
}

struct sim_host *sim_enter(struct sim_host *host)
{
	struct sim_host *before = sim.host;

	sim.host = host;
	return before;
}

/* What is waiting for a host that is paused, or dead, waits on. */
static bool put_off(struct sim_event *event)
{
	struct sim_host *host = event->host;

	if (host != NULL && host->dying) {
		plan(event, DEAD_RETRY_US);
		return true;
	}
	if (host == NULL || !host->paused) {
		return false;
	}
	if (sim.now_us >= host->resume_us) {
		host->paused = false;
		return false;
	}
	plan(event, host->resume_us - sim.now_us);
	return true;
}

static void run(struct sim_event *event)
{
	struct sim_host *host = event->host;
	struct sim_host *before = sim_enter(host);
	bool on_loop = host != NULL && !event->off_loop;

	sim_cancel(event);
	sim.events++;
	at_once = sim.now_us == moment_us ? at_once + 1 : 0;
	moment_us = sim.now_us;
	if (at_once > AT_ONCE_MAX) {
		check_violated("time stands still");
	}
	thread_set_role(on_loop ? &thread_role_loop : NULL);
	event->run(event); /* Which may free it. */
	if (on_loop && host->loop != NULL && !host->loop->stopping) {
		thread_become_loop();
		host->loop->idle_cb(host->loop->ctx);
		if (sim.stepped_cb != NULL && !host->dying) {
			sim.stepped_cb(host);
		}
	}
	if (host != NULL && host->dying && sim.died_cb != NULL) {
		sim.died_cb(host);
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
		if (!put_off(event)) {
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

/* ---- The room ----------------------------------------------------------- */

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
		(void)snprintf(host->address, sizeof(host->address),
			       "10.0.0.%u:%d", i + 1, PORT);
		host->clock_offset_us = sim_below(100000000);
		host->clock_rate = 900 + sim_below(201);
		host->realtime_offset_ns =
			(int64_t)sim_below(7200) * 1000000000;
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

/* Which thread is played; NULL: none of those with a name. */
static const struct thread_role *current_role;

const struct thread_role *thread_role(void)
{
	return current_role;
}

void thread_set_role(const struct thread_role *role)
{
	current_role = role;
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

int thread_start(pthread_t *out, const char *name, void *(*fn)(void *),
		 void *arg)
{
	(void)out;
	(void)name;
	(void)fn;
	(void)arg;
	UNREACHABLE("there is one thread");
}

/* A mutex knows whether it is held: taking it twice would be a deadlock. */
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

void cond_fini(struct cond *cond)
{
	(void)cond;
}

void cond_signal(struct cond *cond)
{
	(void)cond;
}

void cond_broadcast(struct cond *cond)
{
	(void)cond;
}

/* Somebody waits: what happens next happens. False: not before until_us. */
NOT_ANALYSED static bool wait_a_step(struct mutex *mutex, uint64_t until_us)
{
	const struct thread_role *before = thread_role();
	struct sim_host *host = sim.host;
	bool any;

	mutex_unlock(mutex);
	sim.nested++;
	any = host->dying ? sim_step_host(host) : sim_step(until_us);
	sim.nested--;
	(void)sim_enter(host);
	thread_set_role(before);
	mutex_lock(mutex);
	return any;
}

void cond_wait(struct cond *cond, struct mutex *mutex)
{
	(void)cond;
	CHECK(wait_a_step(mutex, UINT64_MAX));
}

int cond_wait_until(struct cond *cond, struct mutex *mutex,
		    uint64_t deadline_ms)
{
	struct sim_host *host = sim.host;

	(void)cond;
	if (host->dying || sim_host_ms(host) >= deadline_ms) {
		return -ETIMEDOUT;
	}
	(void)wait_a_step(mutex,
			  sim.now_us + sim_until_host_ms(host, deadline_ms));
	return 0;
}

uint64_t clock_ms(void)
{
	return sim_host_ms(sim.host);
}

int64_t clock_realtime_ns(void)
{
	return (int64_t)host_us(sim.host) * 1000 + sim.host->realtime_offset_ns;
}
