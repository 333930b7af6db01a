/*
 * The edits of a transaction. Each finds its path, and runs the rule of the
 * ordinary command, so it has that command's errors and events.
 *
 * transaction.c first runs the edits on a trial delta, and an edit that passes
 * there must not be refused in the real run. The trial differs only in that
 * files keep their expiry, which can only add refusals.
 */
#include <errno.h>
#include <sys/stat.h>

#include "store/fsm/rules.h"

/*
 * Sets the parent and the name of `cmd` to the step's path. Sets cmd->ino and
 * *type to those of the file at that path, or to 0 if there is none.
 */
static int locate(struct delta *delta, const struct transaction_step *step,
		  struct command *cmd, uint32_t *type,
		  struct command_result *out)
{
	struct record_dentry dentry = {.ino = STORE_ROOT_INO, .type = S_IFDIR};
	struct command_result missing;

	for (size_t at = 0; at < step->path_len && !transaction_is_root(step);
	     at += cmd->name_len + 1U) {
		int rv;

		if (dentry.type != S_IFDIR) {
			return refuse(out, dentry.ino == 0          ? -ENOENT
					   : dentry.type == S_IFLNK ? -ELOOP
								    : -ENOTDIR);
		}
		cmd->parent = dentry.ino;
		cmd->name = step->path + at;
		cmd->name_len = (uint16_t)transaction_name_len(step, at);
		rv = tree_get_dentry(delta, cmd->parent, cmd->name,
				     cmd->name_len, &dentry, &missing);
		if (rv < 0) {
			return rv;
		}
		if (rv == REFUSED) {
			dentry = (struct record_dentry){0};
		}
	}
	cmd->ino = dentry.ino;
	*type = dentry.type;
	return 0;
}

/* Checks one place of the step's precondition against what locate() found. */
static int check_guard(struct delta *delta, const struct transaction_step *step,
		       struct transaction_place place,
		       const struct command *found, struct command_result *out)
{
	const uint64_t ino =
		found->ino != 0 ? found->ino : TRANSACTION_NO_INODE;

	if ((place.parent != 0 && place.parent != found->parent) ||
	    (place.ino != 0 && place.ino != ino)) {
		return refuse(out, -ECANCELED);
	}
	if (!step->guard.is_unlocked || found->ino == 0) {
		return 0;
	}
	return lock_check_unlocked(delta, found->ino, out);
}

static uint32_t mode_of(const struct transaction_step *step)
{
	return S_ISLNK(step->mode) ? S_IFLNK | 0777 : step->mode;
}

static int set_attributes(struct delta *delta,
			  const struct transaction_step *step, uint64_t ino,
			  struct command_result *out)
{
	const struct command cmd = {
		.ino = ino,
		.set = COMMAND_SET_MODE | COMMAND_SET_UID | COMMAND_SET_GID |
		       COMMAND_SET_MTIME,
		.mode = mode_of(step),
		.uid = step->uid,
		.gid = step->gid,
		.mtime_ns = step->mtime_ns,
	};

	return tree_setattr(delta, &cmd, out);
}

static int create(struct delta *delta, const struct command *cmd,
		  struct command_result *out)
{
	switch (cmd->mode & S_IFMT) {
	case S_IFREG:
		return tree_create(delta, NULL, cmd, out);
	case S_IFDIR:
		return tree_mkdir(delta, cmd, out);
	case S_IFLNK:
		return links_symlink(delta, NULL, cmd, out);
	default:
		return links_mknod(delta, NULL, cmd, out);
	}
}

static int make(struct delta *delta, const struct transaction_step *step,
		struct command *cmd, uint32_t type, struct command_result *out)
{
	struct record_inode inode;
	int rv;

