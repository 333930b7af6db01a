/*
 * cluster/driver: what becomes of a node that its log, its database or a newer
 * member stops. (What goes right is in test_node.c.)
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"
#include "tests/lib/fixtures/node_fixture.h"

enum { NOT_YET = 1 };

/* A proposal or a gate that somebody waits for. */
struct waiting {
	struct proposal proposal;
	struct read_barrier gate;
	int verdict;
	_Atomic int status;
};

/* Owned by the loop. */
static bool queue_is_full;                 /* Of what is to be applied. */
static int queued_first;                   /* The type of the command. */
static const struct consensus_view *shown; /* In the place of the true one. */
static unsigned pace;                      /* Of the store. */
static uint64_t line_bytes;                /* That wait to be proposed. */

/* The linker puts it in the place of the real one (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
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
	if (shown != NULL) {
		*out = *shown;
	} else {
		__real_consensus_view(c, out);
	}
}

unsigned __wrap_store_throttle_rate(struct store *store);

unsigned __wrap_store_throttle_rate(struct store *store)
{
	(void)store;
	return pace;
}

uint64_t __wrap_propose_queued_bytes(const struct propose *propose);

uint64_t __wrap_propose_queued_bytes(const struct propose *propose)
{
	(void)propose;
	return line_bytes;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **state)
{
	int rv = node_fixture_set_up(state);

	node_fixture_start(*state);
	return rv;
}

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

	w->verdict = result == NULL ? 0 : result->code;
	atomic_store(&w->status, status);
}

/* Makes a directory. */
static int change(struct node_fixture *f, const char *name)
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
	return status != 0 ? status : w.verdict;
}

static void gated_cb(struct read_barrier *gate, int status)
{
	struct waiting *w = CONTAINER_OF(gate, struct waiting, gate);

	atomic_store(&w->status, status);
}

