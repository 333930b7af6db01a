/*
 * The rule for COMMAND_TRANSACTION.
 *
 *   resolve()       finds each path in the tree
 *   compare()       evaluates each comparison
 *   check_change()  checks each put and delete, and adds up their usage
 *   try_edits()     runs the edits on a trial delta, and takes its usage
 *   check_usage()   checks the quota and the inode limit
 *   change()        runs the ordinary rules for each put, delete and edit
 *
 * A delta cannot roll back, so only the last stage changes anything, and
 * the earlier ones rule out every refusal in it. That relies on the decoder: no
 * path of a put or delete is at or below another, and none is mixed with edits.
 */
#include "store/format/transaction.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "store/format/version.h"
#include "store/fsm/rules.h"

enum { PARENT_MODE = 0755 };

/* Where a step's path leads before the transaction. */
struct place {
	uint64_t dir;       /* The deepest existing directory above the file. */
	size_t at;          /* The offset in the path of the name in `dir`. */
	bool blocked;       /* That name is a file, but the path goes on. */
	struct inode inode; /* All zeros if the file does not exist. */
};

struct plan {
	struct delta *delta;
	const struct command *cmd;
	struct transaction transaction;
	struct place places[TRANSACTION_STEPS_MAX];
	/* The usage of the tree after the changes that were checked. */
	uint64_t bytes;
	uint64_t inodes;
	struct expiry_count expiring;
};

static bool is_last_name(const struct transaction_step *step, size_t at)
{
	return at + transaction_name_len(step, at) == step->path_len;
}

/* Reads the entry for the name at offset `at`. Its ino is 0 if none exists. */
static int find_name(struct delta *delta, const struct transaction_step *step,
		     uint64_t dir, size_t at, struct record_dentry *dentry)
{
	struct command_result ignored;
	int rv = tree_get_dentry(delta, dir, step->path + at,
				 transaction_name_len(step, at), dentry,
				 &ignored);

	if (rv != 0) {
		*dentry = (struct record_dentry){0};
	}
	return rv == REFUSED ? 0 : rv;
}

static int resolve(struct plan *plan, size_t i, struct command_result *out)
{
	const struct transaction_step *step = &plan->transaction.steps[i];
	struct place *place = &plan->places[i];
	struct record_dentry dentry;
	struct record_inode inode;
	int rv;

	*place = (struct place){.dir = STORE_ROOT_INO};
	if (transaction_is_edit(step)) {
		return 0; /* An earlier edit may change where the path leads. */
	}
	for (;;) {
		rv = find_name(plan->delta, step, place->dir, place->at,
			       &dentry);
		if (rv != 0 || dentry.ino == 0) {
			return rv;
		}
		if (is_last_name(step, place->at)) {
			break;
		}
		if (dentry.type == S_IFLNK) {
			/*
			 * Do not report the file as absent: in a mount, the
			 * path may lead to a file through the link.
			 */
			return refuse(out, -ELOOP);
		}
		if (dentry.type != S_IFDIR) {
			place->blocked = true;
			return 0;
		}
		place->dir = dentry.ino;
		place->at += transaction_name_len(step, place->at) + 1;
	}
	rv = tree_get_child(plan->delta, &dentry, &inode);
	if (rv == 0) {
		place->inode = inode.attr;
	}
	return rv;
}

/* ---- Comparisons ------------------------------------------------------ */

static int compare(struct plan *plan, size_t i, struct command_result *out)
{
	const struct transaction_step *step = &plan->transaction.steps[i];
	const struct inode *inode = &plan->places[i].inode;
	bool holds = true;
	int rv = 0;

	switch (step->op) {
	case TRANSACTION_IF_REVISION:
		holds = inode->revision == step->revision;
		break;
	case TRANSACTION_IF_VALUE:
		holds = S_ISREG(inode->mode) && inode->size == step->value_len;
		if (holds) {
			rv = content_equals(plan->delta, inode->ino,
					    step->value, &holds);
		}
		break;
	case TRANSACTION_IF_EXISTS:
		holds = inode->ino != 0;
		break;
	case TRANSACTION_IF_ABSENT:
		holds = inode->ino == 0;
		break;
	default:
		break;
	}
	return rv != 0 || holds ? rv : refuse(out, -ECANCELED);
}

/* ---- Checking the changes --------------------------------------------- */

/* Counts the earlier steps with the operation and the inode of step i. */
static unsigned count_same_file(const struct plan *plan, size_t i)
{
	const struct transaction_step *steps = plan->transaction.steps;
	unsigned n = 0;

	for (size_t k = 0; k < i; k++) {
		if (steps[k].op == steps[i].op &&
		    plan->places[k].inode.ino == plan->places[i].inode.ino) {
			n++;
		}
	}
	return n;
}

