/*
 * The apply thread and its queue of committed entries.
 *
 * One thread at a time is `busy`: the apply thread, or a thread that called
 * applier_borrow(). It takes the whole queue at once, which keeps lock
 * contention low, and checks for new entries before it clears the flag. While
 * there are orphan inodes, the apply thread also wakes on a timer to sweep
 * them. After a fault, queued entries are released without being applied.
 */
#include <stdlib.h>

#include "store/base/check.h"
#include "store/fsm/applier.h"

struct queued {
	struct entry *entry;
	struct queued *next;
};

struct applier {
	/* Constant. */
	struct applier_config config;
	pthread_t thread;

	/* Owned by the thread that set `busy`. */
	struct command_result *results;
	uint64_t sweep_ms; /* When the next sweep is due, or 0. */
	bool faulted;

	atomic_size_t bytes; /* Queued, or being applied. */

	struct mutex lock;
	struct cond cond; /* Wakes the apply thread. */
	struct queued *first GUARDED_BY(lock);
	struct queued *last GUARDED_BY(lock);
	bool busy GUARDED_BY(lock); /* A thread is applying. */
	bool closing GUARDED_BY(lock);
	/* The apply thread's wake-up time, or 0 if it has none. */
	uint64_t sleeps_until_ms GUARDED_BY(lock);
};

static size_t entry_bytes(const struct entry *entry)
{
	return sizeof(*entry) + entry->len;
}

size_t applier_queued_bytes(const struct applier *applier)
{
	return atomic_load(&applier->bytes);
}

void applier_push(struct applier *applier, struct entry *entry)
{
	struct queued *queued = check_malloc(sizeof(*queued));

	queued->entry = entry_ref(entry);
	queued->next = NULL;
	mutex_lock(&applier->lock);
	CHECK(!applier->closing);
	(void)atomic_fetch_add(&applier->bytes, entry_bytes(entry));
	if (applier->first == NULL) {
		applier->first = queued;
		if (!applier->busy) {
			cond_signal(&applier->cond);
		}
	} else {
		applier->last->next = queued;
	}
	applier->last = queued;
	mutex_unlock(&applier->lock);
}

static struct queued *take(struct applier *applier) REQUIRES(applier->lock)
{
	struct queued *all = applier->first;

	applier->first = NULL;
	return all;
}

static void apply_one(struct applier *applier, struct entry *entry) ON_APPLY
{
	const struct applier_config *config = &applier->config;
	const uint64_t began_us = histogram_clock_us();
	uint32_t n = 0;
	int rv;

	if (applier->faulted) {
		return;
	}
	rv = store_apply(config->store, entry, applier->results, &n);
	if (rv != 0) {
		applier->faulted = true;
		config->fault_cb(config->ctx, entry, rv);
		return;
	}
	if (config->durations != NULL) {
		histogram_record(config->durations,
				 histogram_clock_us() - began_us);
	}
	config->applied_cb(config->ctx, entry, applier->results, n);
}

static void sweep(struct applier *applier) ON_APPLY
{
	const struct applier_config *config = &applier->config;
	int rv;

	applier->sweep_ms = 0;
	if (applier->faulted) {
		return;
	}
	rv = store_sweep(config->store, clock_ms(), &applier->sweep_ms);
	if (rv != 0) {
		applier->faulted = true;
		config->fault_cb(config->ctx, NULL, rv);
	}
}

/*
 * Applies the entries, or only sweeps if there are none. A due sweep may be
 * slow, so a thread that has `borrowed` the applier leaves the sweep to the
 * apply thread.
 */
static void work(struct applier *applier, struct queued *queued,
		 bool borrowed) ON_APPLY
{
	struct queued *next;

	if (queued == NULL) {
		sweep(applier);
	}
	for (; queued != NULL; queued = next) {
		next = queued->next;
		apply_one(applier, queued->entry);
		(void)atomic_fetch_sub(&applier->bytes,
				       entry_bytes(queued->entry));
		entry_unref(queued->entry);
		free(queued);
		if (!borrowed || applier->sweep_ms == 0 ||
		    applier->sweep_ms > clock_ms()) {
			sweep(applier);
		}
	}
}

