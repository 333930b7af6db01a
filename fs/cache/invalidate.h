/*
 * What the kernel keeps (-o cache=SECONDS), and telling it when that is no more
 * true.
 *
 *   FUSE worker    invalidate_reply_begin()  before the store is read
 *   FUSE worker    invalidate_reply_end()    returns the reply's cache time
 *   apply thread   invalidate_changed()      queues what an entry changed
 *   notify thread  invalidate_main()         invalidates it in the kernel
 *
 * There is a record of all that the kernel may be keeping: the attributes of an
 * inode, or what a name stands for. It is made before the store is read, so
 * that no change goes unnoticed between reading and answering. The queue is
 * made of these records: it holds each of them once, and is no longer than what
 * may be kept. When as much as that is, further answers are not kept.
 *
 * An answer may reach the kernel after the order to drop what it says. Of an
 * inode that the kernel knows it ignores the attributes then, since it counts
 * what became of an inode after it has asked. Of one that it did not know it
 * cannot: therefore the attributes in an answer to LOOKUP, which may be the
 * first that it hears of an inode, are never kept. To wait until the answer is
 * written would not do: the program that asked takes it later.
 *
 * Names are dropped all at once, by a new epoch: what was asked for before is
 * of an old one, whenever the answer comes. There is a call for one name as
 * well, inval_entry. It waits in the kernel for the lock of the directory,
 * which a program has whose mkdir(2) waits for us. If our process is killed
 * then, it cannot end, therefore its end of the connection stays open,
 * therefore that program waits for ever. So it must not be used, and a kernel
 * without epochs (before 7.44) keeps no names. What is used never waits for a
 * program or for us, but it does run on a thread of its own: nobody waits for
 * the kernel, whatever it does.
 *
 * That a name is not there is never kept.
 *
 * Changes made through this mount are told as well, since the kernel knows
 * nothing of those whose outcome was not known. But what a removal or a rename
 * made of a name it does know: see invalidate_removal_end() and
 * invalidate_rename_end().
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/base/thread.h"
#include "store/store.h"

enum {
	/* Records; with a name of usual length, some 200 bytes each. */
	INVALIDATE_RECORDS_MAX = 64 * 1024,
	/* How much later than we answer the kernel may take the answer. */
	INVALIDATE_LATE_MS = 30 * 1000,
	/* What is dropped at a time. */
	INVALIDATE_BATCH_MAX = 256,
};

struct fuse_session;
struct cache_record;

struct invalidator {
	/* Constant. */
	unsigned cache_s; /* 0: nothing is kept, and there is no thread. */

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
	uint64_t epoch GUARDED_BY(lock); /* Names of older ones are dropped. */
	bool caches_names GUARDED_BY(lock);
	bool has_contact GUARDED_BY(lock);
	bool all_stale GUARDED_BY(lock);
	bool running GUARDED_BY(lock);
	bool stopping GUARDED_BY(lock);
};

/* An answer, or a change, that is under way. */
struct cache_ref {
	struct cache_record *record; /* NULL: nothing is kept of it. */
	bool untracked;  /* Of a change: the kernel may keep it all the same. */
	uint64_t target; /* Of a change: what it is kept for, or was; or 0. */
	bool ambiguous;  /* The kernel may mean another one. */
};

/* cache_s: seconds; with 0 nothing happens, ever. */
void invalidate_init(struct invalidator *inv, unsigned cache_s);
void invalidate_fini(struct invalidator *inv);

/* Starts the thread. Errors: -EAGAIN. */
int invalidate_start(struct invalidator *inv, struct fuse_session *session,
		     struct store *store);
/* Ends it, if there is one; nothing is kept any more. */
void invalidate_stop(struct invalidator *inv);

/*
 * What the kernel can do: the minor number of its protocol. Returns whether it
 * can keep names.
 */
bool invalidate_set_protocol(struct invalidator *inv, unsigned proto_minor);

/*
 * Whether this node can be sure to hear of changes. When it cannot any more,
 * all is dropped, and nothing is kept until it can. Thread: any.
 */
void invalidate_set_contact(struct invalidator *inv, bool has_contact);

/* struct store_config's changed_cb says this. Thread: any; does not block. */
void invalidate_changed(struct invalidator *inv,
			const struct store_change *change);

/*
 * The attributes of `ino` are about to be read; or, with a name, what it stands
 * for in directory `ino`. Thread: any.
 */
void invalidate_reply_begin(struct invalidator *inv, struct cache_ref *ref,
			    uint64_t ino, const char *name);
/*
 * They were read, and are about to be told. @told: what the name stands for, or
 * the inode itself; 0: it must not be kept. Returns for how many seconds it may
 * be kept, perhaps 0. Thread: any.
 */
double invalidate_reply_end(struct invalidator *inv, struct cache_ref *ref,
			    uint64_t target);

/*
 * A name is about to be changed through this mount. @keeps: the kernel may keep
 * afterwards what it then stands for. Thread: any.
 */
void invalidate_change_begin(struct invalidator *inv, struct cache_ref *ref,
			     uint64_t parent, const char *name, bool may_cache);

/*
 * A removal has ended, and the kernel is about to be told. @made: it will keep
 * nothing of that name. Thread: any.
 */
void invalidate_removal_end(struct invalidator *inv, struct cache_ref *ref,
			    bool removed);

enum invalidate_rename {
	INVALIDATE_RENAME_FAILED, /* As far as the kernel knows, it was not
				     made. */
	INVALIDATE_RENAME_MOVED,  /* What it keeps of the old name is now of the
				     new. */
	INVALIDATE_RENAME_EXCHANGED, /* It keeps of each what it kept of the
					other. */
};

/*
 * The same of a rename. @told: the inode that has the new name. Thread: any.
 */
void invalidate_rename_end(struct invalidator *inv, struct cache_ref *old_name,
			   struct cache_ref *new_name,
			   enum invalidate_rename how, uint64_t target);