/* Counts the file of a put and the parents that no earlier put creates. */
static unsigned count_new_inodes(const struct plan *plan, size_t i)
{
	const struct transaction_step *steps = plan->transaction.steps;
	size_t from = plan->places[i].at;
	unsigned n = 1;

	for (size_t k = 0; k < i; k++) {
		const size_t len = MIN(steps[k].path_len, steps[i].path_len);
		size_t same = 0;

		while (same < len &&
		       steps[k].path[same] == steps[i].path[same]) {
			same++;
		}
		if (steps[k].op == TRANSACTION_PUT) {
			from = MAX(from, same);
		}
	}
	for (size_t at = from; at < steps[i].path_len; at++) {
		n += steps[i].path[at] == '/' ? 1 : 0;
	}
	return n;
}

static int check_put(struct plan *plan, size_t i, struct command_result *out)
{
	const struct transaction_step *step = &plan->transaction.steps[i];
	const struct inode *inode = &plan->places[i].inode;
	const struct inode *old = inode->ino != 0 ? inode : NULL;
	int rv = 0;

	if (plan->places[i].blocked) {
		return refuse(out, -ENOTDIR);
	}
	if (old != NULL && !S_ISREG(old->mode)) {
		return refuse(out, S_ISLNK(old->mode) ? -ELOOP : -EEXIST);
	}
	if (old != NULL && count_same_file(plan, i) > 0) {
		return refuse(out, -EINVAL);
	}
	if (step->value_len > MAX(inode->size, plan->delta->limits.value_max)) {
		return refuse(out, -EFBIG);
	}
	if (old != NULL) {
		rv = lock_check_unclaimed(plan->delta, old->ino, 0, out);
	}
	if (rv == 0 && (step->ttl_ms != 0 || step->ephemeral)) {
		rv = expiry_check(plan->delta, old, step->ephemeral,
				  &plan->expiring, out);
	}
	plan->bytes = plan->bytes - inode->size + step->value_len;
	plan->inodes += old == NULL ? count_new_inodes(plan, i) : 0;
	return rv;
}

/* Subtracts the usage that a delete frees, if it removes the last link. */
static int count_delete(struct plan *plan, size_t i)
{
	const struct inode *inode = &plan->places[i].inode;
	uint64_t bytes = 0;
	int rv = 0;

	if (inode->ino != 0 && count_same_file(plan, i) + 1 == inode->nlink) {
		rv = xattr_bytes(plan->delta, inode->ino, &bytes);
		plan->bytes -= inode->size + bytes;
		plan->inodes--;
	}
	return rv;
}

static int check_change(struct plan *plan, size_t i, struct command_result *out)
{
	const struct transaction_step *step = &plan->transaction.steps[i];

	if (!transaction_is_change(step)) {
		return 0;
	}
	if (S_ISDIR(plan->places[i].inode.mode)) {
		return refuse(out, -EISDIR);
	}
	return step->op == TRANSACTION_PUT ? check_put(plan, i, out)
					   : count_delete(plan, i);
}

/* Refuses a transaction whose net effect is growth beyond a limit. */
static int check_usage(const struct plan *plan,
		       const struct command_limits *limits,
		       struct command_result *out)
{
	const struct delta *delta = plan->delta;

	if (plan->bytes > MAX(delta->state.bytes, limits->bytes_max) ||
	    plan->inodes > MAX(delta->state.inodes, limits->inodes_max)) {
		out->value = plan->transaction.n;
		return refuse(out, -ENOSPC);
	}
	return 0;
}

/* ---- Changing --------------------------------------------------------- */

/* Returns a command for the name at offset `at` of the step's path. */
static struct command name_command(const struct plan *plan,
				   const struct transaction_step *step,
				   uint64_t dir, size_t at)
{
	return (struct command){
		.parent = dir,
		.name = step->path + at,
		.name_len = (uint16_t)transaction_name_len(step, at),
		.uid = plan->cmd->uid,
		.gid = plan->cmd->gid,
	};
}

/* Advances `place` to the last name. Earlier puts may have created parents. */
static int create_parents(struct plan *plan,
			  const struct transaction_step *step,
			  struct place *place)
{
	while (!is_last_name(step, place->at)) {
		struct command cmd =
			name_command(plan, step, place->dir, place->at);
		struct command_result result = {0};
		struct record_dentry dentry;
		int rv = find_name(plan->delta, step, place->dir, place->at,
				   &dentry);

		if (rv == 0 && dentry.ino == 0) {
			cmd.type = COMMAND_MKDIR;
			cmd.mode = PARENT_MODE & ~step->parent_umask;
			rv = tree_mkdir(plan->delta, &cmd, &result);
			dentry.ino = result.inode.ino;
		}
		if (rv != 0) {
			return rv;
		}
		place->dir = dentry.ino;
		place->at += cmd.name_len + 1U;
	}
	return 0;
}

static int put(struct plan *plan, const struct transaction_step *step,
	       struct place *place)
{
	struct command_result result = {0};
	struct command cmd;
	int rv = create_parents(plan, step, place);

