/* Tests the library's transactions, revisions and TTLs. */
#include "cluster/api/handle_i.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "tests/lib/fixtures/library_fixture.h"
#include "tests/lib/test.h"

#define ONE_NODE struct fixture *f, set_up_one, tear_down
#define CLUSTER  struct fixture *f, set_up_cluster, tear_down

enum { TRANSFERS = 30, HOUR_MS = 3600 * 1000 };

static int run_step(struct fixture *f, int i, struct huffle_step step)
{
	return huffle_txn(f->nodes[i], &step, 1, NULL, NULL);
}

static void assert_absent(struct fixture *f, int i, const char *key)
{
	void *value = NULL;
	size_t len;

	assert_int_equal(huffle_get(f->nodes[i], key, &value, &len), -ENOENT);
}

TEST(changes_apply_only_if_all_comparisons_hold, ONE_NODE)
{
	struct huffle_step steps[] = {
		{.op = HUFFLE_PUT, .key = "d/e/new", .value = "n", .len = 1},
		{.op = HUFFLE_IF_EXISTS, .key = "a"},
		{.op = HUFFLE_IF_VALUE, .key = "a", .value = "2", .len = 1},
		{.op = HUFFLE_IF_REVISION, .key = "a"},
		{.op = HUFFLE_IF_ABSENT, .key = "b"},
		{.op = HUFFLE_DELETE, .key = "a"},
	};
	const size_t n = ARRAY_SIZE(steps);
	uint64_t revision = 0;
	size_t failed = 0;

	set(f, 0, "b", "");
	for (size_t i = 1; i <= 4; i++) {
		assert_int_equal(
			huffle_txn(f->nodes[0], steps, n, &revision, &failed),
			-ECANCELED);
		assert_int_equal(failed, i);
		assert_int_equal(revision, 0);
		assert_absent(f, 0, "d");
		/* Make that comparison hold. */
		if (i <= 2) {
			set(f, 0, "a", i == 1 ? "1" : "2");
		} else {
			steps[3].revision = key_revision(f, 0, "a");
		}
	}
	assert_int_equal(huffle_delete(f->nodes[0], "b"), 0);
	assert_int_equal(huffle_txn(f->nodes[0], steps, n, &revision, &failed),
			 0);
	assert_int_equal(revision, tree_revision(f, 0));
	assert_value(f, 0, "d/e/new", "n");
	assert_absent(f, 0, "a");
}

TEST(bad_steps_are_rejected, ONE_NODE)
{
	static const char large[HUFFLE_VALUE_MAX];
	static const struct {
		int error;
		struct huffle_step step;
	} cases[] = {
		{-EINVAL, {.key = "k"}},
		{-EINVAL, {.op = HUFFLE_DELETE + 1, .key = "k"}},
		{-EINVAL, {.op = HUFFLE_PUT}},
		{-EINVAL, {.op = HUFFLE_PUT, .key = "d/../k"}},
		{-EINVAL, {.op = HUFFLE_PUT, .key = ".status"}},
		{-EINVAL, {.op = HUFFLE_PUT, .key = "k", .len = 1}},
		{-EINVAL, {.op = HUFFLE_PUT, .key = "k", .ttl_ms = UINT64_MAX}},
		{-EFBIG,
		 {.op = HUFFLE_PUT,
		  .key = "k",
		  .value = large,
		  .len = sizeof(large)}},
		{-EFBIG,
		 {.op = HUFFLE_PUT,
		  .key = "k",
		  .value = large,
		  .len = SIZE_MAX}},
		{-EISDIR, {.op = HUFFLE_DELETE, .key = "d"}},
		{-ENOTDIR, {.op = HUFFLE_PUT, .key = "d/k/x"}},
	};
	struct huffle_step many[HUFFLE_STEPS_MAX + 1];
	uint64_t before;

	set(f, 0, "d/k", "v");
	before = tree_revision(f, 0);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		assert_int_equal(run_step(f, 0, cases[i].step), cases[i].error);
	}
	for (size_t i = 0; i < ARRAY_SIZE(many); i++) {
		many[i] = (struct huffle_step){.op = HUFFLE_IF_EXISTS,
					       .key = "d"};
	}
	assert_int_equal(
		huffle_txn(f->nodes[0], many, ARRAY_SIZE(many), NULL, NULL),
		-EFBIG);
	assert_int_equal(
		huffle_txn(f->nodes[0], many, HUFFLE_STEPS_MAX, NULL, NULL), 0);
	assert_int_equal(huffle_txn(f->nodes[0], NULL, 0, NULL, NULL), 0);
	assert_int_equal(tree_revision(f, 0), before);
}

TEST(steps_of_a_later_version_work, ONE_NODE)
{
	struct {
		struct huffle_step known;
		uint64_t added;
	} steps[] = {
		{{.op = HUFFLE_PUT, .key = "a"}, 0},
		{{.op = HUFFLE_PUT, .key = "b"}, 1},
	};
	const struct huffle_step *first = &steps[0].known;
	const size_t size = sizeof(steps[0]);

	assert_int_equal(
		huffle_txn_sized(size, f->nodes[0], first, 2, NULL, NULL),
		-E2BIG);
	assert_int_equal(huffle_txn_sized(8, f->nodes[0], first, 2, NULL, NULL),
			 -EINVAL);
	steps[1].added = UINT64_C(1) << 56; /* Only the last byte is set. */
	assert_int_equal(
		huffle_txn_sized(size, f->nodes[0], first, 2, NULL, NULL),
		-E2BIG);
	steps[1].added = 0;
	assert_int_equal(
		huffle_txn_sized(size, f->nodes[0], first, 2, NULL, NULL), 0);
	assert_value(f, 0, "b", "");
}

