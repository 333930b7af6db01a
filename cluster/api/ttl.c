/*
 * The library's call that sets the TTL of an existing key. The command
 * identifies the file by inode number, so the worker looks the key up after a
 * read barrier.
 *
 * Thread: any.
 */
#include <string.h>

#include "cluster/api/call.h"
#include "cluster/api/handle_i.h"
#include "cluster/api/host.h"
#include "cluster/api/key_path.h"
#include "cluster/api/waiter.h"
#include "store/base/check.h"

struct ttl_call {
	struct call call;
	struct proposal proposal;
	huffle_cb cb;
	uint64_t ttl_ms;
	char key[];
};

static void complete(struct ttl_call *t, int status)
{
	HOST_CALLBACK(t->cb(t->call.ctx, status));
	call_end(&t->call);
}

static void done_cb(struct proposal *p, int status,
		    const struct command_result *result)
{
	complete(CONTAINER_OF(p, struct ttl_call, proposal),
		 status == 0 ? result->code : status);
}

static void look_up_and_propose(struct call *call, int rv)
{
	struct ttl_call *t = CONTAINER_OF(call, struct ttl_call, call);
	struct command command = {.type = COMMAND_SET_EXPIRY,
				  .target = t->ttl_ms};
	struct inode inode;

	if (rv == 0) {
		rv = key_path_look_up(call->h->store, NULL, t->key, &inode);
	}
	if (rv != 0) {
		complete(t, call_write_error(call, rv));
		return;
	}
	command.ino = inode.ino;
	call_propose(call, &t->proposal, &command, done_cb);
}

int huffle_set_ttl_async(struct huffle_node *node, const char *key,
			 uint64_t ttl_ms, huffle_cb cb, void *ctx)
{
	size_t key_size = strlen(key) + 1;
	struct ttl_call *t;
	int rv = key_path_check(key);

	if (rv != 0) {
		return rv;
	}
	t = check_calloc(1, sizeof(*t) + key_size);
	t->call = (struct call){
		.run = look_up_and_propose,
		.ctx = ctx,
	};
	t->cb = cb;
	t->ttl_ms = ttl_ms;
	memcpy(t->key, key, key_size);
	return call_begin_read(node, &t->call);
}

int huffle_set_ttl(struct huffle_node *node, const char *key, uint64_t ttl_ms)
{
	struct waiter w;

	return WAITER_CALL(
		&w, huffle_set_ttl_async(node, key, ttl_ms, waiter_wake, &w));
}
