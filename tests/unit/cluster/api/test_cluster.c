/*
 * Tests the public library on a cluster of nodes in one process, connected over
 * loopback: replication, failover and membership changes. Longer scenarios are
 * in tests/integration.
 */
#include <poll.h>

#include "cluster/api/handle_i.h"
#include "cluster/huffleraft.h"
#include "cluster/node/node.h"
#include "store/base/check.h"
#include "store/base/thread.h"
#include "tests/lib/fixtures/library_fixture.h"
#include "tests/lib/test.h"

#define FIXTURE struct fixture *f, set_up_cluster, tear_down

TEST(writes_are_visible_on_all_nodes, FIXTURE)
{
	char value[16];
	int i;

	for (i = 0; i < 60; i++) {
		(void)snprintf(value, sizeof(value), "%d", i);
		set(f, i % 3, "k", value);
		assert_value(f, (i + 1) % 3, "k", value);
		assert_value(f, (i + 2) % 3, "k", value);
	}
	assert_int_equal(huffle_delete(f->nodes[2], "k"), 0);
	assert_int_equal(huffle_delete(f->nodes[0], "k"), -ENOENT);
}

/*
 * After a restart, libraft holds only the terms of old entries, so their data
 * has to be read from the log.
 */
TEST(entries_from_before_a_restart_are_replicated, FIXTURE)
{
	char key[16];
	int i;

	close_node(f, 2);
	for (i = 0; i < 40; i++) {
		(void)snprintf(key, sizeof(key), "k%d", i);
		set(f, i % 2, key, key);
	}
	for (i = 0; i < 2; i++) {
		huffle_close(f->nodes[i]);
		f->nodes[i] = NULL;
	}
	for (i = 0; i < NODES; i++) {
		assert_int_equal(open_node(f, i), 0);
	}
	assert_int_equal(huffle_wait(f->nodes[2], READY_MS), 0);
	for (i = 0; i < 40; i++) {
		(void)snprintf(key, sizeof(key), "k%d", i);
		assert_value(f, 2, key, key);
	}
}

TEST(two_nodes_continue_when_the_leader_closes, FIXTURE)
{
	struct huffle_status status;
	uint64_t deadline_ms;

	set(f, 1, "k", "before");
	huffle_close(f->nodes[0]); /* It transfers leadership first. */
	set(f, 1, "k", "without");
	assert_value(f, 2, "k", "without");
	deadline_ms = clock_ms() + READY_MS;
	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 5);
		huffle_status(f->nodes[1], &status);
		assert_int_equal(status.voters, 3);
	} while (!status.has_quorum);
	assert_int_equal(open_node(f, 0), 0);
	assert_int_equal(huffle_wait(f->nodes[0], READY_MS), 0);
	assert_value(f, 0, "k", "without");
}

static int leader_of(struct fixture *f)
{
	uint64_t deadline_ms = clock_ms() + READY_MS;
	struct huffle_status status;
	int i = 0;

	for (;;) {
		huffle_status(f->nodes[i], &status);
		if (strcmp(status.state, "leader") == 0) {
			return i;
		}
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 5);
		i = (i + 1) % NODES;
	}
}

/* The failed node stays open, as if its program had not noticed yet. */
TEST(two_nodes_continue_when_the_leader_fails, FIXTURE)
{
	int leader = leader_of(f);

	node_report_corruption(f->nodes[leader]->node);
	assert_int_equal(huffle_remove(f->nodes[leader], "n2"), -EROFS);
	set(f, (leader + 1) % NODES, "k", "without");
	assert_value(f, (leader + 2) % NODES, "k", "without");
}

TEST(a_removed_member_rejects_changes, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + READY_MS;
	struct huffle_status status;

	assert_int_equal(huffle_remove(f->nodes[1], f->listen[2]), 0);
	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 5);
		huffle_status(f->nodes[2], &status);
	} while (strcmp(status.state, "removed") != 0);
	assert_int_equal(huffle_set(f->nodes[2], "k", "v", 1), -EROFS);
	set(f, 0, "k", "two");
	assert_value(f, 1, "k", "two");
	assert_int_equal(huffle_join(f->nodes[0], f->listen[2]), -ENOTEMPTY);
	assert_int_equal(huffle_join(f->nodes[0], f->listen[1]), -EEXIST);
	/* A removed node fails at once, without waiting for a timeout. */
	deadline_ms = clock_ms() + READY_MS / 2;
	assert_int_equal(huffle_remove(f->nodes[2], f->listen[1]), -EROFS);
	assert_true(clock_ms() < deadline_ms);
}

