/*
 * Tests the replica inside a real node: read barriers, throttling, sessions,
 * and how a fault or an unknown command stops it. node/test_node.c tests the
 * normal paths.
 */
#include <poll.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/node_fixture.h"
#include "tests/lib/test.h"

enum { NOT_YET = 1 };

/* A proposal or read barrier in flight. */
struct waiting {
	struct proposal proposal;
	struct read_barrier barrier;
	int code;
	_Atomic int status;
};

/* Owned by the loop. */
static bool queue_is_full;                     /* The applier's queue. */
static int queued_first;                       /* The type of the command. */
static const struct consensus_view *fake_view; /* Replaces the real view. */
static unsigned throttle;                      /* Of the store. */
static uint64_t queued_bytes;                  /* Of queued proposals. */

/* The callbacks that the replica gave to its log and its applier. */
static struct log_config log_config;
static struct applier_config applier_config;

/* Linked in place of the real functions with --wrap. */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
int __real_log_open(struct log **out, const struct log_config *config,
		    struct err *err);
int __wrap_log_open(struct log **out, const struct log_config *config,
		    struct err *err);

int __wrap_log_open(struct log **out, const struct log_config *config,
		    struct err *err)
{
	log_config = *config;
	return __real_log_open(out, config, err);
}

int __real_applier_open(struct applier **out,
			const struct applier_config *config);
int __wrap_applier_open(struct applier **out,
			const struct applier_config *config);

int __wrap_applier_open(struct applier **out,
			const struct applier_config *config)
{
	applier_config = *config;
	return __real_applier_open(out, config);
}

size_t __real_applier_queued_bytes(const struct applier *applier);
size_t __wrap_applier_queued_bytes(const struct applier *applier);

size_t __wrap_applier_queued_bytes(const struct applier *applier)
{
	return queue_is_full ? APPLIER_QUEUE_BYTES_MAX
			     : __real_applier_queued_bytes(applier);
}

void __real_consensus_view(const struct consensus *c,
			   struct consensus_view *out);
void __wrap_consensus_view(const struct consensus *c,
			   struct consensus_view *out);

void __wrap_consensus_view(const struct consensus *c,
			   struct consensus_view *out)
{
	if (fake_view != NULL) {
		*out = *fake_view;
	} else {
		__real_consensus_view(c, out);
	}
}

unsigned __wrap_store_throttle_rate(struct store *store);

unsigned __wrap_store_throttle_rate(struct store *)
{
	return throttle;
}

uint64_t __wrap_propose_queued_bytes(const struct propose *propose);

uint64_t __wrap_propose_queued_bytes(const struct propose *)
{
	return queued_bytes;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **state)
{
	int rv = node_fixture_set_up(state);

	node_fixture_start(*state);
	return rv;
}

#define FIXTURE struct node_fixture *f, set_up, node_fixture_tear_down

static int await(const struct waiting *w)
{
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;

	while (atomic_load(&w->status) == NOT_YET) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
	return atomic_load(&w->status);
}

static void proposed_cb(struct proposal *p, int status,
			const struct command_result *result)
{
	struct waiting *w = CONTAINER_OF(p, struct waiting, proposal);

	w->code = result == NULL ? 0 : result->code;
	atomic_store(&w->status, status);
}

/* Creates a directory; returns the status or the result code. */
static int make_directory(struct node_fixture *f, const char *name)
{
	struct waiting w = {
		.proposal = {.cb = proposed_cb,
			     .command = {.type = COMMAND_MKDIR,
					 .parent = STORE_ROOT_INO,
					 .name = name,
					 .name_len = (uint16_t)strlen(name),
					 .mode = 0755}},
		.status = NOT_YET,
	};
	int status;

	node_propose(f->node, &w.proposal);
	status = await(&w);
	return status != 0 ? status : w.code;
}

static void barrier_cb(struct read_barrier *barrier, int status)
{
	struct waiting *w = CONTAINER_OF(barrier, struct waiting, barrier);

	atomic_store(&w->status, status);
}

/* Returns the status of a read barrier. */
static int pass_barrier(struct node_fixture *f)
{
	struct waiting w = {.barrier = {.cb = barrier_cb}, .status = NOT_YET};

	return node_read_barrier(f->node, &w.barrier) ? 0 : await(&w);
}

