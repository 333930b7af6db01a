/*
 * The library's calls that set and delete a key, and remove a directory.
 *
 *    start_write()           caller   proposes a top-level key at once, and a
 *                                     set that is nested or has an owner as a
 *                                     transaction; else starts a read barrier
 *    put_done_cb()           apply    completes, or starts a read barrier if
 *                                     the transaction was refused
 *    resolve_and_propose()   worker   looks up the parent directory; proposes
 *                                     the change, or a missing directory
 *    mkdir_done_cb()         apply    starts again with a new read barrier
 *    change_done_cb()        apply    completes, or starts again if the parent
 *                                     was removed in the meantime
 *
 * A transaction names the whole path, and so takes one round trip. The other
 * commands identify the parent directory by inode number. They need the read
 * barrier, because a lookup that missed a completed rename would find the wrong
 * directory.
 *
 * Thread: any, except as shown above.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/api/call.h"
#include "cluster/api/handle_i.h"
#include "cluster/api/host.h"
#include "cluster/api/key_path.h"
#include "cluster/api/waiter.h"
#include "store/base/check.h"
#include "store/format/transaction.h"

/* Bounds the retries when parent directories keep being removed. */
enum { ATTEMPTS_MAX = 16 };

enum { PARENT_MODE = 0755 };

struct write_call {
	struct call call;
	struct proposal proposal;
	huffle_cb cb;
	enum command_type type; /* CREATE (a set), UNLINK or RMDIR. */
	unsigned attempts;      /* Retries since `deepest` last grew. */
	size_t deepest; /* The largest value that position.at has had. */
	struct key_position position;
	uint8_t *transaction; /* The data of the proposal, in propose_put(). */
	size_t value_len;
	uint8_t *value; /* Stored after the key, in the same allocation. */
	char key[];
};

static void complete(struct write_call *w, int status)
{
	HOST_CALLBACK(w->cb(w->call.ctx, status));
	call_end(&w->call);
}

static void propose(struct write_call *w, enum command_type type,
		    proposal_cb cb)
{
	const struct config_keys *keys = &w->call.h->keys;
	const char *name = w->key + w->position.at;
	struct command command = {
		.type = type,
		.parent = w->position.directory,
		.name = name,
		.name_len = (uint16_t)key_path_name_len(name),
		.mode = type == COMMAND_MKDIR ? PARENT_MODE : keys->mode,
		.uid = keys->uid,
		.gid = keys->gid,
	};

	if (type == COMMAND_CREATE) {
		command.data = w->value;
		command.data_len = (uint32_t)w->value_len;
	}
	call_propose(&w->call, &w->proposal, &command, cb);
}

/*
 * Completes a call. If the parent directory was removed after the lookup, a set
 * starts again and recreates it. For a removal, -ENOENT is the correct result.
 */
static void change_done_cb(struct proposal *p, int status,
			   const struct command_result *result)
{
	struct write_call *w = CONTAINER_OF(p, struct write_call, proposal);

	if (status == 0) {
		status = result->code;
	}
	if (status == -ENOENT && w->type == COMMAND_CREATE &&
	    w->position.at > 0 && ++w->attempts < ATTEMPTS_MAX) {
		call_barrier(&w->call);
		return;
	}
	/* CREATE checks access to an existing key, so retry as root. */
	if (status == -EACCES && p->command.uid != 0) {
		struct command as_root = p->command;

		as_root.uid = 0;
		call_propose(&w->call, p, &as_root, change_done_cb);
		return;
	}
	complete(w, status);
}

static void mkdir_done_cb(struct proposal *p, int status,
			  const struct command_result *result)
{
	struct write_call *w = CONTAINER_OF(p, struct write_call, proposal);

	if (status == 0) {
		status = result->code;
	}
	if (status == 0 || status == -EEXIST ||
	    (status == -ENOENT && w->attempts < ATTEMPTS_MAX)) {
		call_barrier(&w->call);
		return;
	}
	complete(w, status);
}

/* Proposes the change, or else the creation of the first missing directory. */
static void resolve_and_propose(struct call *call, int rv)
{
	struct write_call *w = CONTAINER_OF(call, struct write_call, call);
	struct store *store = call->h->store;
	struct inode inode;

	if (rv == 0) {
		rv = key_path_parent(store, NULL, w->key, &w->position);
	}
	/* Deleting a missing key should not cost a log entry. */
	if (rv == 0 && w->type != COMMAND_CREATE) {
		const char *name = w->key + w->position.at;

		rv = store_lookup(store, NULL, w->position.directory, name,
				  strlen(name), &inode);
	}
	if (w->position.at > w->deepest) {
		w->deepest = w->position.at;
		w->attempts = 0;
	}
	if (rv == 0) {
		propose(w, w->type, change_done_cb);
	} else if (rv == -ENOENT && w->type == COMMAND_CREATE &&
		   w->attempts < ATTEMPTS_MAX) {
		w->attempts++;
		propose(w, COMMAND_MKDIR, mkdir_done_cb);
	} else {
		complete(w, call_write_error(call, rv));
	}
}

