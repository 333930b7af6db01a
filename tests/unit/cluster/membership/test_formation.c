/*
 * Tests which node of --bootstrap-expect creates the cluster, and when. The
 * loop does not run: each test gives the answers of one round itself.
 */
#include "cluster/membership/formation.h"
#include "tests/lib/test.h"

enum { HOUR_MS = 3600 * 1000 };

/* An uninitialised node that is ready. It lists "b:1" and "d:1". */
struct fixture {
	struct loop loop;
	struct logger logger;
	struct peers peers;
	struct replica replica;
	struct connection_identity identity;
	struct join join;
	struct formation formation;
	unsigned created;
};

static struct fixture f;

static void create_cb(void *)
{
	f.created++;
}

static void start(const char *own_address) ON_LOOP
{
	memset(&f, 0, sizeof(f));
	assert_int_equal(uv_loop_init(&f.loop.uv), 0);
	f.logger.fd = -1;
	f.replica.loop = &f.loop;
	f.replica.logger = &f.logger;
	f.replica.peers = &f.peers;
	f.replica.phase = REPLICA_RUNNING;
	(void)snprintf(f.identity.address, sizeof(f.identity.address), "%s",
		       own_address);
	f.join.replica = &f.replica;
	f.join.identity = &f.identity;
	f.join.addresses = "b:1,d:1";
	f.join.listening_ms = uv_now(&f.loop.uv) - HOUR_MS;
	f.formation.join = &f.join;
	f.formation.expected = 3;
	f.formation.create_cb = create_cb;
	formation_start(&f.formation);
}

static void answer(unsigned other, uint64_t node_id, int error)
{
	struct inquiry *inquiry = &f.formation.others[other].inquiry;

	inquiry->hello.node_id = node_id;
	inquiry->done_cb(inquiry, error);
}

/* Returns how often the node has created a cluster. */
static unsigned finish(void) ON_LOOP
{
	formation_stop(&f.formation);
	assert_int_equal(uv_run(&f.loop.uv, UV_RUN_DEFAULT), 0);
	assert_int_equal(uv_loop_close(&f.loop.uv), 0);
	return f.created;
}

static unsigned finish_with_all_ready(void) ON_LOOP
{
	answer(0, 2, 0);
	answer(1, 4, 0);
	return finish();
}

TEST(only_the_lowest_address_creates_the_cluster)
{
	thread_become_loop();
	start("a:1");
	assert_int_equal(finish_with_all_ready(), 1);
	start("c:1");
	assert_int_equal(finish_with_all_ready(), 0);
}

TEST(no_cluster_is_created_unless_each_other_node_is_ready)
{
	thread_become_loop();
	start("a:1");
	answer(0, 2, -ECONNREFUSED);
	answer(1, 4, 0);
	answer(1, 4, -EAGAIN);
	answer(0, 2, 0);
	answer(1, 2, 0); /* The same node at both addresses. */
	assert_int_equal(finish(), 0);
}

TEST(a_node_that_may_belong_to_a_cluster_creates_none)
{
	thread_become_loop();
	start("a:1");
	f.identity.cluster_id = 7;
	assert_int_equal(finish_with_all_ready(), 0);
	start("a:1");
	f.join.adopt_job.running = true;
	assert_int_equal(finish_with_all_ready(), 0);
	start("a:1");
	f.peers.foreign_ms = uv_now(&f.loop.uv); /* A cluster has dialled it. */
	assert_int_equal(finish_with_all_ready(), 0);
	start("a:1");
	f.join.listening_ms = uv_now(&f.loop.uv); /* One may be about to. */
	assert_int_equal(finish_with_all_ready(), 0);
}

TEST(a_node_is_ready_only_for_its_own_list_and_while_it_works)
{
	const char *digest = f.formation.digest;

	thread_become_loop();
	start("c:1");
	assert_int_equal(formation_answer(&f.formation, digest), 0);
	assert_int_equal(formation_answer(&f.formation, "other"), -EXDEV);
	f.replica.phase = REPLICA_CLOSING;
	assert_int_equal(formation_answer(&f.formation, digest), -EAGAIN);
	f.replica.phase = REPLICA_RUNNING;
	f.replica.faulted = true;
	assert_int_equal(formation_answer(&f.formation, digest), -EAGAIN);
	(void)finish();
}
