/* Writes and judges the record of a clean exit; see record.h. */
#include "fs/huffctl/lock/record.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>

#include "fs/huffctl/lock/state.h"
#include "store/base/thread.h"

#define STARTED "user.huffctl.started"
#define ENDED   "user.huffctl.ended"

enum {
	NUMBER_MAX = 24,
	RECORD_MAX = 3 * NUMBER_MAX + PATH_MAX,
	/* LOCK_HANDOVER_MS, and room for a new leader with another clock. */
	RECENT_MS = 30 * 1000,
};

static int get_number(int fd, const char *name, uint64_t *out)
{
	char text[NUMBER_MAX] = "";

	if (fgetxattr(fd, name, text, sizeof(text) - 1) < 0) {
		return -errno;
	}
	*out = strtoull(text, NULL, 10);
	return 0;
}

static bool get_ctime(int fd, const char *path, uint64_t *ms)
{
	struct statx st;

	if (statx(fd, path, AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_CTIME,
		  &st) != 0) {
		return false;
	}
	*ms = (uint64_t)st.stx_ctime.tv_sec * 1000 +
	      st.stx_ctime.tv_nsec / 1000000;
	return true;
}

static void format(const struct locked_file *file, uint64_t time_ms,
		   uint64_t fence, char out[RECORD_MAX])
{
	(void)snprintf(out, RECORD_MAX, "%" PRIu64 " %" PRIu64 " %ju %s",
		       time_ms, fence, (uintmax_t)file->st.st_ino, file->path);
}

/* Moving a directory into place changes both it and its parent. */
static bool may_have_moved(const struct locked_file *file, uint64_t since_ms)
{
	char path[sizeof(file->local) + PATH_MAX];
	bool has_child_changed = false;
	char *slash;

	(void)snprintf(path, sizeof(path), "%s/%s", file->local, file->path);
	while ((slash = strrchr(path + strlen(file->local), '/')) != NULL) {
		bool has_changed;
		uint64_t ms;

		*slash = '\0';
		has_changed = !get_ctime(AT_FDCWD, path, &ms) || ms >= since_ms;
		if (has_changed && has_child_changed) {
			return true;
		}
		has_child_changed = has_changed;
	}
	return false;
}

int record_read_fence(struct locked_file *file)
{
	return get_number(file->fd, "user.huffleraft.fence", &file->fence);
}

/* Returns false unless the record is complete, and belongs to this file. */
static bool load(const struct locked_file *file, uint64_t *time_ms,
		 uint64_t *fence)
{
	char found[RECORD_MAX] = "";
	char expected[RECORD_MAX];

	if (get_number(file->fd, STARTED, fence) != 0 ||
	    fgetxattr(file->fd, ENDED, found, sizeof(found) - 1) < 0) {
		return false;
	}
	*time_ms = strtoull(found, NULL, 10);
	format(file, *time_ms, *fence, expected);
	/* A restore or a recovery skips 2^32 fences. */
	return strcmp(found, expected) == 0 &&
	       file->fence - *fence <= UINT32_MAX;
}

int record_start(const struct locked_file *file)
{
	uint64_t time_ms = 0;
	uint64_t ctime_ms = 0;
	uint64_t fence = 0;
	const bool exists = load(file, &time_ms, &fence) &&
			    get_ctime(file->fd, "", &ctime_ms);
	char text[NUMBER_MAX];
	uint64_t now_ms;
	int rv;

	(void)snprintf(text, sizeof(text), "%" PRIu64, file->fence);
	rv = fsetxattr(file->fd, STARTED, text, strlen(text), 0);
	if (rv != 0 && errno == ENOSPC) {
		rv = fremovexattr(file->fd, STARTED); /* It needs no space. */
	}
	if (rv != 0) {
		return errno == ENODATA ? 0 : -errno;
	}
	if (!exists || file->fence == fence + 1) {
		return exists;
	}
	return ctime_ms - time_ms < RECORD_SEAL_MS &&
	       get_ctime(file->fd, "", &now_ms) &&
	       !may_have_moved(file,
			       MAX(time_ms + RECENT_MS, now_ms) - RECENT_MS);
}

void record_end(const struct locked_file *file, uint64_t confirmed_ms)
{
	char text[RECORD_MAX];
	uint64_t time_ms;

	/* A failure only delays the next holder. */
	if (fsetxattr(file->fd, ENDED, "", 0, 0) == 0 &&
	    get_ctime(file->fd, "", &time_ms) &&
	    clock_boot_ms() < confirmed_ms + LOCK_TERM_MS) {
		format(file, time_ms, file->fence, text);
		(void)fsetxattr(file->fd, ENDED, text, strlen(text), 0);
	}
}
