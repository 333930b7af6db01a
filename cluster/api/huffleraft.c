/*
 * The library: keys and values on top of a node.
 *
 *   huffle_set_async()   caller   a key without directories: one command
 *     change_gated()     loop     else the read gate, since commands name a
 *                                 directory by its number: what was looked up
 *                                 before a rename that has returned would be
 *                                 another one
 *     try_fresh()        helper   looks it up; one command, or one that makes
 *                                 the next directory
 *     change_done()      apply    done; or the directory was removed since:
 *                                 once more
 *   huffle_get_async()   caller   the read gate
 *     get_gated()        loop     a helper reads: this thread must not
 *
 *   huffle_join_async()  caller   node_change() does it all
 *     members_changed()  loop
 *
 * The helper is one thread of the handle's, with a queue; the forms that wait
 * are the others and a wait. library_open.c opens and closes.
 *
 * Thread: any, but where a callback says otherwise.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <utlist.h>

#include "cluster/api/library_i.h"
#include "store/base/check.h"

enum {
	DIRECTORY_MODE = 0755,
	FILE_MODE = 0644,
	/* Directories that others remove while they are made. */
	ATTEMPTS_MAX = 16,
};

struct operation;
typedef void (*operation_fn)(struct operation *op);

/* One call under way. */
struct operation {
	struct operation *next; /* In the helper's queue. */
	operation_fn run;       /* On the helper. */
	struct huffle_node *h;
	struct proposal proposal;
	struct read_barrier gate;
	huffle_cb cb;
	huffle_get_cb get_cb;
	void *ctx;
	enum command_type type; /* CREATE: set; UNLINK: delete. */
	int status;
	unsigned attempts; /* That got no further than one before. */
	size_t reached;    /* The furthest that `at` was. */
	size_t at;         /* Of the name in `key` that comes next. */
	uint64_t directory;
	size_t value_len;
	uint8_t *value; /* Behind the key. */
	char key[];
};

/* ---- The helper ------------------------------------------------------- */

static void hand_over(struct operation *op, operation_fn run)
{
	struct huffle_node *h = op->h;

	op->run = run;
	op->next = NULL;
	mutex_lock(&h->lock);
	if (h->head == NULL) {
		h->head = op;
	} else {
		h->tail->next = op;
	}
	h->tail = op;
	cond_broadcast(&h->cond);
	mutex_unlock(&h->lock);
}

static struct operation *next_operation(struct huffle_node *h)
{
	struct operation *op;

	mutex_lock(&h->lock);
	while (h->head == NULL && !h->closing) {
		cond_wait(&h->cond, &h->lock);
	}
	op = h->head;
	if (op != NULL) {
		h->head = op->next;
	}
	mutex_unlock(&h->lock);
	return op;
}

void *library_help(void *arg)
{
	struct huffle_node *h = arg;
	struct operation *op;

	while ((op = next_operation(h)) != NULL) {
		op->run(op);
	}
	return NULL;
}

/* ---- Operations ------------------------------------------------------- */

/* A call begins, and closing waits for its end; -EROFS: it waits already. */
static int begin(struct huffle_node *h)
{
	int rv = -EROFS;

	mutex_lock(&h->lock);
	if (!h->refuses) {
		h->under_way++;
		rv = 0;
	}
	mutex_unlock(&h->lock);
	return rv;
}

static void ended(struct huffle_node *h)
{
	mutex_lock(&h->lock);
	h->under_way--;
	cond_broadcast(&h->cond);
	mutex_unlock(&h->lock);
}

static void end(struct operation *op, int status, const void *value, size_t len)
{
	struct huffle_node *h = op->h;

	if (op->get_cb != NULL) {
		op->get_cb(op->ctx, status, value, len);
	} else {
		op->cb(op->ctx, status);
	}
	free(op);
	ended(h);
}

/* The next name of a key; its length, 0 at the end. */
static size_t name_at(const char *key, size_t at)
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
		len = name_at(key, at);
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

/* After begin(). */
static struct operation *new_operation(struct huffle_node *h, const char *key,
				       const void *value, size_t len)
{
	size_t key_size = strlen(key) + 1;
	struct operation *op = check_calloc(1, sizeof(*op) + key_size + len);

	op->h = h;
	memcpy(op->key, key, key_size);
	op->value = (uint8_t *)op->key + key_size;
	op->value_len = len;
	if (len > 0) {
		memcpy(op->value, value, len);
	}
	return op;
}

