/*
 * Saves the history while entries are applied: the old value of each record
 * that a command changes, and the command's events.
 *
 *   revision       1   2   3   4   5   6   7
 *   a key's value  A   A   B   B   B   C   C     the tree has C
 *   undo records           3:A         6:B       tag:old value
 *
 * 1. A command saves a key once, before it first changes it. The undo record's
 *    tag is the command's first revision. An empty record means "absent".
 * 2. The value at a revision is thus in the first undo record with a higher
 *    tag, or else in the tree (past.h).
 * 3. New inodes and appended bytes need no record: no earlier tree shows them,
 *    unless a truncation has already saved that part of the file.
 * 4. A removed file's blocks are not copied. The history adopts them in place.
 * 5. Contents that are not saved get a mark, so that reading them fails.
 *    a. Too much to copy: the size mark (HISTORY_BLOCKS) covers each earlier
 *       tree, even a named one, where the file exceeds HISTORY_FILE_BYTES_MAX.
 *    b. No disk space: the drop mark (HISTORY_DROPPED) covers each earlier tree
 *       but the named points.
 * 6. A version (HISTORY_VERSION) tells pruning how much an event has replaced.
 * 7. With the history off, a node records no events. It still saves undo
 *    records while a named point exists.
 *
 * The records go into the delta's write batch, so they are atomic with the
 * changes. A large batch is written early. That is harmless, because the first
 * undo record of a key equals the value that the database still has, and a
 * replay of the entry writes the same records again.
 *
 * No command reads the history, so it cannot make the replicas differ. Errors
 * are kept in delta->undo.fault for delta_commit(). Thread: apply.
 */
#pragma once

#include "store/state/delta.h"

/* Loads the store's state of recording. Errors: -EBADMSG, -EIO. */
int undo_load(struct store *store);

/* These enclose a command's calls of undo_save*() and undo_remove(). */
void undo_begin_command(struct delta *delta);
void undo_end_command(struct delta *delta);
/* delta_commit() calls these two. */
void undo_end_entry(struct delta *delta);
void undo_committed(const struct delta *delta);
void undo_free_versions(struct delta *delta); /* For delta_end(). */

/*
 * Call it before any change of an orphan. Such a change has no revision and
 * differs between nodes, so it counts as a part of the change that removed the
 * file.
 */
void undo_begin_orphan(struct delta *delta, const struct inode *orphan);

/* Call it before the record is changed. */
void undo_save(struct delta *delta, enum family family, const struct key *key);

/* Call it before the bytes [from, end) of a file are changed. */
void undo_save_blocks(struct delta *delta, const struct inode *inode,
		      uint64_t from, uint64_t end);

/* Notes that the current command removes a name of the inode. */
void undo_remove(struct delta *delta, uint64_t ino);

/*
 * Returns true if the history takes over the blocks of an orphan that is being
 * deleted. They then stay where they are, until pruning deletes them, except
 * for those that were appended after its removal.
 */
bool undo_adopt_blocks(struct delta *delta, const struct inode *orphan);

/*
 * Returns whether the deletion of an orphan must wait for disk space. Below
 * CLUSTER_VERSION_REMOVED_FILES, deleting a file that a named point needs
 * copies it to the history, and so frees nothing.
 */
bool undo_keeps_orphan(struct store *store, uint64_t ino);

/* Returns the free space that the history must leave. Thread: any. */
uint64_t undo_free_bytes_min(const struct store *store);

/* A compaction of the history temporarily needs up to this much. */
enum { UNDO_COMPACTION_BYTES = 128 * 1024 * 1024 };

/*
 * Measures the disk, updates store->history, and returns the free bytes, or
 * UINT64_MAX if they are unknown. Thread: any.
 */
uint64_t undo_check_space(struct store *store, const struct database *database);
