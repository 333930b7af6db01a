/*
 * A delta collects the changes of one log entry and writes them atomically.
 *
 *   delta_begin()
 *   delta_get() delta_put() delta_edit() delta_delete() ...  per command
 *   delta_commit()  one write batch
 *   delta_end()
 *
 * Reads see earlier writes of the same delta. A hash table holds the latest
 * value of each key that was read or written, so a record that many commands
 * change (a session, a counter, a directory) is written once.
 * RocksDB's WriteBatchWithIndex is not used because it sorts all versions of
 * each key and does not support range deletion.
 *
 * Thread: apply.
 */
#pragma once

#include "store/state/store_i.h"

struct delta_item;

/* An event of the entry; see store/fsm/event.c. */
struct delta_event {
	struct delta_event *prev;
	struct delta_event *next;
	uint64_t node_id;
	uint32_t uid;
	struct event event;
	char path[];
};

/* Private to undo.c. */
struct delta_undo {
	uint64_t tag;   /* For new undo records; 0: none are saved. */
	bool is_orphan; /* The command changes an orphan. */
	int fault;
	struct history_recording recording; /* With the changes so far. */
	struct history_times last;
	struct undo_version *versions; /* Of the current command, by inode. */
};

struct delta {
	struct store *store;
	uint64_t index;               /* The entry's log index. */
	int64_t time_ns;              /* The leader's timestamp. */
	struct command_limits limits; /* With defaults filled in, never 0. */
	/* store->state with the changes so far. */
	struct record_state state;
	/* The version in force for the current command; see version.h. */
	unsigned cluster_version;
	bool adds_lease_mark; /* See store_uses_leases(). */
	bool see_orphans;     /* See delta_get_inode(). */
	bool is_trial;        /* See delta_begin_trial(). */
	/* The source of the current command's events. A rule may change it. */
	uint64_t origin;     /* For event.origin. */
	uint64_t writer;     /* For store_change.writer. */
	uint64_t node_id;    /* For inode.mod_node. */
	uint32_t caller_uid; /* For inode.mod_uid. */
	/*
	 * The bytes that CUTs have kept in the tree, and in orphans. The latter
	 * differ between nodes, and so must not count against the former.
	 */
	uint64_t kept_bytes[2];
	/* For the history's events; see history_event.claim. */
	char claim[EVENT_CLAIM_MAX + 1];
	struct delta_event *events;
	struct delta_item *items;
	struct db_batch *batch; /* Only the history, until delta_commit(). */
	struct delta_undo undo;
	/* Scratch space for the inline contents of the current inode. */
	uint8_t inline_data[INLINE_MAX];
};

void delta_begin(struct delta *delta, struct store *store, uint64_t index);
/*
 * Begins a delta that continues `delta` but is never committed, to learn
 * whether some rules would refuse. `delta` must not change until it ends. A
 * rule leaves the store's tables in memory alone during a trial.
 */
void delta_begin_trial(struct delta *trial, const struct delta *delta);
void delta_end(struct delta *delta);

/*
 * Reads a record. *value is valid until the key is changed.
 * Errors: -ENOENT, -EBADMSG, -EIO.
 */
int delta_get(struct delta *delta, enum family family, const struct key *key,
	      const uint8_t **value, size_t *len);

/*
 * Like delta_get(), but keeps no copy of a record that the delta does not have.
 * The caller frees *out with db_value_free().
 */
int delta_peek(struct delta *delta, enum family family, const struct key *key,
	       struct db_value *out);

/*
 * Marks a key that the delta does not otherwise use. Returns true if the key
 * was not marked before.
 */
bool delta_mark(struct delta *delta, enum family family, const struct key *key);

/* Writes a record, copying the value. */
void delta_put(struct delta *delta, enum family family, const struct key *key,
	       const void *value, size_t len);

/* Writes a record, borrowing the value until delta_end(). */
void delta_put_borrowed(struct delta *delta, enum family family,
			const struct key *key, const void *value, size_t len);

/*
 * Returns a writable value, truncated or zero-padded to `len` bytes. A missing
 * record is created. `len` is at most BLOCK_SIZE.
 */
int delta_edit(struct delta *delta, enum family family, const struct key *key,
	       size_t len, uint8_t **value);

void delta_delete(struct delta *delta, enum family family,
		  const struct key *key);

/* Deletes an inode's data blocks in the range [first, end). */
void delta_drop_blocks(struct delta *delta, uint64_t ino, uint32_t first,
		       uint32_t end);

/* Deletes an inode's extended attributes and totals. Errors: -EBADMSG, -EIO. */
int delta_drop_xattrs(struct delta *delta, uint64_t ino);

/*
 * Finds the FAMILY_SESSION keys that consist of `prefix` and a 64-bit number,
 * and returns those numbers in ascending order. The caller frees *ids.
 */
int delta_list(struct delta *delta, const struct key *prefix, uint64_t **ids,
	       size_t *n);

/*
 * Finds the first key with `prefix` that is greater than `after`. It scans the
 * whole delta. Errors: -ENOENT, -EBADMSG, -EIO.
 */
int delta_next_key(struct delta *delta, enum family family,
		   const struct key *prefix, const struct key *after,
		   struct key *out);

/*
 * Reads an inode, or returns -ENOENT. Orphans are found only if
 * delta->see_orphans is set, because other nodes may have deleted them.
 * out->data is valid until the inode is changed.
 */
int delta_get_inode(struct delta *delta, uint64_t ino,
		    struct record_inode *out);
/* Writes an inode and sets its `change` to this entry's index. */
void delta_put_inode(struct delta *delta, struct record_inode *inode);
/* Writes an inode whose attributes and contents are unchanged. */
void delta_put_inode_quietly(struct delta *delta,
			     const struct record_inode *inode);

/*
 * Returns whether growing something from `old_size` to `size` bytes would
 * exceed the total size limit. Shrinking is always allowed.
 */
bool delta_exceeds_quota(const struct delta *delta, uint64_t old_size,
			 uint64_t size);

/*
 * Calls the store's changed_cb for each changed inode and directory entry. Call
 * it after the changes are visible to readers.
 */
void delta_notify_changes(const struct delta *delta);

/*
 * Writes all changes and delta->state in one atomic batch. On a full disk it
 * waits for free space until store_stop_waiting().
 * Errors: -EBADMSG, -EIO, -ECANCELED; nothing was changed.
 */
int delta_commit(struct delta *delta);

/* Writes and empties delta->batch. Errors: as delta_commit(). */
int delta_write_batch(struct delta *delta);
