/*
 * Implements the public library, cluster/huffleraft.h, on top of a node. It
 * translates keys into file system commands: a key is a path, and its value is
 * the content of that file.
 *
 *   set, delete
 *     start_change()        caller   proposes a top-level key at once, and
 *                                    starts a read barrier for any other key
 *     barrier_cb()          loop     queues the operation for the worker
 *     resolve_and_propose() worker   looks up the parent directory; proposes
 *                                    the change, or a missing directory
 *     mkdir_done_cb()       apply    starts again with a new read barrier
 *     change_done_cb()      apply    completes, or starts again if the parent
 *                                    was removed in the meantime
 *   get
 *     huffle_get_async()    caller   starts a read barrier
 *     barrier_cb()          loop     queues the operation for the worker
 *     read_and_complete()   worker   reads the value from one read view
 *
 * A write needs the read barrier because commands identify the parent directory
 * by inode number. A lookup that missed a completed rename would find the wrong
 * directory.
 *
 * Each handle has one worker thread, because store reads can block and so must
 * not run on the event loop or the apply thread. Membership changes go straight
 * to node_change(). The blocking calls wrap the asynchronous ones.
 *
 * Thread: any, except as shown above.
 */
#include "cluster/huffleraft.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <utlist.h>

#include "cluster/api/config.h"
#include "cluster/node/node.h"
#include "store/base/check.h"
#include "store/format/version.h"

enum {
	DIRECTORY_MODE = 0755,
	FILE_MODE = 0644,
	/* Bounds the retries when parent directories keep being removed. */
	ATTEMPTS_MAX = 16,
	WAIT_POLL_MS = 5,
};

struct huffle_node {
	/* Constant while the node is open. */
	struct node *node;
	struct store *store;
	struct logger logger;
	pthread_t worker;

	struct mutex lock;
	struct cond cond;
	struct operation *queue GUARDED_BY(lock);        /* For the worker. */
	struct pending_change *changes GUARDED_BY(lock); /* For cancellation. */
	unsigned in_flight GUARDED_BY(lock); /* Calls not yet completed. */
	bool closing GUARDED_BY(lock);       /* New calls are rejected. */
	bool stop_worker GUARDED_BY(lock);
};

/* A set, get or delete in flight. */
struct operation {
	struct operation *prev; /* In the worker's queue. */
	struct operation *next;
	void (*run)(struct operation *op); /* Runs after the read barrier. */
	struct huffle_node *h;
	struct proposal proposal;
	struct read_barrier barrier;
	huffle_cb cb;
	huffle_get_cb get_cb;
	void *ctx;
	enum command_type type; /* CREATE: set; UNLINK: delete. */
	int status;             /* The result of the read barrier. */
	unsigned attempts;      /* Retries since `deepest` last grew. */
	size_t deepest;         /* The largest value that `at` has had. */
	size_t at;          /* Offset in `key` of the first unresolved name. */
	uint64_t directory; /* Inode number of that name's parent. */
	size_t value_len;
	uint8_t *value; /* Stored after the key, in the same allocation. */
	char key[];
};

/* ---- The worker thread ------------------------------------------------ */

static void barrier_cb(struct read_barrier *barrier, int status)
{
	struct operation *op = CONTAINER_OF(barrier, struct operation, barrier);
	struct huffle_node *h = op->h;

	op->status = status;
	mutex_lock(&h->lock);
	DL_APPEND(h->queue, op);
	cond_broadcast(&h->cond);
	mutex_unlock(&h->lock);
}

/*
 * Starts a read barrier, after which the worker calls op->run. That holds even
 * if the barrier passes at once, because the caller may be the apply thread.
 */
static void start_barrier(struct operation *op)
{
	op->barrier = (struct read_barrier){.cb = barrier_cb};
	if (node_read_barrier(op->h->node, &op->barrier)) {
		barrier_cb(&op->barrier, 0);
	}
}

static struct operation *next_operation(struct huffle_node *h)
{
	struct operation *op;

	mutex_lock(&h->lock);
	while (h->queue == NULL && !h->stop_worker) {
		cond_wait(&h->cond, &h->lock);
	}
	op = h->queue;
	if (op != NULL) {
		DL_DELETE(h->queue, op);
	}
	mutex_unlock(&h->lock);
	return op;
}

static void *worker_main(void *arg)
{
	struct huffle_node *h = arg;
	struct operation *op;

	while ((op = next_operation(h)) != NULL) {
		op->run(op);
	}
	return NULL;
}

/* ---- Operations ------------------------------------------------------- */

