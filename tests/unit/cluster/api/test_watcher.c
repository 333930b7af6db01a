/* Tests the library's watchers. */
#include <poll.h>
#include <stdatomic.h>

#include "cluster/watch/watch.h"
#include "store/base/thread.h"
#include "tests/lib/fixtures/library_fixture.h"
#include "tests/lib/test.h"

#define ONE_NODE struct fixture *f, set_up_one, tear_down
#define CLUSTER  struct fixture *f, set_up_cluster, tear_down

static void expect_nothing(struct huffle_watcher *w)
{
	struct huffle_event event;

	assert_int_equal(huffle_watch_next(w, 5, &event), -ETIMEDOUT);
}

TEST(a_watcher_reports_its_key_and_those_below, ONE_NODE)
{
	struct huffle_watcher *w = start_watcher(f, 0, "d", 0);
	struct huffle_event event;

	set(f, 0, "dd", "v");
	set(f, 0, "d/k", "v");
	set(f, 0, "d/k", "w");
	assert_int_equal(huffle_delete(f->nodes[0], "d/k"), 0);
	assert_int_equal(huffle_watch_next(w, READY_MS, &event), 0);
	assert_string_equal(event.key, "d");
	assert_int_equal(event.type, HUFFLE_TYPE_DIRECTORY);
	expect_event(w, HUFFLE_EVENT_CREATE, "d/k");
	expect_event(w, HUFFLE_EVENT_MODIFY, "d/k");
	assert_int_equal(expect_event(w, HUFFLE_EVENT_DELETE, "d/k"),
			 tree_revision(f, 0));
	expect_nothing(w);
	huffle_watch_close(w);
	assert_int_equal(huffle_watch(f->nodes[0], "d/", 0, &w), -EINVAL);
}

TEST(from_is_inclusive_and_outlasts_a_restart, ONE_NODE)
{
	struct huffle_watcher *w;
	uint64_t from;

	set(f, 0, "a", "v");
	set(f, 0, "b", "v");
	from = key_revision(f, 0, "b");
	w = start_watcher(f, 0, "", from);
	assert_int_equal(expect_event(w, HUFFLE_EVENT_CREATE, "b"), from);
	huffle_watch_close(w);

	close_node(f, 0);
	assert_int_equal(open_node(f, 0), 0);
	w = start_watcher(f, 0, "", from);
	set(f, 0, "c", "v");
	assert_int_equal(expect_event(w, HUFFLE_EVENT_CREATE, "b"), from);
	expect_event(w, HUFFLE_EVENT_CREATE, "c");
	huffle_watch_close(w);
}

TEST(the_start_is_linearizable, CLUSTER)
{
	for (int i = 0; i < 60; i++) {
		struct huffle_watcher *w;

		set(f, i % NODES, "k", "before");
		w = start_watcher(f, (i + 1) % NODES, "", 0);
		assert_int_equal(huffle_delete(f->nodes[i % NODES], "k"), 0);
		assert_int_equal(expect_event(w, HUFFLE_EVENT_DELETE, "k"),
				 tree_revision(f, (i + 2) % NODES));
		huffle_watch_close(w);
	}
}

/* Long keys fill the ring sooner. */
TEST(a_slow_watcher_gets_a_gap_and_delays_no_other, ONE_NODE)
{
	struct huffle_watcher *slow;
	struct huffle_watcher *fast;
	char key[HUFFLE_KEY_MAX + 1] = "";
	uint64_t lost;

	for (size_t i = 0; i < HUFFLE_KEY_MAX; i++) {
		key[i] = i % 256 == 255 ? '/' : 'k';
	}
	set(f, 0, key, "v");
	slow = start_watcher(f, 0, "", 0);
	fast = start_watcher(f, 0, "", 0);
	expect_nothing(slow);
	for (int i = 0; i < WATCH_PATH_BYTES_MAX / HUFFLE_KEY_MAX + 2; i++) {
		set(f, 0, key, "v");
		expect_event(fast, HUFFLE_EVENT_MODIFY, key);
	}
	lost = expect_event(slow, HUFFLE_EVENT_GAP, "");
	assert_int_equal(expect_event(slow, HUFFLE_EVENT_MODIFY, key),
			 lost + 1);
	huffle_watch_close(slow);
	huffle_watch_close(fast);
}

TEST(the_loss_of_the_quorum_is_reported, CLUSTER)
{
	struct huffle_watcher *w = start_watcher(f, 0, "k", 0);

	close_node(f, 1);
	close_node(f, 2);
	expect_event(w, HUFFLE_EVENT_OFFLINE, "");
	assert_int_equal(open_node(f, 1), 0);
	expect_event(w, HUFFLE_EVENT_ONLINE, "");
	set(f, 1, "k", "v");
	expect_event(w, HUFFLE_EVENT_CREATE, "k");
	huffle_watch_close(w);
}