/* Copies the key and the value, which the caller has checked. */
static struct write_call *new_write(enum command_type type, const char *key,
				    const void *value, size_t len)
{
	size_t key_size = strlen(key) + 1;
	struct write_call *w = check_calloc(1, sizeof(*w) + key_size + len);

	w->type = type;
	w->position.directory = STORE_ROOT_INO;
	memcpy(w->key, key, key_size);
	w->value = (uint8_t *)w->key + key_size;
	w->value_len = len;
	if (len > 0) {
		memcpy(w->value, value, len);
	}
	return w;
}

/*
 * A refused transaction has changed nothing. Its errors differ from those of a
 * set, so the set is then tried again with ordinary commands.
 */
static void put_done_cb(struct proposal *p, int status,
			const struct command_result *result)
{
	struct write_call *w = CONTAINER_OF(p, struct write_call, proposal);

	free(w->transaction);
	if (status == 0 && result->code != 0) {
		call_barrier(&w->call);
	} else {
		complete(w, status);
	}
}

/*
 * Returns false if no transaction can express the call, as with a very deep key
 * or a value that leaves no room for the key.
 */
static bool propose_put(struct write_call *w)
{
	const struct config_keys *keys = &w->call.h->keys;
	const struct transaction_step step = {.op = TRANSACTION_PUT,
					      .path = w->key,
					      .path_len = strlen(w->key),
					      .value = w->value,
					      .value_len = w->value_len,
					      .mode = keys->mode};
	struct command command = {.type = COMMAND_TRANSACTION,
				  .uid = keys->uid,
				  .gid = keys->gid};
	struct err err;
	size_t len;

	if (w->type != COMMAND_CREATE ||
	    transaction_encode(&step, 1, &w->transaction, &len, &err) != 0) {
		return false;
	}
	command.data = w->transaction;
	command.data_len = (uint32_t)len;
	call_propose(&w->call, &w->proposal, &command, put_done_cb);
	return true;
}

static int start_write(struct huffle_node *h, struct write_call *w,
		       huffle_cb cb, void *ctx)
{
	int rv;

	w->call = (struct call){.run = resolve_and_propose, .ctx = ctx};
	w->cb = cb;
	rv = call_begin(h, &w->call);
	if (rv != 0) {
		return rv;
	}
	/*
	 * Only root's CREATE can replace any file. A set for another owner
	 * therefore uses a transaction, even for a top-level key.
	 */
	if (strchr(w->key, '/') == NULL &&
	    (w->type != COMMAND_CREATE || h->keys.uid == 0)) {
		propose(w, w->type, change_done_cb);
	} else if (!propose_put(w)) {
		call_barrier(&w->call);
	}
	call_sent(h);
	return 0;
}

int huffle_set_async(struct huffle_node *node, const char *key,
		     const void *value, size_t len, huffle_cb cb, void *ctx)
{
	int rv = key_path_check(key);

	if (rv != 0) {
		return rv;
	}
	if (len > HUFFLE_VALUE_MAX) {
		return -EFBIG;
	}
	return start_write(node, new_write(COMMAND_CREATE, key, value, len), cb,
			   ctx);
}

static int start_removal(struct huffle_node *h, enum command_type type,
			 const char *key, huffle_cb cb, void *ctx)
{
	int rv = key_path_check(key);

	if (rv != 0) {
		return rv;
	}
	return start_write(h, new_write(type, key, NULL, 0), cb, ctx);
}

int huffle_delete_async(struct huffle_node *node, const char *key, huffle_cb cb,
			void *ctx)
{
	return start_removal(node, COMMAND_UNLINK, key, cb, ctx);
}

int huffle_rmdir_async(struct huffle_node *node, const char *directory,
		       huffle_cb cb, void *ctx)
{
	return start_removal(node, COMMAND_RMDIR, directory, cb, ctx);
}

int huffle_set(struct huffle_node *node, const char *key, const void *value,
	       size_t len)
{
	struct waiter w;

	return WAITER_CALL(
		&w, huffle_set_async(node, key, value, len, waiter_wake, &w));
}

int huffle_delete(struct huffle_node *node, const char *key)
{
	struct waiter w;

	return WAITER_CALL(&w, huffle_delete_async(node, key, waiter_wake, &w));
}

int huffle_rmdir(struct huffle_node *node, const char *directory)
{
	struct waiter w;

	return WAITER_CALL(
		&w, huffle_rmdir_async(node, directory, waiter_wake, &w));
}
