/*
 * Tests that the applier applies entries in order, on one thread at a time.
 */
#include <poll.h>

#include "store/base/check.h"
#include "store/fsm/applier.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { ROOT = STORE_ROOT_INO, DEADLINE_MS = 60000 };

/* Records the callbacks. They use CHECK because they run on another thread. */
struct watch {
	struct store_fixture *f;
	struct applier *applier;
	struct mutex lock;
	struct cond cond;
	uint64_t last_index;
	uint32_t commands;
	int last_code;
	int faults;
	int fault;
	uint64_t fault_index;
	pthread_t applied_by; /* The thread that applied the last entry. */
	pthread_t swept_by;   /* The thread that last called is_open_cb. */
};

static void applied(void *ctx, const struct entry *entry,
		    const struct command_result *results, uint32_t n)
{
	struct watch *w = ctx;

	assert_on_apply();
	mutex_lock(&w->lock);
	CHECK(w->last_index == 0 || entry->index == w->last_index + 1);
	CHECK(store_applied_index(w->f->store) == entry->index);
	CHECK(w->faults == 0);
	w->last_index = entry->index;
	w->applied_by = pthread_self();
	w->commands += n;
	w->last_code = n > 0 ? results[n - 1].code : 0;
	cond_signal(&w->cond);
	mutex_unlock(&w->lock);
}

static void failed(void *ctx, const struct entry *entry, int rv)
{
	struct watch *w = ctx;

	assert_on_apply();
	mutex_lock(&w->lock);
	w->faults++;
	w->fault = rv;
	w->fault_index = entry->index;
	cond_signal(&w->cond);
	mutex_unlock(&w->lock);
}

static bool is_open(void *ctx, uint64_t)
{
	struct watch *w = ctx;

	mutex_lock(&w->lock);
	w->swept_by = pthread_self();
	mutex_unlock(&w->lock);
	return false;
}

static int set_up(void **state)
{
	struct watch *w = check_calloc(1, sizeof(*w));
	struct applier_config config = {
		.ctx = w,
		.applied_cb = applied,
		.fault_cb = failed,
	};

	w->f = fixture_new();
	fixture_close(w->f);
	w->f->config.is_open_cb = is_open;
	w->f->config.ctx = w;
	fixture_open(w->f);
	mutex_init(&w->lock);
	cond_init(&w->cond);
	config.store = w->f->store;
	assert_int_equal(applier_open(&w->applier, &config), 0);
	*state = w;
	return 0;
}

static int tear_down(void **state)
{
	struct watch *w = *state;

	applier_close(w->applier);
	cond_fini(&w->cond);
	mutex_fini(&w->lock);
	fixture_free(w->f);
	free(w);
	return 0;
}

#define FIXTURE struct watch *w, set_up, tear_down

static struct entry *mkdir_entry(struct watch *w, const char *name)
{
	struct command cmd = {.type = COMMAND_MKDIR,
			      .parent = ROOT,
			      .name = name,
			      .name_len = (uint16_t)strlen(name)};

	return fixture_entry(w->f, &cmd, 1);
}

static void wait_for(struct watch *w, uint64_t index)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	int rv = 0;

	mutex_lock(&w->lock);
	while (w->last_index < index && w->faults == 0 && rv == 0) {
		rv = cond_wait_until(&w->cond, &w->lock, deadline_ms);
	}
	mutex_unlock(&w->lock);
	assert_int_equal(rv, 0);
}

TEST(an_entry_is_applied_and_reported, FIXTURE)
{
	struct entry *entry = mkdir_entry(w, "d");

	applier_push(w->applier, entry);
	wait_for(w, entry->index);
	assert_int_equal(w->commands, 1);
	assert_int_equal(w->last_code, 0);
	assert_true(fixture_lookup(w->f, ROOT, "d") != 0);
	applier_close(w->applier);
	w->applier = NULL;
	assert_int_equal(atomic_load(&entry->refs), 1);
	entry_unref(entry);
}

TEST(closing_applies_what_is_queued, FIXTURE)
{
	struct entry *barrier;
	int i;

	for (i = 0; i < 1000; i++) {
		struct entry *entry = mkdir_entry(w, "d");

		applier_push(w->applier, entry);
		entry_unref(entry);
	}
	barrier = entry_new(ENTRY_BARRIER, 0);
	barrier->index = ++w->f->index;
	applier_push(w->applier, barrier);
	entry_unref(barrier);
	applier_close(w->applier);
	w->applier = NULL;
	assert_int_equal(w->last_index, w->f->index);
	assert_int_equal(w->commands, 1000);
	assert_int_equal(store_applied_index(w->f->store), w->f->index);
}

static void borrow(struct watch *w)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	/* The apply thread is still busy. */
	while (!applier_borrow(w->applier)) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
}

/* Returns an entry that creates and unlinks a file. */
static struct entry *unlink_entry(struct watch *w)
{
	struct command cmds[] = {
		{.type = COMMAND_CREATE,
		 .parent = ROOT,
		 .name = "k",
		 .name_len = 1},
		{.type = COMMAND_UNLINK,
		 .parent = ROOT,
		 .name = "k",
		 .name_len = 1},
	};

	return fixture_entry(w->f, cmds, 2);
}