/* What the caller is told of a read of the store that said rv. */
static int checked(struct operation *op, int rv)
{
	if (rv == -EBADMSG) {
		node_damaged(op->h->node);
		return -EIO;
	}
	return rv;
}

/*
 * Finds the directory of the key in what this node has: op->directory, and
 * op->at is where the rest begins. Errors: -ENOENT: of the name at op->at.
 */
static int find_directory(struct operation *op)
{
	struct inode inode;
	size_t len;
	int rv;

	op->directory = STORE_ROOT_INO;
	op->at = 0;
	for (;;) {
		len = name_at(op->key, op->at);
		if (op->key[op->at + len] == '\0') {
			return 0;
		}
		rv = store_lookup(op->h->store, NULL, op->directory,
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

static void propose(struct operation *op, enum command_type type, uint32_t mode,
		    proposal_cb cb)
{
	struct command *c = &op->proposal.command;

	memset(&op->proposal, 0, sizeof(op->proposal));
	c->type = type;
	c->parent = op->directory;
	c->name = op->key + op->at;
	c->name_len = (uint16_t)name_at(op->key, op->at);
	c->mode = mode;
	if (type == COMMAND_CREATE) {
		c->data = op->value;
		c->data_len = (uint32_t)op->value_len;
	}
	op->proposal.cb = cb;
	node_propose(op->h->node, &op->proposal);
}

/* ---- Setting and deleting --------------------------------------------- */

static void gate_change(struct operation *op);

/*
 * A directory that was looked up and is gone: a value is set all the same, in
 * a new one. A key that is to be deleted went with it.
 */
static void change_done(struct proposal *p, int status,
			const struct command_result *result)
{
	struct operation *op = CONTAINER_OF(p, struct operation, proposal);

	status = status == 0 ? result->verdict : status;
	if (status == -ENOENT && op->type == COMMAND_CREATE && op->at > 0 &&
	    ++op->attempts < ATTEMPTS_MAX) {
		gate_change(op);
		return;
	}
	end(op, status, NULL, 0);
}

static void directory_made(struct proposal *p, int status,
			   const struct command_result *result)
{
	struct operation *op = CONTAINER_OF(p, struct operation, proposal);

	status = status == 0 ? result->verdict : status;
	if (status == 0 || status == -EEXIST ||
	    (status == -ENOENT && op->attempts < ATTEMPTS_MAX)) {
		gate_change(op);
		return;
	}
	end(op, status, NULL, 0);
}

/* The directory of the key; of one that is to be deleted, the key as well. */
static int find_place(struct operation *op)
{
	struct inode inode;
	int rv = find_directory(op);

	if (rv == 0 && op->type == COMMAND_UNLINK) {
		rv = store_lookup(op->h->store, NULL, op->directory,
				  op->key + op->at, name_at(op->key, op->at),
				  &inode);
	}
	return rv;
}

/* What is here is fresh. */
static void try_fresh(struct operation *op)
{
	int rv = op->status != 0 ? op->status : find_place(op);

	if (op->at > op->reached) {
		op->reached = op->at;
		op->attempts = 0;
	}
	if (rv == 0) {
		propose(op, op->type, FILE_MODE, change_done);
	} else if (rv == -ENOENT && op->type == COMMAND_CREATE &&
		   op->attempts < ATTEMPTS_MAX) {
		op->attempts++;
		propose(op, COMMAND_MKDIR, DIRECTORY_MODE, directory_made);
	} else {
		end(op, checked(op, rv), NULL, 0);
	}
}

static void change_gated(struct read_barrier *gate, int status)
{
	struct operation *op = CONTAINER_OF(gate, struct operation, gate);

	op->status = status;
	hand_over(op, try_fresh);
}

/* On any thread; so the helper reads. */
static void gate_change(struct operation *op)
{
	memset(&op->gate, 0, sizeof(op->gate));
	op->gate.cb = change_gated;
	op->status = 0;
	if (node_gate(op->h->node, &op->gate)) {
		hand_over(op, try_fresh);
	}
}

static int start_change(struct operation *op, enum command_type type)
{
	op->type = type;
	op->directory = STORE_ROOT_INO;
	if (op->key[name_at(op->key, 0)] == '\0') {
		propose(op, type, FILE_MODE, change_done);
	} else {
		gate_change(op);
	}
	return 0;
}

int huffle_set_async(struct huffle_node *node, const char *key,
		     const void *value, size_t len, huffle_cb cb, void *ctx)
{
	struct operation *op;
	int rv = check_key(key);

	if (rv == 0 && len > HUFFLE_VALUE_MAX) {
		rv = -EFBIG;
	}
	if (rv == 0) {
		rv = begin(node);
	}
	if (rv != 0) {
		return rv;
	}
	op = new_operation(node, key, value, len);
	op->cb = cb;
	op->ctx = ctx;
	return start_change(op, COMMAND_CREATE);
}

int huffle_delete_async(struct huffle_node *node, const char *key, huffle_cb cb,
			void *ctx)
{
	struct operation *op;
	int rv = check_key(key);

	if (rv == 0) {
		rv = begin(node);
	}
	if (rv != 0) {
		return rv;
	}
	op = new_operation(node, key, NULL, 0);
	op->cb = cb;
	op->ctx = ctx;
	return start_change(op, COMMAND_UNLINK);
}

/* ---- Reading ---------------------------------------------------------- */

static int look_up(struct operation *op, struct store_view *view,
		   struct inode *inode)
{
	uint64_t parent = STORE_ROOT_INO;
	size_t at = 0;
	size_t len;
	int rv;

	for (;;) {
		len = name_at(op->key, at);
		rv = store_lookup(op->h->store, view, parent, op->key + at, len,
				  inode);
		if (rv != 0 || op->key[at + len] == '\0') {
			return rv;
		}
		if (!S_ISDIR(inode->mode)) {
			return -ENOTDIR;
		}
		parent = inode->ino;
		at += len + 1;
	}
}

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

static void get_fresh(struct operation *op)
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
	end(op, checked(op, rv), value, len);
	free(value);
}

static void get_gated(struct read_barrier *gate, int status)
{
	struct operation *op = CONTAINER_OF(gate, struct operation, gate);

	op->status = status;
	hand_over(op, get_fresh);
}

int huffle_get_async(struct huffle_node *node, const char *key,
		     huffle_get_cb cb, void *ctx)
{
	struct operation *op;
	int rv = check_key(key);

	if (rv == 0) {
		rv = begin(node);
	}
	if (rv != 0) {
		return rv;
	}
	op = new_operation(node, key, NULL, 0);
	op->get_cb = cb;
	op->ctx = ctx;
	op->gate.cb = get_gated;
	if (node_gate(node->node, &op->gate)) {
		hand_over(op, get_fresh);
	}
	return 0;
}

/* ---- Members ---------------------------------------------------------- */

struct member_change {
	struct huffle_node *h;
	huffle_cb cb;
	void *ctx;
	uint64_t ticket;
	struct member_change *prev;
	struct member_change *next;
};

static void members_changed(void *ctx, int status)
{
	struct member_change *change = ctx;
	struct huffle_node *h = change->h;

	change->cb(change->ctx, status);
	mutex_lock(&h->lock);
	DL_DELETE(h->changes, change);
	mutex_unlock(&h->lock);
	free(change);
	ended(h);
}

static int change_members(struct huffle_node *h, enum node_change_op op,
			  const char *argument, huffle_cb cb, void *ctx)
{
	struct member_change *change = check_calloc(1, sizeof(*change));
	const struct node_change wanted = {
		.op = op,
		.argument = argument,
		.ticket = node_ticket(h->node),
		.cb = members_changed,
		.ctx = change,
	};
	int rv = -EROFS;

	change->h = h;
	change->cb = cb;
	change->ctx = ctx;
	change->ticket = wanted.ticket;
	mutex_lock(&h->lock);
	if (!h->refuses) {
		rv = 0;
		h->under_way++;
		/* Together: who withdraws it finds it at the node, too. */
		DL_APPEND(h->changes, change);
		node_change(h->node, &wanted);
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

void library_refuse_calls(struct huffle_node *h)
{
	const struct member_change *change;

	mutex_lock(&h->lock);
	h->refuses = true;
	DL_FOREACH (h->changes, change) {
		node_withdraw(h->node, change->ticket, false);
	}
	mutex_unlock(&h->lock);
}

/* ---- Waiting ---------------------------------------------------------- */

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
		memcpy(w->value, value, len + 1); /* With its NUL. */
		w->len = len;
	}
	wake(w, status);
}

/* rv: what starting returned. */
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
