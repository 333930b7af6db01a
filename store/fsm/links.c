/*
 * The SYMLINK, LINK and MKNOD commands, with the semantics of symlink(2),
 * link(2) and mknod(2). Only the name and attributes of a FIFO or socket are
 * replicated; data sent through it stays on one machine.
 */
#include <errno.h>
#include <sys/stat.h>

#include "store/fsm/rules.h"

int links_symlink(struct delta *delta, struct session *session,
		  const struct command *cmd, struct command_result *out)
{
	struct record_inode link;
	struct record_inode dir;
	int rv = tree_prepare_create(delta, cmd, &dir, out);

	if (rv == 0) {
		rv = tree_check_inode_limit(delta, out);
	}
	if (rv == 0 && delta_exceeds_quota(delta, 0, cmd->data_len)) {
		rv = refuse(out, -ENOSPC);
	}
	if (rv == 0) {
		rv = tree_new_inode(delta, session, cmd, &dir, S_IFLNK | 0777,
				    &link);
	}
	if (rv != 0) {
		return rv;
	}
	link.attr.size = cmd->data_len;
	link.data = cmd->data;
	delta->state.bytes += cmd->data_len;
	rv = tree_add_link(delta, cmd, &dir, &link);
	out->inode = link.attr;
	return rv;
}

/* Reads the inode to link to, checking errors in the same order as Linux. */
static int get_linkable(struct delta *delta, uint64_t ino,
			struct record_inode *inode, struct command_result *out)
{
	int rv = tree_get_inode(delta, ino, inode, out);

	if (rv != 0) {
		return rv;
	}
	if (S_ISDIR(inode->attr.mode) || expiry_is_set(delta, ino)) {
		return refuse(out, -EPERM);
	}
	return inode->attr.nlink >= STORE_LINKS_MAX ? refuse(out, -EMLINK) : 0;
}

int links_link(struct delta *delta, const struct command *cmd,
	       struct command_result *out)
{
	struct record_inode inode;
	struct record_inode dir;
	int rv = tree_prepare_create(delta, cmd, &dir, out);

	if (rv == 0) {
		rv = get_linkable(delta, cmd->ino, &inode, out);
	}
	if (rv != 0) {
		return rv;
	}
	inode.attr.nlink++;
	inode.attr.ctime_ns = delta->time_ns;
	rv = tree_add_link(delta, cmd, &dir, &inode);
	out->inode = inode.attr;
	return rv;
}

int links_mknod(struct delta *delta, struct session *session,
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
	rv = tree_prepare_create(delta, cmd, &dir, out);
	if (rv == 0) {
		rv = tree_check_inode_limit(delta, out);
	}
	if (rv == 0) {
		rv = tree_new_inode(delta, session, cmd, &dir,
				    type | (cmd->mode & MODE_BITS), &node);
	}
	if (rv != 0) {
		return rv;
	}
	rv = tree_add_link(delta, cmd, &dir, &node);
	out->inode = node.attr;
	return rv;
}
