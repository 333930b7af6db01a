/*
 * The library's transactions. The state machine resolves their paths, so they
 * need no read barrier, except to make sure before they fail that the cluster
 * version is too low.
 *
 * Thread: any.
 */
#include "store/format/transaction.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/api/call.h"
#include "cluster/api/handle_i.h"
#include "cluster/api/host.h"
#include "cluster/api/sized.h"
#include "cluster/api/waiter.h"
#include "store/base/check.h"

static_assert((int)HUFFLE_STEPS_MAX == (int)TRANSACTION_STEPS_MAX,
	      "the limits must agree");
/* As for struct huffle_config in config.c. Name the last field here. */
static_assert(offsetof(struct huffle_step, ttl_ms) + sizeof(uint64_t) ==
		      sizeof(struct huffle_step),
	      "struct huffle_step must not end with padding");

/* The size of struct huffle_step in version 0.4.0. */
#define STEP_FIRST_SIZE                                                        \
	(offsetof(struct huffle_step, ttl_ms) + sizeof(uint64_t))

struct txn_call {
	struct call call;
	struct proposal proposal;
	huffle_txn_cb cb;
	size_t len;
	uint8_t data[] __attribute__((counted_by(len)));
};

/* Reads a step in the layout of the caller's version of the header. */
static int translate_step(const void *from, size_t size, uint32_t mode,
			  struct transaction_step *out)
{
	static const enum transaction_op ops[] = {
		[HUFFLE_IF_REVISION] = TRANSACTION_IF_REVISION,
		[HUFFLE_IF_VALUE] = TRANSACTION_IF_VALUE,
		[HUFFLE_IF_EXISTS] = TRANSACTION_IF_EXISTS,
		[HUFFLE_IF_ABSENT] = TRANSACTION_IF_ABSENT,
		[HUFFLE_PUT] = TRANSACTION_PUT,
		[HUFFLE_DELETE] = TRANSACTION_DELETE,
	};
	struct huffle_step step;

	if (!sized_copy(&step, sizeof(step), from, size)) {
		return -E2BIG;
	}
	if (step.op < HUFFLE_IF_REVISION || step.op > HUFFLE_DELETE ||
	    step.key == NULL || (step.value == NULL && step.len > 0)) {
		return -EINVAL;
	}
	*out = (struct transaction_step){
		.op = ops[step.op],
		.path = step.key,
		.path_len = strlen(step.key),
		.revision = step.revision,
		.value = step.value,
		.value_len = step.len,
		.mode = mode,
		.ttl_ms = step.ttl_ms,
		.ephemeral = step.ephemeral != 0,
	};
	return 0;
}

static int encode(const struct huffle_step *steps, size_t step_size, size_t n,
		  uint32_t mode, uint8_t **data, size_t *len)
{
	struct transaction_step known[TRANSACTION_STEPS_MAX];
	struct err err;
	int rv = 0;

	if (step_size < STEP_FIRST_SIZE) {
		return -EINVAL;
	}
	if (n > TRANSACTION_STEPS_MAX) {
		return -EFBIG;
	}
	for (size_t i = 0; rv == 0 && i < n; i++) {
		rv = translate_step((const char *)steps + i * step_size,
				    step_size, mode, &known[i]);
	}
	return rv != 0 ? rv : transaction_encode(known, n, data, len, &err);
}

static void complete(struct txn_call *t, int status, uint64_t value)
{
	HOST_CALLBACK(t->cb(t->call.ctx, status, status == 0 ? value : 0,
			    status == -ECANCELED ? (size_t)value : 0));
	call_end(&t->call);
}

static void done_cb(struct proposal *p, int status,
		    const struct command_result *result)
{
	struct txn_call *t = CONTAINER_OF(p, struct txn_call, proposal);

	if (status != 0) {
		complete(t, status, 0);
	} else {
		complete(t, result->code, result->value);
	}
}

static void propose(struct txn_call *t)
{
	struct call *call = &t->call;
	const struct command command = {
		.type = COMMAND_TRANSACTION,
		.uid = call->h->keys.uid,
		.gid = call->h->keys.gid,
		.data = t->data,
		.data_len = (uint32_t)t->len,
	};

	call_propose(call, &t->proposal, &command, done_cb);
}

int huffle_txn_async_sized(size_t step_size, struct huffle_node *node,
			   const struct huffle_step *steps, size_t n,
			   huffle_txn_cb cb, void *ctx)
{
	struct txn_call *t;
	uint8_t *data;
	size_t len;
	int rv = encode(steps, step_size, n, node->keys.mode, &data, &len);

	if (rv != 0) {
		return rv;
	}
	t = check_calloc(1, sizeof(*t) + len);
	t->call = (struct call){.ctx = ctx};
	t->cb = cb;
	t->len = len;
	memcpy(t->data, data, len);
	free(data);
	rv = call_begin(node, &t->call);
	if (rv != 0) {
		return rv;
	}
	propose(t);
	call_sent(node);
	return 0;
}

struct txn_waiter {
	struct waiter waiter;
	uint64_t revision;
	size_t failed;
};

static void wake_with_result(void *ctx, int status, uint64_t revision,
			     size_t failed)
{
	struct txn_waiter *w = ctx;

	w->revision = revision;
	w->failed = failed;
	waiter_wake(&w->waiter, status);
}

int huffle_txn_sized(size_t step_size, struct huffle_node *node,
		     const struct huffle_step *steps, size_t n,
		     uint64_t *revision, size_t *failed)
{
	struct txn_waiter w = {.revision = 0};
	int rv;

	rv = WAITER_CALL(&w.waiter,
			 huffle_txn_async_sized(step_size, node, steps, n,
						wake_with_result, &w));
	if (rv == 0 && revision != NULL) {
		*revision = w.revision;
	}
	if (rv == -ECANCELED && failed != NULL) {
		*failed = w.failed;
	}
	return rv;
}
