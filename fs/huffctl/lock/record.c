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

#include "store/format/event.h"

#define REVISION "user.huffleraft.rev"

enum { NUMBER_MAX = 24, RECORD_MAX = 3 * NUMBER_MAX + PATH_MAX };

struct record {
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

static void format(const struct locked_file *file, const struct record *r,
		   char out[RECORD_MAX])
{
	(void)snprintf(out, RECORD_MAX, "%" PRIu64 " %" PRIu64 " %ju %s",
		       r->revision, r->fence, (uintmax_t)file->st.st_ino,
		       file->path);
}

static bool has_changed(const char *path, uint64_t revision)
{
	char text[NUMBER_MAX] = "";

	return lgetxattr(path, REVISION, text, sizeof(text) - 1) < 0 ||
	       strtoull(text, NULL, 10) > revision;
}

/*
 * Looks for a level of the path at which both the file or directory and its
 * parent have changed, because a move into place changes both revisions.
 */
bool record_may_have_moved(const struct locked_file *file, uint64_t revision)
{
	char path[sizeof(file->local) + PATH_MAX];
	char *slash;

	(void)snprintf(path, sizeof(path), "%s/%s", file->local, file->path);
	while ((slash = strrchr(path + strlen(file->local), '/')) != NULL) {
		const bool has_child_changed = has_changed(path, revision);

		*slash = '\0';
		if (has_child_changed && has_changed(path, revision)) {
			return true;
		}
	}
	return false;
}

int record_read_fence(struct locked_file *file)
{
	return get_number(file->fd, "user.huffleraft.fence", &file->fence);
}

/* A brief lock on the last byte draws a new fence. */
int record_renew_fence(struct locked_file *file)
{
	struct flock last_byte = {.l_type = F_WRLCK, .l_start = INT64_MAX};
	struct flock unlock = {.l_type = F_UNLCK};

	if (fcntl(file->fd, F_OFD_SETLK, &last_byte) == 0 &&
	    fcntl(file->fd, F_OFD_SETLK, &unlock) != 0) {
		return -errno;
	}
	return record_read_fence(file);
}

/* Returns false unless the record is complete, and belongs to this file. */
static bool load(const struct locked_file *file, struct record *r)
{
	char found[RECORD_MAX] = "";
	char expected[RECORD_MAX];
	char *rest;

	if (fgetxattr(file->fd, EVENT_LOCK_XATTR, found, sizeof(found) - 1) <
	    0) {
		return false;
	}
	r->revision = strtoull(found, &rest, 10);
	r->fence = strtoull(rest, NULL, 10);
	format(file, r, expected);
	/*
	 * Reject a record whose fence is 2^32 or more behind, as after a
	 * restore or a recovery, which skip that many. A fence above the
	 * current one is rejected too, because the difference wraps around.
	 */
	return strcmp(found, expected) == 0 &&
	       file->fence - r->fence <= UINT32_MAX;
}

static bool is_clean(const struct locked_file *file)
{
	struct record r = {0};
	uint64_t revision = 0;

	if (!load(file, &r)) {
		return false;
	}
	if (file->fence == r.fence + 1) {
		return true;
	}
	return get_number(file->fd, REVISION, &revision) == 0 &&
	       revision == r.revision + 1 &&
	       !record_may_have_moved(file, revision);
}

int record_consume(const struct locked_file *file)
{
	const bool was_clean = is_clean(file);

	/*
	 * Remove the attribute instead of emptying it, because only a removal
	 * works on a full disk.
	 */
	if (fremovexattr(file->fd, EVENT_LOCK_XATTR) != 0 && errno != ENODATA) {
		return -errno;
	}
	return was_clean;
}

int record_prepare(struct locked_file *file)
{
	const int rv = record_renew_fence(file);

	if (rv != 0) {
		return rv;
	}
	if (fsetxattr(file->fd, EVENT_LOCK_XATTR, "", 0, 0) != 0) {
		return -errno;
	}
	return get_number(file->fd, REVISION, &file->revision);
}

int record_write(const struct locked_file *file)
{
	const struct record r = {file->revision, file->fence};
	char text[RECORD_MAX];
	uint64_t revision = 0;
	int rv;

	format(file, &r, text);
	/* XATTR_REPLACE fails once a successor has called record_consume(). */
	if (fsetxattr(file->fd, EVENT_LOCK_XATTR, text, strlen(text),
		      XATTR_REPLACE) != 0) {
		return -errno;
	}
	rv = get_number(file->fd, REVISION, &revision);
	return rv == 0 && revision != r.revision + 1 ? -EAGAIN : rv;
}
