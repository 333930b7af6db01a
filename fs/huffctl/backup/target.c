/* Compares devices and free space; see target.h. */
#include "fs/huffctl/backup/target.h"

#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "fs/huffctl/client/control.h"
#include "fs/huffctl/output.h"
#include "store/base/disk.h"

enum { FREE_SHARE = 4, MIB = 1024 * 1024 };

/*
 * Returns the path's device, or 0; NULL is stdout. For the root of a mount,
 * this needs no quorum.
 */
static dev_t device_of(const char *path)
{
	struct statx st;

	if (statx(path != NULL ? AT_FDCWD : STDOUT_FILENO,
		  path != NULL ? path : "", AT_STATX_DONT_SYNC | AT_EMPTY_PATH,
		  0, &st) != 0) {
		return 0;
	}
	return makedev(st.stx_dev_major, st.stx_dev_minor);
}

static void copy_parent(char out[PATH_MAX], const char *path)
{
	char copy[PATH_MAX];

	(void)snprintf(copy, sizeof(copy), "%s", path);
	(void)snprintf(out, PATH_MAX, "%s", dirname(copy));
}

void backup_target_refuse_mount(const char *mount, const char *path)
{
	dev_t device = device_of(path);
	char parent[PATH_MAX];

	if (device == 0 && path != NULL) {
		copy_parent(parent, path);
		device = device_of(parent);
	}
	if (device != 0 && device == device_of(mount)) {
		output_die(
			ERR_EXIT_USAGE,
			"%s is inside the mount, so the backup would be lost with the cluster; choose another file system",
			path != NULL ? path : "standard output");
	}
}

static bool history_needs_share(const struct report *r, uint64_t share)
{
	const struct report_history *h = &r->history;

	/*
	 * If less than `share` is free, the history has already given up what
	 * it held beyond its limit.
	 */
	return h->is_automatic && !h->is_off &&
	       (r->used_bytes > h->max_bytes ||
		(h->bytes > h->max_bytes && r->free_bytes >= (int64_t)share));
}

void backup_target_init(struct backup_target *out, const char *mount,
			const char *file)
{
	const struct report *r = control_load(mount);
	uint64_t share;

	*out = (struct backup_target){.needed_by = "the node"};
	copy_parent(out->dir, file);
	if ((int64_t)device_of(out->dir) != r->disk_device) {
		return;
	}
	out->needed_bytes = (uint64_t)report_needed_bytes(r);
	share = disk_size_bytes(out->dir) / FREE_SHARE;
	if (share > out->needed_bytes && history_needs_share(r, share)) {
		out->needed_bytes = share;
		out->needed_by = "undoing a large removal";
	}
}

int backup_target_check(const struct backup_target *target, size_t len,
			struct err *err)
{
	uint64_t free_bytes;

	if (target->needed_bytes == 0 ||
	    disk_free_bytes(target->dir, &free_bytes) != 0 ||
	    free_bytes >= target->needed_bytes + len) {
		return 0;
	}
	return FAIL_WITH(
		-ENOSPC, err, ERR_EXIT_FAILURE,
		"%s is on the node's disk, and the backup would leave less than the %" PRIu64
		" MiB that %s needs; free space, delete old backups, or choose another file system",
		target->dir, (target->needed_bytes + MIB - 1) / MIB,
		target->needed_by);
}