static void await_state(struct node_fixture *f, enum node_state state)
{
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	struct node_status status;

	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
		node_status(f->node, &status);
	} while (status.state != state);
}

static uint64_t session_of(struct node_fixture *f)
{
	static struct store_session_info sessions[STORE_SESSIONS_MAX];
	size_t n;

	assert_int_equal(store_sessions(node_store(f->node), sessions, &n), 0);
	assert_int_equal(n, 1);
	return sessions[0].session;
}

/* ---- Reads --------------------------------------------------------------- */

struct round {
	struct node *node;
	struct waiting reader;
	unsigned pings;
};

static struct round *pinging;

static void count_ping(void *, uint64_t, uint64_t)
{
	pinging->pings++;
}

/* Runs two loop rounds as a leader of three whose pings get no answer. */
static void run_unanswered_rounds(void *arg)
{
	static const uint64_t voters[] = {1, 2, 3};
	const struct read_index_leader leader = {.role = READ_INDEX_LEADER};
	struct round *round = arg;
	struct node *node = round->node;
	struct read_index *r = &node->replica.read_index;
	const struct read_index_io io = r->io;

	assert_on_loop();
	r->io.ping = count_ping;
	read_index_set_linearizable(r, false);
	read_index_set_leader(r, &leader, voters, ARRAY_SIZE(voters));
	read_index_add(r, &round->reader.barrier, uv_now(&node->loop.uv));
	node->replica.changed = false;
	wiring_end_round(node);
	r->sent_ms -= node->config.election_timeout_ms;
	node->replica.changed = false;
	wiring_end_round(node);
	r->io = io;
	node->replica.changed = true; /* Back to a lone voter. */
}

TEST(an_unanswered_ping_is_repeated, FIXTURE)
{
	struct round round = {
		.node = f->node,
		.reader = {.barrier = {.cb = barrier_cb}, .status = NOT_YET},
	};

	pinging = &round;
	loop_call(&f->node->loop, run_unanswered_rounds, &round);
	assert_int_equal(await(&round.reader), 0);
	assert_int_equal(round.pings, 2);
}

struct suspended {
	struct node *node;
	struct waiting reader;
	bool is_timed;
};

/* Imitates the state during a snapshot install. */
static void suspend(void *arg)
{
	const struct read_index_leader no_leader = {
		.role = READ_INDEX_NO_LEADER};
	struct suspended *c = arg;
	struct node *node = c->node;

	assert_on_loop();
	node->replica.phase = REPLICA_INSTALLING;
	(void)uv_timer_stop(&node->replica.expire_timer); /* It cannot fail. */
	read_index_set_linearizable(&node->replica.read_index, false);
	read_index_set_leader(&node->replica.read_index, &no_leader, NULL, 0);
	read_index_add(&node->replica.read_index, &c->reader.barrier,
		       uv_now(&node->loop.uv));
	wiring_end_round(node);
	c->is_timed = uv_is_active((uv_handle_t *)&node->replica.expire_timer);
	node->replica.phase = REPLICA_RUNNING;
	node->replica.changed = true;
}

TEST(a_read_can_time_out_during_an_install, FIXTURE)
{
	struct suspended c = {
		.node = f->node,
		.reader = {.barrier = {.cb = barrier_cb}, .status = NOT_YET},
	};

	loop_call(&f->node->loop, suspend, &c);
	assert_int_equal(await(&c.reader), 0); /* The core is back. */
	assert_true(c.is_timed);
}

/* Imitates a node that starts to serve while it applies a long log. */
static void await_two_indexes(void *arg)
{
	struct node *node = arg;
	uint64_t applied = store_applied_index(node->replica.store);

	assert_on_loop();
	read_index_set_linearizable(&node->replica.read_index, false);
	node->replica.changed = false;
	node->replica.local_reads_at = applied + 9;
	queue_is_full = true;
	wiring_end_round(node);
	assert_int_equal(atomic_load(&node->replica.awaited), applied + 1);
	queue_is_full = false;
	wiring_end_round(node);
	assert_int_equal(atomic_load(&node->replica.awaited), applied + 9);
	/* The index is reached: the wake-up alone must allow local reads. */
	node->replica.local_reads_at = applied;
	wiring_end_round(node);
	assert_false(node->replica.changed);
	assert_true(atomic_load(&node->replica.wake_task.posted));
	node->replica.wake_task.cb(&node->replica.wake_task);
	assert_true(node->replica.changed);
}

