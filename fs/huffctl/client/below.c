/* Opens a path one name at a time; see below.h. */
#include "fs/huffctl/client/below.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

int path_openat(int dir, const char *path, int flags)
{
	const int fd = openat(dir, path, flags);

	if (fd < 0 && errno == ENOMEM) {
		errno = ETIMEDOUT;
	}
	return fd;
}

int path_open_below(int root, const char *relative, int flags)
{
	char path[PATH_MAX];
	char *rest = path;
	int rv = root;

	(void)snprintf(path, sizeof(path), "%s", relative);
	do {
		const char *name = strsep(&rest, "/");
		const int how = rest != NULL ? O_PATH | O_DIRECTORY : flags;
		const int dir = rv;
		const int fd =
			path_openat(dir, name, how | O_NOFOLLOW | O_CLOEXEC);

		rv = fd < 0 ? -errno : fd;
		if (dir != root) {
			(void)close(dir);
		}
	} while (rv >= 0 && rest != NULL);
	return rv;
}

int path_stat_below(int root, const char *relative, struct stat *out)
{
	const int fd = path_open_below(root, relative, O_PATH);
	int rv;

	if (fd < 0) {
		return fd;
	}
	rv = fstat(fd, out) == 0 ? 0 : -errno;
	(void)close(fd);
	return rv;
}

int path_open(const char *root, const char *relative, int flags)
{
	const int fd = open(root, O_PATH | O_DIRECTORY | O_CLOEXEC);
	int rv;

	if (fd < 0) {
		return -errno;
	}
	rv = path_open_below(fd, relative, flags);
	(void)close(fd);
	return rv;
}
