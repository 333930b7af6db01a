/* Writes and judges the record of a clean exit; see record.h. */
#include "fs/huffctl/lock/record.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "fs/huffctl/lock/state.h"
#include "store/base/thread.h"

#define STARTED  "user.huffctl.started"
#define ENDED    "user.huffctl.ended"
#define REVISION "user.huffleraft.rev"

enum { NUMBER_MAX = 24, RECORD_MAX = 4 * NUMBER_MAX + PATH_MAX };

struct record {
	uint64_t time_ms;
	uint64_t revision;
	uint64_t fence;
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

static bool get_ctime(int fd, uint64_t *ms)
{
	struct statx st;

	if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_CTIME,
		  &st) != 0) {
		return false;
	}
	*ms = (uint64_t)st.stx_ctime.tv_sec * 1000 +
	      st.stx_ctime.tv_nsec / 1000000;
	return true;
}

static void format(const struct locked_file *file, const struct record *r,
		   char out[RECORD_MAX])
{
	(void)snprintf(out, RECORD_MAX,
		       "%" PRIu64 " %" PRIu64 " %" PRIu64 " %ju %s", r->time_ms,
		       r->revision, r->fence, (uintmax_t)file->st.st_ino,
		       file->path);
}

/* Moving a directory into place changes both it and its parent. */
static bool may_have_moved(const struct locked_file *file, uint64_t revision)
{
	char path[sizeof(file->local) + PATH_MAX];
	bool has_child_changed = false;
	char *slash;

	(void)snprintf(path, sizeof(path), "%s/%s", file->local, file->path);
	while ((slash = strrchr(path + strlen(file->local), '/')) != NULL) {
		char text[NUMBER_MAX] = "";
		bool has_changed;

		*slash = '\0';
		has_changed =
			lgetxattr(path, REVISION, text, sizeof(text) - 1) < 0 ||
			strtoull(text, NULL, 10) > revision;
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
static bool load(const struct locked_file *file, struct record *r)
{
	char found[RECORD_MAX] = "";
	char expected[RECORD_MAX];
	char *rest;

	if (get_number(file->fd, STARTED, &r->fence) != 0 ||
	    fgetxattr(file->fd, ENDED, found, sizeof(found) - 1) < 0) {
		return false;
	}
	r->time_ms = strtoull(found, &rest, 10);
	r->revision = strtoull(rest, NULL, 10);
	format(file, r, expected);
	/* A restore or a recovery skips 2^32 fences. */
	return strcmp(found, expected) == 0 &&
	       file->fence - r->fence <= UINT32_MAX;
}

static bool is_clean(const struct locked_file *file)
{
	struct record r = {0};
	uint64_t ctime_ms;

	if (!load(file, &r)) {
		return false;
	}
	if (file->fence == r.fence + 1) {
		return true;
	}
	return get_ctime(file->fd, &ctime_ms) && ctime_ms >= r.time_ms &&
	       ctime_ms - r.time_ms < RECORD_SEAL_MS &&
	       !may_have_moved(file, r.revision);
}

int record_start(const struct locked_file *file)
{
	const bool was_clean = is_clean(file);
	char text[NUMBER_MAX];
	int rv;

	(void)snprintf(text, sizeof(text), "%" PRIu64, file->fence);
	rv = fsetxattr(file->fd, STARTED, text, strlen(text), 0);
	if (rv != 0 && errno == ENOSPC) {
		rv = fremovexattr(file->fd, STARTED); /* It needs no space. */
	}
	if (rv != 0) {
		return errno == ENODATA ? 0 : -errno;
	}
	return was_clean;
}

void record_end(const struct locked_file *file, uint64_t confirmed_ms)
{
	struct record r = {.fence = file->fence};
	char text[RECORD_MAX];

	/* A failure only delays the next holder. */
	if (fsetxattr(file->fd, ENDED, "", 0, 0) == 0 &&
	    get_number(file->fd, REVISION, &r.revision) == 0 &&
	    get_ctime(file->fd, &r.time_ms) &&
	    clock_boot_ms() < confirmed_ms + LOCK_TERM_MS) {
		format(file, &r, text);
		(void)fsetxattr(file->fd, ENDED, text, strlen(text), 0);
	}
}