struct completion {
	struct mutex lock;
	struct cond cond;
	bool done GUARDED_BY(lock);
	int status;
};

static void complete(void *ctx, int status)
{
	struct completion *w = ctx;

	mutex_lock(&w->lock);
	w->status = status;
	w->done = true;
	cond_signal(&w->cond);
	mutex_unlock(&w->lock);
}

static int wait_for(struct completion *w)
{
	uint64_t deadline_ms = clock_ms() + READY_MS;

	mutex_lock(&w->lock);
	while (!w->done) {
		assert_int_equal(
			cond_wait_until(&w->cond, &w->lock, deadline_ms), 0);
	}
	w->done = false;
	mutex_unlock(&w->lock);
	return w->status;
}

/* Transfers leadership, and retries while the target lags (-EAGAIN). */
static int transfer_leadership(struct huffle_node *node, const char *to,
			       struct completion *w)
{
	uint64_t deadline_ms = clock_ms() + READY_MS;
	int rv;

	do {
		assert_true(clock_ms() < deadline_ms);
		assert_int_equal(huffle_transfer_async(node, to, complete, w),
				 0);
		rv = wait_for(w);
	} while (rv == -EAGAIN);
	return rv;
}

/*
 * Asks node `by` to transfer leadership to node `to`, named `member`, until a
 * third node sees it as the leader. Another node may be elected in between.
 */
static void make_leader(struct fixture *f, int by, int to, const char *member,
			struct completion *w)
{
	uint64_t deadline_ms = clock_ms() + READY_MS;
	struct huffle_status status;

	do {
		assert_true(clock_ms() < deadline_ms);
		assert_int_equal(transfer_leadership(f->nodes[by], member, w),
				 0);
		(void)poll(NULL, 0, 5);
		huffle_status(f->nodes[(to + 1) % NODES], &status);
	} while (strcmp(status.leader_address, f->listen[to]) != 0);
}

TEST(membership_changes_work_asynchronously, FIXTURE)
{
	struct completion w = {.done = false};

	mutex_init(&w.lock);
	cond_init(&w.cond);
	make_leader(f, 0, 1, "n2", &w);
	make_leader(f, 2, 2, f->listen[2], &w);
	assert_int_equal(huffle_transfer(f->nodes[0], "nobody"), -EINVAL);
	open_on_free_port(f, NODES);
	assert_int_equal(
		huffle_join_async(f->nodes[1], f->listen[NODES], complete, &w),
		0);
	assert_int_equal(wait_for(&w), 0);
	assert_int_equal(huffle_wait(f->nodes[NODES], READY_MS), 0);
	set(f, NODES, "k", "v");
	assert_int_equal(huffle_remove_async(f->nodes[1], "n4", complete, &w),
			 0);
	assert_int_equal(wait_for(&w), 0);
	assert_int_equal(huffle_remove_async(f->nodes[1], "n4", complete, &w),
			 0);
	assert_int_equal(wait_for(&w), -ENOENT);
	cond_fini(&w.cond);
	mutex_fini(&w.lock);
}

/* Without a leader, the change would wait for the whole request timeout. */
TEST(closing_cancels_a_membership_change, FIXTURE)
{
	struct completion w = {.done = false};
	struct huffle_status status;
	uint64_t deadline_ms;

	mutex_init(&w.lock);
	cond_init(&w.cond);
	close_node(f, 0);
	close_node(f, 1);
	deadline_ms = clock_ms() + READY_MS;
	loopback_next(f->listen[NODES]); /* Nothing listens there. */
	do {                             /* It may have been the last leader. */
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 5);
		huffle_status(f->nodes[2], &status);
	} while (status.voters_reachable > 1 ||
		 strcmp(status.state, "leader") == 0);
	assert_int_equal(
		huffle_join_async(f->nodes[2], f->listen[NODES], complete, &w),
		0);
	close_node(f, 2);
	assert_int_equal(wait_for(&w), -EINTR);
	cond_fini(&w.cond);
	mutex_fini(&w.lock);
}

