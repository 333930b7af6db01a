/* Tests huffle_wait(), huffle_explain() and huffle_members() on real nodes. */
#include <fcntl.h>
#include <poll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "cluster/api/handle_i.h"
#include "cluster/node/node_i.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/library_fixture.h"
#include "tests/lib/test.h"

#define ONE     struct fixture *f, set_up_one, tear_down
#define CLUSTER struct fixture *f, set_up_cluster, tear_down

static atomic_bool is_disk_hung;
static atomic_bool is_disk_broken;
static atomic_bool is_callback_stuck;

static void wait_while(const atomic_bool *condition)
{
	while (*condition) {
		(void)poll(NULL, 0, 5);
	}
}

int __wrap_fdatasync(int fd);
int __wrap_fdatasync(int fd)
{
	wait_while(&is_disk_hung);
	errno = EIO;
	return is_disk_broken ? -1 : (int)syscall(SYS_fdatasync, fd);
}

static void done_cb(void *, int)
{
	wait_while(&is_callback_stuck);
}

static void add_second(struct fixture *f)
{
	open_on_free_port(f, 1);
	assert_int_equal(huffle_join(f->nodes[0], f->listen[1]), 0);
	set(f, 1, "k", "v");
}

/* ---- Causes; each returns the node that it makes unready ----------------- */

static int open_without_cluster(struct fixture *f)
{
	open_on_free_port(f, 1);
	return 1;
}

static int remove_second(struct fixture *f)
{
	add_second(f);
	assert_int_equal(huffle_remove(f->nodes[0], f->listen[1]), 0);
	return 1;
}

static int close_second(struct fixture *f)
{
	add_second(f);
	close_node(f, 1);
	return 0;
}

static int start_write(struct fixture *f)
{
	assert_int_equal(
		huffle_set_async(f->nodes[0], "k", "", 0, done_cb, NULL), 0);
	return 0;
}

static int hang_disk(struct fixture *f)
{
	is_disk_hung = true;
	return start_write(f);
}

static void raise_reserve(void *node)
{
	((struct node *)node)->space.config.reserve_bytes = UINT64_MAX / 2;
}

static int hang_full_disk(struct fixture *f)
{
	struct node *node = f->nodes[0]->node;

	set(f, 0, "k", "v");
	loop_call(&node->loop, raise_reserve, node);
	is_disk_hung = true;
	assert_int_equal(huffle_delete_async(f->nodes[0], "k", done_cb, NULL),
			 0);
	return 0;
}

static int break_disk(struct fixture *f)
{
	is_disk_broken = true;
	return start_write(f);
}

static int block_loop(struct fixture *f)
{
	is_callback_stuck = true;
	assert_int_equal(
		huffle_transfer_async(f->nodes[0], "n1", done_cb, NULL), 0);
	return 0;
}

static int report_corruption(struct fixture *f)
{
	node_report_corruption(f->nodes[0]->node);
	return 0;
}

static int move_data(struct fixture *f)
{
	const int dir = open(f->dir, O_PATH | O_CLOEXEC);

	assert_int_equal(renameat(dir, "d0", dir, "moved"), 0);
	(void)close(dir);
	return 0;
}

/* The first node of the fixture always sets `bootstrap`. */
static int reinstall_first(struct fixture *f)
{
	add_second(f);
	close_node(f, 0);
	(void)move_data(f);
	assert_int_equal(open_node(f, 0), 0);
	return 0;
}

/* ---- Readiness ---------------------------------------------------------- */

/*
 * A state without a `cause` is brief, or needs much data, other machines or
 * another release. The daemon's tests show that a node publishes it, so here
 * the test edits the published status.
 */