TEST(local_reads_begin_after_a_full_apply_queue, FIXTURE)
{
	loop_call(&f->node->loop, await_two_indexes, f->node);
	assert_int_equal(pass_barrier(f), 0);
}

/* ---- Roles --------------------------------------------------------------- */

#define AWAIT(condition)                                                       \
	for (const uint64_t end_ms = clock_ms() + NODE_DEADLINE_MS;            \
	     !(condition); (void)poll(NULL, 0, 1)) {                           \
		assert_true(clock_ms() < end_ms);                              \
	}

/* Waits until no reservation of inode numbers is in flight. */
static void await_reservation(struct node_fixture *f)
{
	struct session *session = &f->node->replica.session;
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	bool is_full;

	do {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
		mutex_lock(&session->lock);
		is_full = !session->busy && session->spare.end != 0;
		mutex_unlock(&session->lock);
	} while (!is_full);
}

static void do_nothing(void *)
{
}

/* Proposes a command, and waits until the loop has put it into the log. */
static uint64_t begin_proposal(struct node_fixture *f, struct waiting *w)
{
	struct log *log = f->node->replica.log;
	const uint64_t index = log_last(log) + 1;

	*w = (struct waiting){
		.proposal = {.cb = proposed_cb,
			     .command = {.type = COMMAND_INO_RESERVE,
					 .count = 1}},
		.status = NOT_YET,
	};
	node_propose(f->node, &w->proposal);
	AWAIT(log_last(log) >= index);
	return index;
}

/* Waits for the end of the loop's round, and of the work that follows it. */
static void await_idle_loop(struct node_fixture *f)
{
	loop_call(&f->node->loop, do_nothing, NULL);
	AWAIT(atomic_load(&f->node->loop.busy_thread) == NULL);
}

TEST(only_the_thread_that_has_borrowed_the_log_writes_it, FIXTURE)
{
	struct log *log = f->node->replica.log;
	static struct waiting w;
	size_t queued;

	await_reservation(f);
	await_idle_loop(f);
	AWAIT(log_borrow(log));
	(void)begin_proposal(f, &w);
	await_idle_loop(f);
	queued = log_queued_bytes(log);
	log_run_borrowed(log);
	assert_int_not_equal(queued, 0);
	assert_int_equal(await(&w), 0);
}

TEST(only_the_thread_that_has_borrowed_the_applier_applies, FIXTURE)
{
	struct replica *r = &f->node->replica;
	static struct waiting w;
	uint64_t applied;
	uint64_t index;

	await_reservation(f);
	AWAIT(applier_borrow(r->applier));
	index = begin_proposal(f, &w);
	AWAIT(atomic_load(&r->commit) >= index);
	AWAIT(log_borrow(r->log)); /* Its writer may apply, too. */
	log_run_borrowed(r->log);
	await_idle_loop(f);
	applied = store_applied_index(r->store);
	applier_run_borrowed(r->applier);
	assert_true(applied < index);
	assert_int_equal(await(&w), 0);
}

/* ---- Throttling ---------------------------------------------------------- */

enum { DELAY_MS = 256 };

/* Makes the next entry cause a delay of DELAY_MS. */
static void add_delay(void *arg)
{
	struct node *node = arg;

	assert_on_loop();
	uv_update_time(&node->loop.uv);
	throttle = THROTTLE_BATCH_BYTES / DELAY_MS;
	node->replica.throttle.pending_bytes = THROTTLE_BATCH_BYTES - 1;
	node->replica.throttle.since_ms = uv_now(&node->loop.uv);
}

static void follow(void *arg)
{
	const struct consensus_view view = {.role = CONSENSUS_FOLLOWER};
	struct node *node = arg;

	assert_on_loop();
	throttle = 0;
	fake_view = &view;
	reconcile(node);
	fake_view = NULL;
	assert_int_equal(node->replica.throttle.next_ms, 0);
}