	if (type == 0) {
		cmd->mode = step->mode;
		cmd->uid = step->uid;
		rv = create(delta, cmd, out);
	} else if (type == S_IFREG && S_ISREG(step->mode)) {
		cmd->flags = COMMAND_REPLACE;
		rv = tree_write(delta, cmd, out);
	} else if (type == S_IFDIR && S_ISDIR(step->mode)) {
		return set_attributes(delta, step, cmd->ino, out);
	} else {
		return refuse(out, -EEXIST);
	}
	if (rv == 0) {
		rv = tree_get_inode(delta, out->inode.ino, &inode, out);
	}
	if (rv != 0) {
		return rv;
	}
	if (type != 0 &&
	    (inode.attr.mode != step->mode || inode.attr.uid != step->uid ||
	     inode.attr.gid != step->gid)) {
		return set_attributes(delta, step, cmd->ino, out);
	}
	/* Raise no event: that of the creation or the write covers these. */
	inode.attr.mode = mode_of(step);
	inode.attr.gid = step->gid;
	inode.attr.mtime_ns = step->mtime_ns;
	delta_put_inode(delta, &inode);
	return 0;
}

static int link_or_move(struct delta *delta,
			const struct transaction_step *step, struct command *to,
			struct command_result *out)
{
	const struct transaction_step path = transaction_from(step);
	struct command from = {
		.new_parent = to->parent,
		.new_name = to->name,
		.new_name_len = to->name_len,
	};
	uint32_t type;
	int rv = locate(delta, &path, &from, &type, out);

	if (rv == 0) {
		rv = check_guard(delta, step, step->guard.from, &from, out);
	}
	if (rv != 0 || from.ino == 0) {
		return rv != 0 ? rv : refuse(out, -ENOENT);
	}
	if (step->op == TRANSACTION_LINK) {
		to->ino = from.ino;
		return links_link(delta, to, out);
	}
	rv = tree_rename(delta, &from, out);
	if (rv == 0 && from.ino != to->ino) {
		expiry_forget(delta, from.ino);
	}
	return rv;
}

static int run(struct delta *delta, const struct transaction_step *step,
	       struct command_result *out)
{
	struct command cmd = {
		.data = step->value,
		.data_len = (uint32_t)step->value_len,
	};
	uint32_t type;
	int rv = locate(delta, step, &cmd, &type, out);

	/* Skip the precondition if the file to remove is already gone. */
	if (rv == 0 && (cmd.ino != 0 || step->op != TRANSACTION_REMOVE)) {
		rv = check_guard(delta, step, step->guard.at, &cmd, out);
	}
	if (rv != 0) {
		return rv;
	}
	if (step->op == TRANSACTION_MAKE) {
		return make(delta, step, &cmd, type, out);
	}
	if (transaction_has(step, TRANSACTION_HAS_FROM)) {
		return link_or_move(delta, step, &cmd, out);
	}
	if (cmd.ino == 0) {
		return refuse(out, -ENOENT);
	}
	if (step->op == TRANSACTION_SETATTR) {
		return type == (step->mode & S_IFMT)
			       ? set_attributes(delta, step, cmd.ino, out)
			       : refuse(out, -EEXIST);
	}
	if (step->op == TRANSACTION_REMOVE) {
		cmd.type = type == S_IFDIR ? COMMAND_RMDIR : COMMAND_UNLINK;
		return tree_remove(delta, &cmd, out);
	}
	cmd.name = step->name;
	cmd.name_len = (uint16_t)step->name_len;
	return step->op == TRANSACTION_SETXATTR
		       ? xattr_set(delta, &cmd, out)
		       : xattr_remove(delta, &cmd, out);
}

int edit_apply(struct delta *delta, const struct transaction_step *step,
	       struct command_result *out)
{
	struct command_result result = {0};
	int rv = run(delta, step, &result);

	if (rv != REFUSED) {
		return rv;
	}
	if ((step->op == TRANSACTION_REMOVE && result.code == -ENOENT) ||
	    (step->op == TRANSACTION_REMOVEXATTR && result.code == -ENODATA)) {
		return 0;
	}
	if (result.code == -ETXTBSY) {
		out->inode = result.inode;
	}
	return refuse(out, result.code);
}
