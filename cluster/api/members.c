/*
 * The library's membership calls. They go straight to node_change_members().
 *
 * Thread: any.
 */
#include <utlist.h>

#include "cluster/api/call.h"
#include "cluster/api/handle_i.h"
#include "cluster/api/host.h"
#include "cluster/api/waiter.h"
#include "store/base/check.h"

struct pending_change {
	struct call call;
	huffle_cb cb;
	uint64_t request_id;
	struct pending_change *prev;
	struct pending_change *next;
};

static void change_members_cb(void *ctx, int status)
{
	struct pending_change *change = ctx;
	struct huffle_node *h = change->call.h;

	HOST_CALLBACK(change->cb(change->call.ctx, status));
	mutex_lock(&h->lock);
	DL_DELETE(h->changes, change);
	mutex_unlock(&h->lock);
	call_end(&change->call);
}

static int change_members(struct huffle_node *h, enum node_change_op op,
			  const char *argument, huffle_cb cb, void *ctx)
{
	struct pending_change *change = check_calloc(1, sizeof(*change));
	struct node_change request = {
		.op = op,
		.argument = argument,
		.cb = change_members_cb,
		.ctx = change,
	};
	int rv = call_begin(h, &change->call);

	if (rv != 0) {
		return rv;
	}
	request.request_id = node_new_request_id(h->node);
	change->call.ctx = ctx;
	change->cb = cb;
	change->request_id = request.request_id;
	/* Hold the lock throughout, so that closing cannot miss the change. */
	mutex_lock(&h->lock);
	DL_APPEND(h->changes, change);
	node_change_members(h->node, &request);
	if (h->closing) {
		node_cancel(h->node, request.request_id, false);
	}
	mutex_unlock(&h->lock);
	call_sent(h);
	return 0;
}

void handle_cancel_changes(struct huffle_node *h)
{
	const struct pending_change *change;

	DL_FOREACH (h->changes, change) {
		node_cancel(h->node, change->request_id, false);
	}
}

int huffle_join_async(struct huffle_node *node, const char *address,
		      huffle_cb cb, void *ctx)
{
	return change_members(node, NODE_ADD, address, cb, ctx);
}

int huffle_join_learner_async(struct huffle_node *node, const char *address,
			      huffle_cb cb, void *ctx)
{
	return change_members(node, NODE_ADD_LEARNER, address, cb, ctx);
}

int huffle_promote_async(struct huffle_node *node, const char *member,
			 huffle_cb cb, void *ctx)
{
	return change_members(node, NODE_PROMOTE, member, cb, ctx);
}

int huffle_remove_async(struct huffle_node *node, const char *member,
			huffle_cb cb, void *ctx)
{
	return change_members(node, NODE_REMOVE, member, cb, ctx);
}

int huffle_transfer_async(struct huffle_node *node, const char *member,
			  huffle_cb cb, void *ctx)
{
	return change_members(node, NODE_TRANSFER, member, cb, ctx);
}

int huffle_finish_upgrade_async(struct huffle_node *node, huffle_cb cb,
				void *ctx)
{
	return change_members(node, NODE_UPGRADE, "", cb, ctx);
}

static int change_and_wait(struct huffle_node *h, enum node_change_op op,
			   const char *argument)
{
	struct waiter w;

	return WAITER_CALL(&w,
			   change_members(h, op, argument, waiter_wake, &w));
}

int huffle_join(struct huffle_node *node, const char *address)
{
	return change_and_wait(node, NODE_ADD, address);
}

int huffle_join_learner(struct huffle_node *node, const char *address)
{
	return change_and_wait(node, NODE_ADD_LEARNER, address);
}

int huffle_promote(struct huffle_node *node, const char *member)
{
	return change_and_wait(node, NODE_PROMOTE, member);
}

int huffle_remove(struct huffle_node *node, const char *member)
{
	return change_and_wait(node, NODE_REMOVE, member);
}

int huffle_transfer(struct huffle_node *node, const char *member)
{
	return change_and_wait(node, NODE_TRANSFER, member);
}

int huffle_finish_upgrade(struct huffle_node *node)
{
	return change_and_wait(node, NODE_UPGRADE, "");
}
