/*
 * Moves one worker to the processor of a lone caller; see companion.h. The
 * guard must not wait for a starved thread, so `state` replaces a mutex:
 *
 * State   Means                            Becomes
 * NONE    no worker may be the companion   VACANT, by the guard
 * VACANT  the next worker may              -TID, by a worker; NONE
 * TID     this worker is the companion     -TID, by either thread
 * -TID    its scheduling is being changed  TID, by itself; NONE, by the guard
 */
#include "fs/mount/companion.h"

#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "fs/proc/caller.h"
#include "store/base/histogram.h"
#include "store/base/thread.h"

enum { NONE = 0, VACANT = INT_MAX };

/*
 * If the companion waits longer than this for a request, the caller has
 * probably moved to another processor.
 */
enum { SLEPT_US = 8 };

static thread_local pid_t self;
static thread_local int pinned_to = -1; /* The processor it chose, or -1. */
static thread_local uint64_t receiving_since_us;

/* ---- Scheduling ------------------------------------------------------- */

static bool set_policy(pid_t tid, int policy)
{
	return sched_setscheduler(tid, policy, &(struct sched_param){0}) == 0;
}

static bool get_main_processors(cpu_set_t *out)
{
	return sched_getaffinity(getpid(), sizeof(*out), out) == 0;
}

/* Returns false if the thread cannot leave SCHED_IDLE. */
static bool schedule_like_main(pid_t tid)
{
	const bool is_restored = sched_getscheduler(tid) != SCHED_IDLE ||
				 sched_getscheduler(getpid()) == SCHED_IDLE ||
				 set_policy(tid, SCHED_OTHER);
	cpu_set_t processors;

	if (get_main_processors(&processors)) {
		(void)sched_setaffinity(tid, sizeof(processors), &processors);
	}
	return is_restored;
}

/* Restores this thread's scheduling, which a new thread would inherit. */
static void before_thread_start(void)
{
	if (pinned_to >= 0) {
		(void)schedule_like_main(0);
		pinned_to = -1;
	}
}

/* Returns false if an administrator has set how this thread is scheduled. */
static bool has_default_scheduling(void)
{
	cpu_set_t of_main;
	cpu_set_t own;

	return sched_getscheduler(0) == SCHED_OTHER &&
	       getpriority(PRIO_PROCESS, 0) == 0 &&
	       get_main_processors(&of_main) &&
	       sched_getaffinity(0, sizeof(own), &own) == 0 &&
	       CPU_EQUAL(&own, &of_main);
}

static bool has_several_processors(void)
{
	cpu_set_t processors;

	return get_main_processors(&processors) && CPU_COUNT(&processors) > 1;
}

static void *try_policy(void *may_return)
{
	*(bool *)may_return = has_default_scheduling() &&
			      set_policy(0, SCHED_IDLE) &&
			      set_policy(0, SCHED_OTHER);
	return NULL;
}

void companion_enable(struct companion *c)
{
	struct utsname system;
	bool may_return = false;
	pthread_t thread;

	if (uname(&system) == 0 && strverscmp(system.release, "6.12") >= 0 &&
	    thread_start(&thread, "probe", try_policy, &may_return) == 0) {
		(void)pthread_join(thread, NULL);
	}
	c->is_enabled = may_return;
}

/* ---- The other workers ------------------------------------------------ */

/* Pauses, and returns true if a lone caller was busy meanwhile. */
static bool pause_while_busy(struct companion *c)
{
	const unsigned before = c->requests;

	surplus_pause();
	return c->requests - before >= COMPANION_BUSY_MIN &&
	       c->surplus->run >= SURPLUS_RUN_MIN;
}

/*
 * Returns true if the companion was starved: it has work left, although the
 * caller is still the only one.
 */
static bool is_stalled(const struct companion *c)
{
	struct pollfd fd = {.fd = c->fuse_fd, .events = POLLIN};

	return c->state != VACANT && c->surplus->run >= SURPLUS_RUN_MIN &&
	       (!c->is_receiving || poll(&fd, 1, 0) != 0);
}

