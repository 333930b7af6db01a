/*
 * Creates the RocksDB checkpoint that a node sends to a peer as a snapshot. It
 * is a subdirectory of the database with hard links to the table files, and it
 * keeps the database open until it ends. Thread: a pool thread.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>

#include "store/state/store_i.h"

void checkpoint_path(const char *dir, char path[STORE_PATH_MAX])
{
	/* RocksDB ignores unknown entries in its directory. */
	int n = snprintf(path, STORE_PATH_MAX, "%s/%s", dir, CHECKPOINT_DIR);

	CHECK(n > 0 && n < STORE_PATH_MAX);
}

/* Saves the error of a call on `path` for store_fault(). */
static int note_file_error(struct store *store, const char *path, int rv)
{
	struct err err;

	(void)file_error(&err, path, rv);
	return store_note_error(store, rv == -ENOSPC ? rv : -EIO, &err);
}

/* Creates the checkpoint in `path`, replacing the remains of a failed one. */
static int copy_database(struct store *store, const char *path)
{
	struct database *database = store->checkpoint_source;
	struct err err;
	int rv = db_remove(path);

	if (rv != 0) {
		return note_file_error(store, path, rv);
	}
	/* A checkpoint flushes first. */
	rv = compaction_check_flush_space(store, database);
	if (rv != 0) {
		return rv;
	}
	rv = db_checkpoint(database->db, path, &err);
	return store_note_error(store, rv, &err);
}

int store_checkpoint(struct store *store, int *dir_fd, uint64_t *index)
{
	uint64_t applied = store_applied_index(store);
	char path[STORE_PATH_MAX];
	int fd = -1;
	int rv;

	CHECK(store->checkpoint_source == NULL);
	store->checkpoint_source = database_ref(store);
	checkpoint_path(store->checkpoint_source->dir, path);
	rv = copy_database(store, path);
	if (rv == 0) {
		fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		if (fd < 0) {
			rv = note_file_error(store, path, -errno);
		}
	}
	if (rv != 0) {
		store_checkpoint_end(store);
		return rv;
	}
	*dir_fd = fd;
	*index = applied;
	return 0;
}

void store_checkpoint_end(struct store *store)
{
	struct database *database = store->checkpoint_source;
	char path[STORE_PATH_MAX];

	if (database == NULL) {
		return;
	}
	checkpoint_path(database->dir, path);
	(void)db_remove(path); /* The next checkpoint tries again. */
	atomic_store(&store->history.lent_bytes, 0);
	store->checkpoint_source = NULL;
	database_unref(store, database);
}
