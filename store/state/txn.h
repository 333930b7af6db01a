/*
 * A transaction collects the changes of one log entry and writes them
 * atomically.
 *
 *   txn_begin()
 *   txn_get() txn_put() txn_edit() txn_delete() txn_drop_...()  per command
 *   txn_commit()  one write batch
 *   txn_end()
 *
 * Reads see earlier writes of the same transaction. A hash table holds the
 * latest value of each key that was read or written, so a record that many
 * commands change (a session, a counter, a directory) is written once.
 * RocksDB's WriteBatchWithIndex is not used because it sorts all versions of
 * each key and does not support range deletion.
 *
 * Thread: apply.
 */
#pragma once

#include "store/state/store_i.h"

struct txn_item;

/* An event of the entry; see store/fsm/event.c. */
struct txn_event {
	struct txn_event *prev;
	struct txn_event *next;
	struct event event;
	char path[];
};

struct txn {
	struct store *store;
	uint64_t index;               /* The entry's log index. */
	int64_t time_ns;              /* The leader's timestamp. */
	struct command_limits limits; /* With defaults filled in, never 0. */
	/* store->state with the changes so far. */
	struct record_state state;
	/* The version in force for the current command; see version.h. */
	unsigned cluster_version;
	bool adds_lease_mark; /* See store_uses_leases(). */
	bool see_orphans;     /* See txn_get_inode(). */
	/* The source of the current command's events. A rule may change it. */
	uint64_t origin;     /* For event.origin. */
	uint64_t node_id;    /* For inode.mod_node. */
	uint32_t caller_uid; /* For inode.mod_uid. */
	struct txn_event *events;
	struct txn_item *items;
	/* Scratch space for the inline contents of the current inode. */
	uint8_t inline_data[INLINE_MAX];
};

void txn_begin(struct txn *txn, struct store *store, uint64_t index);
void txn_end(struct txn *txn);

/*
 * Reads a record. *value is valid until the key is changed.
 * Errors: -ENOENT, -EBADMSG, -EIO.
 */
int txn_get(struct txn *txn, enum family family, const struct key *key,
	    const uint8_t **value, size_t *len);

/* Writes a record, copying the value. */
void txn_put(struct txn *txn, enum family family, const struct key *key,
	     const void *value, size_t len);

/* Writes a record, borrowing the value until txn_end(). */
void txn_put_borrowed(struct txn *txn, enum family family,
		      const struct key *key, const void *value, size_t len);

/*
 * Returns a writable value, truncated or zero-padded to `len` bytes. A missing
 * record is created. `len` is at most BLOCK_SIZE.
 */
int txn_edit(struct txn *txn, enum family family, const struct key *key,
	     size_t len, uint8_t **value);

void txn_delete(struct txn *txn, enum family family, const struct key *key);

/* Deletes an inode's data blocks in the range [first, end). */
void txn_drop_blocks(struct txn *txn, uint64_t ino, uint32_t first,
		     uint32_t end);

/* Deletes an inode's extended attributes and totals. Errors: -EBADMSG, -EIO. */
int txn_drop_xattrs(struct txn *txn, uint64_t ino);

/*
 * Finds the FAMILY_SESSION keys that consist of `prefix` and a 64-bit number,
 * and returns those numbers in ascending order. The caller frees *ids.
 */
int txn_list(struct txn *txn, const struct key *prefix, uint64_t **ids,
	     size_t *n);

/*
 * Finds the first key with `prefix` that is greater than `after`. It scans the
 * whole transaction. Errors: -ENOENT, -EBADMSG, -EIO.
 */
int txn_next_key(struct txn *txn, enum family family, const struct key *prefix,
		 const struct key *after, struct key *out);

/*
 * Reads an inode, or returns -ENOENT. Orphans are found only if
 * txn->see_orphans is set, because other nodes may have deleted them. out->data
 * is valid until the inode is changed.
 */
int txn_get_inode(struct txn *txn, uint64_t ino, struct record_inode *out);
/* Writes an inode and sets its `change` to this entry's index. */
void txn_put_inode(struct txn *txn, struct record_inode *inode);
/* Writes an inode whose attributes and contents are unchanged. */
void txn_put_inode_quietly(struct txn *txn, const struct record_inode *inode);

/*
 * Returns whether growing something from `old_size` to `size` bytes would
 * exceed the total size limit. Shrinking is always allowed.
 */
bool txn_exceeds_quota(const struct txn *txn, uint64_t old_size, uint64_t size);

/*
 * Calls the store's changed_cb for each changed inode and directory entry. Call
 * it after the changes are visible to readers.
 */
void txn_notify_changes(const struct txn *txn);

/*
 * Writes all changes and txn->state in one atomic batch. On a full disk it
 * waits for free space until store_stop_waiting().
 * Errors: -EIO, -ECANCELED; nothing was written.
 */
int txn_commit(struct txn *txn);
