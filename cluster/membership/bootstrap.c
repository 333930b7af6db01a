/*
 * Whether a node that is started with --bootstrap and --join makes a cluster.
 * Its data directory may be empty because the disk is not mounted, or is a new
 * one: then those that --join names belong to a cluster, and it asks them to be
 * let in, as without --bootstrap.
 *
 *   founder_is_first()   the thread that opens the node waits
 *     dial_all()         in the loop: a connection to each of them
 *       hello_cb()       it says whether it belongs to a cluster
 *       up_cb(), ended_cb()   it has said all, or is not there
 *
 * Nobody is waited for longer than CONNECTION_HANDSHAKE_MS.
 */
#include <stdlib.h>

#include "cluster/node/node_i.h"
#include "store/base/check.h"

struct founder {
	struct node *node;
	struct connection_config config; /* Of all links; constant. */

	struct mutex lock;
	struct cond answered;
	unsigned awaited GUARDED_BY(lock); /* Links that have not ended. */
	bool first GUARDED_BY(lock);
};

static void end_link(struct founder *founder)
{
	mutex_lock(&founder->lock);
	founder->awaited--;
	cond_signal(&founder->answered);
	mutex_unlock(&founder->lock);
}

static int hello_cb(void *ctx, struct connection *connection)
{
	struct founder *founder = ctx;

	if (connection->hello.cluster_id != 0) {
		mutex_lock(&founder->lock);
		founder->first = false;
		mutex_unlock(&founder->lock);
	}
	return 0;
}

static void up_cb(void *ctx, struct connection *connection)
{
	assert_on_loop();
	connection_close(connection, 0);
	end_link(ctx);
}

static void ended_cb(void *ctx, struct connection *connection, int error)
{
	(void)connection;
	(void)error;
	end_link(ctx);
}

/* They have nothing to say after up_cb(). */
static void message_cb(void *ctx, struct connection *connection,
		       struct wire_message *m)
{
	(void)ctx;
	(void)connection;
	(void)m;
}

static void room_cb(void *ctx, struct connection *connection)
{
	(void)ctx;
	(void)connection;
}

static void dial_all(void *arg)
{
	struct founder *founder = arg;
	const char *at = founder->node->config.join;
	char address[NODE_ADDRESS_MAX];

	assert_on_loop();
	mutex_lock(&founder->lock);
	while (*at != '\0') {
		at = joining_split(at, address);
		(void)connection_dial(&founder->config, address, WIRE_CLIENT);
		founder->awaited++;
	}
	mutex_unlock(&founder->lock);
}

bool founder_is_first(struct node *node)
{
	struct founder founder = {
		.node = node,
		.config = {.uv = &node->loop.uv,
			   .logger = &node->logger,
			   .identity = &node->identity,
			   .ctx = &founder,
			   .hello_cb = hello_cb,
			   .up_cb = up_cb,
			   .message_cb = message_cb,
			   .drain_cb = room_cb,
			   .ended_cb = ended_cb},
		.first = true,
	};
	bool first;

	if (node->config.join == NULL) {
		return true;
	}
	mutex_init(&founder.lock);
	cond_init(&founder.answered);
	loop_call(&node->loop, dial_all, &founder);
	mutex_lock(&founder.lock);
	while (founder.awaited > 0) {
		cond_wait(&founder.answered, &founder.lock);
	}
	first = founder.first;
	mutex_unlock(&founder.lock);
	cond_fini(&founder.answered);
	mutex_fini(&founder.lock);
	if (!first) {
		logger_event(&node->logger, LOGGER_WARNING, "not-bootstrapped",
			     "reason=\"there is a cluster already\"");
	}
	return first;
}
