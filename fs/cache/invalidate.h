/*
 * What the kernel keeps (-o cache=SECONDS), and telling it when that is no more
 * true.
 *
 *   FUSE worker     notify_begin()     before the store is read
 *   FUSE worker     notify_end()       says for how long the answer may be kept
 *   apply thread    notify_changed()   an entry changed it: queue it
 *   notify thread   notify_main()      drop it from the kernel's memory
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
 * made of a name it does know: see notify_removal_end() and
 * notify_rename_end().
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/base/thread.h"
#include "store/store.h"

enum {
	/* Records; with a name of usual length, some 200 bytes each. */
	NOTIFY_KEPT_MAX = 64 * 1024,
	/* How much later than we answer the kernel may take the answer. */
	NOTIFY_LATE_MS = 30 * 1000,
	/* What is dropped at a time. */
	NOTIFY_BATCH_MAX = 256,
};

struct fuse_session;
struct kept;

struct notify {
	/* Constant. */
	unsigned keep_s; /* 0: nothing is kept, and there is no thread. */

	/* Constant while the thread runs. */
	struct fuse_session *session;
	struct store *store;
	pthread_t thread;

	struct mutex lock;
	struct cond cond;
	struct kept *by_key GUARDED_BY(lock);
	struct kept *by_age GUARDED_BY(lock); /* Oldest first. */
	struct kept *queue GUARDED_BY(lock);
	unsigned kept_n GUARDED_BY(lock);
	uint64_t epoch GUARDED_BY(lock); /* Names of older ones are dropped. */
	bool keeps_names GUARDED_BY(lock);
	bool has_contact GUARDED_BY(lock);
	bool drops_all GUARDED_BY(lock);
	bool runs GUARDED_BY(lock);
	bool stopping GUARDED_BY(lock);
};

/* An answer, or a change, that is under way. */
struct keep {
	struct kept *kept; /* NULL: nothing is kept of it. */
	bool untracked; /* Of a change: the kernel may keep it all the same. */
	uint64_t told;  /* Of a change: what it is kept for, or was; or 0. */
	bool mixed;     /* The kernel may mean another one. */
};

/* keep_s: seconds; with 0 nothing happens, ever. */
void notify_init(struct notify *notify, unsigned keep_s);
void notify_fini(struct notify *notify);

/* Starts the thread. Errors: -EAGAIN. */
int notify_start(struct notify *notify, struct fuse_session *session,
		 struct store *store);
/* Ends it, if there is one; nothing is kept any more. */
void notify_stop(struct notify *notify);

/*
 * What the kernel can do: the minor number of its protocol. Returns whether it
 * can keep names.
 */
bool notify_kernel(struct notify *notify, unsigned proto_minor);

/*
 * Whether this node can be sure to hear of changes. When it cannot any more,
 * all is dropped, and nothing is kept until it can. Thread: any.
 */
void notify_contact(struct notify *notify, bool has_contact);

/* struct store_config's changed_cb says this. Thread: any; does not block. */
void notify_changed(struct notify *notify, const struct store_change *change);

/*
 * The attributes of `ino` are about to be read; or, with a name, what it stands
 * for in directory `ino`. Thread: any.
 */
void notify_begin(struct notify *notify, struct keep *keep, uint64_t ino,
		  const char *name);
/*
 * They were read, and are about to be told. @told: what the name stands for, or
 * the inode itself; 0: it must not be kept. Returns for how many seconds it may
 * be kept, perhaps 0. Thread: any.
 */
double notify_end(struct notify *notify, struct keep *keep, uint64_t told);

/*
 * A name is about to be changed through this mount. @keeps: the kernel may keep
 * afterwards what it then stands for. Thread: any.
 */
void notify_change_begin(struct notify *notify, struct keep *keep,
			 uint64_t parent, const char *name, bool keeps);

/*
 * A removal has ended, and the kernel is about to be told. @made: it will keep
 * nothing of that name. Thread: any.
 */
void notify_removal_end(struct notify *notify, struct keep *keep, bool made);

enum notify_rename {
	NOTIFY_FAILED,    /* As far as the kernel knows, it was not made. */
	NOTIFY_MOVED,     /* What it keeps of the old name is now of the new. */
	NOTIFY_EXCHANGED, /* It keeps of each what it kept of the other. */
};

/*
 * The same of a rename. @told: the inode that has the new name. Thread: any.
 */
void notify_rename_end(struct notify *notify, struct keep *old_name,
		       struct keep *new_name, enum notify_rename how,
		       uint64_t told);
