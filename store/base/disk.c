/*
 * The free space of a disk. statvfs(3) reflects project quotas and the quotas
 * of ZFS, but not btrfs qgroups. RocksDB does not recover from EDQUOT, so the
 * qgroup is read here and stops writes early, as a full disk does.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <linux/magic.h>

#include "store/base/disk.h"

/* A limit of 0 is no limit. */
static uint64_t left_below(uint64_t limit, uint64_t used)
{
	return limit == 0 ? UINT64_MAX : limit - MIN(limit, used);
}

/* Returns 0 if the file cannot be read. */
static uint64_t read_number(int dir_fd, const char *name)
{
	int fd = openat(dir_fd, name, O_RDONLY | O_CLOEXEC);
	char text[32] = "";
	ssize_t n;

	if (fd < 0) {
		return 0;
	}
	n = read(fd, text, sizeof(text) - 1);
	(void)close(fd);
	return n > 0 ? strtoull(text, NULL, 10) : 0;
}

/* Opens the sysfs directory of the subvolume's qgroup, or returns -1. */
static int open_qgroup(const char *dir)
{
	struct btrfs_ioctl_ino_lookup_args subvolume = {
		.objectid = BTRFS_FIRST_FREE_OBJECTID,
	};
	struct btrfs_ioctl_fs_info_args info = {0};
	char path[128] = "/sys/fs/btrfs/";
	size_t len = sizeof("/sys/fs/btrfs/") - 1;
	bool is_known;
	int fd;

	if (!disk_is_btrfs(dir)) {
		return -1;
	}
	fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0) {
		return -1;
	}
	is_known = ioctl(fd, BTRFS_IOC_FS_INFO, &info) == 0 &&
		   ioctl(fd, BTRFS_IOC_INO_LOOKUP, &subvolume) == 0;
	(void)close(fd);
	if (!is_known) {
		return -1;
	}
	for (int i = 0; i < BTRFS_FSID_SIZE; i++) {
		bool has_dash = i == 4 || i == 6 || i == 8 || i == 10;

		len += (size_t)snprintf(path + len, sizeof(path) - len,
					"%s%02x", has_dash ? "-" : "",
					info.fsid[i]);
	}
	(void)snprintf(path + len, sizeof(path) - len, "/qgroups/0_%llu",
		       (unsigned long long)subvolume.treeid);
	return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Returns UINT64_MAX if there is no limit. */
static uint64_t qgroup_left(const char *dir)
{
	int fd = open_qgroup(dir);
	uint64_t pending;
	uint64_t referenced;
	uint64_t exclusive;

	if (fd < 0) {
		return UINT64_MAX;
	}
	pending = read_number(fd, "rsv_data"); /* Written, not yet committed. */
	referenced = left_below(read_number(fd, "max_referenced"),
				read_number(fd, "referenced") + pending);
	exclusive = left_below(read_number(fd, "max_exclusive"),
			       read_number(fd, "exclusive") + pending);
	(void)close(fd);
	return MIN(referenced, exclusive);
}

bool disk_is_btrfs(const char *path)
{
	struct statfs st;

	return statfs(path, &st) == 0 &&
	       (uint32_t)st.f_type == BTRFS_SUPER_MAGIC;
}

int disk_free_bytes(const char *path, uint64_t *out)
{
	uint64_t quota = qgroup_left(path);
	struct statvfs st;

	if (statvfs(path, &st) != 0) {
		return -errno;
	}
	if (st.f_blocks == 0) {
		return -ENODATA;
	}
	*out = MIN((uint64_t)st.f_bavail * st.f_frsize, quota);
	return 0;
}

uint64_t disk_size_bytes(const char *path)
{
	struct statvfs st;

	return statvfs(path, &st) == 0 ? (uint64_t)st.f_blocks * st.f_frsize
				       : 0;
}