/* Prepares steps[0] and steps[1] to add `amount` to an unchanged key. */
static int plan_addition(struct huffle_node *node, const char *key, int amount,
			 struct huffle_step *steps, char text[16])
{
	void *value;
	size_t len;
	int rv;

	steps[0] = (struct huffle_step){.op = HUFFLE_IF_REVISION, .key = key};
	rv = huffle_get_rev(node, key, &value, &len, &steps[0].revision);
	if (rv == 0) {
		(void)snprintf(text, 16, "%d",
			       (int)strtol(value, NULL, 10) + amount);
		steps[1] = (struct huffle_step){.op = HUFFLE_PUT,
						.key = key,
						.value = text,
						.len = strlen(text)};
		free(value);
	}
	return rv;
}

/* Moves 1 from "a" to "b", TRANSFERS times. Returns NULL on an error. */
static void *transfer(void *node)
{
	struct huffle_step steps[4];
	char text[2][16];

	for (int done = 0; done < TRANSFERS;) {
		int rv = plan_addition(node, "a", -1, &steps[0], text[0]);

		if (rv == 0) {
			rv = plan_addition(node, "b", 1, &steps[2], text[1]);
		}
		if (rv == 0) {
			rv = huffle_txn(node, steps, 4, NULL, NULL);
		}
		if (rv != 0 && rv != -ECANCELED) {
			return NULL;
		}
		done += rv == 0 ? 1 : 0;
	}
	return node;
}

TEST(concurrent_transfers_are_neither_lost_nor_repeated, CLUSTER)
{
	pthread_t threads[NODES];
	void *results[NODES];

	set(f, 0, "a", "100");
	set(f, 0, "b", "0");
	for (int i = 0; i < NODES; i++) {
		assert_int_equal(thread_start(&threads[i], "transfer", transfer,
					      f->nodes[i]),
				 0);
	}
	for (int i = 0; i < NODES; i++) {
		assert_int_equal(pthread_join(threads[i], &results[i]), 0);
	}
	assert_memory_equal(results, f->nodes, sizeof(results));
	assert_value(f, 1, "a", "10");
	assert_value(f, 2, "b", "90");
}

static void put_with_ttl(struct fixture *f, const char *key, uint64_t ttl_ms)
{
	const struct huffle_step step = {
		.op = HUFFLE_PUT, .key = key, .ttl_ms = ttl_ms};

	assert_int_equal(run_step(f, 0, step), 0);
}

TEST(a_key_with_a_ttl_expires, ONE_NODE)
{
	struct huffle_watcher *w = start_watcher(f, 0, "k", 0);
	struct huffle_event event;

	put_with_ttl(f, "k", 50);
	do {
		assert_int_equal(huffle_watch_next(w, READY_MS, &event), 0);
	} while (event.op != HUFFLE_EVENT_DELETE);
	assert_int_equal(huffle_set_ttl(f->nodes[0], "k", HOUR_MS), -ENOENT);
	set(f, 0, "k", "v");
	assert_int_equal(huffle_set_ttl(f->nodes[0], "k", 50), 0);
	expect_event(w, HUFFLE_EVENT_CREATE, "k");
	expect_event(w, HUFFLE_EVENT_ATTRIB, "k");
	expect_event(w, HUFFLE_EVENT_DELETE, "k");
	huffle_watch_close(w);
}

static struct record_expiry expiry_of(struct fixture *f, const char *name)
{
	struct store *store = f->nodes[0]->store;
	struct record_expiry expiry;
	struct inode inode;

	assert_int_equal(store_lookup(store, NULL, STORE_ROOT_INO, name,
				      strlen(name), &inode),
			 0);
	assert_int_equal(store_expiry(store, NULL, inode.ino, &expiry), 0);
	return expiry;
}

TEST(a_ttl_is_renewed_until_it_is_removed, ONE_NODE)
{
	struct huffle_node *node = f->nodes[0];
	uint64_t renewed;

	put_with_ttl(f, "k", HOUR_MS);
	renewed = expiry_of(f, "k").renewed;
	set(f, 0, "k", "v");
	assert_true(expiry_of(f, "k").renewed > renewed);
	put_with_ttl(f, "k", 0);
	assert_int_equal(expiry_of(f, "k").ttl_ms, HOUR_MS);
	renewed = expiry_of(f, "k").renewed;
	assert_int_equal(huffle_set_ttl(node, "k", HOUR_MS), 0);
	assert_true(expiry_of(f, "k").renewed > renewed);
	assert_int_equal(huffle_set_ttl(node, "k", UINT64_MAX), -EINVAL);
	assert_int_equal(huffle_set_ttl(node, "k", 0), 0);
	assert_int_equal(expiry_of(f, "k").ttl_ms, 0);
	set(f, 0, "d/k", "v");
	assert_int_equal(huffle_set_ttl(node, "d", HOUR_MS), -EISDIR);
	assert_int_equal(huffle_set_ttl(node, "", HOUR_MS), -EINVAL);
}

TEST(an_ephemeral_key_ends_with_its_session, CLUSTER)
{
	const struct huffle_step step = {
		.op = HUFFLE_PUT, .key = "k", .ephemeral = 1};
	struct huffle_watcher *w;

	assert_int_equal(run_step(f, 2, step), 0);
	set(f, 1, "k", "still bound to node 2");
	w = start_watcher(f, 0, "k", 0);
	close_node(f, 2);
	assert_int_equal(open_node(f, 2), 0);
	expect_event(w, HUFFLE_EVENT_DELETE, "k");
	assert_absent(f, 1, "k");
	huffle_watch_close(w);
}