TEST(the_store_throttles_only_a_leader, FIXTURE)
{
	uint64_t begun_ms = clock_ms();

	loop_call(&f->node->loop, add_delay, f->node);
	assert_int_equal(make_directory(f, "first"), 0);
	assert_int_equal(make_directory(f, "delayed"), 0);
	assert_true(clock_ms() - begun_ms > DELAY_MS / 2);
	loop_call(&f->node->loop, follow, f->node);
}

static void add_delay_with_long_queue(void *arg)
{
	add_delay(arg);
	queued_bytes = UINT64_MAX;
}

static void assert_no_delay(void *arg)
{
	struct node *node = arg;

	assert_on_loop();
	throttle = 0;
	queued_bytes = 0;
	assert_in_range(node->replica.throttle.next_ms, 1,
			uv_now(&node->loop.uv));
}

TEST(a_long_queue_lifts_the_throttle, FIXTURE)
{
	loop_call(&f->node->loop, add_delay_with_long_queue, f->node);
	assert_int_equal(make_directory(f, "first"), 0);
	loop_call(&f->node->loop, assert_no_delay, f->node);
}

/* ---- Members ------------------------------------------------------------- */

static void learn_of_removal(void *arg)
{
	struct node *node = arg;
	struct consensus_view view = {
		.role = CONSENSUS_FOLLOWER,
		.commit = 5,
		.admitted = true,
	};

	assert_on_loop();
	fake_view = &view;
	reconcile(node);
	view = (struct consensus_view){.role = CONSENSUS_IDLE, .commit = 9};
	reconcile(node);
	fake_view = NULL;
	assert_false(node->replica.removed);
}

/*
 * A removed node receives no entries. A node that finds its removal in the log
 * is therefore being added again, and a later entry will say so.
 */
TEST(a_removal_in_the_log_does_not_remove_the_node, FIXTURE)
{
	loop_call(&f->node->loop, learn_of_removal, f->node);
}

/* A new node has a leader a moment before it is in the configuration. */
static void see_a_leader(void *arg)
{
	struct node *node = arg;
	const struct consensus_view invited = {
		.role = CONSENSUS_IDLE,
		.leader = node->datadir.node_id, /* Always reachable. */
	};
	struct node_status status;

	assert_on_loop();
	fake_view = &invited;
	reconcile(node);
	fake_view = NULL;
	node_status(node, &status);
	assert_int_equal(status.state, NODE_UNJOINED);
	assert_false(status.has_quorum);
}

TEST(a_node_that_is_not_a_member_yet_has_no_quorum, FIXTURE)
{
	loop_call(&f->node->loop, see_a_leader, f->node);
}

/* ---- Faults -------------------------------------------------------------- */

/* Checks that the node has failed and refuses all requests at once. */
static void assert_failed(struct node_fixture *f, const char *reason)
{
	struct node_status status;

	assert_int_equal(atomic_load(&f->faults), 1);
	node_status(f->node, &status);
	assert_int_equal(status.state, NODE_FAILED);
	assert_string_equal(status.reason, reason);
	assert_int_equal(make_directory(f, "after"), -EROFS);
	assert_int_equal(pass_barrier(f), -ETIMEDOUT);
	assert_int_equal(node_wait_serving(f->node, NODE_DEADLINE_MS), -EIO);
}

TEST(corruption_fails_the_node_and_is_reported_once, FIXTURE)
{
	char reason[512];

	assert_int_equal(make_directory(f, "before"), 0);
	assert_int_equal(pass_barrier(f), 0);
	node_report_corruption(f->node);
	node_report_corruption(f->node);
	assert_int_equal(f->fault.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(f->fault.text, f->dir));
	(void)snprintf(reason, sizeof(reason), "%s", f->fault.text);
	replica_fail_database(&f->node->replica, -EIO);
	assert_failed(f, reason);
}

TEST(an_io_error_is_not_corruption, FIXTURE)
{
	replica_fail_database(&f->node->replica, -EIO);
	assert_int_equal(f->fault.exit_status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(f->fault.text, strerror(EIO)));
	assert_failed(f, f->fault.text);
}

struct repair_request {
	struct node *node;
	uint64_t index;
	bool is_served;
};

static void ask_for_repair(void *arg)
{
	struct repair_request *request = arg;

	assert_on_loop();
	request->is_served =
		repair_can_serve(&request->node->repair, request->index);
}