static void dismiss(struct companion *c)
{
	pid_t state;

	for (;;) {
		state = c->state;
		if (state < 0) {
			/*
			 * The worker is changing its scheduling, and may be
			 * starved meanwhile.
			 */
			(void)schedule_like_main(-state);
			surplus_pause();
		} else if (atomic_compare_exchange_strong(
				   &c->state, &state,
				   state == VACANT ? NONE : -state)) {
			break;
		}
	}
	if (state != VACANT && !schedule_like_main(state)) {
		c->is_enabled = false;
		c->stuck = state;
		logger_event(c->logger, LOGGER_WARNING, "caller-affinity-lost",
			     "reason=\"a worker may not leave SCHED_IDLE\"");
	}
	c->state = NONE;
}

static void guard(struct companion *c)
{
	const uint64_t credit_ms =
		(uint64_t)COMPANION_STALLS_MAX * COMPANION_STALL_MS;

	if (!c->is_enabled || c->stalls_end_ms > clock_ms() + credit_ms ||
	    !has_several_processors()) {
		return;
	}
	c->state = VACANT;
	while (pause_while_busy(c) && c->state != VACANT) {
	}
	if (is_stalled(c)) {
		c->stalls_end_ms =
			MAX(c->stalls_end_ms, clock_ms()) + COMPANION_STALL_MS;
	}
	dismiss(c);
}

/*
 * Pauses this worker instead of letting it wait for a request, because the
 * kernel would give it requests that are meant for the companion. The worker
 * may become the guard meanwhile.
 */
static void stand_by(struct companion *c)
{
	const uint64_t barriers = node_read_barrier_count(c->node);
	bool is_busy = pause_while_busy(c);

	if (is_busy && node_read_barrier_count(c->node) == barriers &&
	    !atomic_exchange(&c->has_guard, true)) {
		guard(c);
		c->has_guard = false;
		return;
	}
	while (is_busy && c->state != NONE && c->state != VACANT) {
		is_busy = pause_while_busy(c);
	}
}

bool companion_receive_begin(struct companion *c)
{
	struct surplus *surplus = c->surplus;
	const pid_t state = c->state;

	if (self == 0) {
		self = gettid();
	}
	if (c->stuck == self) {
		return false;
	}
	if (!c->is_enabled) {
		surplus_receive_begin(surplus);
		return true;
	}
	if (state == self) {
		c->is_receiving = true;
		receiving_since_us = histogram_clock_us();
	} else if (surplus->run >= SURPLUS_RUN_MIN &&
		   (surplus->receiving_n > 0 ||
		    (state != NONE && state != VACANT))) {
		stand_by(c);
	}
	surplus->receiving_n++;
	return true;
}

/* ---- The companion ---------------------------------------------------- */

/*
 * Makes this worker the companion on `processor`. `state` is the expected value
 * of c->state: VACANT or this worker's ID.
 */
static void move_to(struct companion *c, pid_t state, int processor)
{
	cpu_set_t processors;

	if (processor < 0 || !get_main_processors(&processors) ||
	    !CPU_ISSET((size_t)processor, &processors) ||
	    !atomic_compare_exchange_strong(&c->state, &state, -self)) {
		return;
	}
	c->is_receiving = false;
	CPU_ZERO(&processors);
	CPU_SET((size_t)processor, &processors);
	if (sched_setaffinity(0, sizeof(processors), &processors) == 0 &&
	    sched_getscheduler(0) == SCHED_OTHER) {
		(void)set_policy(0, SCHED_IDLE);
	}
	pinned_to = processor;
	thread_before_start(before_thread_start);
	c->state = self;
}

void companion_follow(struct companion *c, const struct fuse_in_header *in)
{
	const pid_t state = c->state;
	int processor;

	if (state == self) {
		c->is_receiving = false;
	}
	if (c->surplus->run < SURPLUS_RUN_MIN) {
		return;
	}
	c->requests++;
	/*
	 * Finding the caller's processor reads /proc, which could block during
	 * any other request.
	 */
	if (in->opcode != FUSE_LOOKUP && in->opcode != FUSE_GETATTR) {
		return;
	}
	if (state == VACANT && has_default_scheduling()) {
		move_to(c, VACANT, caller_processor((pid_t)in->pid));
	} else if (state == self &&
		   histogram_clock_us() >= receiving_since_us + SLEPT_US) {
		processor = caller_processor((pid_t)in->pid);
		if (processor != pinned_to) {
			move_to(c, self, processor);
		}
	}
}

void companion_leave(struct companion *c)
{
	while (self != 0 && abs(atomic_load(&c->state)) == self) {
		surplus_pause();
	}
}
