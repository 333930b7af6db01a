/*
 * Sends a call to the inotify helper, and makes it there; see calls.h. A
 * request consists of the numbers of enum field, then the mount point, the path
 * and the name.
 */
#include "fs/inotify/calls.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/openat2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "fs/inotify/mount_copy.h"
#include "store/base/check.h"

enum field {
	FIELD_ACTION,
	FIELD_DEVICE,
	FIELD_TARGET,
	FIELD_TARGET_TYPE,
	FIELD_TYPE,
	FIELD_NEEDS_MOUNT,
	FIELD_MOUNTPOINT_LEN,
	FIELD_PATH_LEN,
	FIELDS,
};

enum { SHORT_PATH_MAX = 32 };

int calls_make(struct helper *helper, const char *mountpoint, dev_t device,
	       const struct call *call)
{
	char *request;
	int rv;

	CHECK(asprintf(&request, "%d %ju %" PRIu64 " %u %u %d %zu %zu %s %s %s",
		       call->action, (uintmax_t)device, call->target,
		       call->target_type, call->type, call->needs_mount,
		       strlen(mountpoint), strlen(call->path), mountpoint,
		       call->path, call->name) > 0);
	rv = helper_call(helper, request);
	free(request);
	return rv < 0 ? -EPIPE : -rv; /* The helper's errors are positive. */
}

/* ---- The helper process ----------------------------------------------- */

static int checked(long result)
{
	return result < 0 ? -errno : (int)result;
}

static void close_if_open(int fd)
{
	if (fd >= 0) {
		(void)close(fd);
	}
}

/* Opens `path` without leaving the directory `dir_fd` or its mount. */
static int open_beneath(int dir_fd, const char *path)
{
	const struct open_how how = {
		.flags = O_PATH | O_NOFOLLOW,
		.resolve =
			RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV,
	};

	return checked(syscall(SYS_openat2, dir_fd, path, &how, sizeof(how)));
}

/* Stats `fd` without a FUSE request. Returns zeros after an error. */
static struct statx identify(int fd)
{
	struct statx st;

	return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &st) == 0
		       ? st
		       : (struct statx){0};
}

/*
 * Opens the scratch directory. Only this helper's own daemon answers that
 * lookup, and only in its root, so success proves that all further requests go
 * to answer.h. The device number alone would not prove it: a restarted daemon
 * may get the same one.
 */
static int open_scratch(int root_fd, dev_t device)
{
	const struct statx st = identify(root_fd);
	char name[CALLS_SCRATCH_NAME_LEN + 1] = "";

	if (makedev(st.stx_dev_major, st.stx_dev_minor) != device) {
		return -ENODEV;
	}
	memset(name, '.', CALLS_SCRATCH_NAME_LEN);
	return open_beneath(root_fd, name);
}

static int remove_name(int dir_fd, const char *name, uint32_t type)
{
	return checked(
		unlinkat(dir_fd, name, S_ISDIR(type) ? AT_REMOVEDIR : 0));
}

/*
 * Opens the target by its number in the scratch directory, and removes that
 * name at once, so that no program sees it in a path. The daemon answers the
 * removal with ENOENT, which only makes the kernel drop the name. For
 * CALL_DELETE_SELF it answers with success instead.
 */
static int open_by_number(int scratch_fd, const struct call *call)
{
	char name[SHORT_PATH_MAX];
	int fd;

	(void)snprintf(name, sizeof(name), "%" PRIu64, call->target);
	fd = open_beneath(scratch_fd, name);
	if (fd >= 0) {
		(void)remove_name(scratch_fd, name, call->target_type);
	}
	return fd;
}

static int modify(const char *path)
{
	int fd = checked(open(path, O_WRONLY | O_NONBLOCK));

	if (fd < 0) {
		return fd;
	}
	/* This fails if the kernel wants to clear a set-user-ID bit first. */
	(void)fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, 1);
	return checked(close(fd));
}

static int act(int fd, int scratch_fd, const struct call *call)
{
	char self[SHORT_PATH_MAX];

	if (identify(fd).stx_ino != call->target) {
		return -ESTALE;
	}
	(void)snprintf(self, sizeof(self), "/proc/self/fd/%d", fd);
	switch (call->action) {
	case CALL_CREATE:
		return checked(S_ISDIR(call->type)
				       ? mkdirat(fd, call->name, 0)
				       : mknodat(fd, call->name, S_IFREG, 0));
	case CALL_MOVE:
		return checked(renameat2(scratch_fd, CALLS_MOVED_NAME, fd,
					 call->name, RENAME_NOREPLACE));
	case CALL_MOVE_AWAY:
		return checked(renameat2(fd, call->name, scratch_fd,
					 CALLS_MOVED_NAME, RENAME_NOREPLACE));
	case CALL_DELETE:
		return remove_name(fd, call->name, call->type);
	case CALL_MODIFY:
		return modify(self);
	case CALL_ATTRIB:
		/* The kernel checks no permission for system.* attributes. */
		return checked(removexattr(self, "system.huffleraft"));
	default:
		return 0; /* Closing `fd` raises IN_DELETE_SELF. */
	}
}

/*
 * Makes one call below `root_fd`, and closes that. Errors: -ENODEV if it is not
 * the root of this daemon's mount.
 */
static int run_below(int root_fd, dev_t device, const struct call *call)
{
	int scratch_fd = root_fd < 0 ? -1 : open_scratch(root_fd, device);
	int fd = -ENODEV;
	int rv;

	if (scratch_fd >= 0) {
		fd = call->path[0] == '\0' ? open_by_number(scratch_fd, call)
					   : open_beneath(root_fd, call->path);
	}
	rv = fd < 0 ? fd : act(fd, scratch_fd, call);
	close_if_open(fd);
	close_if_open(scratch_fd);
	close_if_open(root_fd);
	return rv;
}

/* Prefers a copy of the mount, so that the mount itself is not busy. */
static int run(const char *mountpoint, dev_t device, const struct call *call)
{
	int rv = -ENODEV;

	if (!call->needs_mount) {
		rv = run_below(mount_copy_open(mountpoint), device, call);
	}
	/* There is no copy, or it is that of a mount that has covered ours. */
	if (rv == -ENODEV) {
		rv = run_below(
			open(mountpoint, O_PATH | O_DIRECTORY | O_NOFOLLOW),
			device, call);
	}
	mount_copy_done();
	return rv;
}

static int serve(char *request)
{
	uint64_t fields[FIELDS];
	char *mountpoint;
	char *path;
	char *name;

	for (size_t i = 0; i < FIELDS; i++) {
		fields[i] = strtoull(request, &request, 10);
	}
	CHECK(fields[FIELD_MOUNTPOINT_LEN] + fields[FIELD_PATH_LEN] + 3 <=
	      strlen(request));
	mountpoint = request + 1;
	path = mountpoint + fields[FIELD_MOUNTPOINT_LEN] + 1;
	name = path + fields[FIELD_PATH_LEN] + 1;
	path[-1] = '\0';
	name[-1] = '\0';
	return -run(mountpoint, (dev_t)fields[FIELD_DEVICE],
		    &(struct call){
			    .action = (enum call_action)fields[FIELD_ACTION],
			    .target = fields[FIELD_TARGET],
			    .target_type = (uint32_t)fields[FIELD_TARGET_TYPE],
			    .path = path,
			    .name = name,
			    .type = (uint32_t)fields[FIELD_TYPE],
			    .needs_mount = fields[FIELD_NEEDS_MOUNT] != 0,
		    });
}

int calls_main(void)
{
	return helper_serve(CALLS_HELPER_NAME, serve);
}