static const struct state {
	enum problem_kind kind;
	const char *text; /* Part of the explanation. */
	int (*cause)(struct fixture *f);
} states[] = {
	{PROBLEM_UNJOINED, "not a member", open_without_cluster},
	{PROBLEM_REMOVED, "has removed this node", remove_second},
	{PROBLEM_NO_LEADER, "is unreachable", close_second},
	{PROBLEM_SLOW_DISK, "this node's disk", hang_disk},
	{PROBLEM_STALLED, " for ", hang_disk},
	{PROBLEM_DISK_FULL, "bytes free", hang_full_disk},
	{PROBLEM_BLOCKED, "event loop", block_loop},
	{PROBLEM_FAILED, "Input/output error", break_disk},
	{PROBLEM_DAMAGED, "the database failed", report_corruption},
	{PROBLEM_DATA_MISSING, "deleted, moved or replaced", move_data},
	{PROBLEM_OTHER_CLUSTER, "cluster, so bootstrap", reinstall_first},
	{PROBLEM_STARTING, "opening its session", NULL},
	{PROBLEM_NO_QUORUM, "the leader has had no quorum", NULL},
	{PROBLEM_NO_SESSION, "session to open", NULL},
	{PROBLEM_UPGRADE_REQUIRED, "newer version", NULL},
	{PROBLEM_REPAIRING, "the detail", NULL},
	{PROBLEM_CATCHING_UP, "a snapshot from the leader", NULL},
	{PROBLEM_SNAPSHOT_REJECTED, "the detail", NULL},
	{PROBLEM_DISK_FULL, "does not fit", NULL},
	{PROBLEM_ADDRESS_MISSING, "lacks the node's address 127.", NULL},
	{PROBLEM_ROLLED_BACK, "the detail", NULL},
	{PROBLEM_DUPLICATE_ID, "the detail", NULL},
	{PROBLEM_DIVERGED, "the detail", NULL},
	{PROBLEM_SUPERSEDED, "the detail", NULL},
	{PROBLEM_OUTVOTED, "the detail", NULL},
};

struct verdict {
	const struct state *state;
	struct huffle_node *node;
	int rv;
	char reason[HUFFLE_ERROR_MAX];
};

static void ask(struct verdict *v)
{
	huffle_explain(v->node, v->reason);
	v->rv = huffle_wait(v->node, 0);
}

static void edit_status(struct status *status, enum problem_kind kind)
	REQUIRES(status->lock)
{
	struct node_status *s = &status->published;

	switch (kind) {
	case PROBLEM_STARTING:
		break;
	case PROBLEM_NO_QUORUM:
		s->has_quorum = false;
		break;
	case PROBLEM_NO_SESSION:
		status->delayed_since.session_ms = 1;
		break;
	case PROBLEM_UPGRADE_REQUIRED:
		s->state = NODE_UPGRADE_REQUIRED;
		break;
	case PROBLEM_REPAIRING:
		s->state = NODE_REPAIRING;
		(void)snprintf(s->reason, sizeof(s->reason), "the detail");
		break;
	case PROBLEM_CATCHING_UP:
		s->in_snapshot = true;
		/* That is no fault of a disk. */
		status->delayed_since.read_ms = 1;
		break;
	case PROBLEM_SNAPSHOT_REJECTED:
		problem_set(&s->snapshot, kind, "the detail");
		break;
	case PROBLEM_DISK_FULL:
		s->snapshot_unfit = true;
		break;
	case PROBLEM_ADDRESS_MISSING:
		problem_set(&s->missing_address, kind, "the detail");
		break;
	case PROBLEM_OUTVOTED:
		problem_set(&s->difference, kind, "the detail");
		break;
	default:
		s->state = NODE_QUARANTINED;
		problem_set(&s->membership, kind, "the detail");
	}
}

/* Runs on the loop, so that the node publishes nothing meanwhile. */
static void ask_in_state(void *arg)
{
	struct verdict *v = arg;
	struct status *status = &v->node->node->status;

	mutex_lock(&status->lock);
	edit_status(status, v->state->kind);
	status->session_open = v->state->kind != PROBLEM_STARTING;
	mutex_unlock(&status->lock);
	ask(v);
}

static bool names_cause(const struct verdict *v)
{
	const char *at = strstr(v->reason, problem_keyword(v->state->kind));

	return at != NULL && strstr(at, v->state->text) != NULL;
}

static void check_state(struct fixture *f, const struct state *state)
{
	const uint64_t deadline_ms = clock_ms() + READY_MS;
	struct verdict v = {.state = state, .node = f->nodes[0]};

	if (state->cause != NULL) {
		v.node = f->nodes[state->cause(f)];
	}
	while (!names_cause(&v) && clock_ms() < deadline_ms) {
		if (state->cause != NULL) {
			ask(&v);
		} else {
			loop_call(&v.node->node->loop, ask_in_state, &v);
		}
		(void)poll(NULL, 0, 10);
	}
	is_disk_hung = is_disk_broken = is_callback_stuck = false;
	printf("# %s\n", v.reason);
	assert_true(names_cause(&v));
	assert_int_equal(v.rv, problem_impact(state->kind) == PROBLEM_RESTART
				       ? -EIO
				       : -ETIMEDOUT);
	if (state->kind != PROBLEM_NO_LEADER) {
		assert_null(strstr(v.reason, "unreachable"));
	}
	if (state->cause == hang_disk || state->cause == hang_full_disk ||
	    state->cause == block_loop) {
		assert_int_equal(huffle_wait(v.node, READY_MS), 0);
	}
}

