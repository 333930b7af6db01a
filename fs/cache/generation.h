/*
 * Directories that the kernel takes for dead.
 *
 * The kernel asks what stands at a name (LOOKUP), then that it be removed:
 *
 *   this mount      LOOKUP d -> X            RMDIR d -> done
 *   another node               mv d e; mv f d (Y)
 *
 * What is removed is Y, and rightly so. But the kernel believes that it was X,
 * and whoever has X then finds nothing in it any more: no names, no files, for
 * as long as the kernel remembers that inode, by whatever path it is reached.
 * The same happens to the target of a RENAME.
 *
 * There is no call that tells the kernel of its mistake. But it does compare
 * an inode's generation: if a LOOKUP brings another one, it lays its inode
 * aside and makes a new one for that number. So such an X gets a new generation
 * in this mount before the kernel is answered:
 *
 *   FUSE worker   generation_lookup_begin()  a LOOKUP arrives
 *   FUSE worker   generation_lookup_end()    it is answered with X
 *   FUSE worker   generation_last_lookup()   RMDIR or RENAME: it means X
 *   apply thread  generation_bump()          it succeeded, but X still exists
 *   FUSE worker   generation_of()            for each reply to LOOKUP
 *
 * Each thread of a program has one call under way, and the LOOKUP of what it
 * removes is the last of that call. So what the last LOOKUP of a thread was
 * told is what the kernel means, and no directory gets a new generation without
 * need: that would take it from whoever has it open. If the kernel keeps names
 * (invalidate.h) there may have been no LOOKUP: then it is what it keeps; and
 * all that it keeps is dropped, so that it asks for X again.
 *
 * What remains. Who had X open, or is in it, while that happened finds it empty
 * or gets EIO, and must open it again. So does, once, a call whose LOOKUP of X
 * was answered before X got its new generation, and which goes on afterwards;
 * with kept names, also one that comes before they are dropped. An X of a
 * caller whose place another one took in our table is found dead as before. Of
 * an X that another node removes later we do not hear: it keeps its place here
 * until younger ones take it.
 */
#pragma once

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "store/base/thread.h"

enum {
	/* Numbers are never used again, so all begin with the same. */
	GENERATION_FIRST = 1,
	/* Threads whose last LOOKUP is known; 280 bytes each. */
	GENERATION_THREADS_MAX = 256,
	/*
	 * Directories that got a new generation; the oldest gets its first one
	 * again, with which the kernel makes one more inode for it.
	 */
	GENERATION_BUMPED_MAX = 1024,
};

struct last_lookup;
struct bumped_inode;

struct generations {
	struct mutex lock;
	struct last_lookup *lookups GUARDED_BY(lock); /* By thread. */
	struct bumped_inode *bumped GUARDED_BY(lock); /* Oldest first. */
	uint64_t generation GUARDED_BY(lock);         /* The newest. */
	_Atomic unsigned bumped_n;
};

void generation_init(struct generations *generations);
void generation_fini(struct generations *generations);

/* A LOOKUP by this thread has come. Thread: any. */
void generation_lookup_begin(struct generations *generations, pid_t tid);
/* It is about to be told of this directory. Thread: any. */
void generation_lookup_end(struct generations *generations, pid_t tid,
			   uint64_t parent, const char *name, uint64_t ino);
/*
 * The directory that the kernel believes to stand at the name, when a call of
 * this thread removes it; 0: none. Thread: any.
 */
uint64_t generation_last_lookup(struct generations *generations, pid_t tid,
				uint64_t parent, const char *name);

/* The directory gets a new generation. Thread: any. */
void generation_bump(struct generations *generations, uint64_t ino);
/* There is no such directory any more. Thread: any. */
void generation_forget(struct generations *generations, uint64_t ino);
/* Of any inode. Thread: any. */
uint64_t generation_of(struct generations *generations, uint64_t ino);
