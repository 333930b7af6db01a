/*
 * What the mount and the library call: a node that is open. The path of a write
 * is drawn in driver.c.
 *
 * Thread: any, except where a function says otherwise.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/net/address.h"
#include "cluster/node/node_i.h"
#include "store/base/check.h"

/*
 * Alone: it leads, and its log is applied. Else: a leader has taken a command
 * of ours, so reads can be asked for.
 */
static bool is_serving(const struct node *node)
{
	return node->session_open && (node->fresh || node->status.voters > 1);
}

/* It will not serve, but it may be looked at: that says why. */
static bool is_out_of_service(const struct node *node)
{
	return node->status.state == NODE_UNJOINED ||
	       node->status.state == NODE_REMOVED ||
	       node->status.state == NODE_QUARANTINED ||
	       node->status.state == NODE_UPGRADE_REQUIRED ||
	       node->status.state == NODE_REPAIRING ||
	       (node->config.join != NULL && node->status.admission[0] != '\0');
}

int node_wait_serving(struct node *node, unsigned timeout_ms)
{
	uint64_t deadline_ms = clock_ms() + timeout_ms;
	int rv = 0;

	mutex_lock(&node->lock);
	while (rv == 0 && !atomic_load(&node->faulted) &&
	       !is_out_of_service(node) && !is_serving(node)) {
		rv = cond_wait_until(&node->serving_cond, &node->lock,
				     deadline_ms);
	}
	mutex_unlock(&node->lock);
	/* One that has failed may still look as if it served. */
	return atomic_load(&node->faulted) ? -EIO : rv;
}

struct store *node_store(struct node *node)
{
	return node->store;
}

uint64_t node_ticket(struct node *node)
{
	return atomic_fetch_add(&node->next_ticket, 1) + 1;
}

static void add_proposal(struct loop_task *task)
{
	struct proposal *p = CONTAINER_OF(task, struct proposal, task);
	struct node *node = p->node;

	assert_on_loop();
	if (node->propose.lost_ms != 0 && !node->closing) {
		driver_publish_delays(node); /* A stall may have just ended. */
	}
	propose_add(&node->propose, p, uv_now(&node->loop.uv));
}

void node_propose(struct node *node, struct proposal *p)
{
	p->node = node;
	loop_post(&node->loop, &p->task, add_proposal);
}

void node_gather(struct node *node)
{
	loop_defer_wakeup(&node->loop);
}

void node_help(struct node *node)
{
	loop_run_inline(&node->loop);
}

static void add_gate(struct loop_task *task)
{
	struct read_barrier *gate =
		CONTAINER_OF(task, struct read_barrier, task);
	struct node *node = gate->node;

	assert_on_loop();
	if (!gate->awaits_uninitialised && joining_looks_new(node)) {
		gate->cb(gate, -ETIMEDOUT);
		return;
	}
	if (node->readindex.lost_ms != 0 && !node->closing) {
		driver_publish_delays(node); /* A stall may have just ended. */
	}
	read_index_add(&node->readindex, gate, uv_now(&node->loop.uv));
}

bool node_gate(struct node *node, struct read_barrier *gate)
{
	if (read_index_is_linearizable(&node->readindex)) {
		return true;
	}
	gate->node = node;
	loop_post(&node->loop, &gate->task, add_gate);
	return false;
}

struct change {
	struct membership_request asked;
	struct loop_task task;
	struct node *node;
	struct node_change change;
	char argument[WIRE_TEXT];
};

static void change_done(struct membership_request *asked, int status)
{
	struct change *c = CONTAINER_OF(asked, struct change, asked);

	c->change.cb(c->change.ctx, status);
	free(c);
}

/* One that is no member, or has failed, never hears who leads. */
static bool may_ask(const struct node *node) ON_LOOP;

static bool may_ask(const struct node *node)
{
	struct consensus_view view;

	if (node->closing || node->removed || node->repair.active ||
	    node->quarantine.active || atomic_load(&node->faulted)) {
		return false;
	}
	if (node->consensus == NULL) {
		return true; /* Soon: a checkpoint is being installed. */
	}
	consensus_view(node->consensus, &view);
	return view.role != CONSENSUS_IDLE;
}

static void add_change(struct loop_task *task)
{
	struct change *c = CONTAINER_OF(task, struct change, task);

	assert_on_loop();
	if (c->argument[0] == '\0' || !address_is_plain(c->argument)) {
		change_done(&c->asked, -EINVAL);
	} else if (c->node->saving_vote || !may_ask(c->node)) {
		change_done(&c->asked, -EROFS);
	} else {
		membership_submit(&c->node->membership, &c->asked);
	}
}

