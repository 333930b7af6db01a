/*
 * Lets the FUSE requests of one system call share one read barrier.
 *
 * Without attribute caching, open("d/key") sends GETATTR /, LOOKUP d, GETATTR
 * d, LOOKUP key, GETATTR key and OPEN. A barrier that was passed after the call
 * began makes all of them linearizable. A request therefore skips the barrier
 * if its thread's previous request was covered by one and belongs to the same
 * call:
 *
 *   LOOKUP   always continues a call, because a GETATTR of the directory
 *            precedes it.
 *   GETATTR  can begin a call (fstat, or a walk from the working directory).
 *            It continues one if the previous request was a LOOKUP that found
 *            this inode, /proc shows the same call number, arguments and stack
 *            pointer as then, and such a call cannot end between the two
 *            requests. See getattr_follows().
 *
 * The GETATTR with which open(2) checks a file that it has just created skips
 * the barrier too. The create was committed after the call began.
 *
 * This reasoning does not hold if the kernel caches attributes (invalidate.h).
 * Thread: any.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "fs/proc/submounts.h"
#include "store/base/thread.h"

/* Slots in the table, 100 bytes each. */
enum { BARRIER_REUSE_THREADS_MAX = 256 };

struct last_barrier;

struct barrier_reuse {
	struct submounts submounts;
	struct mutex lock;
	struct last_barrier *table GUARDED_BY(lock); /* Indexed by thread ID. */
};

void barrier_reuse_init(struct barrier_reuse *reuse);
void barrier_reuse_fini(struct barrier_reuse *reuse);

/*
 * Returns true if the thread's new LOOKUP (`ino` 0) or GETATTR of `ino` may
 * skip the read barrier. Consumes the thread's record.
 */
bool barrier_reuse_take(struct barrier_reuse *reuse, pid_t tid, uint64_t ino);

/*
 * Records, before the reply, that a barrier covered the thread's request.
 * `found` is the inode that a LOOKUP found, or 0 for a GETATTR.
 */
void barrier_reuse_record(struct barrier_reuse *reuse, pid_t tid,
			  uint64_t found, bool is_dir);

/* Records, before the reply, that the thread's CREATE was committed. */
void barrier_reuse_record_create(struct barrier_reuse *reuse, pid_t tid,
				 uint64_t ino);