TEST(each_state_that_fails_readyz_is_unready_and_explained)
{
	/* Three need a mount. STUCK is BLOCKED after a minute. */
	bool is_covered[PROBLEM_KINDS] = {
		[PROBLEM_UNMOUNTED] = true,
		[PROBLEM_CACHE_STALE] = true,
		[PROBLEM_STALE_READS] = true,
		[PROBLEM_STUCK] = true,
	};

	for (size_t i = 0; i < ARRAY_SIZE(states); i++) {
		void *f;

		(void)set_up_one(&f);
		check_state(f, &states[i]);
		(void)tear_down(&f);
		is_covered[states[i].kind] = true;
	}
	for (enum problem_kind kind = 0; kind < PROBLEM_KINDS; kind++) {
		assert_int_equal(is_covered[kind],
				 problem_impact(kind) >= PROBLEM_UNREADY);
	}
}

TEST(a_node_at_its_quota_is_ready, ONE)
{
	set(f, 0, "k", "value");
	close_node(f, 0);
	f->base.quota_bytes = 5;
	assert_int_equal(open_node(f, 0), 0);
	assert_int_equal(huffle_set(f->nodes[0], "new", "v", 1), -ENOSPC);
	assert_int_equal(huffle_wait(f->nodes[0], READY_MS), 0);
}

TEST(a_full_log_pipe_with_o_nonblock_does_not_stop_the_node, ONE)
{
	int ends[2];

	assert_int_equal(pipe2(ends, O_NONBLOCK | O_CLOEXEC), 0);
	while (write(ends[1], "full", 4) > 0) {
	}
	f->base.log_fd = ends[1];
	add_second(f);
	close_node(f, 1);
	(void)close(ends[0]);
	(void)close(ends[1]);
}

static void *wait_in_thread(void *arg)
{
	struct verdict *v = arg;

	v->rv = huffle_wait(v->node, READY_MS);
	return NULL;
}

TEST(a_close_ends_a_wait_in_another_thread, ONE)
{
	const uint64_t deadline_ms = clock_ms() + READY_MS;
	struct verdict v = {.node = f->nodes[open_without_cluster(f)]};
	pthread_t thread;

	assert_int_equal(pthread_create(&thread, NULL, wait_in_thread, &v), 0);
	while (v.node->references == 1 && clock_ms() < deadline_ms) {
		(void)poll(NULL, 0, 1);
	}
	close_node(f, 1);
	assert_int_equal(pthread_join(thread, NULL), 0);
	assert_int_equal(v.rv, -EROFS);
}

/* ---- Members ------------------------------------------------------------ */

/* Each member is its name, and the flags voter, learner and reachable. */
static void await_members(struct fixture *f, int i, const char *expected)
{
	const uint64_t deadline_ms = clock_ms() + READY_MS;
	struct huffle_member *list;
	struct err found;

	do {
		(void)poll(NULL, 0, 5);
		found.text[0] = '\0';
		assert_int_equal(huffle_members(f->nodes[i], &list), 0);
		for (struct huffle_member *m = list; m != NULL; m = m->next) {
			err_append(&found, "%s:%d%d%d ", m->name, m->is_voter,
				   m->is_learner, m->is_reachable);
		}
		free(list);
	} while (strcmp(found.text, expected) != 0 && clock_ms() < deadline_ms);
	assert_string_equal(found.text, expected);
}

TEST(members_are_listed_with_and_without_a_quorum, CLUSTER)
{
	struct huffle_member *list;
	struct huffle_status status;

	open_on_free_port(f, 3);
	await_members(f, 3, "");
	assert_int_equal(huffle_join_learner(f->nodes[0], f->listen[3]), 0);
	await_members(f, 0, "n1:101 n2:101 n3:101 n4:011 ");
	huffle_status(f->nodes[1], &status);
	assert_int_equal(huffle_members(f->nodes[0], &list), 0);
	assert_int_equal(list->next->id, status.id);
	assert_string_equal(list->next->address, f->listen[1]);
	assert_string_equal(list->next->release, HUFFLERAFT_VERSION);
	free(list);

	assert_int_equal(huffle_remove(f->nodes[0], "n4"), 0);
	await_members(f, 3, "");
	close_node(f, 1);
	close_node(f, 2);
	await_members(f, 0, "n1:101 n2:100 n3:100 ");
}