static void wait_until_deleted(struct watch *w)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	struct store_usage usage;

	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
		store_usage(w->f->store, &usage);
	} while (usage.orphan_inodes > 0);
}

/* The orphan must be swept although no further entry arrives. */
static void assert_orphan_is_swept(struct watch *w, bool is_borrowed)
{
	struct entry *entry = unlink_entry(w);
	struct store_usage usage;

	if (is_borrowed) {
		borrow(w);
	}
	applier_push(w->applier, entry);
	entry_unref(entry);
	if (is_borrowed) {
		applier_run_borrowed(w->applier);
	}
	wait_for(w, w->f->index);
	wait_until_deleted(w);
	store_usage(w->f->store, &usage);
	assert_int_equal(usage.inodes, 1);
}

TEST(an_idle_thread_sweeps_orphans, FIXTURE)
{
	assert_orphan_is_swept(w, false);
	/* The thread sleeps without a deadline. */
	assert_orphan_is_swept(w, true);
}

TEST(queued_bytes_are_counted, FIXTURE)
{
	struct entry *entry = mkdir_entry(w, "d");
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;

	assert_int_equal(applier_queued_bytes(w->applier), 0);
	mutex_lock(&w->lock); /* The callback waits here. */
	applier_push(w->applier, entry);
	assert_int_equal(applier_queued_bytes(w->applier),
			 sizeof(*entry) + entry->len);
	mutex_unlock(&w->lock);
	while (applier_queued_bytes(w->applier) > 0) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
	entry_unref(entry);
}

TEST(a_fault_is_reported_once_and_stops_applying, FIXTURE)
{
	struct entry *bad = mkdir_entry(w, "a");
	struct entry *next = mkdir_entry(w, "b");

	bad->data[0] = 99; /* A newer version. */
	applier_push(w->applier, bad);
	applier_push(w->applier, next);
	applier_push(w->applier, next);
	wait_for(w, bad->index);
	applier_close(w->applier);
	w->applier = NULL;
	assert_int_equal(w->faults, 1);
	assert_int_equal(w->fault, -EOPNOTSUPP);
	assert_int_equal(w->fault_index, bad->index);
	assert_int_equal(w->last_index, 0);
	assert_int_equal(fixture_lookup(w->f, ROOT, "b"), 0);
	assert_int_equal(atomic_load(&bad->refs), 1);
	assert_int_equal(atomic_load(&next->refs), 1);
	entry_unref(bad);
	entry_unref(next);
}

/* ---- Borrowing --------------------------------------------------------- */

TEST(the_borrowing_thread_applies, FIXTURE)
{
	struct entry *entry = mkdir_entry(w, "d");

	borrow(w);
	assert_false(applier_borrow(w->applier));
	applier_push(w->applier, entry);
	assert_int_equal(w->last_index, 0);
	thread_become_log_writer();
	applier_run_borrowed(w->applier);
	assert_ptr_equal(thread_role(), &thread_role_log_writer);
	assert_int_equal(w->last_index, entry->index);
	assert_true(pthread_equal(w->applied_by, pthread_self()));
	entry_unref(entry);

	entry = mkdir_entry(w, "e");
	applier_push(w->applier, entry); /* Not borrowed this time. */
	wait_for(w, entry->index);
	assert_false(pthread_equal(w->applied_by, pthread_self()));
	entry_unref(entry);
}

/* A sweep may be slow, and the borrowing thread has other work. */
TEST(the_borrowing_thread_does_not_sweep, FIXTURE)
{
	struct entry *entry = unlink_entry(w);
	uint64_t due_ms;

	borrow(w);
	applier_push(w->applier, entry);
	entry_unref(entry);
	applier_run_borrowed(w->applier);
	borrow(w);
	due_ms = clock_ms() + STORE_ORPHAN_GRACE_MS;
	while (clock_ms() <= due_ms) {
		(void)poll(NULL, 0, 10);
	}
	entry = mkdir_entry(w, "d");
	applier_push(w->applier, entry);
	applier_run_borrowed(w->applier);
	assert_int_equal(w->last_index, entry->index);
	entry_unref(entry);
	wait_until_deleted(w);
	mutex_lock(&w->lock);
	assert_false(pthread_equal(w->swept_by, pthread_self()));
	mutex_unlock(&w->lock);
}

static void *push_and_close(void *arg)
{
	struct watch *w = arg;
	struct entry *entry = mkdir_entry(w, "d");

	applier_push(w->applier, entry);
	entry_unref(entry);
	applier_close(w->applier);
	return NULL;
}

TEST(closing_waits_for_the_borrowing_thread, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + DEADLINE_MS;
	pthread_t thread;

	borrow(w);
	assert_int_equal(thread_start(&thread, "close", push_and_close, w), 0);
	while (applier_queued_bytes(w->applier) == 0) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
	applier_run_borrowed(w->applier);
	assert_int_equal(pthread_join(thread, NULL), 0);
	w->applier = NULL;
	assert_int_equal(w->last_index, w->f->index);
	assert_true(pthread_equal(w->applied_by, pthread_self()));
}

TEST(closing_an_idle_or_null_applier_succeeds, FIXTURE)
{
	applier_close(NULL);
}
