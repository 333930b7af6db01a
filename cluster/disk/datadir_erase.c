/* Notes that a node has left its cluster, and erases its data directory. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cluster/disk/datadir_i.h"
#include "cluster/disk/dir_lock.h"
#include "store/base/check.h"
#include "store/base/file.h"

static bool has_file(const char *dir, const char *name)
{
	char path[DATADIR_PATH_MAX + NAME_BYTES];

	(void)snprintf(path, sizeof(path), "%s/%s", dir, name);
	return access(path, F_OK) == 0;
}

void datadir_mark_removed(const char *path)
{
	char mark[DATADIR_PATH_MAX + NAME_BYTES];

	/* An empty file fits on a full disk. */
	(void)snprintf(mark, sizeof(mark), "%s/" REMOVED, path);
	(void)mknod(mark, S_IFREG | 0600, 0);
	(void)file_sync_parent(mark);
}

bool datadir_is_removed(const char *path)
{
	return has_file(path, REMOVED);
}

static int sync_removals(const struct datadir *d, struct err *err)
{
	char path[DATADIR_PATH_MAX];
	int rv;

	datadir_join(path, d, LOCK);
	rv = file_sync_parent(path);
	return rv == 0 ? 0 : file_error(err, d->path, rv);
}

static int erase_locked(const struct datadir *d, struct err *err)
{
	/* These identify the other files, so they are removed last. */
	static const char *const last[] = {CURRENT, IDENTITY, "identity.tmp",
					   REMOVED, LOCK};
	char path[DATADIR_PATH_MAX];
	int rv = has_file(d->path, IDENTITY)
			 ? datadir_remove_files(d, DATADIR_DATA, err)
			 : 0;

	if (rv == 0) {
		rv = sync_removals(d, err);
	}
	for (size_t i = 0; rv == 0 && i < ARRAY_SIZE(last); i++) {
		datadir_join(path, d, last[i]);
		if (unlink(path) != 0 && errno != ENOENT) {
			rv = file_error(err, path, -errno);
		}
	}
	return rv != 0 ? rv : sync_removals(d, err);
}

void datadir_abandon(struct datadir *datadir)
{
	(void)erase_locked(datadir, NULL);
}

int datadir_erase(const char *path, struct err *err)
{
	struct datadir d = {.lock_fd = -1};
	int rv = datadir_resolve(&d, path, err);

	if (rv == 0) {
		rv = datadir_pin(&d, err);
	}
	if (rv != 0) {
		return rv == -ENOENT ? 0 : rv;
	}
	/*
	 * Erase nothing unless it is a data directory: another program may have
	 * files of the same names.
	 */
	if (datadir_check_names(&d, NULL) != 0 ||
	    (!has_file(d.path, LOCK) && datadir_read_identity(&d, NULL) != 0)) {
		datadir_close(&d);
		return 0;
	}
	datadir_join(d.db, &d, "db-1");
	rv = dir_lock_acquire(d.path, true, &d.lock_fd, err);
	if (rv == 0) {
		/*
		 * Find out which database is in use. If neither `identity` nor
		 * `current` says so, only db-1 and db-2 are removed.
		 */
		if (datadir_read_identity(&d, NULL) != -EINPROGRESS) {
			(void)datadir_read_current(&d, NULL);
		}
		rv = erase_locked(&d, err);
	}
	datadir_close(&d);
	return rv;
}
