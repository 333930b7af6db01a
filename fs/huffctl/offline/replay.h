/*
 * Builds a stopped node's latest state: a clone of its database, with the rest
 * of its log applied. The node's own files are only read.
 */
#pragma once

#include "cluster/disk/datadir.h"
#include "store/store.h"

/*
 * Clones the node's database to the new directory `dir` and opens the clone.
 * Errors, with `err` filled: those of store_open().
 * Owns: the caller closes the store, and removes `dir` even after an error.
 */
int replay_open_clone(struct store **out, const struct datadir *datadir,
		      const char *dir, enum store_clone how, struct err *err);

/*
 * Like replay_open_clone(), with a full copy that lacks the history; see
 * store_salvage().
 */
int replay_open_salvaged(struct store **out, const struct datadir *datadir,
			 const char *dir, struct err *err);

/*
 * Applies all entries that the clone lacks, committed or not. After an error,
 * the store is readable and has the entries before the cause.
 * Errors, with `err` filled: -EBADMSG (ERR_EXIT_CORRUPT), -EOPNOTSUPP a newer
 * format or command (ERR_EXIT_MISMATCH), -EINTR, -EIO...
 */
int replay_log(struct store *store, const struct datadir *datadir,
	       struct err *err);
