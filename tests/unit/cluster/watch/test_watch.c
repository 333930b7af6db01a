/*
 * Tests the ring of events and its watchers. The store has no history, and the
 * test sets its revision.
 */
#include <semaphore.h>
#include <stdatomic.h>
#include <time.h>

#include "cluster/watch/watch.h"
#include "tests/lib/fixtures/store_fixture.h"
#include "tests/lib/test.h"

enum { START = 100 }; /* The store's revision when the watch opens. */

static _Atomic uint64_t revision;
static struct store_fixture *fixture;
static struct watch *watch;
static struct watcher *watcher;
static sem_t called;
static sem_t resumed;
static atomic_bool has_returned;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
uint64_t __wrap_store_revision(const struct store *store);
uint64_t __wrap_store_revision(const struct store *)
{
	return revision;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void count_call(void *)
{
	(void)sem_post(&called);
}

static void await_call(void)
{
	const struct timespec deadline = {.tv_sec = time(NULL) + 60};

	assert_int_equal(sem_timedwait(&called, &deadline), 0);
}

static int set_up(void **)
{
	revision = START;
	has_returned = false;
	fixture = fixture_new();
	assert_int_equal(watch_open(&watch, fixture->store), 0);
	watcher = watcher_open(watch, 0, count_call, NULL);
	return sem_init(&called, 0, 0) | sem_init(&resumed, 0, 0);
}

static int tear_down(void **)
{
	if (watcher != NULL) {
		watcher_close(watcher);
	}
	watch_close(watch);
	fixture_free(fixture);
	return sem_destroy(&called) | sem_destroy(&resumed);
}

#define FIXTURE void *unused, set_up, tear_down

static void reopen(uint64_t from, void (*ready_cb)(void *ctx))
{
	watcher_close(watcher);
	watcher = watcher_open(watch, from, ready_cb, NULL);
}

/* The path of an event depends on its revision, in every byte. */
static void fill_path(char *path, uint64_t of, size_t len)
{
	for (size_t i = 0; i < len; i++) {
		path[i] = (char)('a' + (of + i) % 23);
	}
	path[len] = '\0';
}

static void add(unsigned n, size_t path_len)
{
	char path[EVENT_PATH_MAX + 1];

	for (unsigned i = 0; i < n; i++) {
		const uint64_t next = ++revision;
		const struct event event = {
			.revision = next,
			.ino = next + 1,
			.origin = next + 2,
			.parent = next + 3,
			.replaced = next + 4,
			.op = EVENT_MOVED_TO,
			.type = S_IFSOCK,
			.path = path,
			.path_len = path_len,
		};

		fill_path(path, next, path_len);
		watch_add(watch, &event);
	}
}

static void install(uint64_t snapshot_revision)
{
	revision = snapshot_revision;
	watch_add(watch, NULL);
}

static void expect_events(uint64_t first, uint64_t last, size_t path_len)
{
	char path[EVENT_PATH_MAX + 1];
	struct watch_item item;

	for (uint64_t i = first; i <= last; i++) {
		assert_true(watcher_next(watcher, &item));
		assert_int_equal(item.kind, WATCH_EVENT);
		assert_int_equal(item.event.revision, i);
		assert_int_equal(item.event.ino, i + 1);
		assert_int_equal(item.event.origin, i + 2);
		assert_int_equal(item.event.parent, i + 3);
		assert_int_equal(item.event.replaced, i + 4);
		assert_int_equal(item.event.op, EVENT_MOVED_TO);
		assert_int_equal(item.event.type, S_IFSOCK);
		assert_int_equal(item.event.path_len, path_len);
		fill_path(path, i, path_len);
		assert_string_equal(item.event.path, path);
	}
}

static enum watch_gap expect_notice(enum watch_kind kind, uint64_t at)
{
	struct watch_item item = {0};

	assert_true(watcher_next(watcher, &item));
	assert_int_equal(item.kind, kind);
	assert_int_equal(item.event.revision, at);
	return item.gap;
}

static void expect_gap(enum watch_gap gap, uint64_t last_lost)
{
	assert_int_equal(expect_notice(WATCH_GAP, last_lost), gap);
}

static void expect_nothing(void)
{
	struct watch_item item;

	assert_false(watcher_next(watcher, &item));
}

TEST(a_new_watcher_sees_only_later_events, FIXTURE)
{
	add(3, 5);
	reopen(0, count_call);
	expect_nothing();
	add(2, 5);
	expect_events(START + 4, START + 5, 5);
	expect_nothing();
}

TEST(from_is_inclusive_and_may_be_in_the_future, FIXTURE)
{
	add(3, 5);
	reopen(START + 2, count_call);
	expect_events(START + 2, START + 3, 5);
	reopen(START + 6, count_call);
	add(2, 5);
	expect_nothing();
	add(1, 5);
	expect_events(START + 6, START + 6, 5);
}

TEST(events_before_the_start_are_too_old, FIXTURE)
{
	add(1, 5);
	reopen(START + 1, count_call);
	expect_events(START + 1, START + 1, 5);
	reopen(START, count_call);
	expect_gap(WATCH_GAP_TOO_OLD, START);
	expect_events(START + 1, START + 1, 5);
}

TEST(a_full_ring_loses_nothing_until_the_next_event, FIXTURE)
{
	add(WATCH_EVENTS_MAX, 1);
	expect_events(START + 1, START + 1, 1);
	add(2, 1);
	expect_gap(WATCH_GAP_SLOW, START + 2);
	expect_events(START + 3, revision, 1);
	expect_nothing();
	assert_int_equal(watch_gaps(watch), 1);
}

TEST(long_paths_wrap_around_and_displace_events, FIXTURE)
{
	const unsigned fit = WATCH_PATH_BYTES_MAX / EVENT_PATH_MAX;

	add(3 * fit + 7, EVENT_PATH_MAX);
	expect_gap(WATCH_GAP_SLOW, revision - fit);
	expect_events(revision - fit + 1, revision, EVENT_PATH_MAX);
}

TEST(a_snapshot_is_a_gap_unless_it_skips_no_event, FIXTURE)
{
	add(1, 5);
	install(START + 1);
	expect_events(START + 1, START + 1, 5);
	expect_nothing();
	install(START + 50);
	await_call();
	add(1, 5);
	expect_gap(WATCH_GAP_SNAPSHOT, START + 50);
	expect_events(START + 51, START + 51, 5);
}

static void restart_before_the_upgrade(uint64_t from)
{
	watcher_close(watcher);
	watch_close(watch);
	revision = 0;
	assert_int_equal(watch_open(&watch, fixture->store), 0);
	watcher = watcher_open(watch, from, count_call, NULL);
}

TEST(an_upgrade_is_no_gap, FIXTURE)
{
	for (uint64_t from = 0; from <= STORE_FIRST_REVISION; from++) {
		restart_before_the_upgrade(from);
		revision = STORE_FIRST_REVISION;
		add(1, 5);
		expect_events(revision, revision, 5);
	}
}

TEST(revisions_that_a_restore_skips_are_too_old, FIXTURE)
{
	restart_before_the_upgrade(50);
	revision = START;
	add(1, 5);
	expect_gap(WATCH_GAP_TOO_OLD, START);
	expect_events(START + 1, START + 1, 5);
}

TEST(the_offline_notice_follows_the_events_and_comes_once, FIXTURE)
{
	add(1, 5);
	watch_set_offline(watch, true);
	expect_events(START + 1, START + 1, 5);
	expect_notice(WATCH_OFFLINE, START + 1);
	watch_set_offline(watch, true);
	expect_nothing();
	watch_set_offline(watch, false);
	await_call();
	add(1, 5);
	expect_notice(WATCH_ONLINE, START + 1);
	expect_events(START + 2, START + 2, 5);
}

static bool is_last_event(void *, const struct event *event)
{
	return event->revision == revision;
}

static void expect_wanted(enum watch_kind kind, uint64_t at)
{
	struct watch_item item;

	assert_true(watcher_next_wanted(watcher, is_last_event, &item));
	assert_int_equal(item.kind, kind);
	assert_int_equal(item.event.revision, at);
	assert_int_equal(watcher_revision(watcher), at);
}

TEST(one_call_skips_a_limited_number_of_unwanted_events, FIXTURE)
{
	add(WATCH_SKIPS_MAX, 5);
	expect_wanted(WATCH_EVENT, revision);
	add(WATCH_SKIPS_MAX + 1, 5);
	expect_wanted(WATCH_SKIPPED, revision - 1);
	expect_wanted(WATCH_EVENT, revision);
}

TEST(a_filter_skips_no_notice, FIXTURE)
{
	install(START + 10);
	add(2, 5);
	watch_set_offline(watch, true);
	revision++;
	expect_wanted(WATCH_GAP, START + 10);
	expect_wanted(WATCH_OFFLINE, START + 12);
}

static void *resume_later(void *arg)
{
	const struct timespec pause = {.tv_nsec = 20000000};

	(void)nanosleep(&pause, NULL);
	(void)sem_post(&resumed);
	return arg;
}

static void block(void *ctx)
{
	count_call(ctx);
	(void)sem_wait(&resumed);
	has_returned = true;
}

TEST(a_stuck_callback_delays_the_close_but_no_event, FIXTURE)
{
	pthread_t thread;

	reopen(0, block);
	expect_nothing();
	add(1, 5);
	await_call();
	add(2 * WATCH_EVENTS_MAX, 5);
	assert_int_equal(pthread_create(&thread, NULL, resume_later, NULL), 0);
	reopen(0, count_call);
	assert_true(has_returned);
	assert_int_equal(pthread_join(thread, NULL), 0);
}

static void close_itself(void *ctx)
{
	watcher_close(watcher);
	watcher = NULL;
	count_call(ctx);
}

TEST(a_callback_may_close_its_watcher, FIXTURE)
{
	reopen(0, close_itself);
	expect_nothing();
	add(1, 5);
	await_call();
	assert_int_equal(watch_watchers(watch), 0);
}

static void *add_many(void *arg)
{
	add(WATCH_EVENTS_MAX, 5);
	return arg;
}

TEST(no_wakeup_is_lost_while_events_arrive, FIXTURE)
{
	struct watch_item item;
	uint64_t last = START;
	pthread_t thread;

	assert_int_equal(pthread_create(&thread, NULL, add_many, NULL), 0);
	while (last < START + WATCH_EVENTS_MAX) {
		if (watcher_next(watcher, &item)) {
			assert_int_equal(item.event.revision, ++last);
		} else {
			await_call();
		}
	}
	assert_int_equal(pthread_join(thread, NULL), 0);
}
