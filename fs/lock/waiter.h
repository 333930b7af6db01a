/*
 * Requests that wait for their turn at a lock. They hold no thread.
 *
 *   any            wait_prepare()      before the LOCK is proposed
 *   apply          wait_begin()        it was queued
 *   any            wait_watch()        from now on it may be interrupted
 *     apply          waits_granted()     its turn has come
 *     (libfuse)      interrupted         LOCK_CANCEL; waits_cancelled() says
 *                                        what came first
 *     helper         the probe           no cluster, or no session any more
 *   any            lock_end(r, status)
 *
 * No time limits the wait itself: the others may hold the lock for as long as
 * they like. But it must not go on for ever when the cluster has gone: so as
 * long as somebody waits, the read gate is asked every now and then, and those
 * who wait end with -ETIMEDOUT if it does not open. Behind the gate it is also
 * seen who was granted in an entry that a checkpoint has taken the place of.
 */
#pragma once

#include <uthash.h>

#include "cluster/node/node.h"
#include "fs/request/workqueue.h"
#include "store/base/thread.h"

enum { WAITS_PROBE_MS = 500 };

struct fs;
struct request;
struct wait;

struct waits {
	struct mutex lock;
	struct wait *by_ticket GUARDED_BY(lock);
	struct wait *by_command GUARDED_BY(lock);
	bool closing GUARDED_BY(lock);

	/* The probe; `probing` says whose it is. */
	struct fs *fs;
	struct read_barrier gate;
	struct work work;
	int status;
	uint64_t newest; /* Ticket: those up to it were waiting before. */
	bool probing GUARDED_BY(lock);
	uint64_t next_probe_ms GUARDED_BY(lock);
};

void waits_init(struct waits *waits, struct fs *fs);
void waits_fini(struct waits *waits);

/* Makes r->wait: r may have to wait. -ENOMEM. */
int wait_prepare(struct request *r);

/* The LOCK ended where it was applied; begins if it was queued. */
void wait_begin(struct request *r);

/*
 * r was queued; r->req is ours to touch until this call. lock_end(r, status)
 * comes once, perhaps from inside.
 */
void wait_watch(struct request *r);

/* Node's grant_cb. Thread: apply. */
void waits_granted(struct fs *fs, uint64_t session, uint64_t seq);

/* What came of a cancel: `waited`: it had not been granted. */
void waits_cancelled(struct fs *fs, uint64_t ticket, int status, bool waited);

/* Probes, and looks who is dying. Thread: the tick. */
void waits_tick(struct fs *fs);

/* Ends all, and each that begins later: -ETIMEDOUT. Thread: any. */
void waits_end(struct fs *fs);
