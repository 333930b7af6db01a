/* cluster/joining: how a node comes into a cluster. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/check.h"
#include "tests/lib/fixtures/traffic_fixture.h"

static void it_asks_one_after_the_other_to_be_let_in(void **state)
{
	static const char *const want[] = {"h2:2", "h3:3", "h2:2"};
	struct traffic_fixture *f = *state;
	size_t i;

	f->view.role = CONSENSUS_IDLE;
	for (i = 0; i < ARRAY_SIZE(want); i++) {
		f->node.join_timer.timer_cb(&f->node.join_timer);
		assert_string_equal(f->join_address, want[i]);
	}
	/* A member that knows nobody's address any more looks for one. */
	f->view.role = CONSENSUS_FOLLOWER;
	f->node.join_timer.timer_cb(&f->node.join_timer);
	assert_string_equal(f->probed, "h3:3");
	f->probed[0] = '\0';
	f->view.leader = PEER;
	f->node.join_timer.timer_cb(&f->node.join_timer);
	f->view.leader = 0;
	f->node.removed = true;
	f->node.join_timer.timer_cb(&f->node.join_timer);
	assert_string_equal(f->probed, "");
}

/* It takes long if the database is large: the connection does not last. */
static void who_is_let_in_needs_no_answer(void **state)
{
	struct traffic_fixture *f = *state;

	f->view.role = CONSENSUS_IDLE;
	f->node.join_timer.timer_cb(&f->node.join_timer);
	f->joined_cb(f->joined_ctx, -EHOSTUNREACH);
	assert_int_equal(f->node.join_error, -EHOSTUNREACH);
	f->view.leader = PEER;
	f->joined_cb(f->joined_ctx, -ECONNRESET);
	assert_int_equal(f->node.join_error, -EHOSTUNREACH);
}

static void ask_with_result(struct traffic_fixture *f, int error)
{
	f->node.join_timer.timer_cb(&f->node.join_timer);
	f->joined_cb(f->joined_ctx, error);
}

static void an_answer_is_reported_while_another_member_is_down(void **state)
{
	struct traffic_fixture *f = *state;
	char text[NODE_ADMISSION_MAX];

	thread_become_loop();
	f->view.role = CONSENSUS_IDLE;
	ask_with_result(f, -ECONNREFUSED);
	ask_with_result(f, -EEXIST);
	ask_with_result(f, -ETIMEDOUT);
	joining_explain(&f->node, &f->view, text);
	assert_non_null(strstr(text, "through h3:3"));
	assert_non_null(strstr(text, "another member has this address"));
	ask_with_result(f, -ECONNREFUSED);
	joining_explain(&f->node, &f->view, text);
	assert_non_null(strstr(text, "no answer"));
}

static void only_a_node_without_a_cluster_is_uninitialised(void **state)
{
	struct node *node = &((struct traffic_fixture *)*state)->node;
	const char *join = node->config.join;

	thread_become_loop();
	node->config.join = NULL;
	node->identity.cluster_id = 0;
	assert_false(joining_is_uninitialised(node)); /* Too early to tell. */
	node->listening_ms -= 2 * (uint64_t)PEERS_RETRY_MAX_MS;
	assert_true(joining_is_uninitialised(node));
	node->peers.foreign_ms = 1;
	assert_false(joining_is_uninitialised(node));
	node->peers.foreign_ms = 0;
	node->identity.cluster_id = CLUSTER;
	assert_false(joining_is_uninitialised(node));
	node->identity.cluster_id = 0;
	node->config.join = join;
	assert_false(joining_is_uninitialised(node));
}

static void it_does_not_ask_itself(void **state)
{
	static const struct {
		const char *list;
		const char *others;
	} all[] = {
		{"h1:1,h2:2,h3:3", "h1:1,h3:3"},
		{"h2:2,h3:3", "h3:3"},
		{"h1:1,h2:2", "h1:1"},
		{"h2:22,h22:2", "h2:22,h22:2"},
		{"h2:2", NULL},
		{"", NULL},
	};
	size_t i;
	char *others;

	(void)state;
	for (i = 0; i < ARRAY_SIZE(all); i++) {
		others = joining_others(all[i].list, "h2:2");
		if (all[i].others == NULL) {
			assert_null(others);
		} else {
			assert_string_equal(others, all[i].others);
		}
		free(others);
	}
}

static void an_invitation_is_answered_when_it_is_durable(void **state)
{
	struct traffic_fixture *f = *state;

	thread_become_loop();
	f->set_cluster_rv = -ENOSPC;
	f->on.adopt_cb(&f->node, CLUSTER);
	f->on.adopt_cb(&f->node, CLUSTER); /* Of another member. */
	assert_int_equal(f->adoptions, 0);
	traffic_fixture_work(f);
	assert_int_equal(f->adoptions, 1);
	assert_int_equal(f->adopted, -ENOSPC);
	assert_int_equal(f->node.identity.cluster_id, 0);
	f->set_cluster_rv = 0;
	f->on.adopt_cb(&f->node, CLUSTER);
	traffic_fixture_work(f);
	assert_int_equal(f->adopted, 0);
	assert_int_equal(f->node.identity.cluster_id, CLUSTER);
	assert_int_equal(f->node.datadir.cluster_id, CLUSTER);
	f->on.adopt_cb(&f->node, CLUSTER); /* It is already. */
	assert_int_equal(f->adoptions, 3);
}

#define TEST(name)                                                             \
	cmocka_unit_test_setup_teardown(name, traffic_fixture_set_up,          \
					traffic_fixture_tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(it_asks_one_after_the_other_to_be_let_in),
		TEST(who_is_let_in_needs_no_answer),
		TEST(an_answer_is_reported_while_another_member_is_down),
		TEST(only_a_node_without_a_cluster_is_uninitialised),
		TEST(it_does_not_ask_itself),
		TEST(an_invitation_is_answered_when_it_is_durable),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