TEST(a_tenth_member_is_rejected, FIXTURE)
{
	struct huffle_status status;
	int i;

	for (i = NODES; i < NODES_MAX - 1; i++) {
		open_on_free_port(f, i);
		assert_int_equal(huffle_join(f->nodes[0], f->listen[i]), 0);
	}
	open_on_free_port(f, i);
	assert_int_equal(huffle_join(f->nodes[1], f->listen[i]), -EMLINK);
	huffle_status(f->nodes[i], &status);
	assert_string_equal(status.state, "unjoined");
	huffle_status(f->nodes[0], &status);
	assert_int_equal(status.voters, NODES_MAX - 1);
	assert_int_equal(huffle_join(f->nodes[1], f->listen[2]), -EEXIST);
	/* Removing a member frees a slot. */
	assert_int_equal(huffle_remove(f->nodes[1], f->listen[8]), 0);
	assert_int_equal(huffle_join(f->nodes[2], f->listen[i]), 0);
}

/* ---- Renames ---------------------------------------------------------- */

/* A member that proposes renames, which the library has no call for. */
struct renamer {
	struct logger logger;
	struct node *node;
	struct proposal proposal;
	struct mutex lock;
	struct cond cond;
	bool done GUARDED_BY(lock);
	int status;
};

static void open_renamer(struct fixture *f, struct renamer *r)
{
	char address[LOOPBACK_MAX];
	char data_dir[TEMPDIR_MAX + 32];
	const struct node_config config = {
		.data_dir = data_dir,
		.name = "renamer",
		.advertise = address,
		.listen = address,
		.token = (const uint8_t *)TOKEN,
		.token_len = sizeof(TOKEN) - 1,
		.request_timeout_ms = READY_MS,
		.election_timeout_ms = ELECTION_MS,
		.heartbeat_ms = HEARTBEAT_MS,
		.session_timeout_ms = 10000,
		.value_max_bytes = 1 << 20,
		.logger = &r->logger,
	};
	struct err err;

	memset(r, 0, sizeof(*r));
	r->logger.fd = -1;
	mutex_init(&r->lock);
	cond_init(&r->cond);
	(void)snprintf(data_dir, sizeof(data_dir), "%s/renamer", f->dir);
	loopback_next(address);
	assert_int_equal(node_open(&r->node, &config, &err), 0);
	assert_int_equal(huffle_join(f->nodes[0], address), 0);
	assert_int_equal(node_wait_serving(r->node, READY_MS), 0);
}

static void close_renamer(struct renamer *r)
{
	node_close(r->node);
	cond_fini(&r->cond);
	mutex_fini(&r->lock);
}

static void proposed(struct proposal *p, int status,
		     const struct command_result *result)
{
	struct renamer *r = CONTAINER_OF(p, struct renamer, proposal);

	mutex_lock(&r->lock);
	r->status = status == 0 ? result->code : status;
	r->done = true;
	cond_signal(&r->cond);
	mutex_unlock(&r->lock);
}

static void change_root(struct renamer *r, enum command_type type,
			const char *name, const char *new_name)
{
	memset(&r->proposal, 0, sizeof(r->proposal));
	r->proposal.command = (struct command){
		.type = type,
		.parent = STORE_ROOT_INO,
		.new_parent = STORE_ROOT_INO,
		.name = name,
		.name_len = (uint16_t)strlen(name),
		.new_name = new_name,
		.new_name_len = (uint16_t)strlen(new_name),
		.mode = 0755,
	};
	r->proposal.cb = proposed;
	mutex_lock(&r->lock);
	r->done = false;
	mutex_unlock(&r->lock);
	node_propose(r->node, &r->proposal);
	mutex_lock(&r->lock);
	while (!r->done) {
		cond_wait(&r->cond, &r->lock);
	}
	mutex_unlock(&r->lock);
	assert_int_equal(r->status, 0);
}

/*
 * Commands identify a directory by inode number. A lookup on a node that has
 * not yet applied a completed rename would find the wrong directory.
 */
TEST(writes_follow_completed_renames, FIXTURE)
{
	struct renamer r;
	char text[16];
	int i;

	open_renamer(f, &r);
	change_root(&r, COMMAND_MKDIR, "a", "");
	for (i = 0; i < 200; i++) {
		(void)snprintf(text, sizeof(text), "old%d", i);
		change_root(&r, COMMAND_RENAME, "a", text);
		change_root(&r, COMMAND_MKDIR, "a", "");
		set(f, 1 + i % 2, "a/k", text);
		assert_value(f, 2 - i % 2, "a/k", text);
	}
	for (i = 0; i < 200; i++) {
		(void)snprintf(text, sizeof(text), "gone%d", i);
		change_root(&r, COMMAND_RENAME, "a", text);
		assert_int_equal(huffle_delete(f->nodes[1 + i % 2], "a/k"),
				 -ENOENT);
		change_root(&r, COMMAND_MKDIR, "a", "");
		set(f, 0, "a/k", text);
	}
	close_renamer(&r);
}
