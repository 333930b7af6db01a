/* Handles the entries of the work directory; see work.h. */
#include "fs/huffctl/deploy/work.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "fs/huffctl/deploy/deployment.h"
#include "store/base/check.h"
#include "store/base/file.h"

/*
 * The space that a switch may need: directories grow by new names, and saved
 * copies need their parent directories.
 */
enum {
	RESERVE_BYTES = 64 * 1024,
	RESERVE_FOR_NAME = 512,
	RESERVE_FOR_DIRECTORY = 8192
};

bool work_has(const char *name)
{
	return access(name, F_OK) == 0;
}

bool work_is_marker(const char *path)
{
	/* Comparing the name first spares most paths the slow pattern. */
	return strcmp(basename(path), WORK_BASE) == 0 &&
	       fnmatch("*/.*" WORK_SUFFIX "/" WORK_BASE, path, 0) == 0;
}

void work_rename(const struct deployment *d, const char *from, const char *to)
{
	step_must_syscall(rename(from, to), "write to", d->work);
}

void work_sync(const struct deployment *d)
{
	step_must_errno(file_sync_parent("./" WORK_LOCK), "sync", d->work);
}

void work_reserve(const struct deployment *d, const char *file,
		  const struct list *tree)
{
	const int fd =
		step_must_syscall(creat(file, 0600), "write to", d->work);
	off_t bytes = RESERVE_BYTES;

	LIST_EACH (it, tree) {
		bytes += it->is_due ? RESERVE_FOR_NAME : 0;
		bytes += S_ISDIR(it->mode) ? RESERVE_FOR_DIRECTORY : 0;
	}
	step_must_errno(-posix_fallocate(fd, 0, bytes), "write to", d->work);
	(void)close(fd);
}

void remove_tree(const char *path)
{
	const char *name;
	const int parent = item_open_parent(AT_FDCWD, path, &name);

	if (parent >= 0) {
		(void)file_remove_at(parent, name, NULL);
		(void)close(parent);
	}
}

bool work_erase(const struct deployment *d)
{
	static const char *const names[] = {
		WORK_STAGED_LIST, WORK_BASE,      WORK_BEFORE, WORK_NEW,
		WORK_STAGE,       WORK_CANDIDATE, WORK_TRIAL,  WORK_RESERVE,
		WORK_RELOAD,      WORK_KEPT,      WORK_EDIT,   WORK_LOCK};
	char temporary[NAME_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		(void)snprintf(temporary, sizeof(temporary), "%s.tmp",
			       names[i]);
		remove_tree(temporary);
		remove_tree(names[i]);
	}
	(void)rmdir(WORK_SAVED);
	return rmdir(d->work) == 0;
}
