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
 *   FUSE worker    dead_asked()      a LOOKUP comes
 *   FUSE worker    dead_told()       and is answered: X
 *   FUSE worker    dead_believed()   RMDIR or RENAME comes: the kernel means X
 *   apply thread   dead_renew()      it was done, and X is there still
 *   FUSE worker    dead_generation() of whatever a LOOKUP answers
 *
 * Each thread of a program has one call under way, and the LOOKUP of what it
 * removes is the last of that call. So what the last LOOKUP of a thread was
 * told is what the kernel means, and no directory gets a new generation without
 * need: that would take it from whoever has it open. If the kernel keeps names
 * (notify.h) there may have been no LOOKUP: then it is what it keeps; and all
 * that it keeps is dropped, so that it asks for X again.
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
	DEAD_GENERATION = 1,
	/* Threads whose last LOOKUP is known; 280 bytes each. */
	DEAD_ASKERS_MAX = 256,
	/*
	 * Directories that got a new generation; the oldest gets its first one
	 * again, with which the kernel makes one more inode for it.
	 */
	DEAD_RENEWED_MAX = 1024,
};

struct dead_asker;
struct dead_renewed;

struct dead {
	struct mutex lock;
	struct dead_asker *askers GUARDED_BY(lock);    /* By thread. */
	struct dead_renewed *renewed GUARDED_BY(lock); /* Oldest first. */
	uint64_t generation GUARDED_BY(lock);          /* The newest. */
	_Atomic unsigned renewed_n;
};

void dead_init(struct dead *dead);
void dead_fini(struct dead *dead);

/* A LOOKUP by this thread has come. Thread: any. */
void dead_asked(struct dead *dead, pid_t tid);
/* It is about to be told of this directory. Thread: any. */
void dead_told(struct dead *dead, pid_t tid, uint64_t parent, const char *name,
	       uint64_t ino);
/*
 * The directory that the kernel believes to stand at the name, when a call of
 * this thread removes it; 0: none. Thread: any.
 */
uint64_t dead_believed(struct dead *dead, pid_t tid, uint64_t parent,
		       const char *name);

/* The directory gets a new generation. Thread: any. */
void dead_renew(struct dead *dead, uint64_t ino);
/* There is no such directory any more. Thread: any. */
void dead_forget(struct dead *dead, uint64_t ino);
/* Of any inode. Thread: any. */
uint64_t dead_generation(struct dead *dead, uint64_t ino);