void node_change(struct node *node, const struct node_change *change)
{
	struct change *c = check_calloc(1, sizeof(*c));

	_Static_assert((int)NODE_ADD == (int)WIRE_MEMBER_ADD &&
			       (int)NODE_TRANSFER == (int)WIRE_MEMBER_TRANSFER,
		       "they are the same numbers");
	c->node = node;
	c->change = *change;
	if (strlen(change->argument) < sizeof(c->argument)) {
		memcpy(c->argument, change->argument,
		       strlen(change->argument) + 1);
	}
	c->asked.message.op = (uint8_t)change->op;
	memcpy(c->asked.message.argument, c->argument, sizeof(c->argument));
	c->asked.request_id = change->ticket;
	c->asked.cb = change_done;
	loop_post(&node->loop, &c->task, add_change);
}

struct withdrawal {
	struct loop_task task;
	struct node *node;
	uint64_t ticket;
	bool abandon;
};

static void withdraw(struct loop_task *task)
{
	struct withdrawal *w = CONTAINER_OF(task, struct withdrawal, task);

	assert_on_loop();
	propose_cancel(&w->node->propose, w->ticket, w->abandon);
	read_index_cancel(&w->node->readindex, w->ticket);
	membership_cancel(&w->node->membership, w->ticket);
	free(w);
}

void node_withdraw(struct node *node, uint64_t ticket, bool abandon)
{
	struct withdrawal *w = check_calloc(1, sizeof(*w));

	CHECK(ticket != 0);
	w->node = node;
	w->ticket = ticket;
	w->abandon = abandon;
	loop_post(&node->loop, &w->task, withdraw);
}

void node_run_requests(struct node *node)
{
	static const loop_task_cb requests[] = {add_proposal, add_gate,
						add_change, withdraw};

	loop_run_only(&node->loop, requests, ARRAY_SIZE(requests));
}

bool node_is_own_session(struct node *node, uint64_t session)
{
	return atomic_load(&node->propose.session) == session;
}

uint64_t node_take_ino(struct node *node)
{
	return session_take_ino(&node->session);
}

const char *node_state_name(enum node_state state)
{
	static const char *const names[] = {
		[NODE_STARTING] = "starting",
		[NODE_UNJOINED] = "unjoined",
		[NODE_FOLLOWER] = "follower",
		[NODE_CANDIDATE] = "candidate",
		[NODE_LEADER] = "leader",
		[NODE_REMOVED] = "removed",
		[NODE_UPGRADE_REQUIRED] = "upgrade-required",
		[NODE_REPAIRING] = "repairing",
		[NODE_FAILED] = "failed",
		[NODE_QUARANTINED] = "quarantined",
	};

	return names[state];
}

unsigned node_members(struct node *node,
		      struct node_member out[NODE_MEMBERS_MAX])
{
	int64_t now_ms = (int64_t)clock_ms();
	unsigned n;
	unsigned i;

	mutex_lock(&node->lock);
	n = node->n_members;
	memcpy(out, node->members, n * sizeof(out[0]));
	mutex_unlock(&node->lock);
	for (i = 0; i < n; i++) {
		if (out[i].last_contact_ms >= 0) {
			out[i].last_contact_ms =
				now_ms > out[i].last_contact_ms
					? now_ms - out[i].last_contact_ms
					: 0;
		}
	}
	return n;
}

/* Since then, at least 1; 0: since never. */
static uint64_t elapsed_ms(uint64_t since_ms)
{
	uint64_t now_ms = clock_ms();

	if (since_ms == 0) {
		return 0;
	}
	return now_ms > since_ms ? now_ms - since_ms : 1;
}

void node_status(struct node *node, struct node_status *out)
{
	struct store_usage usage;

	mutex_lock(&node->lock);
	*out = node->status;
	out->in_snapshot = out->in_snapshot || node->installing;
	out->delays = (struct node_delays){
		.read_ms = elapsed_ms(node->delays.read_ms),
		.write_ms = elapsed_ms(node->delays.write_ms),
		.lag_ms = elapsed_ms(node->delays.lag_ms),
		.leader_log_ms = elapsed_ms(node->delays.leader_log_ms),
		.session_ms = elapsed_ms(node->delays.session_ms),
	};
	out->cluster_id = node->datadir.cluster_id;
	out->no_quorum_ms = elapsed_ms(node->quorum_lost_ms);
	mutex_unlock(&node->lock);
	out->id = node->datadir.node_id;
	memcpy(out->name, node->name, sizeof(out->name));
	memcpy(out->address, node->address, sizeof(out->address));
	out->commit = atomic_load(&node->commit);
	out->applied = store_applied_index(node->store);
	if (out->commit < out->applied) {
		out->commit = out->applied;
	}
	out->log_first = log_first(node->log);
	out->log_last = log_last(node->log);
	out->db_bytes = store_disk_bytes(node->store);
	out->log_bytes = log_disk_bytes(node->log);
	out->disk_free_bytes = atomic_load(&node->space.free_bytes);
	out->pending = atomic_load(&node->propose.n);
	out->log_waits_ms = elapsed_ms(atomic_load(&node->log_waits_ms));
	out->request_timeout_ms = node->config.request_timeout_ms;
	out->loop_idle_ms = elapsed_ms(atomic_load(&node->loop_ms));
	store_usage(node->store, &usage);
	out->quota = quota_status(&node->quota, &usage);
}
