/*
 * What one entry changes: a transaction of the apply thread.
 *
 *   txn_begin()
 *   txn_get() txn_put() txn_edit() txn_delete() txn_drop_...()  commands
 *   txn_commit()  everything in one batch
 *   txn_end()
 *
 * A read sees what was written before in the same transaction. Keys that were
 * read or written are kept in a hash table, with their newest value; so a key
 * that many commands of an entry change (a session, a counter, a directory) is
 * written once. (RocksDB's WriteBatchWithIndex reads its own writes, too, but
 * it sorts all versions of each key and knows no deletion of a range.)
 *
 * Thread: apply.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uthash.h>

#include "store/format/record.h"
#include "store/state/store_i.h"

struct txn_item;

struct txn {
	struct store *store;
	uint64_t index;               /* Of the entry. */
	int64_t time_ns;              /* Of the leader's clock. */
	struct command_limits limits; /* None of them is 0. */
	struct record_state state;    /* store->state as changed so far. */
	bool nameless;                /* See txn_get_inode(). */
	struct txn_item *items;
	/* For the inline contents of the inode at hand. */
	uint8_t inline_data[INLINE_MAX];
};

void txn_begin(struct txn *txn, struct store *store, uint64_t index);
void txn_end(struct txn *txn);

/*
 * *value points into the transaction until the key is changed.
 * Errors: -ENOENT; -EBADMSG, -EIO.
 */
int txn_get(struct txn *txn, enum family family, const struct key *key,
	    const uint8_t **value, size_t *len);

/* Copies the value. */
void txn_put(struct txn *txn, enum family family, const struct key *key,
	     const void *value, size_t len);

/* Borrows the value until txn_end(). */
void txn_put_borrowed(struct txn *txn, enum family family,
		      const struct key *key, const void *value, size_t len);

/*
 * The value in place, made `len` bytes long: cut, or filled up with zeros. A
 * key that does not exist begins empty. `len` is at most BLOCK_SIZE.
 */
int txn_edit(struct txn *txn, enum family family, const struct key *key,
	     size_t len, uint8_t **value);

void txn_delete(struct txn *txn, enum family family, const struct key *key);

/* Deletes the blocks first <= block < end of an inode. */
void txn_drop_blocks(struct txn *txn, uint64_t ino, uint32_t first,
		     uint32_t end);

/* Deletes the attributes of an inode, and their totals. Errors: -EBADMSG, -EIO.
 */
int txn_drop_xattrs(struct txn *txn, uint64_t ino);

/*
 * In the family `session`: the last 8 bytes, as a number, of all keys that
 * consist of `prefix` and 8 bytes more. Ascending; the caller frees *ids.
 */
int txn_list(struct txn *txn, const struct key *prefix, uint64_t **ids,
	     size_t *n);

/*
 * Inodes by number: -ENOENT there is none. One without a name is found only if
 * txn->nameless is set: other nodes may not have it any more. out->data: until
 * it is changed.
 */
int txn_get_inode(struct txn *txn, uint64_t ino, struct record_inode *out);
/* Keeps the inode and notes that this entry changed it. */
void txn_put_inode(struct txn *txn, struct record_inode *inode);

/*
 * Tells the store's changed_cb of the inodes and names that are in it, once
 * they can be read.
 */
void txn_tell(const struct txn *txn);

/*
 * Writes all of it, with txn->state, to the database at once. While RocksDB has
 * no room it waits, until store_stop_waiting().
 * Errors: -EIO, -ECANCELED: nothing was written.
 */
int txn_commit(struct txn *txn);