	if (rv != 0) {
		return rv;
	}
	cmd = name_command(plan, step, place->dir, place->at);
	cmd.data = step->value;
	cmd.data_len = (uint32_t)step->value_len;
	if (place->inode.ino != 0) {
		cmd.type = COMMAND_WRITE;
		cmd.flags = COMMAND_REPLACE;
		cmd.ino = place->inode.ino;
		rv = tree_write(plan->delta, &cmd, &result);
	} else {
		cmd.type = COMMAND_CREATE;
		cmd.mode = step->mode;
		rv = tree_create(plan->delta, NULL, &cmd, &result);
	}
	if (rv == 0 && (step->ttl_ms != 0 || step->ephemeral)) {
		const struct record_expiry setting = {
			.ttl_ms = step->ttl_ms,
			.session = step->ephemeral ? plan->cmd->session : 0,
		};

		rv = expiry_put(plan->delta, result.inode.ino, setting);
	}
	return rv;
}

static int change(struct plan *plan, size_t i, struct command_result *out)
{
	const struct transaction_step *step = &plan->transaction.steps[i];
	struct place *place = &plan->places[i];
	struct command_result result = {0};
	struct command cmd;
	int rv = 0;

	if (transaction_is_edit(step)) {
		rv = edit_apply(plan->delta, step, out);
	} else if (step->op == TRANSACTION_PUT) {
		rv = put(plan, step, place);
	} else if (step->op == TRANSACTION_DELETE && place->inode.ino != 0) {
		cmd = name_command(plan, step, place->dir, place->at);
		cmd.type = COMMAND_UNLINK;
		rv = tree_remove(plan->delta, &cmd, &result);
	}
	CHECK(rv != REFUSED || plan->delta->is_trial);
	return rv;
}

/* ---- The rule --------------------------------------------------------- */

/* Runs a stage on each step. The result gets the index of a refused one. */
static int run_stage(struct plan *plan,
		     int (*stage)(struct plan *plan, size_t i,
				  struct command_result *out),
		     struct command_result *out)
{
	int rv = 0;

	for (size_t i = 0; rv == 0 && i < plan->transaction.n; i++) {
		out->value = i;
		rv = stage(plan, i, out);
	}
	return rv;
}

static int try_edits(struct plan *plan, struct command_result *out)
{
	struct delta *delta = plan->delta;
	struct delta trial;
	int rv;

	delta_begin_trial(&trial, delta);
	plan->delta = &trial;
	rv = run_stage(plan, change, out);
	plan->delta = delta;
	plan->bytes = trial.state.bytes;
	plan->inodes = trial.state.inodes;
	delta_end(&trial);
	return rv;
}

static int run_plan(struct plan *plan, struct command_result *out)
{
	struct delta *delta = plan->delta;
	const struct command_limits limits = delta->limits;
	const uint64_t first_ino = delta->state.next_ino;
	int rv = run_stage(plan, resolve, out);

	/* Lift the limits between steps; check_usage() checks the result. */
	delta->limits.bytes_max = UINT64_MAX;
	delta->limits.inodes_max = UINT64_MAX;
	if (rv == 0) {
		rv = run_stage(plan, compare, out);
	}
	if (rv == 0) {
		rv = transaction_has_edits(&plan->transaction)
			     ? try_edits(plan, out)
			     : run_stage(plan, check_change, out);
	}
	if (rv == 0) {
		rv = check_usage(plan, &limits, out);
	}
	if (rv == 0) {
		/* No kernel, not even the sender's, has seen these changes. */
		delta->origin = 0;
		memcpy(delta->claim, plan->transaction.claim,
		       sizeof(delta->claim));
		rv = run_stage(plan, change, out);
		out->value = delta->state.revision;
	}
	/*
	 * Report the first new inode number. The others follow it, and the
	 * caller needs them for the preconditions of later transactions.
	 */
	if (delta->cluster_version >= CLUSTER_VERSION_GUARDS &&
	    delta->state.next_ino != first_ino) {
		out->inode.ino = first_ino;
	}
	delta->limits = limits;
	return rv;
}

int transaction_apply(struct delta *delta, const struct command *cmd,
		      struct command_result *out)
{
	struct plan *plan;
	int rv;

	if (delta->cluster_version < CLUSTER_VERSION_TRANSACTIONS) {
		return refuse(out, -EOPNOTSUPP);
	}
	plan = check_calloc(1, sizeof(*plan));
	plan->delta = delta;
	plan->cmd = cmd;
	plan->bytes = delta->state.bytes;
	plan->inodes = delta->state.inodes;
	rv = transaction_decode(&plan->transaction, cmd->data, cmd->data_len);
	if (rv == 0 &&
	    delta->cluster_version < transaction_version(&plan->transaction)) {
		/* Older releases fail to decode it with this error. */
		rv = -EINVAL;
	}
	rv = rv == 0 ? run_plan(plan, out) : refuse(out, rv);
	free(plan);
	return rv;
}
