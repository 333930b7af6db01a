/* Detects a clone of a running member; see duplicate.h. */
#include "cluster/quarantine/duplicate.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { EVIDENCE_MAX = WIRE_TEXT + 64 };

/* One connection to this node's previous address. */
struct probe {
	struct quarantine *quarantine;
	struct connection_identity identity;
	struct connection *connection; /* NULL once it has ended. */
	struct mutex lock;
	struct cond ended;
	bool done GUARDED_BY(lock);
};

static void end_probe(struct probe *probe)
{
	probe->connection = NULL;
	mutex_lock(&probe->lock);
	probe->done = true;
	cond_signal(&probe->ended);
	mutex_unlock(&probe->lock);
}

static int hello_cb(void *, struct connection *)
{
	return 0;
}

static void up_cb(void *ctx, struct connection *connection)
{
	struct probe *probe = ctx;
	const struct datadir *datadir = probe->quarantine->replica->datadir;
	char evidence[EVIDENCE_MAX];
	/* The previous address may be another name for this very node. */
	bool is_clone =
		connection->hello.node_id == datadir->node_id &&
		strcmp(connection->hello.address, probe->identity.address) != 0;

	assert_on_loop();
	if (is_clone) {
		(void)snprintf(evidence, sizeof(evidence),
			       "the original answers at %s", datadir->address);
		quarantine_enter(probe->quarantine, QUARANTINE_CLONE, evidence);
	}
	connection_close(connection, is_clone ? PEERS_DUPLICATE : 0);
	end_probe(probe);
}

static void ended_cb(void *ctx, struct connection *, int)
{
	end_probe(ctx);
}

static void dial(void *arg)
{
	struct probe *probe = arg;
	const struct replica *r = probe->quarantine->replica;
	/* The connection is closed as soon as it is up: no message arrives. */
	const struct connection_config config = {
		.uv = &r->loop->uv,
		.logger = r->logger,
		.identity = &probe->identity,
		.ctx = probe,
		.hello_cb = hello_cb,
		.up_cb = up_cb,
		.ended_cb = ended_cb,
	};

	assert_on_loop();
	if (probe->quarantine->active) {
		end_probe(probe);
	} else {
		probe->connection = connection_dial(
			&config, r->datadir->address, WIRE_CLIENT);
	}
}

static void hang_up(void *arg)
{
	struct probe *probe = arg;

	assert_on_loop();
	if (probe->connection != NULL) {
		connection_close(probe->connection, 0);
	}
}

void duplicate_check(struct quarantine *q,
		     const struct connection_identity *identity)
{
	uint64_t deadline_ms = clock_ms() + DUPLICATE_CHECK_MS;
	struct probe probe = {.quarantine = q, .identity = *identity};
	int rv = 0;

	/*
	 * Use another id: the original would refuse a caller with its own id
	 * before it authenticates.
	 */
	probe.identity.node_id = identity->node_id == 1 ? 2 : 1;
	mutex_init(&probe.lock);
	cond_init(&probe.ended);
	loop_call(q->replica->loop, dial, &probe);
	mutex_lock(&probe.lock);
	while (rv == 0 && !probe.done) {
		rv = cond_wait_until(&probe.ended, &probe.lock, deadline_ms);
	}
	mutex_unlock(&probe.lock);
	loop_call(q->replica->loop, hang_up, &probe);
	cond_fini(&probe.ended);
	mutex_fini(&probe.lock);
}

static bool has_peer(const struct peers *peers)
{
	for (size_t i = 0; i < PEERS_MAX; i++) {
		if (peers->slots[i].connection != NULL) {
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
void duplicate_refused(struct quarantine *q, uint64_t member, int error,
		       bool moved)
{
	char evidence[EVIDENCE_MAX];

	(void)snprintf(evidence, sizeof(evidence),
		       "member %016" PRIx64
		       " is connected to another node with this id",
		       member);
	if (error == PEERS_DUPLICATE && moved) {
		quarantine_enter(q, QUARANTINE_CLONE, evidence);
	} else if (!has_peer(q->replica->peers)) {
		quarantine_enter(q, QUARANTINE_DUPLICATE, evidence);
	}
}
