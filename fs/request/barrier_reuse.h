/*
 * One proof for a whole system call.
 *
 * The kernel keeps no attributes, so it asks again and again on the way along a
 * path. For open("d/key"):
 *
 *   GETATTR d        may the caller search it?
 *   LOOKUP key
 *   GETATTR key      may the caller open it?
 *   OPEN
 *
 * Each of these would have to pass the read gate. But whatever was fresh when a
 * call had begun is fresh enough for all of it. So a request passes without a
 * proof of its own if the thread's last one had a proof, and both belong to the
 * same call:
 *
 *   LOOKUP           is never the first request of a call: the attributes of
 *                    the directory are asked for before it.
 *   GETATTR          may be (fstat). It is not if the thread's last LOOKUP
 *                    found this very file, and the thread is in the call that
 *                    it was in then, as far as /proc shows it: the number, the
 *                    arguments, the stack. The next call may look the same; but
 *                    it does not begin with this GETATTR, since the one before
 *                    it ended without: barrier_reuse.c has the list of calls
 *                    for which that holds. It does not for directories, in
 *                    which calls begin.
 *
 * All of this is of no use, and not true, where the kernel keeps attributes
 * (invalidate.h).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "store/base/thread.h"

/* Threads whose last request is known; 100 bytes each. */
enum { BARRIER_REUSE_THREADS_MAX = 256 };

struct last_barrier;

struct barrier_reuse {
	struct mutex lock;
	struct last_barrier *table GUARDED_BY(lock); /* By thread. */
};

void barrier_reuse_init(struct barrier_reuse *reuse);
void barrier_reuse_fini(struct barrier_reuse *reuse);

/*
 * A LOOKUP (ino 0) or a GETATTR of `ino` by this thread has come. True: it
 * needs no proof of its own. Thread: any.
 */
bool barrier_reuse_take(struct barrier_reuse *reuse, pid_t tid, uint64_t ino);

/*
 * It had a proof, or needed none, and is about to be answered. `found`: what a
 * LOOKUP found, if that is no directory; else 0. Thread: any.
 */
void barrier_reuse_record(struct barrier_reuse *reuse, pid_t tid,
			  uint64_t found);
