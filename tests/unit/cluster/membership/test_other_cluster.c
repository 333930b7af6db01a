/* Tests when a member of another cluster stops this node from serving. */
#include <arpa/inet.h>
#include <unistd.h>

#include "tests/lib/fixtures/dispatch_fixture.h"
#include "tests/lib/test.h"

static uint64_t now_ms = 1;

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */
uint64_t __wrap_uv_now(const uv_loop_t *loop);

uint64_t __wrap_uv_now(const uv_loop_t *)
{
	return now_ms;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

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

/* Returns a socket that refuses connections, and writes its address. */
static int bind_without_listening(char address[WIRE_TEXT])
{
	struct sockaddr_in in = {.sin_family = AF_INET,
				 .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
	socklen_t len = sizeof(in);
	const int fd = socket(AF_INET, SOCK_STREAM, 0);

	assert_int_equal(bind(fd, (struct sockaddr *)&in, len), 0);
	assert_int_equal(getsockname(fd, (struct sockaddr *)&in, &len), 0);
	(void)snprintf(address, WIRE_TEXT, "127.0.0.1:%u", ntohs(in.sin_port));
	return fd;
}

/* Lets the time pass, and runs one round of inquiries. */
static ON_LOOP void ask_after(struct dispatch_fixture *f, uint64_t ms)
{
	struct other_cluster *o = &f->node.other_cluster;

	now_ms += ms;
	o->asked_ms = 0;
	other_cluster_update(o, &f->view);
	assert_non_null(o->nodes[0].inquiry.connection);
	while (o->nodes[0].inquiry.connection != NULL) {
		(void)uv_run(&f->node.loop.uv, UV_RUN_ONCE);
	}
}

TEST(a_caller_that_cannot_be_dialled_counts_for_ten_seconds, DISPATCH_FIXTURE)
{
	struct other_cluster *o = &f->node.other_cluster;
	struct wire_hello caller = {.cluster_id = CLUSTER + 1};
	const int fd = bind_without_listening(caller.address);

	thread_become_loop();
	f->node.identity.cluster_id = CLUSTER;
	f->node.peers.config.uv = &f->node.loop.uv;
	f->node.peers.config.identity = &f->node.identity;
	f->node.join.addresses = NULL;
	assert_int_equal(uv_timer_stop(&f->node.join.timer), 0);
	f->view.alone = true;

	other_cluster_note_caller(o, &caller);
	ask_after(f, 9999);
	assert_true(other_cluster_refuses(o, &f->view));

	/* A call without credentials does not prolong that time. */
	peers_note_foreign(&f->node.peers, caller.address);
	ask_after(f, 1);
	assert_false(other_cluster_refuses(o, &f->view));
	(void)close(fd);
}