/* Whether a read may begin. */
static int pass_gate(struct node_fixture *f)
{
	struct waiting w = {.gate = {.cb = gated_cb}, .status = NOT_YET};

	return node_gate(f->node, &w.gate) ? 0 : await(&w);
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

/* ---- Reads ------------------------------------------------------------ */

struct round {
	struct node *node;
	struct waiting reader;
	unsigned pings;
};

static struct round *pinging;

static void count_ping(void *ctx, uint64_t term, uint64_t id)
{
	(void)ctx;
	(void)term;
	(void)id;
	pinging->pings++;
}

/* Nothing else happens on the loop until it returns. */
static void hold_round(void *arg)
{
	static const uint64_t voters[] = {1, 2, 3};
	const struct read_index_leader leader = {.role = READ_INDEX_LEADER};
	struct round *round = arg;
	struct node *node = round->node;
	struct read_index *r = &node->readindex;
	const struct read_index_io io = r->io;

	assert_on_loop();
	r->io.ping = count_ping;
	read_index_set_linearizable(r, false);
	read_index_set_leader(r, &leader, voters, ARRAY_SIZE(voters));
	read_index_add(r, &round->reader.gate, uv_now(&node->loop.uv));
	node->role_changed = false;
	driver_idle(node);
	r->pinged_ms -= node->config.election_timeout_ms;
	node->role_changed = false;
	driver_idle(node);
	r->io = io;
	node->role_changed = true; /* It is alone again. */
}

static void a_round_that_nobody_answers_is_asked_again(void **state)
{
	struct node_fixture *f = *state;
	struct round round = {
		.node = f->node,
		.reader = {.gate = {.cb = gated_cb}, .status = NOT_YET},
	};

	pinging = &round;
	loop_call(&f->node->loop, hold_round, &round);
	assert_int_equal(await(&round.reader), 0);
	assert_int_equal(round.pings, 2);
}

struct coreless {
	struct node *node;
	struct waiting reader;
	bool is_timed;
};

/* As a checkpoint that is being installed finds it. */
static void take_core(void *arg)
{
	const struct read_index_leader nobody = {.role = READ_INDEX_NO_LEADER};
	struct coreless *c = arg;
	struct node *node = c->node;
	struct consensus *core = node->consensus;

	assert_on_loop();
	node->consensus = NULL;
	(void)uv_timer_stop(&node->expire_timer); /* It cannot fail. */
	read_index_set_linearizable(&node->readindex, false);
	read_index_set_leader(&node->readindex, &nobody, NULL, 0);
	read_index_add(&node->readindex, &c->reader.gate,
		       uv_now(&node->loop.uv));
	driver_idle(node);
	c->is_timed = uv_is_active((uv_handle_t *)&node->expire_timer);
	node->consensus = core;
	node->role_changed = true;
}

static void without_a_core_a_read_is_given_up_in_time(void **state)
{
	struct node_fixture *f = *state;
	struct coreless c = {
		.node = f->node,
		.reader = {.gate = {.cb = gated_cb}, .status = NOT_YET},
	};

	loop_call(&f->node->loop, take_core, &c);
	assert_int_equal(await(&c.reader), 0); /* It was there again. */
	assert_true(c.is_timed);
}

/* Of a node that begins to serve while it applies a long log. */
static void wait_for_two(void *arg)
{
	struct node *node = arg;
	uint64_t applied = store_applied_index(node->store);

	assert_on_loop();
	read_index_set_linearizable(&node->readindex, false);
	node->role_changed = false;
	node->fresh_at = applied + 9;
	queue_is_full = true;
	driver_idle(node);
	assert_int_equal(atomic_load(&node->awaited), applied + 1);
	queue_is_full = false;
	driver_idle(node);
	assert_int_equal(atomic_load(&node->awaited), applied + 9);
	node->fresh_at = applied;
	driver_wake(&node->applied_task);
	assert_true(node->role_changed);
}

static void reads_get_fresh_though_the_queue_was_full(void **state)
{
	struct node_fixture *f = *state;

	loop_call(&f->node->loop, wait_for_two, f->node);
	assert_int_equal(pass_gate(f), 0);
}

/* ---- Pace ------------------------------------------------------------- */

enum { DEBT_MS = 256 };

/* The next entry costs DEBT_MS, from now. */
static void owe(void *arg)
{
	struct node *node = arg;

	assert_on_loop();
	uv_update_time(&node->loop.uv);
	pace = PACE_DUE_BYTES / DEBT_MS;
	node->pace.unpaid = PACE_DUE_BYTES - 1;
	node->pace.since_ms = uv_now(&node->loop.uv);
}

static void follow(void *arg)
{
	const struct consensus_view view = {.role = CONSENSUS_FOLLOWER};
	struct node *node = arg;

	assert_on_loop();
	pace = 0;
	shown = &view;
	driver_publish(node);
	shown = NULL;
	assert_int_equal(node->pace.next_ms, 0);
}

static void the_pace_of_the_store_is_kept_while_it_leads(void **state)
{
	struct node_fixture *f = *state;
	uint64_t begun_ms = clock_ms();

	loop_call(&f->node->loop, owe, f->node);
	assert_int_equal(change(f, "pays"), 0);
	assert_int_equal(change(f, "waits"), 0);
	assert_true(clock_ms() - begun_ms > DEBT_MS / 2);
	loop_call(&f->node->loop, follow, f->node);
}

static void owe_with_endless_line(void *arg)
{
	owe(arg);
	line_bytes = UINT64_MAX;
}

static void assert_owes_nothing(void *arg)
{
	struct node *node = arg;

	assert_on_loop();
	pace = 0;
	line_bytes = 0;
	assert_in_range(node->pace.next_ms, 1, uv_now(&node->loop.uv));
}

static void the_pace_yields_to_a_long_line(void **state)
{
	struct node_fixture *f = *state;

	loop_call(&f->node->loop, owe_with_endless_line, f->node);
	assert_int_equal(change(f, "pays"), 0);
	loop_call(&f->node->loop, assert_owes_nothing, f->node);
}

/* ---- Members ---------------------------------------------------------- */

static void learn_of_removal(void *arg)
{
	struct node *node = arg;
	struct consensus_view view = {
		.role = CONSENSUS_FOLLOWER,
		.commit = 5,
		.admitted = true,
	};

	assert_on_loop();
	shown = &view;
	driver_publish(node);
	view = (struct consensus_view){.role = CONSENSUS_IDLE, .commit = 9};
	driver_publish(node);
	shown = NULL;
	assert_false(node->removed);
}

/*
 * A removed node is sent nothing any more. So who learns of its removal from
 * the log is being added again, and the log will say so, too.
 */
static void who_reads_of_its_removal_is_not_removed(void **state)
{
	struct node_fixture *f = *state;

	loop_call(&f->node->loop, learn_of_removal, f->node);
}

/* It hears the leader that adds it a moment before it is in the list. */
static void hear_a_leader(void *arg)
{
	struct node *node = arg;
	const struct consensus_view invited = {
		.role = CONSENSUS_IDLE,
		.leader = node->datadir.node_id, /* One that is connected. */
	};
	struct node_status status;

	assert_on_loop();
	shown = &invited;
	driver_publish(node);
	shown = NULL;
	node_status(node, &status);
	assert_int_equal(status.state, NODE_UNJOINED);
	assert_false(status.has_quorum);
}

static void who_is_no_member_yet_has_no_quorum(void **state)
{
	struct node_fixture *f = *state;

	loop_call(&f->node->loop, hear_a_leader, f->node);
}

/* ---- Faults ----------------------------------------------------------- */

/* Nothing is changed any more, no read is fresh, and nobody waits for it. */
static void assert_ends_all(struct node_fixture *f, const char *reason)
{
	struct node_status status;

	assert_int_equal(atomic_load(&f->faults), 1);
	node_status(f->node, &status);
	assert_int_equal(status.state, NODE_FAILED);
	assert_string_equal(status.reason, reason);
	assert_int_equal(change(f, "after"), -EROFS);
	assert_int_equal(pass_gate(f), -ETIMEDOUT);
	assert_int_equal(node_wait_serving(f->node, NODE_DEADLINE_MS), -EIO);
}

static void damage_ends_all_and_is_told_once(void **state)
{
	struct node_fixture *f = *state;
	char reason[512];

	assert_int_equal(change(f, "before"), 0);
	assert_int_equal(pass_gate(f), 0);
	node_damaged(f->node);
	node_damaged(f->node);
	assert_int_equal(f->fault.exit_status, ERR_EXIT_CORRUPT);
	assert_non_null(strstr(f->fault.text, f->dir));
	(void)snprintf(reason, sizeof(reason), "%s", f->fault.text);
	driver_flush_fault(f->node, -EIO);
	assert_ends_all(f, reason);
}

static void a_disk_that_fails_is_no_damage(void **state)
{
	struct node_fixture *f = *state;

	driver_flush_fault(f->node, -EIO);
	assert_int_equal(f->fault.exit_status, ERR_EXIT_FAILURE);
	assert_non_null(strstr(f->fault.text, strerror(EIO)));
	assert_ends_all(f, f->fault.text);
}

/* It knows best which file it was. */
static void what_the_log_says_is_told_as_it_is(void **state)
{
	struct node_fixture *f = *state;
	struct err err;

	err_set(&err, ERR_EXIT_CORRUPT, "log/7: damaged");
	driver_log_fault(f->node, &err);
	assert_int_equal(f->fault.exit_status, ERR_EXIT_CORRUPT);
	assert_ends_all(f, "log/7: damaged");
}

/* ---- What is no fault ------------------------------------------------- */

/* It stays, for others to read why; but for nothing else. */
static void a_newer_command_stops_the_node_without_a_fault(void **state)
{
	struct node_fixture *f = *state;
	struct entry *entry = entry_new(ENTRY_COMMAND, 0);

	entry->index = 1000;
	driver_apply_fault(f->node, entry, -EOPNOTSUPP);
	entry_unref(entry);
	await_state(f, NODE_UPGRADE_REQUIRED);
	assert_int_equal(atomic_load(&f->faults), 0);
	assert_int_equal(node_wait_serving(f->node, NODE_DEADLINE_MS), 0);
}

static void a_full_log_refuses_what_needs_room(void **state)
{
	struct node_fixture *f = *state;
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;
	int rv;

	driver_log_full(f->node, true);
	do {
		assert_true(clock_ms() < deadline_ms);
		rv = change(f, "full");
	} while (rv == -EEXIST || rv == 0); /* It was on its way. */
	assert_int_equal(rv, -ENOSPC);
	assert_int_equal(pass_gate(f), 0);
	driver_log_full(f->node, false);
	do {
		assert_true(clock_ms() < deadline_ms);
		rv = change(f, "room");
	} while (rv == -ENOSPC);
	assert_int_equal(rv, 0);
	assert_int_equal(atomic_load(&f->faults), 0);
}

/* Told twice, of the same one: there is one new session. */
static void a_lost_session_is_replaced(void **state)
{
	struct node_fixture *f = *state;
	const uint64_t lost = session_of(f);
	uint64_t deadline_ms = clock_ms() + NODE_DEADLINE_MS;

	assert_true(node_is_own_session(f->node, lost));
	driver_session_lost(f->node, lost + 1); /* That is none of its own. */
	assert_int_equal(change(f, "a"), 0);
	assert_true(node_is_own_session(f->node, lost));
	driver_session_lost(f->node, lost);
	driver_session_lost(f->node, lost);
	while (node_is_own_session(f->node, lost)) {
		assert_true(clock_ms() < deadline_ms);
		(void)poll(NULL, 0, 1);
	}
	assert_int_equal(change(f, "b"), 0);
	assert_int_equal(atomic_load(&f->faults), 0);
}

/* So that the next reservation is asked for by the test. */
static void await_stock(struct node_fixture *f)
{
	struct session *session = &f->node->session;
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

/* While inode numbers are asked for, but nothing was sent yet. */
static void lose_session(void *arg)
{
	struct node *node = arg;
	struct session *session = &node->session;

	assert_on_loop();
	mutex_lock(&session->lock);
	session->spare = (struct session_range){0};
	mutex_unlock(&session->lock);
	session_start(session);
	CHECK(node->propose.queue->command.type == COMMAND_INO_RESERVE);
	propose_new_session(&node->propose, 77);
	session_restart(session);
	queued_first = (int)node->propose.queue->command.type;
}

static void numbers_that_are_asked_for_hold_up_no_new_session(void **state)
{
	struct node_fixture *f = *state;

	await_stock(f);
	loop_call(&f->node->loop, lose_session, f->node);
	assert_int_equal(queued_first, COMMAND_SESSION_OPEN);
	assert_int_equal(change(f, "a"), 0);
	await_stock(f);
}

#define TEST(name)                                                             \
	cmocka_unit_test_setup_teardown(name, set_up, node_fixture_tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_round_that_nobody_answers_is_asked_again),
		TEST(without_a_core_a_read_is_given_up_in_time),
		TEST(reads_get_fresh_though_the_queue_was_full),
		TEST(the_pace_of_the_store_is_kept_while_it_leads),
		TEST(the_pace_yields_to_a_long_line),
		TEST(who_reads_of_its_removal_is_not_removed),
		TEST(who_is_no_member_yet_has_no_quorum),
		TEST(damage_ends_all_and_is_told_once),
		TEST(a_disk_that_fails_is_no_damage),
		TEST(what_the_log_says_is_told_as_it_is),
		TEST(a_newer_command_stops_the_node_without_a_fault),
		TEST(a_full_log_refuses_what_needs_room),
		TEST(a_lost_session_is_replaced),
		TEST(numbers_that_are_asked_for_hold_up_no_new_session),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
