/* Builds a directory's path from its end, one parent at a time. */
#include "fs/cache/dir_path.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "store/base/check.h"

enum { NAME_BYTES = COMMAND_NAME_MAX + 1 };

void dir_path_init(struct dir_paths *paths, struct store *store)
{
	paths->store = store;
	mutex_init(&paths->lock);
	paths->hints =
		check_calloc(DIR_PATH_HINTS_MAX, sizeof(paths->hints[0]));
}

void dir_path_fini(struct dir_paths *paths)
{
	mutex_lock(&paths->lock);
	for (size_t i = 0; i < DIR_PATH_HINTS_MAX; i++) {
		free(paths->hints[i]);
	}
	free(paths->hints);
	mutex_unlock(&paths->lock);
	mutex_fini(&paths->lock);
}

void dir_path_hint(struct dir_paths *paths, uint64_t ino, const char *name)
{
	char *copy = check_strdup(name);

	mutex_lock(&paths->lock);
	free(paths->hints[ino % DIR_PATH_HINTS_MAX]);
	paths->hints[ino % DIR_PATH_HINTS_MAX] = copy;
	mutex_unlock(&paths->lock);
}

/* Copies the hint to `name`, and returns true if it is right. */
static bool try_hint(struct dir_paths *paths, const struct inode *dir,
		     char name[NAME_BYTES])
{
	struct inode found;
	const char *hint;

	mutex_lock(&paths->lock);
	hint = paths->hints[dir->ino % DIR_PATH_HINTS_MAX];
	(void)snprintf(name, NAME_BYTES, "%s", hint == NULL ? "" : hint);
	mutex_unlock(&paths->lock);
	return name[0] != '\0' &&
	       store_lookup(paths->store, NULL, dir->parent, name, strlen(name),
			    &found) == 0 &&
	       found.ino == dir->ino;
}

/* Lists the whole parent, so that one listing serves a burst of renames. */
static int search_parent(struct dir_paths *paths, const struct inode *dir,
			 char name[NAME_BYTES])
{
	struct store_dirent entry;
	struct store_dir *parent;
	int rv = store_dir_open(paths->store, dir->parent, &parent);

	if (rv != 0) {
		return rv;
	}
	name[0] = '\0';
	while ((rv = store_dir_next(parent, &entry)) > 0) {
		if (entry.ino == dir->ino) {
			(void)snprintf(name, NAME_BYTES, "%s", entry.name);
		} else if (S_ISDIR(entry.type)) {
			dir_path_hint(paths, entry.ino, entry.name);
		}
	}
	store_dir_close(parent);
	if (rv != 0 || name[0] == '\0') {
		return rv != 0 ? rv : -ENOENT;
	}
	dir_path_hint(paths, dir->ino, name); /* Last, as slots are shared. */
	return 0;
}

/* Puts "/name" before out[*start], and replaces *dir with its parent. */
static int prepend_name(struct dir_paths *paths, struct inode *dir, char *out,
			size_t *start)
{
	char name[NAME_BYTES];
	int rv = try_hint(paths, dir, name) ? 0
					    : search_parent(paths, dir, name);
	size_t len = strlen(name);

	if (rv != 0) {
		return rv;
	}
	if (len >= *start) {
		return -ENAMETOOLONG;
	}
	*start -= len + 1;
	out[*start] = '/';
	(void)mempcpy(out + *start + 1, name, len);
	return store_getattr(paths->store, NULL, dir->parent, dir);
}

int dir_path_find(struct dir_paths *paths, uint64_t ino, char *out, size_t size)
{
	size_t start = size - 1;
	struct inode dir;
	int rv = store_getattr(paths->store, NULL, ino, &dir);

	if (rv != 0 || !S_ISDIR(dir.mode)) {
		return rv != 0 ? rv : -ENOENT;
	}
	out[start] = '\0';
	while (rv == 0 && dir.ino != STORE_ROOT_INO) {
		rv = prepend_name(paths, &dir, out, &start);
	}
	if (rv == 0) {
		memmove(out, out + start, size - start);
	}
	return rv == -ENOENT ? -EAGAIN : rv;
}
