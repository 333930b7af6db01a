/*
 * Requests that wait for their turn at a lock. They hold no thread.
 *
 *   any           waiter_prepare()     before the LOCK is proposed
 *   apply         waiter_begin()       the LOCK was queued
 *   any           waiter_watch()       the wait can now be interrupted
 *     apply       waiters_granted()    the lock was granted
 *     libfuse     waiters_interrupt()  proposes LOCK_CANCEL
 *     any         waiters_cancelled()  reports whether the grant came first
 *     work queue  probe_done()         the quorum or the session is lost
 *   any           done(r, status)
 *
 * No time limits the wait itself: the others may hold the lock for as long as
 * they like. But it must not go on for ever when the cluster has gone: so as
 * long as somebody waits, the read gate is asked every now and then, and those
 * who wait end with -ETIMEDOUT if it does not open. Behind the gate it is also
 * seen who was granted in an entry that a checkpoint has taken the place of.
 */
#pragma once

#include <uthash.h>

#include "fs/request/request.h"
#include "store/base/thread.h"

enum { WAITERS_PROBE_MS = 500 };

struct cleanups;

/* The command that asked. */
struct waiter_key {
	uint64_t session;
	uint64_t seq;
};

/* The wait of one request, embedded in it. The fields are private. */
struct waiter {
	struct request *r;
	request_step done;
	uint64_t id;
	struct waiter_key command;
	uint64_t installs; /* Of checkpoints, when it was last looked for. */
	bool interrupted;  /* Its cancel is under way. */
	int status;
	_Atomic int parties;
	UT_hash_handle hh_id;
	UT_hash_handle hh_command;
};

struct waiters {
	/* Constant. */
	struct requests *requests;
	struct cleanups *cleanups;

	struct mutex lock;
	struct waiter *by_id GUARDED_BY(lock);
	struct waiter *by_command GUARDED_BY(lock);
	bool closing GUARDED_BY(lock);

	/* The probe; `probing` says whose it is. */
	struct read_barrier barrier;
	struct work work;
	int status;
	uint64_t newest_id; /* Ticket: those up to it were waiting before. */
	bool probing GUARDED_BY(lock);
	uint64_t next_probe_ms GUARDED_BY(lock);
};

void waiters_init(struct waiters *waiters, struct requests *requests,
		  struct cleanups *cleanups);
void waiters_fini(struct waiters *waiters);

/*
 * Prepares the wait of r. If r is queued, done(r, status) follows once, with 0
 * (granted), -EINTR (cancelled), -ETIMEDOUT or -ESTALE.
 */
void waiter_prepare(struct waiter *waiter, struct request *r,
		    request_step done);

/* The LOCK ended where it was applied; begins if it was queued. */
void waiter_begin(struct waiters *waiters, struct waiter *waiter);

/*
 * Hands the queued request over, after the caller has registered its interrupt
 * function with libfuse. `done` may be called before this function returns.
 */
void waiter_watch(struct waiters *waiters, struct waiter *waiter);

/*
 * Starts to cancel the wait with this request ID, unless it has ended. May be
 * called with libfuse's lock held.
 */
void waiters_interrupt(struct waiters *waiters, uint64_t id);

/* Node's grant_cb. Thread: apply. */
void waiters_granted(struct waiters *waiters, uint64_t session, uint64_t seq);

/* What came of a cancel: `waited`: it had not been granted. */
void waiters_cancelled(struct waiters *waiters, uint64_t id, int status,
		       bool waited);

/* Probes, and looks who is dying. Thread: the tick. */
void waiters_tick(struct waiters *waiters);

/* Ends all, and each that begins later: -ETIMEDOUT. Thread: any. */
void waiters_shutdown(struct waiters *waiters);
