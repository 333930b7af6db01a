/*
 * The data directory: one node's lock, identity and paths.
 *
 *   <data>/LOCK       held (fcntl lock) by the process that uses the directory
 *   <data>/identity   cluster id, node id, format version; text, checksummed
 *   <data>/address    where others reached this node when it was here last
 *   <data>/vote       term and vote (vote.h)
 *   <data>/log/       segments of the log (log.h)
 *   <data>/synced     how far the log was synced (synced.h)
 *   <data>/current    the name of the database that is in use: "db-N", and of
 *                     one that came as a checkpoint, its index and term
 *   <data>/db-N/      the database (store.h)
 *   <data>/members, damaged   notes.h
 *   <data>/ballast    room for a full disk (ballast.h)
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/log/log.h"
#include "store/base/err.h"
#include "store/base/thread.h"

enum {
	DATADIR_PATH_MAX = 4096,
	DATADIR_FORMAT_VERSION = 1,
	DATADIR_ADDRESS_MAX = 256,
};

struct datadir {
	int lock_fd;
	uint64_t node_id;    /* Random, never 0, never reused. */
	uint64_t cluster_id; /* 0: not a member of any cluster yet. */
	char path[DATADIR_PATH_MAX];
	char vote[DATADIR_PATH_MAX];
	char log[DATADIR_PATH_MAX];
	char synced[DATADIR_PATH_MAX];
	char db[DATADIR_PATH_MAX]; /* What `current` names. */
	/*
	 * The database came as a checkpoint: it goes to this index, of this
	 * term, at least. 0: it did not.
	 */
	uint64_t base_index;
	uint64_t base_term;
	bool log_fits; /* The log goes on from there; else it may be behind. */
	char address[DATADIR_ADDRESS_MAX]; /* "": it was never said. */
};

/*
 * Makes the directory (mode 0700) if it is missing, locks it, reads or makes
 * the identity with a random node id, removes leftovers of interrupted work,
 * syncs every directory it changed. Waits a second for the lock, and up to 25
 * seconds if its holder has called datadir_stopping().
 *
 * Errors, with `err` filled: -EBUSY another process has it (ERR_EXIT_IN_USE,
 * its pid in the text), -EBADMSG damaged (ERR_EXIT_CORRUPT), -EOPNOTSUPP a
 * newer format (ERR_EXIT_MISMATCH), -ENOTEMPTY it has files that are not ours
 * (ERR_EXIT_USAGE), -EIO, -ENOSPC, -EACCES...
 */
int datadir_open(struct datadir *out, const char *path,
		 struct err *err) OFF_LOOP;

/*
 * The same of a directory that a node has made, and changes nothing in it. As
 * long as it is open no node can use it; others may look as well. Only
 * datadir_close() may follow.
 *
 * Errors, with `err` filled: those of datadir_open(); -ENOENT it is not a data
 * directory, or has no database yet (ERR_EXIT_USAGE).
 */
int datadir_look(struct datadir *out, const char *path,
		 struct err *err) OFF_LOOP;

/*
 * Whether a log was created here before. A node creates its log before its
 * database, and before it joins a cluster.
 */
bool datadir_had_log(const struct datadir *datadir) OFF_LOOP;

/* What the vote, the log and the database hold. */
struct datadir_state {
	uint64_t vote_term;
	struct log_range log;
	uint64_t applied_index;
};

/*
 * Finds a file that is valid in itself but older than the others.
 * Errors, with `err` filled: -EBADMSG (ERR_EXIT_CORRUPT, the file is named).
 */
int datadir_check_state(const struct datadir *datadir,
			const struct datadir_state *state, struct err *err);

/*
 * Says which cluster this node belongs to, durably, once (cluster_id is 0
 * before). Errors: -EIO, -ENOSPC.
 */
int datadir_set_cluster(struct datadir *datadir, uint64_t cluster_id,
			struct err *err) OFF_LOOP;

/*
 * Says where others reach this node, durably; 1 to DATADIR_ADDRESS_MAX - 1
 * printable characters. Errors: -EIO, -ENOSPC.
 */
int datadir_set_address(struct datadir *datadir, const char *address,
			struct err *err) OFF_LOOP;

/* Where the next database is to be made: db-N with the next number. */
void datadir_next_db(const struct datadir *datadir,
		     char path[DATADIR_PATH_MAX]) ANY_THREAD;

/*
 * Says that the database at datadir_next_db(), durable itself, is in use from
 * now on. It came as a checkpoint of this index and term.
 *
 * Errors: -EIO, -ENOSPC. After one datadir->db says which is named: the old one
 * still; or the new one, of which a power cut may leave either. Then the node
 * must not go on, and neither may be removed.
 */
int datadir_switch(struct datadir *datadir, uint64_t index, uint64_t term,
		   struct err *err) OFF_LOOP;

/*
 * Says that the log has been fitted to the database, durably: from now on one
 * that ends before it is damaged. Errors: -EIO, -ENOSPC; it may be said later.
 */
int datadir_log_fits(struct datadir *datadir, struct err *err) OFF_LOOP;

/* Removes a database that is in use no more. Errors: -ENOENT, -EIO... */
int datadir_remove_db(const char *path) OFF_LOOP;

/* Tells processes that want the lock to wait for datadir_close(). */
void datadir_stopping(const struct datadir *datadir) ANY_THREAD;

/* Gives the lock back. */
void datadir_close(struct datadir *datadir);
