/* Prepares a new cluster's directory, for huffctl's recover and restore. */
#include <errno.h>

#include "cluster/disk/datadir_i.h"
#include "cluster/disk/dir_lock.h"
#include "store/base/file.h"
#include "store/base/random.h"
#include "store/format/version.h"

int datadir_open_to_recover(struct datadir *out, const char *path,
			    struct err *err)
{
	struct datadir d = {.lock_fd = -1};
	int rv = datadir_resolve_existing(&d, path, err);

	if (rv == 0) {
		rv = datadir_pin(&d, err);
	}
	/* The exclusive lock would create a file in an empty directory. */
	if (rv == 0 && datadir_read_identity(&d, NULL) == -ENOENT) {
		rv = datadir_fail_without_identity(&d, err);
	}
	if (rv == 0) {
		rv = dir_lock_acquire(d.path, true, &d.lock_fd, err);
	}
	if (rv == 0) {
		d.unfinished = DATADIR_ORIGIN_NONE;
		rv = datadir_read_metadata(&d, err);
	}
	if (rv == -EINPROGRESS && d.unfinished == DATADIR_ORIGIN_RECOVER) {
		rv = 0;
	}
	if (rv != 0) {
		datadir_close(&d);
		return rv;
	}
	datadir_load_origin(&d);
	(void)datadir_read_address(&d, NULL); /* The recovery replaces it. */
	*out = d;
	return 0;
}

static int check_restorable(const struct datadir *d, struct err *err)
{
	struct datadir found = *d;
	int rv = datadir_read_identity(&found, err);

	if (rv == -EINPROGRESS && found.unfinished == DATADIR_ORIGIN_RESTORE) {
		return 0;
	}
	if (rv == -EACCES) {
		return rv;
	}
	if (rv == -ENOENT) {
		rv = datadir_check_names(d, err);
		if (rv != -EBADMSG) {
			return rv;
		}
	}
	return FAIL_WITH(-EEXIST, err, ERR_EXIT_USAGE,
			 "%s: holds the data of a node; move it aside first",
			 d->path);
}

int datadir_open_to_restore(struct datadir *out, const char *path,
			    struct err *err)
{
	struct datadir d = {.lock_fd = -1};
	int rv = datadir_create(&d, path, err);

	if (rv == 0) {
		rv = check_restorable(&d, err);
	}
	if (rv == 0) {
		rv = dir_lock_acquire(d.path, true, &d.lock_fd, err);
	}
	if (rv == 0) {
		/* Check again: a node may have started before the lock. */
		rv = check_restorable(&d, err);
	}
	if (rv != 0) {
		datadir_close(&d);
		return rv;
	}
	d.cluster_version = CLUSTER_VERSION_FIRST;
	d.node_id = random_id();
	datadir_join(d.db, &d, "db-1");
	rv = datadir_write_mark(&d, DATADIR_ORIGIN_RESTORE, err);
	if (rv == 0) {
		rv = datadir_remove_files(&d, DATADIR_ANY_STATE, err);
	}
	if (rv != 0) {
		datadir_abandon(&d);
		datadir_close(&d);
		return rv;
	}
	*out = d;
	return 0;
}

int datadir_reset(struct datadir *datadir, enum datadir_origin command,
		  uint64_t index, uint64_t term, struct err *err)
{
	bool replaced;
	/* Sync the database's name first, because the mark refers to it. */
	int rv = file_sync_parent(datadir->db);

	if (rv != 0) {
		return file_error(err, datadir->path, rv);
	}
	datadir->base_index = index;
	datadir->base_term = term;
	datadir->log_aligned = false;
	rv = datadir_write_mark(datadir, command, err);
	if (rv == 0) {
		rv = datadir_remove_files(datadir, DATADIR_OLD_STATE, err);
	}
	if (rv == 0) {
		rv = datadir_write_origin(datadir, command, err);
	}
	if (rv == 0) {
		rv = datadir_set_address(datadir, DATADIR_NO_ADDRESS, err);
	}
	return rv == 0 ? datadir_write_current(datadir, &replaced, err) : rv;
}

int datadir_finish(struct datadir *datadir, uint64_t node_id,
		   uint64_t cluster_id, struct err *err)
{
	datadir->node_id = node_id;
	datadir->cluster_id = cluster_id;
	return datadir_write_identity(datadir, err);
}