/* ---- The thread ------------------------------------------------------- */

/*
 * Waits for entries and takes them all. *all is NULL if a sweep became due
 * first. Returns false if the applier is closing and the queue is empty.
 */
static bool next_work(struct applier *applier, struct queued **all)
{
	bool closing;
	int rv = 0;

	mutex_lock(&applier->lock);
	applier->busy = false;
	while (applier->busy ||
	       (applier->first == NULL && !applier->closing && rv == 0)) {
		applier->sleeps_until_ms =
			applier->busy ? 0 : applier->sweep_ms;
		if (applier->sleeps_until_ms == 0) {
			cond_wait(&applier->cond, &applier->lock);
		} else {
			rv = cond_wait_until(&applier->cond, &applier->lock,
					     applier->sleeps_until_ms);
		}
	}
	applier->busy = true;
	*all = take(applier);
	closing = applier->closing;
	mutex_unlock(&applier->lock);
	return *all != NULL || !closing;
}

static void *applier_run(void *arg)
{
	struct applier *applier = arg;
	struct queued *queued = NULL;

	thread_become_apply();
	do { /* Sweep first: an earlier applier may have left orphans. */
		work(applier, queued, false);
	} while (next_work(applier, &queued));
	return NULL;
}

/* ---- Applying on another thread ---------------------------------------- */

bool applier_borrow(struct applier *applier)
{
	bool borrowed;

	mutex_lock(&applier->lock);
	borrowed = !applier->busy;
	applier->busy = true;
	mutex_unlock(&applier->lock);
	return borrowed;
}

/* Returns whether the apply thread has work before its next wake-up. */
static bool has_work_due(const struct applier *applier) REQUIRES(applier->lock)
{
	return applier->first != NULL || applier->closing ||
	       (applier->sweep_ms != 0 &&
		(applier->sleeps_until_ms == 0 ||
		 applier->sweep_ms < applier->sleeps_until_ms));
}

void applier_run_borrowed(struct applier *applier)
{
	const struct thread_role *role = thread_role();
	struct queued *queued = NULL;

	mutex_lock(&applier->lock);
	if (applier_queued_bytes(applier) <= APPLIER_BORROW_BYTES_MAX) {
		queued = take(applier);
	}
	mutex_unlock(&applier->lock);
	if (queued != NULL) {
		thread_become_apply();
		work(applier, queued, true);
		thread_set_role(role);
	}
	mutex_lock(&applier->lock);
	applier->busy = false;
	if (has_work_due(applier)) {
		cond_signal(&applier->cond);
	}
	mutex_unlock(&applier->lock);
}

/* ---- Opening and closing ------------------------------------------------ */

static void applier_free(struct applier *applier)
{
	cond_fini(&applier->cond);
	mutex_fini(&applier->lock);
	free(applier->results);
	free(applier);
}

int applier_open(struct applier **out, const struct applier_config *config)
{
	struct applier *applier = check_calloc(1, sizeof(*applier));
	int rv;

	assume_unshared();
	applier->config = *config;
	applier->results =
		check_calloc(COMMAND_BATCH_MAX, sizeof(applier->results[0]));
	mutex_init(&applier->lock);
	cond_init(&applier->cond);
	applier->busy = true; /* Until the thread has started. */
	rv = thread_start(&applier->thread, "apply", applier_run, applier);
	if (rv != 0) {
		applier_free(applier);
		return rv;
	}
	*out = applier;
	return 0;
}

void applier_close(struct applier *applier)
{
	if (applier == NULL) {
		return;
	}
	mutex_lock(&applier->lock);
	applier->closing = true;
	cond_signal(&applier->cond);
	mutex_unlock(&applier->lock);
	CHECK(pthread_join(applier->thread, NULL) == 0);
	applier_free(applier);
}
