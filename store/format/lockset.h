/*
 * The held locks and the queue of waiting requests of one file. This is a pure
 * data structure with an encoding; it uses neither the database nor a clock.
 *
 * An owner is identified by {session, owner, kind}. An owner's POSIX locks are
 * non-overlapping shared or exclusive ranges, and adjacent ranges of the same
 * type are merged. The other kinds cover the whole file. Locks of different
 * kinds never conflict, but see lockset_awaits_mapping().
 *
 * A request waits for conflicting holders and for earlier conflicting requests,
 * so that a stream of readers cannot starve a writer. An owner that already
 * holds a lock on the file waits only for holders, because an earlier request
 * may be waiting for that owner.
 *
 * Thread: any, one at a time per set.
 */
#pragma once

#include "store/store.h"

enum {
	LOCKSET_HEADER_LEN = 8,
	LOCKSET_HELD_LEN = 38,
	LOCKSET_WAITING_LEN = 46,
	LOCKSET_UID_LEN = 4, /* For each lock, at the end, if any has a user. */
	/* Granting a request can split a range, which adds up to two locks. */
	LOCKSET_WAITING_WEIGHT = 3,
	LOCKSET_WEIGHT_MAX = 4096,
};

struct lockset_waiter {
	struct store_lock lock;
	uint64_t seq; /* Sequence number of the LOCK command. */
};

struct lockset {
	struct store_lock *held; /* Sorted by kind, session, owner, start. */
	size_t n_held;
	size_t size_held;
	struct lockset_waiter *waiting; /* In arrival order. */
	size_t n_waiting;
	size_t size_waiting;
};

/* Frees a set. A zero-initialised set is valid and empty. */
void lockset_fini(struct lockset *set);

/*
 * Decodes a set, or returns -EBADMSG. Call lockset_fini() in either case. An
 * empty set has no encoding; its lockset_len() is 0.
 */
int lockset_decode(struct lockset *out, const void *buf, size_t len);
/* Returns lockset_weight() from the header alone, or -EBADMSG. */
int lockset_decode_weight(const void *buf, size_t len);
size_t lockset_len(const struct lockset *set);
/* Writes lockset_len() bytes. */
void lockset_encode(const struct lockset *set, uint8_t *out);

/*
 * Returns the set's cost against the lock limits: at most LOCKSET_WEIGHT_MAX in
 * a stored set. Granting never raises it, and lockset_put() adds at most two.
 */
size_t lockset_weight(const struct lockset *set);

/* A list of weights by user. The owner zeroes it, and frees `at`. */
struct lock_tally {
	struct lock_user {
		uint32_t uid;
		int64_t weight;
	} *at;
	size_t n;
	size_t size;
};

void lock_tally_add(struct lock_tally *tally, uint32_t uid, int64_t weight);
/* Adds the locks that have a user, with `sign` 1 or -1. */
void lock_tally_add_set(struct lock_tally *tally, const struct lockset *set,
			int sign);
/* Leaves one entry for each user whose sum is not 0, in order of user ID. */
void lock_tally_sum(struct lock_tally *tally);

/* Returns another owner's lock that conflicts with `want`, or NULL. */
const struct store_lock *lockset_conflict(const struct lockset *set,
					  const struct store_lock *want);

/* Returns a claim of a session other than `session`, or NULL. */
const struct store_lock *lockset_find_claim(const struct lockset *set,
					    uint64_t session);

/*
 * Returns true if nothing but another session's exclusive claim keeps `want`
 * from being granted. That session may have stores that it has not written
 * back, which the lock's holder would miss.
 */
bool lockset_awaits_mapping(const struct lockset *set,
			    const struct store_lock *want);

/* If that holds for a shared POSIX lock, returns that session, or else 0. */
uint64_t lockset_find_sharer(const struct lockset *set,
			     const struct store_lock *want);

/* Returns whether a request queued behind the first `n` waiters must wait. */
bool lockset_must_wait(const struct lockset *set, const struct store_lock *want,
		       size_t n);

/* Returns the first lock that the owner holds, or NULL. */
const struct store_lock *lockset_find_owner(const struct lockset *set,
					    const struct store_lock *owner);
bool lockset_has_session(const struct lockset *set, uint64_t session);
bool lockset_is_waiting(const struct lockset *set, uint64_t session,
			uint64_t seq);

/*
 * Sets the owner's range to want->type, which may be LOCK_TYPE_UNLOCK, without
 * checking for conflicts. Returns true if a lock was released or downgraded,
 * which may unblock waiters.
 */
bool lockset_put(struct lockset *set, const struct store_lock *want);

void lockset_enqueue(struct lockset *set, const struct lockset_waiter *waiter);
/* Removes a waiting request. Returns false if it was not waiting. */
bool lockset_cancel(struct lockset *set, uint64_t session, uint64_t seq);
/* Removes all waiting requests of an owner. */
void lockset_cancel_all(struct lockset *set, const struct store_lock *owner);
/* Removes all locks and waiting requests of a session. */
void lockset_drop_session(struct lockset *set, uint64_t session);

/* Grants every request that need not wait, and calls `granted` for each. */
void lockset_grant(struct lockset *set,
		   void (*granted)(void *ctx,
				   const struct lockset_waiter *waiter),
		   void *ctx);
