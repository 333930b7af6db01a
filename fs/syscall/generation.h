/*
 * Revives directories that the kernel wrongly believes to be deleted.
 *
 * rmdir(2) is a LOOKUP and then an RMDIR, and another node can act in between:
 *
 *   this mount      LOOKUP d -> X                          RMDIR d -> 0
 *   another node                    mv d e; mv f d (Y)
 *
 * The RMDIR correctly removes Y, but the kernel marks X as dead. X then appears
 * empty, by any path, for as long as the kernel caches that inode. The same
 * happens to the target of a RENAME. No notification undoes this, but the
 * kernel replaces an inode when a LOOKUP returns a different generation. So
 * before the reply, X gets a new generation in this mount.
 *
 * A new generation breaks open descriptors, so no directory but X may get one.
 * The daemon takes X to be the result of the calling thread's last LOOKUP. If
 * the kernel caches names (invalidate.h), X is the inode cached for the name,
 * and that name is invalidated too, so that the kernel looks X up again.
 *
 * Limits:
 * - A program that has X open, or as its working directory, finds it empty or
 *   gets EIO until it opens X again.
 * - The same happens, once, to a call that looked X up before its generation
 *   changed, or before the cached names were invalidated.
 * - X stays dead if another thread has overwritten the caller's table slot.
 * - If another node removes X later, its record stays until it is evicted.
 *
 * Thread: any.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/saved/ledger.h"
#include "store/base/thread.h"

enum {
	/* Inode numbers are never reused, so every inode starts with this. */
	GENERATION_FIRST = 1,
	/* Slots in the table of last LOOKUPs, 280 bytes each. */
	GENERATION_THREADS_MAX = 256,
	/*
	 * The most directories that keep a new generation. Beyond this, the
	 * oldest reverts to GENERATION_FIRST, and the kernel replaces its inode
	 * once more.
	 */
	GENERATION_BUMPED_MAX = 1024,
};

struct last_lookup;
struct bumped_inode;

struct generations {
	/* Constant. See fs/saved/ledger.h; NULL without a keeper. */
	struct ledger *ledger;

	struct mutex lock;
	struct last_lookup *lookups GUARDED_BY(lock); /* By thread ID. */
	struct bumped_inode *bumped GUARDED_BY(lock); /* Oldest first. */
	/* The last generation that was assigned. */
	uint64_t generation GUARDED_BY(lock);
	_Atomic unsigned bumped_n;
};

void generation_init(struct generations *generations);
void generation_fini(struct generations *generations);

/* Clears the thread's record when a LOOKUP arrives. */
void generation_lookup_begin(struct generations *generations, pid_t tid);
/* Records that the thread's LOOKUP is about to return the directory `ino`. */
void generation_lookup_end(struct generations *generations, pid_t tid,
			   uint64_t parent, const char *name, uint64_t ino);
/* Returns the directory that the thread last found under this name, or 0. */
uint64_t generation_last_lookup(struct generations *generations, pid_t tid,
				uint64_t parent, const char *name);

/* Gives the directory a new generation. */
void generation_bump(struct generations *generations, uint64_t ino);
/* Restores a record that the previous daemon saved (fs/saved/ledger.h). */
void generation_restore(struct generations *generations,
			const struct saved *record);
/* Discards the generation of a directory that no longer exists. */
void generation_forget(struct generations *generations, uint64_t ino);
/* Returns the generation of any inode, for a LOOKUP reply. */
uint64_t generation_of(struct generations *generations, uint64_t ino);
