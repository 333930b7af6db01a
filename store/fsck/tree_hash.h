/*
 * Hashes the tree at one revision, in short steps, while entries are applied.
 * The hash covers the records that a backup holds, so it is equal on all nodes
 * that have applied the same entries. huffleraft-protocol(7) defines it.
 *
 * Thread: one at a time.
 */
#pragma once

#include "store/store.h"

struct tree_hash;

struct tree_hash_result {
	uint64_t index; /* The last entry that the tree includes. */
	uint64_t revision;
	uint64_t bytes; /* Read so far. */
	uint64_t hash;  /* Of the records so far. */
};

/*
 * Freezes the current tree, and reads nothing yet.
 * Owns: the caller, until tree_hash_close(). It holds a read view.
 */
struct tree_hash *tree_hash_open(struct store *store) ON_APPLY;

/*
 * Reads about `bytes` more, and fills *out even after an error. Returns 1 if
 * records may remain, and 0 if the hash is complete.
 * Errors: -EBADMSG, -EIO; see store_fault().
 */
int tree_hash_step(struct tree_hash *h, uint64_t bytes,
		   struct tree_hash_result *out) OFF_LOOP;

/* Accepts NULL. May delete a database that a snapshot has replaced. */
void tree_hash_close(struct tree_hash *h) OFF_LOOP;
