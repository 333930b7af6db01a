/*
 * The library's calls that read a value or the tree's revision. The worker
 * reads after a read barrier, from one read view.
 *
 * Thread: any.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cluster/api/call.h"
#include "cluster/api/handle_i.h"
#include "cluster/api/host.h"
#include "cluster/api/key_path.h"
#include "cluster/api/waiter.h"
#include "store/base/check.h"

struct value {
	void *bytes; /* Followed by a NUL byte. */
	size_t len;
	uint64_t revision;
};

struct read_waiter {
	struct waiter waiter;
	struct value value;
};

/* ---- Values ----------------------------------------------------------- */

struct get_call {
	struct call call;
	/* Exactly one of these is set. */
	huffle_get_cb cb;
	huffle_get_rev_cb rev_cb;
	char key[];
};

static int read_value(struct store *store, const struct store_view *view,
		      const char *key, struct value *out)
{
	struct inode inode;
	uint8_t *buf;
	ssize_t n;
	int rv = key_path_look_up(store, view, key, &inode);

	if (rv == 0 && S_ISDIR(inode.mode)) {
		rv = -EISDIR;
	}
	if (rv == 0 && inode.size > HUFFLE_VALUE_MAX) {
		rv = -EFBIG;
	}
	if (rv != 0) {
		return rv;
	}
	buf = check_malloc((size_t)inode.size + 1);
	n = store_read(store, view, inode.ino, 0, buf, (size_t)inode.size,
		       NULL);
	if (n < 0) {
		free(buf);
		return (int)n;
	}
	buf[n] = '\0';
	*out = (struct value){buf, (size_t)n, inode.revision};
	return 0;
}

static void run_get(struct call *call, int rv)
{
	struct get_call *get = CONTAINER_OF(call, struct get_call, call);
	struct store *store = call->h->store;
	struct value value = {.bytes = NULL};
	struct store_view *view;

	if (rv == 0) {
		view = store_view_open(store);
		rv = read_value(store, view, get->key, &value);
		store_view_close(store, view);
	}
	rv = call_read_error(call, rv);
	if (get->cb != NULL) {
		HOST_CALLBACK(get->cb(call->ctx, rv, value.bytes, value.len));
	} else {
		HOST_CALLBACK(get->rev_cb(call->ctx, rv, value.bytes, value.len,
					  value.revision));
	}
	free(value.bytes);
	call_end(call);
}

static int start_get(struct huffle_node *h, const char *key, huffle_get_cb cb,
		     huffle_get_rev_cb rev_cb, void *ctx)
{
	size_t key_size = strlen(key) + 1;
	struct get_call *get;
	int rv = key_path_check(key);

	if (rv != 0) {
		return rv;
	}
	get = check_calloc(1, sizeof(*get) + key_size);
	get->call = (struct call){
		.run = run_get,
		.ctx = ctx,
	};
	get->cb = cb;
	get->rev_cb = rev_cb;
	memcpy(get->key, key, key_size);
	return call_begin_read(h, &get->call);
}

int huffle_get_async(struct huffle_node *node, const char *key,
		     huffle_get_cb cb, void *ctx)
{
	return start_get(node, key, cb, NULL, ctx);
}

int huffle_get_rev_async(struct huffle_node *node, const char *key,
			 huffle_get_rev_cb cb, void *ctx)
{
	return start_get(node, key, NULL, cb, ctx);
}

static void wake_with_value_rev(void *ctx, int status, const void *value,
				size_t len, uint64_t revision)
{
	struct read_waiter *w = ctx;

	if (status == 0) {
		w->value = (struct value){check_malloc(len + 1), len, revision};
		memcpy(w->value.bytes, value, len + 1); /* Including the NUL. */
	}
	waiter_wake(&w->waiter, status);
}

static void wake_with_value(void *ctx, int status, const void *value,
			    size_t len)
{
	wake_with_value_rev(ctx, status, value, len, 0);
}

int huffle_get(struct huffle_node *node, const char *key, void **value,
	       size_t *len)
{
	struct read_waiter w = {.value.bytes = NULL};
	int rv;

	rv = WAITER_CALL(&w.waiter,
			 huffle_get_async(node, key, wake_with_value, &w));
	if (rv == 0) {
		*value = w.value.bytes;
		*len = w.value.len;
	}
	return rv;
}

int huffle_get_rev(struct huffle_node *node, const char *key, void **value,
		   size_t *len, uint64_t *revision)
{
	struct read_waiter w = {.value.bytes = NULL};
	int rv;

	rv = WAITER_CALL(
		&w.waiter,
		huffle_get_rev_async(node, key, wake_with_value_rev, &w));
	if (rv == 0) {
		*value = w.value.bytes;
		*len = w.value.len;
		*revision = w.value.revision;
	}
	return rv;
}

/* ---- The tree's revision ---------------------------------------------- */

struct revision_call {
	struct call call;
	huffle_revision_cb cb;
};

static void run_revision(struct call *call, int status)
{
	struct revision_call *r =
		CONTAINER_OF(call, struct revision_call, call);
	uint64_t revision = 0;

	if (status == 0) {
		status = store_read_revision(call->h->store, &revision);
	}
	HOST_CALLBACK(
		r->cb(call->ctx, call_read_error(call, status), revision));
	call_end(call);
}

int huffle_revision_async(struct huffle_node *node, huffle_revision_cb cb,
			  void *ctx)
{
	struct revision_call *r = check_calloc(1, sizeof(*r));

	r->call = (struct call){
		.run = run_revision,
		.ctx = ctx,
	};
	r->cb = cb;
	return call_begin_read(node, &r->call);
}

static void wake_with_revision(void *ctx, int status, uint64_t revision)
{
	struct read_waiter *w = ctx;

	w->value.revision = revision;
	waiter_wake(&w->waiter, status);
}

int huffle_revision(struct huffle_node *node, uint64_t *revision)
{
	struct read_waiter w = {.value.bytes = NULL};
	int rv;

	rv = WAITER_CALL(&w.waiter,
			 huffle_revision_async(node, wake_with_revision, &w));
	if (rv == 0) {
		*revision = w.value.revision;
	}
	return rv;
}
