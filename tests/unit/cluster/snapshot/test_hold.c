/*
 * cluster/hold: how much of its log a leader keeps for a member that gets a
 * checkpoint. (That such a member gets there is in
 * tests/integration/cluster/catchup.sh.)
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>

#include "cluster/node/node_i.h"

/* Node 1 leads and has flushed up to 20; node 2 got a checkpoint of 10. */
struct fixture {
	struct node *node;
	struct consensus_view view;
	uint64_t log_first;
	uint64_t log_bytes;
	uint64_t used;
};

static struct fixture *now; /* Of the test that runs. */

/* The linker puts them in the place of the real ones (--wrap). */
/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
void __wrap_consensus_view(const struct consensus *c,
			   struct consensus_view *out);
uint64_t __wrap_log_first(const struct log *log);
uint64_t __wrap_log_disk_bytes(const struct log *log);
void __wrap_store_usage(struct store *store, struct store_usage *out);

void __wrap_consensus_view(const struct consensus *c,
			   struct consensus_view *out)
{
	(void)c;
	*out = now->view;
}

uint64_t __wrap_log_first(const struct log *log)
{
	(void)log;
	return now->log_first;
}

uint64_t __wrap_log_disk_bytes(const struct log *log)
{
	(void)log;
	return now->log_bytes;
}

void __wrap_store_usage(struct store *store, struct store_usage *out)
{
	(void)store;
	*out = (struct store_usage){.bytes = now->used};
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int set_up(void **state)
{
	struct fixture *f = calloc(1, sizeof(*f));

	assert_non_null(f);
	f->node = calloc(1, sizeof(*f->node));
	assert_non_null(f->node);
	f->node->consensus = (struct consensus *)(void *)f;
	f->node->compaction.flushed_index = 20;
	f->node->sender.follower = 2;
	f->node->sender.follower_index = 10;
	f->view = (struct consensus_view){
		.role = CONSENSUS_LEADER,
		.n_members = 2,
		.members = {{.id = 1, .match = 30}, {.id = 2, .match = 3}},
	};
	f->log_first = 1;
	now = f;
	thread_become_loop();
	*state = f;
	return 0;
}

static int tear_down(void **state)
{
	struct fixture *f = *state;

	free(f->node);
	free(f);
	return 0;
}

static void it_is_kept_until_the_member_is_there(void **state)
{
	struct fixture *f = *state;

	assert_int_equal(hold_log(f->node), 10);
	f->view.members[1].match = 19;
	assert_int_equal(hold_log(f->node), 19);
	f->view.members[1].match = 20; /* So much is kept for everybody. */
	assert_int_equal(hold_log(f->node), 0);
	f->view.members[1].match = 3;
	assert_int_equal(hold_log(f->node), 0);
}

/* Else the core would compact more than it has. */
static void it_is_kept_until_the_member_has_answered(void **state)
{
	struct fixture *f = *state;

	f->node->sender.follower_index = 25;
	assert_int_equal(hold_log(f->node), 25);
	f->view.members[1].match = 25;
	assert_int_equal(hold_log(f->node), 0);
}

static void only_a_leader_keeps_it(void **state)
{
	struct fixture *f = *state;

	f->view.role = CONSENSUS_FOLLOWER;
	assert_int_equal(hold_log(f->node), 0);
}

static void who_was_removed_needs_nothing(void **state)
{
	struct fixture *f = *state;

	f->view.n_members = 1;
	assert_int_equal(hold_log(f->node), 0);
}

static void who_needs_another_checkpoint_needs_no_log(void **state)
{
	struct fixture *f = *state;

	f->log_first = 11;
	assert_int_equal(hold_log(f->node), 10);
	f->log_first = 12;
	assert_int_equal(hold_log(f->node), 0);
}

static void it_becomes_no_larger_than_what_was_sent(void **state)
{
	struct fixture *f = *state;

	f->log_bytes = HOLD_BYTES - 1;
	assert_int_equal(hold_log(f->node), 10);
	f->log_bytes = HOLD_BYTES;
	assert_int_equal(hold_log(f->node), 0);
	f->used = 3 * (uint64_t)HOLD_BYTES;
	assert_int_equal(hold_log(f->node), 10);
	f->log_bytes = f->used;
	assert_int_equal(hold_log(f->node), 0);
}

static void on_a_full_disk_less_is_kept(void **state)
{
	struct fixture *f = *state;

	f->used = 3 * (uint64_t)HOLD_BYTES;
	f->log_bytes = HOLD_BYTES;
	f->node->compaction.full = true;
	assert_int_equal(hold_log(f->node), 0);
	f->log_bytes--;
	assert_int_equal(hold_log(f->node), 10);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(it_is_kept_until_the_member_is_there),
		TEST(it_is_kept_until_the_member_has_answered),
		TEST(only_a_leader_keeps_it),
		TEST(who_was_removed_needs_nothing),
		TEST(who_needs_another_checkpoint_needs_no_log),
		TEST(it_becomes_no_larger_than_what_was_sent),
		TEST(on_a_full_disk_less_is_kept),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
