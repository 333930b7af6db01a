/* Keeps the last parent directory open; see cursor.h. */
#include "fs/huffctl/import/cursor.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/online/path.h"

/* Its `dir` is the working directory. May be NULL. */
static const struct cursor *current;

int cursor_open(struct cursor *cursor, const char *root)
{
	const int fd = path_openat(AT_FDCWD, root, O_PATH | O_DIRECTORY);

	*cursor = (struct cursor){.root = fd, .dir = fd < 0 ? fd : dup(fd)};
	return cursor->dir < 0 ? -errno : 0;
}

static bool move_to(struct cursor *cursor, const char *dir)
{
	const size_t len = strlen(cursor->path);
	const bool is_below =
		strncmp(dir, cursor->path, len) == 0 && dir[len] == '/';
	const int fd =
		is_below ? path_openat(cursor->dir, dir + len + 1, O_PATH)
			 : path_openat(cursor->root, dir[0] != '\0' ? dir : ".",
				       O_PATH);

	current = NULL;
	if (fd < 0) {
		return false;
	}
	(void)close(cursor->dir);
	cursor->dir = fd;
	memcpy(cursor->path, dir, strlen(dir) + 1);
	return true;
}

const char *cursor_enter(struct cursor *cursor, const char *path)
{
	const char *slash = strrchr(path, '/');
	char dir[PATH_MAX];

	(void)snprintf(dir, sizeof(dir), "%.*s",
		       slash != NULL ? (int)(slash - path) : 0, path);
	if ((strcmp(dir, cursor->path) != 0 && !move_to(cursor, dir)) ||
	    (current != cursor && fchdir(cursor->dir) != 0)) {
		current = NULL;
		return fchdir(cursor->root) == 0 ? path : "";
	}
	current = cursor;
	if (slash != NULL) {
		return slash + 1;
	}
	return path[0] != '\0' ? path : ".";
}
