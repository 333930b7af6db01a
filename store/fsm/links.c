/*
 * The SYMLINK, LINK and MKNOD commands, with the semantics of symlink(2),
 * link(2) and mknod(2). Only the name and attributes of a FIFO or socket are
 * replicated; data sent through it stays on one machine.
 */
#include <errno.h>
#include <sys/stat.h>

#include "store/fsm/rules.h"

int links_symlink(struct txn *txn, struct session *session,
		  const struct command *cmd, struct command_result *out)
{
	struct record_inode link;
	struct record_inode dir;
	int rv = tree_prepare_create(txn, cmd, &dir, out);

	if (rv == 0) {
		rv = tree_check_inode_limit(txn, out);
	}
	if (rv == 0 && txn_exceeds_quota(txn, 0, cmd->data_len)) {
		rv = refuse(out, -ENOSPC);
	}
	if (rv == 0) {
		rv = tree_new_inode(txn, session, cmd, &dir, S_IFLNK | 0777,
				    &link);
	}
	if (rv != 0) {
		return rv;
	}
	link.attr.size = cmd->data_len;
	link.data = cmd->data;
	txn->state.bytes += cmd->data_len;
	rv = tree_add_link(txn, cmd, &dir, &link);
	out->inode = link.attr;
	return rv;
}

/* Reads the inode to link to, checking errors in the same order as Linux. */
static int get_linkable(struct txn *txn, uint64_t ino,
			struct record_inode *inode, struct command_result *out)
{
	int rv = tree_get_inode(txn, ino, inode, out);

	if (rv != 0) {
		return rv;
	}
	if (S_ISDIR(inode->attr.mode) || expiry_is_set(txn, ino)) {
		return refuse(out, -EPERM);
	}
	return inode->attr.nlink >= STORE_LINKS_MAX ? refuse(out, -EMLINK) : 0;
}

int links_link(struct txn *txn, const struct command *cmd,
	       struct command_result *out)
{
	struct record_inode inode;
	struct record_inode dir;
	int rv = tree_prepare_create(txn, cmd, &dir, out);

	if (rv == 0) {
		rv = get_linkable(txn, cmd->ino, &inode, out);
	}
	if (rv != 0) {
		return rv;
	}
	inode.attr.nlink++;
	inode.attr.ctime_ns = txn->time_ns;
	rv = tree_add_link(txn, cmd, &dir, &inode);
	out->inode = inode.attr;
	return rv;
}

int links_mknod(struct txn *txn, struct session *session,
		const struct command *cmd, struct command_result *out)
{
	const uint32_t type = cmd->mode & S_IFMT;
	struct record_inode node;
	struct record_inode dir;
	int rv;

	if (type == S_IFCHR || type == S_IFBLK) {
		return refuse(out, -EOPNOTSUPP);
	}
	if (type != S_IFIFO && type != S_IFSOCK) {
		return refuse(out, -EINVAL);
	}
	rv = tree_prepare_create(txn, cmd, &dir, out);
	if (rv == 0) {
		rv = tree_check_inode_limit(txn, out);
	}
	if (rv == 0) {
		rv = tree_new_inode(txn, session, cmd, &dir,
				    type | (cmd->mode & MODE_BITS), &node);
	}
	if (rv != 0) {
		return rv;
	}
	rv = tree_add_link(txn, cmd, &dir, &node);
	out->inode = node.attr;
	return rv;
}
