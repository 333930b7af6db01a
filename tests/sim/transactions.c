/* The client of transactions.h. It has one proposal in flight at a time. */
#include "tests/sim/transactions.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/node/node.h"
#include "store/base/check.h"
#include "store/format/transaction.h"
#include "tests/sim/invariants.h"
#include "tests/sim/machine.h"
#include "tests/sim/sim.h"

enum {
	ACCOUNTS = 2,
	TTL_MS_MAX = 20 * 1000,
	/* faults.c lets a clock run at most this many times too fast. */
	CLOCK_FACTOR_MAX = 3,
};

static const char *const account_names[ACCOUNTS] = {"account0", "account1"};
/* The rest of the name is the earliest time of its removal. */
static const char ttl_prefix[] = "expires/";
static const char ephemeral_name[] = "ephemeral";

static struct transactions_count count;
static struct sim_event next_event;
static struct proposal proposal;
static uint8_t *encoded; /* The proposal's data, or NULL. */
static uint64_t think_max_us;
static bool is_transfer;
static bool is_running;
static bool is_busy;

static void begin(struct sim_event *event);

static void think(void)
{
	sim_schedule(&next_event, 1 + sim_random_below(think_max_us), begin,
		     NULL);
}

static void proposed_cb(struct proposal *, int status,
			const struct command_result *result)
{
	count.transfers += is_transfer && status == 0 && result->code == 0;
	free(encoded);
	encoded = NULL;
	is_busy = false;
	if (is_running) {
		think();
	}
}

static void encode(const struct transaction_step *steps, size_t n)
{
	struct err err;
	size_t len;

	CHECK(transaction_encode(steps, n, &encoded, &len, &err) == 0);
	proposal.command.type = COMMAND_TRANSACTION;
	proposal.command.data = encoded;
	proposal.command.data_len = (uint32_t)len;
}

static struct transaction_step step_of(enum transaction_op op, const char *path)
{
	return (struct transaction_step){
		.op = op, .path = path, .path_len = strlen(path)};
}

/* Returns all zeros for a file that does not exist. */
static struct inode find(struct store *store, const char *name)
{
	struct inode inode = {0};

	(void)store_lookup(store, NULL, STORE_ROOT_INO, name, strlen(name),
			   &inode);
	return inode;
}

/* An account that does not exist holds 0. */
static void prepare_transfer(struct store *store)
{
	const int64_t amount = 1 + (int64_t)sim_random_below(1000);
	struct transaction_step steps[2 * ACCOUNTS];
	int64_t balances[ACCOUNTS] = {0};

	for (size_t i = 0; i < ACCOUNTS; i++) {
		const struct inode inode = find(store, account_names[i]);
		struct transaction_step *put = &steps[ACCOUNTS + i];

		(void)store_read(store, NULL, inode.ino, 0, &balances[i],
				 sizeof(balances[i]), NULL);
		steps[i] = step_of(TRANSACTION_IF_REVISION, account_names[i]);
		steps[i].revision = inode.revision;
		*put = step_of(TRANSACTION_PUT, account_names[i]);
		put->value = (const uint8_t *)&balances[i];
		put->value_len = sizeof(balances[i]);
	}
	if (balances[0] + balances[1] != 0) {
		invariant_violated("the accounts hold %" PRId64 " and %" PRId64,
				   balances[0], balances[1]);
	}
	balances[0] += amount;
	balances[1] -= amount;
	encode(steps, ARRAY_SIZE(steps));
}

static void prepare_ttl(void)
{
	const uint64_t ttl_ms = 1000 + sim_random_below(TTL_MS_MAX);
	struct transaction_step step;
	char path[64];

	/* A clock counts whole milliseconds. */
	(void)snprintf(path, sizeof(path), "%s%" PRIu64, ttl_prefix,
		       sim.now_us + (ttl_ms - 1) * 1000 / CLOCK_FACTOR_MAX);
	step = step_of(TRANSACTION_PUT, path);
	step.ttl_ms = ttl_ms;
	encode(&step, 1);
}

/* Creates the file, or binds it to this node's session. */
static void prepare_ephemeral(struct store *store)
{
	struct transaction_step step = step_of(TRANSACTION_PUT, ephemeral_name);
	struct command *c = &proposal.command;

	c->ino = find(store, ephemeral_name).ino;
	if (c->ino == 0) {
		step.ephemeral = true;
		encode(&step, 1);
	} else {
		c->type = COMMAND_SET_EXPIRY;
		c->flags = COMMAND_EPHEMERAL;
		c->target = 1;
	}
}

static void begin(struct sim_event *)
{
	struct machine *m = machine_pick();
	struct sim_host *before;

	if (m == NULL) {
		think();
		return;
	}
	before = sim_enter(m->host);
	proposal = (struct proposal){.cb = proposed_cb};
	is_transfer = sim_chance(500);
	if (is_transfer) {
		prepare_transfer(node_store(m->node));
	} else if (sim_chance(500)) {
		prepare_ttl();
	} else {
		prepare_ephemeral(node_store(m->node));
	}
	is_busy = true;
	node_propose(m->node, &proposal);
	(void)sim_enter(before);
}

void transactions_start(uint64_t think_us)
{
	think_max_us = think_us;
	is_running = true;
	think();
}

void transactions_stop(void)
{
	is_running = false;
	sim_cancel(&next_event);
}

bool transactions_idle(void)
{
	return !is_busy;
}

void transactions_check_event(const struct event *event)
{
	const size_t len = strlen(ttl_prefix);

	if (event->op != EVENT_DELETE ||
	    strncmp(event->path, ttl_prefix, len) != 0) {
		return;
	}
	if (sim.now_us < strtoull(event->path + len, NULL, 10)) {
		invariant_violated("%s has expired early", event->path);
	}
	count.expired++;
}

const struct transactions_count *transactions_count(void)
{
	return &count;
}
