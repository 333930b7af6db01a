/* Tests the limits of a quarantine that other tests rarely meet. */
#include <errno.h>

#include "cluster/node/node_i.h"
#include "tests/lib/fixtures/node_fixture.h"
#include "tests/lib/test.h"

struct trial {
	struct node *node;
	uint64_t lacking;    /* How far the floor lies beyond the snapshot. */
	bool is_quarantined; /* The result. */
};

/* The log ends before the snapshot, as it does during the installation. */
static void report_floor(void *arg)
{
	struct trial *t = arg;
	struct datadir *datadir = &t->node->datadir;
	const struct peer peer = {.id = 2};
	struct wire_status floors = {.n_matches = 2};

	assert_on_loop();
	datadir->base_index = log_last(t->node->replica.log) + 100;
	floors.matches[1].id = datadir->node_id;
	floors.matches[1].index = datadir->base_index + t->lacking;
	CHECK(rollback_on_status(&t->node->rollback, &peer, &floors));
	datadir->base_index = 0;
	t->is_quarantined = t->node->quarantine.active;
}

TEST(a_snapshot_covers_a_floor_only_up_to_its_own_index, NODE_FIXTURE)
{
	node_fixture_start(f);
	for (uint64_t lacking = 0; lacking <= 1; lacking++) {
		struct trial t = {.node = f->node, .lacking = lacking};

		loop_call(&f->node->loop, report_floor, &t);
		assert_int_equal(t.is_quarantined, lacking > 0);
	}
}

static void enter_as_clone(void *quarantine)
{
	assert_on_loop();
	quarantine_enter(quarantine, QUARANTINE_CLONE, "a test");
}

TEST(a_clone_stays_quarantined_without_its_original, NODE_FIXTURE)
{
	struct node_status status;

	node_fixture_start(f);
	loop_call(&f->node->loop, enter_as_clone, &f->node->quarantine);
	node_close(f->node);
	f->node = NULL;
	assert_int_equal(node_fixture_open(f), 0);
	node_status(f->node, &status);
	assert_int_equal(status.state, NODE_QUARANTINED);
	assert_int_equal(status.membership.kind, PROBLEM_DUPLICATE_ID);
}

TEST(a_recovered_node_stops_only_members_of_its_former_cluster)
{
	static struct logger logger = {.fd = -1};
	static struct datadir datadir = {.origin = DATADIR_ORIGIN_RECOVER,
					 .former_cluster_id = 7};
	static struct replica replica = {.datadir = &datadir,
					 .logger = &logger};
	static struct quarantine quarantine = {.replica = &replica};
	static const struct superseded s = {.quarantine = &quarantine};

	thread_set_role(&thread_role_loop);
	assert_on_loop();
	assert_int_equal(superseded_answer(&s, "0000000000000007"), 0);
	assert_int_equal(superseded_answer(&s, "0000000000000006"), -ENOENT);
	thread_set_role(NULL);
}
