/*
 * Keeps the kernel's cache of names and attributes (-o cache=SECONDS) coherent.
 *
 * Everything that the kernel may cache has a record. The record is created
 * before the store is read, so a change between the read and the reply is not
 * missed. The invalidation queue links these records, which bounds its length.
 * Replies without a record, and negative lookups, are not cached.
 *
 * A reply can reach the kernel after its invalidation. Waiting for the reply to
 * be written would not help, because the caller consumes it later. The kernel
 * detects such stale attributes, but only for an inode that it already knew.
 * The attributes in a LOOKUP reply are therefore never cached.
 *
 * Names are invalidated all at once by a new epoch, which also covers replies
 * in flight. FUSE_NOTIFY_INVAL_ENTRY must not be used. It waits for the
 * directory's lock, which a program may hold while it waits for our reply. If
 * the daemon were killed then, it could not exit or close /dev/fuse, and the
 * program would hang for ever. So without epochs (before protocol 7.44) no
 * names are cached. The notifications that are used never wait for a program or
 * for us, but run on their own thread so that the kernel cannot block a
 * request.
 *
 * Changes through this mount are invalidated too, because the kernel does not
 * see one whose outcome was unknown. The exceptions are successful removals and
 * renames, which the kernel applies to its own cache.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/base/thread.h"
#include "store/store.h"

enum {
	/* About 200 bytes each with a typical name. */
	INVALIDATE_RECORDS_MAX = 64 * 1024,
	/* The longest expected delay until the kernel consumes a reply. */
	INVALIDATE_LATE_MS = 30 * 1000,
	INVALIDATE_BATCH_MAX = 256,
};

struct fuse_session;
struct cache_record;

struct invalidator {
	unsigned cache_s; /* Constant. 0 disables caching and the thread. */

	/* Constant while the thread runs. */
	struct fuse_session *session;
	struct store *store;
	pthread_t thread;

	struct mutex lock;
	struct cond cond;
	struct cache_record *by_key GUARDED_BY(lock);
	struct cache_record *by_age GUARDED_BY(lock); /* Oldest first. */
	struct cache_record *queue GUARDED_BY(lock);
	unsigned records_n GUARDED_BY(lock);
	/* Names of older epochs are invalid. */
	uint64_t epoch GUARDED_BY(lock);
	bool caches_names GUARDED_BY(lock);
	bool has_contact GUARDED_BY(lock);
	bool all_stale GUARDED_BY(lock);
	bool running GUARDED_BY(lock);
	bool stopping GUARDED_BY(lock);
};

/* A reply or a local change in flight. */
struct cache_ref {
	struct cache_record *record; /* NULL if the kernel must not cache it. */
	/* For changes only. */
	bool untracked;  /* The kernel may cache the name without a record. */
	uint64_t target; /* The inode that was cached for the name, or 0. */
	bool ambiguous;  /* The kernel may have cached another inode. */
};

void invalidate_init(struct invalidator *inv, unsigned cache_s);
void invalidate_fini(struct invalidator *inv);

/* Starts the thread. Errors: -EAGAIN. */
int invalidate_start(struct invalidator *inv, struct fuse_session *session,
		     struct store *store);
/* Stops the thread, if it runs. Later replies are not cached. */
void invalidate_stop(struct invalidator *inv);

/* Sets the kernel's minor protocol version. Returns true if it has epochs. */
bool invalidate_set_protocol(struct invalidator *inv, unsigned proto_minor);

/*
 * Sets whether this node can rely on receiving every change. Losing contact
 * invalidates everything, and disables caching until contact returns.
 */
void invalidate_set_contact(struct invalidator *inv, bool has_contact);

/* As store_config.changed_cb; NULL invalidates everything. Does not block. */
void invalidate_changed(struct invalidator *inv,
			const struct store_change *change);

/*
 * Bracket the read of the attributes of `ino`, or of `name` in the directory
 * `ino`. `target` is the inode in the reply, or 0 to forbid caching. The second
 * call returns the seconds for which the kernel may cache the reply.
 */
void invalidate_reply_begin(struct invalidator *inv, struct cache_ref *ref,
			    uint64_t ino, const char *name);
double invalidate_reply_end(struct invalidator *inv, struct cache_ref *ref,
			    uint64_t target);

/*
 * Begins a removal or rename through this mount. `may_cache` is true if the
 * kernel may have the name cached afterwards.
 */
void invalidate_change_begin(struct invalidator *inv, struct cache_ref *ref,
			     uint64_t parent, const char *name, bool may_cache);

/* Ends a removal, before its reply. `removed` is true if that is a success. */
void invalidate_removal_end(struct invalidator *inv, struct cache_ref *ref,
			    bool removed);

/* The effect of a rename's reply on the kernel's cached names. */
enum invalidate_rename {
	INVALIDATE_RENAME_FAILED, /* None, even if the outcome is unknown. */
	INVALIDATE_RENAME_MOVED,
	INVALIDATE_RENAME_EXCHANGED,
};

/* Ends a rename, before its reply. `target` is the inode with the new name. */
void invalidate_rename_end(struct invalidator *inv, struct cache_ref *old_name,
			   struct cache_ref *new_name,
			   enum invalidate_rename how, uint64_t target);
