/*
 * The rule of COMMAND_CUT, which commits an open with O_TRUNC after others may
 * have written to the file. A file ends with its appended bytes:
 *
 *   |<-------- value -------->|<------ inode.appended ------>|
 *                             | before the open | since then |
 *
 * What was appended since the open always stays, and what was appended before
 * always goes. The rest depends on the command:
 *
 *   flag     the value, since the open  the command
 *   REPLACE  any                        puts its data in place of the value
 *   none     was at most extended       keeps the added bytes
 *   none     was replaced as a whole    keeps that later value
 *   none     was changed in place       fails with -EBUSY
 *   FORCE    was changed in place       removes the value
 *
 * With REPLACE and APPEND, the data follows the appended bytes. It is still a
 * value, so two such writers replace each other's.
 *
 * Each byte that stays is copied. So the CUTs of one entry keep at most
 * COMMAND_KEEP_MAX bytes, and beyond that fail with -EBUSY. With DISK_FULL, the
 * limit is one block, because the copies would use up the disk's reserve.
 */
#include <errno.h>
#include <sys/param.h>

#include "store/format/version.h"
#include "store/fsm/rules.h"

/* Returns true if nothing is left of the value that the open has seen. */
static bool has_lost_old_value(const struct inode *attr,
			       const struct command_seen *seen)
{
	return seen->size == 0 || attr->emptied > seen->written;
}

/* Returns how many of the last bytes were appended since the open. */
static uint64_t appended_since(const struct inode *attr,
			       const struct command_seen *seen)
{
	return MIN(MIN(attr->appended, attr->size),
		   attr->appended_total - seen->appended_total);
}

/* Keeps the first `head` and the last `tail` bytes, and adds the data. */
static int keep(struct delta *delta, const struct command *cmd,
		struct record_inode *inode, uint64_t head, uint64_t tail,
		struct command_result *out)
{
	uint64_t *kept = &delta->kept_bytes[delta->see_orphans];
	int rv;

	if (head + tail > COMMAND_KEEP_MAX - *kept ||
	    (head + tail > BLOCK_SIZE &&
	     (cmd->flags & COMMAND_DISK_FULL) != 0)) {
		return refuse(out, -EBUSY);
	}
	rv = tree_check_size(delta, inode->attr.size,
			     head + tail + cmd->data_len, out);
	if (rv == 0) {
		*kept += head + tail;
		rv = content_cut(delta, inode, head, tail, cmd);
	}
	return rv != 0 ? rv : tree_put_written(delta, inode, cmd, out);
}

/* Applies a first write. */
static int replace(struct delta *delta, const struct command *cmd,
		   struct record_inode *inode, struct command_result *out)
{
	const uint64_t tail = appended_since(&inode->attr, &cmd->seen);
	struct command write = *cmd;

	if (tail <= COMMAND_KEEP_MAX || tail < inode->attr.size) {
		return keep(delta, cmd, inode, 0, tail, out);
	}
	/* Nothing has to go, so write as a local disk would. */
	write.flags &= ~(uint32_t)COMMAND_REPLACE;
	write.offset = 0;
	return tree_write(delta, &write, out);
}

/* Applies a truncation without a write. */
static int empty(struct delta *delta, const struct command *cmd,
		 struct record_inode *inode, struct command_result *out)
{
	const struct command_seen *seen = &cmd->seen;
	const struct inode *attr = &inode->attr;
	const uint64_t tail = appended_since(attr, seen);

	if (attr->written != seen->written && has_lost_old_value(attr, seen)) {
		const uint64_t head =
			attr->size - MIN(attr->appended, attr->size);

		out->value = head;
		out->inode = *attr;
		return head + tail == attr->size
			       ? 0
			       : keep(delta, cmd, inode, head, tail, out);
	}
	if (attr->rewritten <= seen->written) {
		return keep(delta, cmd, inode, 0,
			    attr->size - MIN(seen->size, attr->size), out);
	}
	return (cmd->flags & COMMAND_FORCE) != 0
		       ? keep(delta, cmd, inode, 0, tail, out)
		       : refuse(out, -EBUSY);
}

int cut_apply(struct delta *delta, const struct command *cmd,
	      struct command_result *out)
{
	const bool replaces = (cmd->flags & COMMAND_REPLACE) != 0;
	struct record_inode inode;
	int rv;

	if (delta->cluster_version < CLUSTER_VERSION_CUT) {
		return refuse(out, -EOPNOTSUPP);
	}
	if (!replaces && cmd->data_len > 0) {
		return refuse(out, -EINVAL);
	}
	rv = tree_get_file(delta, cmd, &inode, out);
	if (rv != 0) {
		return rv;
	}
	return replaces ? replace(delta, cmd, &inode, out)
			: empty(delta, cmd, &inode, out);
}