TEST(the_descriptor_is_readable_while_events_wait, ONE_NODE)
{
	struct huffle_watcher *w = start_watcher(f, 0, "", 0);
	struct pollfd p = {.events = POLLIN};
	struct huffle_event event;

	set(f, 0, "a", "v");
	p.fd = huffle_watch_fd(w);
	assert_int_equal(huffle_watch_fd(w), p.fd);
	assert_int_equal(poll(&p, 1, 0), 1);
	expect_event(w, HUFFLE_EVENT_CREATE, "a");
	expect_nothing(w);
	assert_int_equal(poll(&p, 1, 0), 0);
	set(f, 0, "b", "v");
	set(f, 0, "c", "v");
	assert_int_equal(poll(&p, 1, READY_MS), 1);
	expect_event(w, HUFFLE_EVENT_CREATE, "b");
	assert_int_equal(poll(&p, 1, 0), 1);
	expect_event(w, HUFFLE_EVENT_CREATE, "c");
	expect_nothing(w);
	close_node(f, 0);
	assert_int_equal(poll(&p, 1, 0), 1);
	assert_int_equal(huffle_watch_next(w, 0, &event), -ECANCELED);
	huffle_watch_close(w);
}

TEST(events_of_a_later_version_work, ONE_NODE)
{
	struct huffle_watcher *w = start_watcher(f, 0, "", 0);
	struct {
		struct huffle_event known;
		uint64_t added;
	} event = {.added = 1};

	set(f, 0, "k", "v");
	assert_int_equal(huffle_watch_next_sized(sizeof(event), w, READY_MS,
						 &event.known),
			 0);
	assert_string_equal(event.known.key, "k");
	assert_int_equal(event.added, 0);
	huffle_watch_close(w);
}

/* ---- Ending a thread that waits --------------------------------------- */

struct reader {
	pthread_t thread;
	struct huffle_watcher *watcher;
	bool closes; /* It closes the watcher itself. */
	int status;
};

static atomic_bool is_waiting;
static atomic_bool is_endless; /* Stands for a long history of another key. */

/* Reports that the reader waits, through the linker's --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
bool __real_watcher_next(struct watcher *watcher, struct watch_item *out);
bool __wrap_watcher_next(struct watcher *watcher, struct watch_item *out);

bool __wrap_watcher_next(struct watcher *watcher, struct watch_item *out)
{
	atomic_store(&is_waiting, true);
	if (atomic_load(&is_endless)) {
		out->kind = WATCH_EVENT;
		out->event = (struct event){
			.op = EVENT_MODIFY, .path = "other", .path_len = 5};
		return true;
	}
	return __real_watcher_next(watcher, out);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static void *read_one(void *arg)
{
	struct reader *r = arg;
	struct huffle_event event;

	r->status = huffle_watch_next(r->watcher, READY_MS, &event);
	if (r->closes) {
		huffle_watch_close(r->watcher);
	}
	return NULL;
}

static void start_reader(struct fixture *f, struct reader *r)
{
	const uint64_t deadline_ms = clock_ms() + READY_MS;

	r->watcher = start_watcher(f, 0, "", 0);
	atomic_store(&is_waiting, false);
	assert_int_equal(thread_start(&r->thread, "reader", read_one, r), 0);
	while (!atomic_load(&is_waiting)) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
}

static void expect_cancelled(struct reader *r)
{
	assert_int_equal(pthread_join(r->thread, NULL), 0);
	assert_int_equal(r->status, -ECANCELED);
}

TEST(a_long_history_of_other_keys_delays_no_timeout, ONE_NODE)
{
	struct huffle_watcher *w = start_watcher(f, 0, "key", 0);
	struct pollfd more = {.fd = huffle_watch_fd(w), .events = POLLIN};

	atomic_store(&is_endless, true);
	expect_nothing(w);
	atomic_store(&is_endless, false);
	assert_int_equal(poll(&more, 1, 0), 1);
	huffle_watch_close(w);
}

TEST(stopping_or_closing_ends_a_wait, ONE_NODE)
{
	struct reader r = {.closes = false};

	start_reader(f, &r);
	huffle_watch_close(r.watcher);
	expect_cancelled(&r);

	r.closes = true;
	start_reader(f, &r);
	huffle_watch_stop(r.watcher);
	expect_cancelled(&r);

	start_reader(f, &r);
	close_node(f, 0);
	expect_cancelled(&r);
}