/* Registers a call for huffle_close() to wait for. -EROFS: it is closing. */
static int begin_call(struct huffle_node *h)
{
	int rv = -EROFS;

	mutex_lock(&h->lock);
	if (!h->closing) {
		h->in_flight++;
		rv = 0;
	}
	mutex_unlock(&h->lock);
	return rv;
}

static void end_call(struct huffle_node *h)
{
	mutex_lock(&h->lock);
	h->in_flight--;
	cond_broadcast(&h->cond);
	mutex_unlock(&h->lock);
}

/* Runs the caller's callback and frees the operation. */
static void complete(struct operation *op, int status, const void *value,
		     size_t len)
{
	struct huffle_node *h = op->h;

	if (op->get_cb != NULL) {
		op->get_cb(op->ctx, status, value, len);
	} else {
		op->cb(op->ctx, status);
	}
	free(op);
	end_call(h);
}

/* Returns the length of the path component that starts at key[at]. */
static size_t component_len(const char *key, size_t at)
{
	return strcspn(key + at, "/");
}

static int check_key(const char *key)
{
	size_t at = 0;
	size_t len;

	if (strlen(key) > HUFFLE_KEY_MAX) {
		return -ENAMETOOLONG;
	}
	do {
		len = component_len(key, at);
		if (len == 0 || (len <= 2 && strspn(key + at, ".") >= len)) {
			return -EINVAL;
		}
		if (len > COMMAND_NAME_MAX) {
			return -ENAMETOOLONG;
		}
		at += len;
	} while (key[at++] != '\0');
	return 0;
}

/* Validates and registers a call, and copies its key and value to *out. */
static int begin_operation(struct huffle_node *h, const char *key,
			   const void *value, size_t len,
			   struct operation **out)
{
	size_t key_size = strlen(key) + 1;
	struct operation *op;
	int rv = check_key(key);

	if (rv == 0) {
		rv = len > HUFFLE_VALUE_MAX ? -EFBIG : begin_call(h);
	}
	if (rv != 0) {
		return rv;
	}
	op = check_calloc(1, sizeof(*op) + key_size + len);
	op->h = h;
	memcpy(op->key, key, key_size);
	op->value = (uint8_t *)op->key + key_size;
	op->value_len = len;
	if (len > 0) {
		memcpy(op->value, value, len);
	}
	*out = op;
	return 0;
}

/* Returns `rv`, except that corruption fails the node and becomes -EIO. */
static int translate_read_error(struct operation *op, int rv)
{
	if (rv == -EBADMSG) {
		node_report_corruption(op->h->node);
		return -EIO;
	}
	return rv;
}

/*
 * Walks the key's path in the local store. Sets op->directory to the deepest
 * directory found, and op->at to the offset of the next name.
 * Errors: -ENOENT or -ENOTDIR, for the name at op->at; errors of the store.
 */
static int resolve_parent(struct operation *op, struct store_view *view)
{
	struct inode inode;
	size_t len;
	int rv;

	op->directory = STORE_ROOT_INO;
	op->at = 0;
	for (;;) {
		len = component_len(op->key, op->at);
		if (op->key[op->at + len] == '\0') {
			return 0;
		}
		rv = store_lookup(op->h->store, view, op->directory,
				  op->key + op->at, len, &inode);
		if (rv == 0 && !S_ISDIR(inode.mode)) {
			rv = -ENOTDIR;
		}
		if (rv != 0) {
			return rv;
		}
		op->directory = inode.ino;
		op->at += len + 1;
	}
}

/* Like resolve_parent(), but also looks up the last name of the key. */
static int look_up(struct operation *op, struct store_view *view,
		   struct inode *inode)
{
	int rv = resolve_parent(op, view);

	if (rv != 0) {
		return rv;
	}
	return store_lookup(op->h->store, view, op->directory, op->key + op->at,
			    component_len(op->key, op->at), inode);
}

static void propose(struct operation *op, enum command_type type, uint32_t mode,
		    proposal_cb cb)
{
	struct command *c = &op->proposal.command;

	memset(&op->proposal, 0, sizeof(op->proposal));
	c->type = type;
	c->parent = op->directory;
	c->name = op->key + op->at;
	c->name_len = (uint16_t)component_len(op->key, op->at);
	c->mode = mode;
	if (type == COMMAND_CREATE) {
		c->data = op->value;
		c->data_len = (uint32_t)op->value_len;
	}
	op->proposal.cb = cb;
	node_propose(op->h->node, &op->proposal);
}

/* ---- Setting and deleting --------------------------------------------- */

/*
 * Completes a set or delete. If the parent directory was removed after the
 * lookup, a set starts again and recreates it. For a delete, -ENOENT is the
 * correct result.
 */
