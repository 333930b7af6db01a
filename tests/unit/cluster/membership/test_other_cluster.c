/* Tests when a member of another cluster stops this node from serving. */
#include "tests/lib/fixtures/dispatch_fixture.h"
#include "tests/lib/test.h"

/* The caller's question can arrive before it dials this node as a peer. */
TEST(an_authenticated_caller_stops_a_bootstrapped_node, DISPATCH_FIXTURE)
{
	struct other_cluster *o = &f->node.other_cluster;
	const struct wire_hello caller = {.cluster_id = CLUSTER + 1,
					  .address = "h9:9"};
	struct problem problem;

	thread_become_loop();
	f->node.identity.cluster_id = CLUSTER;
	f->node.peers.config.uv = &f->node.loop.uv;
	f->view.alone = true;
	assert_false(other_cluster_refuses(o, &f->view));

	other_cluster_note_caller(o, &caller);
	assert_true(other_cluster_refuses(o, &f->view));
	assert_true(other_cluster_explain(o, &f->view, &problem));
	assert_int_equal(problem.kind, PROBLEM_OTHER_CLUSTER);
	assert_non_null(strstr(problem.detail, "h9:9 lists this address"));
}
