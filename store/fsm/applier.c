/*
 * The apply thread and its queue; or whoever has claimed it, in its place.
 *
 * One thread at a time is `busy`: it takes the whole queue at once, so that
 * whoever pushes hardly ever meets it at the lock, and looks again before it
 * ends. While there are files without a name the thread wakes by itself to
 * delete them. After a fault entries are taken still, and only given back.
 *
 * Thread: push from one at a time; the rest as named.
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

	/* Owned by whoever is `busy`. */
	struct command_result *results;
	uint64_t sweep_ms; /* When the next sweep is due, or 0. */
	bool faulted;

	atomic_size_t bytes; /* Queued, or being applied. */

	struct mutex lock;
	struct cond cond; /* For the thread. */
	struct queued *first GUARDED_BY(lock);
	struct queued *last GUARDED_BY(lock);
	bool busy GUARDED_BY(lock); /* Somebody applies, and looks again. */
	bool closing GUARDED_BY(lock);
	uint64_t sleeps_until_ms GUARDED_BY(lock); /* The thread; 0: longer. */
};

static void *applier_run(void *arg);
static void apply_one(struct applier *applier, struct entry *entry) ON_APPLY;
static void sweep(struct applier *applier) ON_APPLY;

int applier_open(struct applier **out, const struct applier_config *config)
{
	struct applier *applier = check_calloc(1, sizeof(*applier));
	int rv;

	applier->config = *config;
	applier->results =
		check_calloc(COMMAND_BATCH_MAX, sizeof(applier->results[0]));
	mutex_init(&applier->lock);
	cond_init(&applier->cond);
	applier->busy = true; /* Until the thread has begun. */
	rv = thread_start(&applier->thread, "apply", applier_run, applier);
	if (rv != 0) {
		cond_fini(&applier->cond);
		mutex_fini(&applier->lock);
		free(applier->results);
		free(applier);
		return rv;
	}
	*out = applier;
	return 0;
}

static size_t entry_bytes(const struct entry *entry)
{
	return sizeof(*entry) + entry->len;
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

static struct queued *take(struct applier *applier) REQUIRES(applier->lock);

static struct queued *take(struct applier *applier)
{
	struct queued *all = applier->first;

	applier->first = NULL;
	return all;
}

/*
 * Applies them, or sweeps if there are none. Who `helps` has other work, and
 * there may be much to delete: when that is due the thread does it.
 */
static void work(struct applier *applier, struct queued *queued,
		 bool helps) ON_APPLY;

static void work(struct applier *applier, struct queued *queued, bool helps)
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
		if (!helps || applier->sweep_ms == 0 ||
		    applier->sweep_ms > clock_ms()) {
			sweep(applier);
		}
	}
}

/* ---- The thread ------------------------------------------------------- */

/*
 * All that is queued: nothing, if a sweep is due before something comes.
 * Returns false if it is closing and nothing is left.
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
	do { /* First a sweep: the applier before has left some. */
		work(applier, queued, false);
	} while (next_work(applier, &queued));
	return NULL;
}

/* ---- Helpers ---------------------------------------------------------- */

bool applier_claim(struct applier *applier)
{
	bool claimed;

	mutex_lock(&applier->lock);
	claimed = !applier->busy;
	applier->busy = true;
	mutex_unlock(&applier->lock);
	return claimed;
}

/* There is something to do before the thread would wake. */
static bool is_wanted(const struct applier *applier) REQUIRES(applier->lock);

static bool is_wanted(const struct applier *applier)
{
	return applier->first != NULL || applier->closing ||
	       (applier->sweep_ms != 0 &&
		(applier->sleeps_until_ms == 0 ||
		 applier->sweep_ms < applier->sleeps_until_ms));
}

void applier_help(struct applier *applier)
{
	const struct thread_role *role = thread_role();
	struct queued *queued = NULL;

	mutex_lock(&applier->lock);
	if (applier_queued_bytes(applier) <= APPLIER_HELP_BYTES_MAX) {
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
	if (is_wanted(applier)) {
		cond_signal(&applier->cond);
	}
	mutex_unlock(&applier->lock);
}

/* ---- One entry ---------------------------------------------------------- */

static void apply_one(struct applier *applier, struct entry *entry)
{
	const struct applier_config *config = &applier->config;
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
	config->applied_cb(config->ctx, entry, applier->results, n);
}

static void sweep(struct applier *applier)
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

size_t applier_queued_bytes(const struct applier *applier)
{
	return atomic_load(&applier->bytes);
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
	cond_fini(&applier->cond);
	mutex_fini(&applier->lock);
	free(applier->results);
	free(applier);
}