static void change_done_cb(struct proposal *p, int status,
			   const struct command_result *result)
{
	struct operation *op = CONTAINER_OF(p, struct operation, proposal);

	status = status == 0 ? result->code : status;
	if (status == -ENOENT && op->type == COMMAND_CREATE && op->at > 0 &&
	    ++op->attempts < ATTEMPTS_MAX) {
		start_barrier(op);
		return;
	}
	complete(op, status, NULL, 0);
}

static void mkdir_done_cb(struct proposal *p, int status,
			  const struct command_result *result)
{
	struct operation *op = CONTAINER_OF(p, struct operation, proposal);

	status = status == 0 ? result->code : status;
	if (status == 0 || status == -EEXIST ||
	    (status == -ENOENT && op->attempts < ATTEMPTS_MAX)) {
		start_barrier(op);
		return;
	}
	complete(op, status, NULL, 0);
}

/*
 * Proposes the change, or else the creation of the first missing directory.
 * Runs on the worker, after the read barrier.
 */
static void resolve_and_propose(struct operation *op)
{
	struct inode inode;
	/* The change is not in flight, so a timeout leaves no doubt. */
	int rv = op->status == -ETIMEDOUT ? -EROFS : op->status;

	if (rv == 0) {
		/* Deleting a missing key should not cost a log entry. */
		rv = op->type == COMMAND_UNLINK ? look_up(op, NULL, &inode)
						: resolve_parent(op, NULL);
	}
	if (op->at > op->deepest) {
		op->deepest = op->at;
		op->attempts = 0;
	}
	if (rv == 0) {
		propose(op, op->type, FILE_MODE, change_done_cb);
	} else if (rv == -ENOENT && op->type == COMMAND_CREATE &&
		   op->attempts < ATTEMPTS_MAX) {
		op->attempts++;
		propose(op, COMMAND_MKDIR, DIRECTORY_MODE, mkdir_done_cb);
	} else {
		complete(op, translate_read_error(op, rv), NULL, 0);
	}
}

static int start_change(struct operation *op, enum command_type type,
			huffle_cb cb, void *ctx)
{
	op->cb = cb;
	op->ctx = ctx;
	op->type = type;
	op->run = resolve_and_propose;
	op->directory = STORE_ROOT_INO;
	if (op->key[component_len(op->key, 0)] == '\0') {
		propose(op, type, FILE_MODE, change_done_cb);
	} else {
		start_barrier(op);
	}
	return 0;
}

int huffle_set_async(struct huffle_node *node, const char *key,
		     const void *value, size_t len, huffle_cb cb, void *ctx)
{
	struct operation *op;
	int rv = begin_operation(node, key, value, len, &op);

	return rv != 0 ? rv : start_change(op, COMMAND_CREATE, cb, ctx);
}

int huffle_delete_async(struct huffle_node *node, const char *key, huffle_cb cb,
			void *ctx)
{
	struct operation *op;
	int rv = begin_operation(node, key, NULL, 0, &op);

	return rv != 0 ? rv : start_change(op, COMMAND_UNLINK, cb, ctx);
}

/* ---- Reading ---------------------------------------------------------- */

static int read_value(struct operation *op, struct store_view *view,
		      uint8_t **value, size_t *len)
{
	struct inode inode;
	uint8_t *buf;
	ssize_t n;
	int rv = look_up(op, view, &inode);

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
	n = store_read(op->h->store, view, inode.ino, 0, buf,
		       (size_t)inode.size, NULL);
	if (n < 0) {
		free(buf);
		return (int)n;
	}
	buf[n] = '\0';
	*value = buf;
	*len = (size_t)n;
	return 0;
}

static void read_and_complete(struct operation *op)
{
	struct store_view *view;
	uint8_t *value = NULL;
	size_t len = 0;
	int rv = op->status;

	if (rv == 0) {
		view = store_view_open(op->h->store);
		rv = read_value(op, view, &value, &len);
		store_view_close(op->h->store, view);
	}
	complete(op, translate_read_error(op, rv), value, len);
	free(value);
}

int huffle_get_async(struct huffle_node *node, const char *key,
		     huffle_get_cb cb, void *ctx)
{
	struct operation *op;
	int rv = begin_operation(node, key, NULL, 0, &op);

	if (rv != 0) {
		return rv;
	}
	op->get_cb = cb;
	op->ctx = ctx;
	op->run = read_and_complete;
	start_barrier(op);
	return 0;
}

/* ---- Membership changes ----------------------------------------------- */

struct pending_change {
	struct huffle_node *h;
	huffle_cb cb;
	void *ctx;
	uint64_t request_id;
	struct pending_change *prev;
	struct pending_change *next;
};

