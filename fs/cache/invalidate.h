/*
 * Keeps the kernel's cache of names and attributes (-o cache=SECONDS) coherent.
 *
 * Everything that the kernel may cache has a record in this module. The record
 * is created before the store is read, so a change between the read and the
 * reply is not missed. The queues of invalidations link these records, so they
 * cannot grow longer than the table. Replies without a record, and negative
 * lookups, are not cached.
 *
 * A reply can reach the kernel after its invalidation. Waiting for the reply to
 * be written would not help, because the caller consumes it later. The kernel
 * detects such stale attributes, but only for an inode that it already knew.
 * The attributes in a LOOKUP reply are therefore never cached.
 *
 * A helper process invalidates names one by one (revalidate.h), under the
 * directory's lock. It can race with the reply to a program's LOOKUP:
 * - A LOOKUP of an uncached name holds that lock until its reply is consumed,
 *   so the reply cannot arrive after the invalidation.
 * - A LOOKUP of an expired name holds no lock, but its late reply only renews a
 *   name that the kernel has not dropped. So the record is kept if the helper
 *   found an inode that such a reply may name.
 *
 * Names and attributes are invalidated by separate threads, because the helper
 * may have to wait for a program, whereas invalidating attributes never waits.
 *
 * Changes through this mount are invalidated too, because the kernel does not
 * see one whose outcome was unknown. The exceptions are successful removals and
 * renames, which the kernel applies to its own cache.
 *
 * A change is listed in backlog.h from when the store reports it until the
 * kernel has dropped the stale copy.
 *
 * Thread: any.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "fs/cache/backlog.h"
#include "fs/saved/ledger.h"
#include "store/base/logger.h"
#include "store/base/thread.h"
#include "store/store.h"

enum {
	/* A record with a typical name takes about 200 bytes. */
	INVALIDATE_RECORDS_MAX = 64 * 1024,
	/*
	 * The helper's work for a name grows with the name's depth, and file
	 * locks wait for that work. So names are cached only down to the first
	 * of these two depths. If a rename moves them below the second, they
	 * are left to expire.
	 */
	INVALIDATE_CACHED_DEPTH_MAX = 32,
	INVALIDATE_HELPER_DEPTH_MAX = 64,
	/* The longest expected delay until the kernel consumes a reply. */
	INVALIDATE_LATE_MS = 30 * 1000,
	/* The first delay after the helper has failed. It doubles each time. */
	INVALIDATE_RETRY_MS = 10,
};

struct fuse_session;
struct cache_record;
struct revalidator;

/* Records that wait for a thread. Guarded by the invalidator's lock. */
struct cache_queue {
	struct cache_record *head;
	struct cond cond;
};

struct invalidator {
	unsigned cache_s; /* Constant. 0 disables caching and the threads. */
	/* Optional, constant. May delay the helper's lookups of an inode. */
	void (*delay_cb)(void *ctx, uint64_t ino);
	void *ctx;
	/* Constant. See fs/saved/ledger.h; NULL without a keeper. */
	struct ledger *ledger;
	struct backlog backlog; /* Its lock is taken after `lock`. */

	/* Constant between invalidate_start() and invalidate_fini(). */
	struct fuse_session *session;
	struct store *store;
	const struct logger *logger;
	struct revalidator *revalidator; /* NULL if there is no helper. */
	uid_t uid;                       /* The helper's user. */

	/* Owned by the thread that starts and stops. */
	pthread_t threads[2];
	unsigned threads_n;

	struct mutex lock;
	struct cache_record *by_key GUARDED_BY(lock);
	struct cache_record *by_age GUARDED_BY(lock); /* Oldest first. */
	unsigned records_n GUARDED_BY(lock);
	struct cache_queue attributes;
	struct cache_queue names;
	/* The names at which the helper failed, and when to retry them. */
	struct cache_record *retries GUARDED_BY(lock);
	uint64_t retry_ms GUARDED_BY(lock);
	/* The helper's current name, and whether its LOOKUP has arrived. */
	struct cache_record *current GUARDED_BY(lock);
	bool revalidated GUARDED_BY(lock);
	bool caches_names GUARDED_BY(lock);
	bool has_contact GUARDED_BY(lock);
	bool stopping GUARDED_BY(lock);
};

/* A reply or a local change in flight. */
struct cache_ref {
	struct cache_record *record; /* NULL if it is not tracked. */
	/* For replies only. */
	bool may_cache;
	bool revalidates; /* It is the helper's LOOKUP of `current`. */
	/* For changes only. */
	uint64_t target; /* The inode that was cached for the name, or 0. */
	bool ambiguous;  /* The kernel may have cached another inode. */
};

void invalidate_init(struct invalidator *inv, unsigned cache_s);
void invalidate_fini(struct invalidator *inv);

/*
 * Restores a record that the previous daemon saved (fs/saved/ledger.h), and
 * marks it as changed. Call it before invalidate_start().
 */
void invalidate_restore(struct invalidator *inv, const struct saved *saved);

/*
 * Starts the threads and the helper, before the first request is served.
 * Without a helper, no names are cached. Errors: -EAGAIN.
 */
int invalidate_start(struct invalidator *inv, struct fuse_session *session,
		     struct store *store, const char *mountpoint,
		     const struct logger *logger);
/* Stops the threads, if they run. Later replies are not cached. */
void invalidate_stop(struct invalidator *inv);

/* Caches names only if the kernel's minor protocol version is new enough. */
void invalidate_set_protocol(struct invalidator *inv, unsigned proto_minor,
			     const struct logger *logger);

/*
 * Sets whether this node has "contact", that is, can rely on receiving every
 * change. Losing contact invalidates all attributes, and disables caching until
 * contact returns. Cached names stay, because the kernel checks attributes
 * before it uses a name.
 */
void invalidate_set_contact(struct invalidator *inv, bool has_contact);

/*
 * Returns true if a request from `tid` is the helper's. Such a request must be
 * answered from the local state at once, because the helper may hold a
 * directory's lock.
 */
bool invalidate_is_helper(const struct invalidator *inv, pid_t tid);

/* As store_config.changed_cb; NULL: anything changed. Does not block. */
void invalidate_changed(struct invalidator *inv,
			const struct store_change *change);

/* Makes the kernel look up the cached name of a directory again. */
void invalidate_directory(struct invalidator *inv, uint64_t ino);

/*
 * Call these before and after reading the attributes of `ino`. The second
 * returns the seconds for which the kernel may cache the reply, and accepts a
 * zeroed `ref`.
 */
void invalidate_getattr_begin(struct invalidator *inv, struct cache_ref *ref,
			      uint64_t ino);
double invalidate_getattr_end(struct invalidator *inv, struct cache_ref *ref,
			      bool may_cache);

/* The same for a LOOKUP by `tid` and `uid`. `found` is NULL after an error. */
void invalidate_lookup_begin(struct invalidator *inv, struct cache_ref *ref,
			     uint64_t parent, const char *name, pid_t tid,
			     uid_t uid);
double invalidate_lookup_end(struct invalidator *inv, struct cache_ref *ref,
			     const struct inode *found);

/* Call it before removing a name, and for each of a rename's two names. */
void invalidate_change_begin(struct invalidator *inv, struct cache_ref *ref,
			     uint64_t parent, const char *name, bool is_rename);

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
