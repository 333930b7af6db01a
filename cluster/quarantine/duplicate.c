/*
 * Thread: loop, except for duplicate_check().
 */
#include "cluster/quarantine/duplicate.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cluster/node/node_i.h"

enum { EVIDENCE_MAX = WIRE_TEXT + 64 };

struct check {
	struct node *node;
	struct connection_identity identity;
	struct connection *connection; /* NULL once it has ended. */
	bool done;                     /* Guarded by node->lock. */
};

static void end_check(struct check *check)
{
	check->connection = NULL;
	mutex_lock(&check->node->lock);
	check->done = true;
	cond_broadcast(&check->node->serving_cond);
	mutex_unlock(&check->node->lock);
}

static int hello_cb(void *ctx, struct connection *connection)
{
	(void)ctx;
	(void)connection;
	return 0;
}

static void up_cb(void *ctx, struct connection *connection)
{
	struct check *check = ctx;
	struct node *node = check->node;
	char evidence[EVIDENCE_MAX];
	/* The previous address may be another name for this very node. */
	bool is_clone = connection->hello.node_id == node->identity.node_id &&
			strcmp(connection->hello.address, node->address) != 0;

	assert_on_loop();
	if (is_clone) {
		(void)snprintf(evidence, sizeof(evidence),
			       "the original answers at %s",
			       node->datadir.address);
		quarantine_enter(node, QUARANTINE_CLONE, evidence);
	}
	connection_close(connection, is_clone ? PEERS_DUPLICATE : 0);
	end_check(check);
}

static void ended_cb(void *ctx, struct connection *connection, int error)
{
	(void)connection;
	(void)error;
	end_check(ctx);
}

static void dial(void *arg)
{
	struct check *check = arg;
	struct node *node = check->node;
	/* The link is closed as soon as it is up: no message arrives. */
	const struct connection_config config = {
		.uv = &node->loop.uv,
		.logger = &node->logger,
		.identity = &check->identity,
		.ctx = check,
		.hello_cb = hello_cb,
		.up_cb = up_cb,
		.ended_cb = ended_cb,
	};

	assert_on_loop();
	if (!node->moved.pending || node->quarantine.active) {
		end_check(check);
		return;
	}
	/* The original would refuse its own id before sending its proof. */
	check->identity = node->identity;
	check->identity.node_id = node->identity.node_id == 1 ? 2 : 1;
	check->connection =
		connection_dial(&config, node->datadir.address, WIRE_CLIENT);
}

static void hang_up(void *arg)
{
	struct check *check = arg;

	assert_on_loop();
	if (check->connection != NULL) {
		connection_close(check->connection, 0);
	}
}

void duplicate_check(struct node *node)
{
	uint64_t deadline_ms = clock_ms() + DUPLICATE_CHECK_MS;
	struct check check = {.node = node};
	int rv = 0;

	loop_call(&node->loop, dial, &check);
	mutex_lock(&node->lock);
	while (rv == 0 && !check.done) {
		rv = cond_wait_until(&node->serving_cond, &node->lock,
				     deadline_ms);
	}
	mutex_unlock(&node->lock);
	loop_call(&node->loop, hang_up, &check);
}

static bool has_peer(const struct node *node)
{
	for (size_t i = 0; i < PEERS_MAX; i++) {
		if (node->peers.slots[i].connection != NULL) {
			return true;
		}
	}
	return false;
}

/*
 * When both nodes start at once, each may be refused by some member. The one at
 * a new address yields. The other yields only if no member accepts it, so that
 * the cluster never loses both.
 */
void duplicate_refused(struct node *node, uint64_t member, int error)
{
	char evidence[EVIDENCE_MAX];

	(void)snprintf(evidence, sizeof(evidence),
		       "member %016" PRIx64 " hears another node with this id",
		       member);
	if (error == PEERS_DUPLICATE && node->moved.pending) {
		quarantine_enter(node, QUARANTINE_CLONE, evidence);
	} else if (!has_peer(node)) {
		quarantine_enter(node, QUARANTINE_DUPLICATE, evidence);
	}
}