static bool serves_repair(struct node_fixture *f, uint64_t index)
{
	struct repair_request request = {.node = f->node, .index = index};

	loop_call(&f->node->loop, ask_for_repair, &request);
	return request.is_served;
}

TEST(a_repair_is_served_only_from_a_current_and_sound_database, FIXTURE)
{
	uint64_t applied;

	await_reservation(f);
	applied = store_applied_index(node_store(f->node));
	assert_true(serves_repair(f, applied));
	assert_false(serves_repair(f, applied + 100));
	node_report_corruption(f->node);
	assert_false(serves_repair(f, applied));
}

/* Only the log knows the file's name. */
TEST(a_fault_of_the_log_keeps_its_text, FIXTURE)
{
	struct err err;

	err_set(&err, ERR_EXIT_CORRUPT, "log/7: corrupt");
	log_config.fault_cb(log_config.ctx, &err);
	assert_int_equal(f->fault.exit_status, ERR_EXIT_CORRUPT);
	assert_failed(f, "log/7: corrupt");
}

/* ---- Conditions that are not faults -------------------------------------- */

/* The node stays up only to report its state. */
TEST(a_newer_command_stops_the_node_without_a_fault, FIXTURE)
{
	struct entry *entry = entry_new(ENTRY_COMMAND, 0);

	entry->index = 1000;
	applier_config.fault_cb(applier_config.ctx, entry, -EOPNOTSUPP);
	entry_unref(entry);
	await_state(f, NODE_UPGRADE_REQUIRED);
	assert_int_equal(atomic_load(&f->faults), 0);
	assert_int_equal(node_wait_serving(f->node, NODE_DEADLINE_MS), 0);
}

TEST(a_full_log_refuses_writes_that_need_space, FIXTURE)
{
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	int rv;

	log_config.full_cb(log_config.ctx, true);
	do {
		assert_true(clock_ms() < deadline_ms);
		rv = make_directory(f, "full");
	} while (rv == -EEXIST || rv == 0); /* Sent before the report. */
	assert_int_equal(rv, -ENOSPC);
	assert_int_equal(pass_barrier(f), 0);
	log_config.full_cb(log_config.ctx, false);
	do {
		assert_true(clock_ms() < deadline_ms);
		rv = make_directory(f, "freed");
	} while (rv == -ENOSPC);
	assert_int_equal(rv, 0);
	assert_int_equal(atomic_load(&f->faults), 0);
}

/* Two reports of the same loss open one new session. */
TEST(a_lost_session_is_replaced, FIXTURE)
{
	const struct propose_io *io = &f->node->replica.propose.io;
	const uint64_t lost = session_of(f);
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;

	assert_true(node_is_own_session(f->node, lost));
	io->session_lost(io->ctx, lost + 1); /* Not its session. */
	assert_int_equal(make_directory(f, "a"), 0);
	assert_true(node_is_own_session(f->node, lost));
	io->session_lost(io->ctx, lost);
	io->session_lost(io->ctx, lost);
	while (node_is_own_session(f->node, lost)) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
	assert_int_equal(make_directory(f, "b"), 0);
	assert_int_equal(atomic_load(&f->faults), 0);
}

/* Loses the session while a reservation is queued but not sent. */
static void lose_session(void *arg)
{
	struct node *node = arg;
	struct session *session = &node->replica.session;
	uint64_t proposals;

	assert_on_loop();
	mutex_lock(&session->lock);
	session->spare = (struct session_range){0};
	mutex_unlock(&session->lock);
	session_start(session);
	proposals = node->replica.propose.n;
	session_start(session); /* The proposal must not be queued twice. */
	CHECK(node->replica.propose.n <= proposals);
	CHECK(node->replica.propose.queue->command.type == COMMAND_INO_RESERVE);
	propose_new_session(&node->replica.propose, 77);
	session_restart(session);
	queued_first = (int)node->replica.propose.queue->command.type;
}

TEST(a_queued_reservation_does_not_block_a_new_session, FIXTURE)
{
	await_reservation(f);
	loop_call(&f->node->loop, lose_session, f->node);
	assert_int_equal(queued_first, COMMAND_SESSION_OPEN);
	assert_int_equal(make_directory(f, "a"), 0);
	await_reservation(f);
}
