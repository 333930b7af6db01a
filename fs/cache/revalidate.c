/*
 * Both sides of a revalidation. A request is the absolute path of the name.
 *
 *   daemon  revalidate_name()  finds the path and sends it
 *   helper  look_up()          walks to the directory and calls link(2)
 *   daemon  fs_op_lookup()     answers from the local state
 */
#include "fs/cache/revalidate.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/cache/dir_path.h"
#include "fs/cache/helper.h"
#include "store/base/check.h"

struct revalidator {
	struct helper helper;
	struct dir_paths paths;
	size_t mountpoint_len;
	char path[HELPER_REQUEST_MAX]; /* Always begins with the mount point. */
};

int revalidate_open(struct revalidator **out, struct store *store,
		    const char *mountpoint, const struct logger *logger)
{
	struct revalidator *reval = check_calloc(1, sizeof(*reval));
	int rv = helper_open(&reval->helper, REVALIDATE_HELPER_NAME, logger);

	if (rv != 0) {
		free(reval);
		return rv;
	}
	dir_path_init(&reval->paths, store);
	(void)snprintf(reval->path, sizeof(reval->path), "%s", mountpoint);
	reval->mountpoint_len = strlen(reval->path);
	*out = reval;
	return 0;
}

void revalidate_close(struct revalidator *reval)
{
	if (reval != NULL) {
		helper_close(&reval->helper);
		dir_path_fini(&reval->paths);
		free(reval);
	}
}

/* Sets reval->path to that of a directory, with space left for a name. */
static int set_path(struct revalidator *reval, uint64_t ino)
{
	return dir_path_find(&reval->paths, ino,
			     reval->path + reval->mountpoint_len,
			     sizeof(reval->path) - reval->mountpoint_len -
				     (1 + COMMAND_NAME_MAX));
}

int revalidate_name(struct revalidator *reval, uint64_t parent,
		    const char *name, uint64_t cached)
{
	size_t len;
	int rv;

	if (cached != 0 && set_path(reval, cached) == 0) {
		/* After a failure, the directory is merely dropped. */
		(void)helper_call(&reval->helper, reval->path);
	}
	rv = set_path(reval, parent);
	if (rv != 0) {
		return rv == -ENOENT ? -EIDRM : rv;
	}
	len = strlen(reval->path);
	(void)snprintf(reval->path + len, sizeof(reval->path) - len, "/%s",
		       name);
	return helper_call(&reval->helper, reval->path);
}

void revalidate_cancel(struct revalidator *reval)
{
	helper_cancel(&reval->helper);
}

void revalidate_note_directory(struct revalidator *reval, uint64_t ino,
			       const char *name)
{
	dir_path_hint(&reval->paths, ino, name);
}

bool revalidate_is_helper(const struct revalidator *reval, pid_t tid)
{
	return helper_is_caller(&reval->helper, tid);
}

/* ---- The helper process ----------------------------------------------- */

/*
 * Opens one component at a time, because the path may exceed PATH_MAX, and a
 * user may have replaced a directory with a symbolic link.
 */
static int open_directory(char *path)
{
	const int flags = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
	int fd = open("/", flags);
	const char *name;
	char *rest;

	if (fd < 0) {
		return -errno;
	}
	for (name = strtok_r(path, "/", &rest); name != NULL && fd >= 0;
	     name = strtok_r(NULL, "/", &rest)) {
		int child = openat(fd, name, flags);
		int rv = child < 0 ? -errno : child;

		(void)close(fd);
		fd = rv;
	}
	return fd;
}

/* Keeps nothing open afterwards, so that the mount is not busy. */
static int look_up(char *path)
{
	char *slash = strrchr(path, '/');
	int fd;
	int rv;

	if (slash == NULL) {
		return -EINVAL;
	}
	*slash = '\0';
	fd = open_directory(path);
	if (fd < 0) {
		return fd;
	}
	rv = linkat(AT_FDCWD, "/", fd, slash + 1, 0) == 0 ? 0 : -errno;
	(void)close(fd);
	/* The kernel reports these errors after the lookup. */
	return rv == -EEXIST || rv == -EXDEV || rv == -EROFS ? 0 : rv;
}

int revalidate_main(void)
{
	return helper_serve(REVALIDATE_HELPER_NAME, look_up);
}
