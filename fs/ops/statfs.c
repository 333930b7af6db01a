/* STATFS. It reports the local state, and takes no read barrier. */
#include <sys/param.h>
#include <sys/statvfs.h>

#include "fs/ops/handlers.h"

enum { STATFS_BLOCK_BYTES = 4096 };

static uint64_t remaining(uint64_t total, uint64_t used)
{
	return total > used ? total - used : 0;
}

/* f_bfree is the unused quota; f_bavail is also limited by the local disk. */
void fs_op_statfs(fuse_req_t req, fuse_ino_t)
{
	struct fs *fs = fs_of_req(req);
	const struct options *o = fs->options;
	struct node_status status;
	struct store_usage usage;
	struct statvfs out = {
		.f_bsize = STATFS_BLOCK_BYTES,
		.f_frsize = STATFS_BLOCK_BYTES,
		.f_namemax = COMMAND_NAME_MAX,
	};
	uint64_t bytes;
	uint64_t inodes;
	uint64_t disk_free;
	uint64_t quota;

	node_status(fs->node, &status);
	store_usage(fs->store, &usage);
	bytes = usage.bytes + usage.orphan_bytes;
	inodes = usage.inodes + usage.orphan_inodes;
	disk_free = remaining(status.disk_free_bytes, o->disk_reserve_bytes);
	quota = status.quota.bytes_max != 0 ? status.quota.bytes_max
					    : bytes + disk_free;
	out.f_blocks = quota / STATFS_BLOCK_BYTES;
	out.f_bfree = remaining(quota, bytes) / STATFS_BLOCK_BYTES;
	out.f_bavail = MIN(disk_free / STATFS_BLOCK_BYTES, out.f_bfree);
	/* Without a limit, report one free inode for each available block. */
	out.f_files = status.quota.inodes_max != 0 ? status.quota.inodes_max
						   : inodes + out.f_bavail;
	out.f_ffree = remaining(out.f_files, inodes);
	out.f_favail = out.f_ffree;
	(void)fuse_reply_statfs(count_success(req), &out);
}