static void change_members_cb(void *ctx, int status)
{
	struct pending_change *change = ctx;
	struct huffle_node *h = change->h;

	change->cb(change->ctx, status);
	mutex_lock(&h->lock);
	DL_DELETE(h->changes, change);
	mutex_unlock(&h->lock);
	free(change);
	end_call(h);
}

static int change_members(struct huffle_node *h, enum node_change_op op,
			  const char *argument, huffle_cb cb, void *ctx)
{
	struct pending_change *change = check_calloc(1, sizeof(*change));
	const struct node_change request = {
		.op = op,
		.argument = argument,
		.request_id = node_new_request_id(h->node),
		.cb = change_members_cb,
		.ctx = change,
	};
	int rv = -EROFS;

	change->h = h;
	change->cb = cb;
	change->ctx = ctx;
	change->request_id = request.request_id;
	mutex_lock(&h->lock);
	if (!h->closing) {
		rv = 0;
		h->in_flight++;
		/* Both under the lock, so huffle_close() can cancel it. */
		DL_APPEND(h->changes, change);
		node_change(h->node, &request);
	}
	mutex_unlock(&h->lock);
	if (rv != 0) {
		free(change);
	}
	return rv;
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

/* ---- Blocking calls --------------------------------------------------- */

struct waiter {
	struct mutex lock;
	struct cond cond;
	bool done GUARDED_BY(lock);
	int status;
	void *value;
	size_t len;
};

static void waiter_init(struct waiter *w)
{
	memset(w, 0, sizeof(*w));
	mutex_init(&w->lock);
	cond_init(&w->cond);
}

static void wake(void *ctx, int status)
{
	struct waiter *w = ctx;

	mutex_lock(&w->lock);
	w->status = status;
	w->done = true;
	cond_signal(&w->cond);
	mutex_unlock(&w->lock);
}

static void wake_with_value(void *ctx, int status, const void *value,
			    size_t len)
{
	struct waiter *w = ctx;

	if (status == 0) {
		w->value = check_malloc(len + 1);
		memcpy(w->value, value, len + 1); /* Including the NUL. */
		w->len = len;
	}
	wake(w, status);
}

/*
 * Waits for the callback and destroys the waiter. `rv` is the result of the
 * _async call; if it is an error, no callback will come.
 */
static int wait_for(struct waiter *w, int rv)
{
	if (rv == 0) {
		mutex_lock(&w->lock);
		while (!w->done) {
			cond_wait(&w->cond, &w->lock);
		}
		mutex_unlock(&w->lock);
		rv = w->status;
	}
	cond_fini(&w->cond);
	mutex_fini(&w->lock);
	return rv;
}

int huffle_set(struct huffle_node *node, const char *key, const void *value,
	       size_t len)
{
	struct waiter w;

	waiter_init(&w);
	return wait_for(&w, huffle_set_async(node, key, value, len, wake, &w));
}

int huffle_delete(struct huffle_node *node, const char *key)
{
	struct waiter w;

	waiter_init(&w);
	return wait_for(&w, huffle_delete_async(node, key, wake, &w));
}

int huffle_get(struct huffle_node *node, const char *key, void **value,
	       size_t *len)
{
	struct waiter w;
	int rv;

	waiter_init(&w);
	rv = wait_for(&w, huffle_get_async(node, key, wake_with_value, &w));
	if (rv == 0) {
		*value = w.value;
		*len = w.len;
	}
	return rv;
}

int huffle_join(struct huffle_node *node, const char *address)
{
	struct waiter w;

	waiter_init(&w);
	return wait_for(&w, huffle_join_async(node, address, wake, &w));
}

int huffle_join_learner(struct huffle_node *node, const char *address)
{
	struct waiter w;

	waiter_init(&w);
	return wait_for(&w, huffle_join_learner_async(node, address, wake, &w));
}

int huffle_promote(struct huffle_node *node, const char *member)
{
	struct waiter w;

	waiter_init(&w);
	return wait_for(&w, huffle_promote_async(node, member, wake, &w));
}

int huffle_remove(struct huffle_node *node, const char *member)
{
	struct waiter w;

	waiter_init(&w);
	return wait_for(&w, huffle_remove_async(node, member, wake, &w));
}

int huffle_transfer(struct huffle_node *node, const char *member)
{
	struct waiter w;

	waiter_init(&w);
	return wait_for(&w, huffle_transfer_async(node, member, wake, &w));
}

int huffle_finish_upgrade(struct huffle_node *node)
{
	struct waiter w;

	waiter_init(&w);
	return wait_for(&w, huffle_finish_upgrade_async(node, wake, &w));
}

/* ---- Opening and closing ---------------------------------------------- */

/* Starts the node and the worker. On failure nothing is left running. */
static int start_node(struct huffle_node *h, const struct node_config *config,
		      struct err *err)
{
	int rv = node_open(&h->node, config, err);

	if (rv != 0) {
		return rv;
	}
	h->store = node_store(h->node);
	rv = thread_start(&h->worker, "api-worker", worker_main, h);
	if (rv != 0) {
		err_set(err, ERR_EXIT_FAILURE, "cannot start a thread: %s",
			strerror(-rv));
		node_close(h->node);
	}
	return rv;
}

int huffle_open_sized(size_t config_size, struct huffle_node **out,
		      const struct huffle_config *config, char *error)
{
	struct huffle_node *h = check_calloc(1, sizeof(*h));
	struct node_config node_config;
	struct err err = {.text = ""};
	int rv = config_translate(config, config_size, &node_config, &err);

	mutex_init(&h->lock);
	cond_init(&h->cond);
	if (rv == 0) {
		h->logger.fd = config->log_fd > 0 ? config->log_fd : -1;
		h->logger.level = LOGGER_INFO;
		node_config.logger = &h->logger;
		rv = start_node(h, &node_config, &err);
	}
	if (rv != 0) {
		(void)snprintf(error, HUFFLE_ERROR_MAX, "%.*s",
			       HUFFLE_ERROR_MAX - 1, err.text);
		cond_fini(&h->cond);
		mutex_fini(&h->lock);
		free(h);
		return rv;
	}
	*out = h;
	return 0;
}

/* The parentheses keep the macro of the same name from expanding. */
int(huffle_open)(struct huffle_node **out, const struct huffle_config *config,
		 char *error)
{
	return huffle_open_sized(CONFIG_FIRST_SIZE, out, config, error);
}

int huffle_wait(struct huffle_node *node, unsigned timeout_ms)
{
	uint64_t now_ms = clock_ms();
	uint64_t deadline_ms = now_ms + timeout_ms;
	struct node_status status;
	int rv;

	do {
		/* This returns at once for an unjoined node, so poll. */
		rv = node_wait_serving(node->node,
				       (unsigned)(deadline_ms - now_ms));
		node_status(node->node, &status);
		if (rv != 0 ||
		    (status.has_quorum && node_state_may_serve(status.state))) {
			return rv;
		}
		(void)poll(NULL, 0, WAIT_POLL_MS);
		now_ms = clock_ms();
	} while (now_ms < deadline_ms);
	return -ETIMEDOUT;
}

void huffle_close(struct huffle_node *node)
{
	const struct pending_change *change;

	if (node == NULL) {
		return;
	}
	mutex_lock(&node->lock);
	node->closing = true;
	/* Only membership changes need this: other calls time out. */
	DL_FOREACH (node->changes, change) {
		node_cancel(node->node, change->request_id, false);
	}
	while (node->in_flight > 0) {
		cond_wait(&node->cond, &node->lock);
	}
	node->stop_worker = true;
	cond_broadcast(&node->cond);
	mutex_unlock(&node->lock);
	CHECK(pthread_join(node->worker, NULL) == 0);
	node_close(node->node);
	cond_fini(&node->cond);
	mutex_fini(&node->lock);
	free(node);
}

void huffle_status_sized(size_t out_size, struct huffle_node *node,
			 struct huffle_status *out)
{
	struct huffle_status full;
	struct node_status status;

	node_status(node->node, &status);
	/* A later version may put a field where this one has padding. */
	memset(&full, 0, sizeof(full));
	full.id = status.id;
	full.leader_id = status.leader_id;
	(void)snprintf(full.state, sizeof(full.state), "%s",
		       node_state_name(status.state));
	(void)snprintf(full.leader_address, sizeof(full.leader_address), "%s",
		       status.leader_address);
	full.term = status.term;
	full.commit = status.commit;
	full.applied = status.applied;
	full.voters = status.voters;
	full.voters_reachable = status.voters_reachable;
	full.has_quorum = status.has_quorum;
	full.cluster_version = status.cluster_version;
	full.newest_version = CLUSTER_VERSION_NEWEST;
	full.holds_lease = status.holds_lease;
	full.is_learner = status.is_learner;
	memset(out, 0, out_size);
	memcpy(out, &full, out_size < sizeof(full) ? out_size : sizeof(full));
}

/* Fills the fields of version 0.1.0. */
void(huffle_status)(struct huffle_node *node, struct huffle_status *out)
{
	huffle_status_sized(offsetof(struct huffle_status, cluster_version),
			    node, out);
}
