/*
 * Undoes ("trims") the locks that failed requests have left in the cluster.
 *
 * A lock request that timed out or was abandoned may still be granted. Each
 * lock owner (fs/file/lock_owner.h) therefore lists the ranges that its program
 * was told it holds. After such a failure the owner is "in doubt": it may hold
 * more than that list. The periodic trims_tick() resolves the doubt:
 *
 * 1. It proposes a command without an effect. Once that is applied, no earlier
 *    command of this node can still be applied.
 * 2. It compares the owner's locks in the store with the list, and unlocks or
 *    downgrades the excess, one range at a time.
 *
 * A trim must not undo a later grant. Each lock request therefore reserves its
 * range while it is in flight, and a trim spares reserved ranges. A new request
 * waits for a trim that is already in flight.
 *
 * A failed request that waited for a shared lock stays queued until its cancel
 * is applied. If it were granted, it would downgrade an exclusive lock that the
 * owner has taken since. So a new request first cancels such waits itself.
 *
 * Thread: any.
 */
#pragma once

#include "fs/file/lock_owner.h"
#include "fs/lock/cleanup.h"

struct trims {
	/* Constant; the caller sets them, and zeroes the rest. */
	struct files *files;
	struct cleanups *cleanups;
	const struct shares *shares;

	/*
	 * Pauses trimming after a reload, until the restored requests have
	 * reserved their ranges.
	 */
	atomic_bool is_paused;
	atomic_bool is_settling; /* Step 1 is in flight. */
	/* Step 1 is done for each lock_owner.doubt up to this number. */
	_Atomic uint64_t settled;
	_Atomic uint64_t due_ms;
};

/* The range of one lock request, embedded in it. The fields are private. */
struct lock_reservation {
	struct lock_reservation *prev;
	struct lock_reservation *next;
	struct request *r;
	request_step step;
	bool awaits_trim;
};

/*
 * Reserves the range of r's command until trim_unreserve(). Calls step(r, 0)
 * when r may propose it, or step(r, -EROFS) if a trim or cancel got no answer.
 */
void trim_reserve(struct trims *trims, struct lock_owner *owner,
		  struct lock_reservation *reservation, struct request *r,
		  request_step step);
/* Call it after lock_owner_note(). Accepts a zeroed reservation. */
void trim_unreserve(struct trims *trims, struct lock_owner *owner,
		    struct lock_reservation *reservation);

/*
 * Call this for a LOCK that was submitted and has no known result. If it may
 * still be queued for a shared range, the owner's next request cancels it.
 */
void trim_note_failure(struct trims *trims, struct lock_owner *owner,
		       const struct command *lock);

/*
 * Trims one range of the owner that r's command names, without waiting for the
 * tick. Then replies to r with `status`. Thread: the work queue.
 */
void trim_and_reply(struct trims *trims, struct request *r, int status);

/* Runs steps 1 and 2 above for the owners in doubt. Thread: the tick. */
void trims_tick(struct trims *trims);
