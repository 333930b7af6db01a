/*
 * Delays the error of a LOOKUP until the next request of its system call.
 *
 * When the LOOKUP of a known name fails with any error but ENOMEM or EINTR, the
 * kernel drops the name, and unmounts all that is mounted on or below it, in
 * every namespace. A mount that hides a secret would thus vanish when the
 * quorum is lost.
 *
 * So a LOOKUP that cannot pass the read barrier succeeds with the local inode,
 * and leaves a "note" here. That inode may be out of date. The thread's next
 * request for it, normally the GETATTR that checks permissions, therefore gets
 * the error, even if the quorum is back or another daemon has taken over.
 *
 * A few calls send no such request; docs/reference/kernel.md lists them. Their
 * note ends when the thread is seen in another call or finds the inode again,
 * or expires.
 *
 * Thread: any.
 */
#pragma once

#include <stdatomic.h>
#include <sys/types.h>

#include "fs/saved/ledger.h"
#include "store/base/thread.h"

enum { FAILED_WALKS_MAX = 1024 };

struct failed_walks {
	/* Constant. See fs/saved/ledger.h; NULL without a keeper. */
	struct ledger *ledger;

	struct mutex lock;
	struct failed_walk {
		struct saved_walk saved;
		uint64_t call; /* caller_call_hash(); 0 matches any. */
		uint64_t expires_ms;
		size_t slot; /* In the ledger. */
	} notes[FAILED_WALKS_MAX] GUARDED_BY(lock);
	/* A LOOKUP has passed the barrier since the last note. */
	bool has_recovered GUARDED_BY(lock);
	/* Nearly always 0, which is tested without the lock. */
	_Atomic unsigned n;
};

void failed_walks_init(struct failed_walks *walks);
void failed_walks_fini(struct failed_walks *walks);

/*
 * Notes, before the reply, that the thread's LOOKUP returns `ino` instead of
 * the error `status`. Errors: -ENOMEM the table is full.
 */
int failed_walks_add(struct failed_walks *walks, pid_t tid, uint64_t ino,
		     int status);

/* Notes that the thread has found `ino` after a read barrier. */
void failed_walks_confirm(struct failed_walks *walks, pid_t tid, uint64_t ino);

/* Returns the error with which this message of the kernel must fail, or 0. */
int failed_walks_take(struct failed_walks *walks, const void *message);

/* Restores a note that the previous daemon saved (fs/saved/ledger.h). */
void failed_walks_restore(struct failed_walks *walks,
			  const struct saved *record);
