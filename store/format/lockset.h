/*
 * The locks on one file: who holds what, and who waits for what, in the order
 * in which they asked. No database and no time: a record in, a record out.
 *
 * An owner is {session, owner, kind}. What an owner holds of kind POSIX is a
 * set of ranges, each shared or exclusive, that do not overlap; ranges that
 * touch and are of one type are one. A lock of kind FLOCK is on the whole file.
 * The kinds know nothing of each other.
 *
 * A request waits for those who hold what it conflicts with, and for the
 * requests before it that it conflicts with: so a row of readers cannot keep a
 * writer out. Who holds a lock on the file already waits only for those who
 * hold: else it might wait for somebody who waits for it.
 *
 * Thread: any; a set belongs to one at a time.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/store.h"

enum {
	LOCKSET_HEADER_LEN = 8,
	LOCKSET_HELD_LEN = 38,
	LOCKSET_WAITING_LEN = 46,
	/* A waiting one counts for what it may become, see lockset_weight(). */
	LOCKSET_WAITING_WEIGHT = 3,
	LOCKSET_WEIGHT_MAX = 4096,
};

struct lockset_waiter {
	struct store_lock lock;
	uint64_t seq; /* Of the command that asked, in its session. */
};

struct lockset {
	struct store_lock *held; /* By kind, session, owner, start. */
	size_t n_held;
	size_t size_held;
	struct lockset_waiter *waiting; /* First come, first served. */
	size_t n_waiting;
	size_t size_waiting;
};

/* An empty one is {0}. */
void lockset_fini(struct lockset *set);

/*
 * Errors: -EBADMSG; the set is to be lockset_fini()ed all the same. An empty
 * set has no bytes.
 */
int lockset_decode(struct lockset *out, const void *buf, size_t len);
size_t lockset_len(const struct lockset *set);
/* Writes lockset_len() bytes. */
void lockset_encode(const struct lockset *set, uint8_t *out);

/*
 * What the set counts for: granting never makes it more, and it is at most
 * LOCKSET_WEIGHT_MAX on disk. Setting a range makes it more by two at most.
 */
size_t lockset_weight(const struct lockset *set);

/* A lock of somebody else's that stands in the way, or NULL. */
const struct store_lock *lockset_conflict(const struct lockset *set,
					  const struct store_lock *want);

/* Whether a request has to wait that the first `n` waiting came before. */
bool lockset_must_wait(const struct lockset *set, const struct store_lock *want,
		       size_t n);

/* What the owner holds, or NULL; of ranges, the first one. */
const struct store_lock *lockset_of(const struct lockset *set,
				    const struct store_lock *owner);
bool lockset_has_session(const struct lockset *set, uint64_t session);
bool lockset_waits(const struct lockset *set, uint64_t session, uint64_t seq);

/*
 * Sets the range of this owner to want->type, LOCK_TYPE_UNLOCK included,
 * whatever others hold. True: something became weaker, so that others may get
 * what they wait for.
 */
bool lockset_put(struct lockset *set, const struct store_lock *want);

void lockset_enqueue(struct lockset *set, const struct lockset_waiter *waiter);
/* False: it does not wait. */
bool lockset_cancel(struct lockset *set, uint64_t session, uint64_t seq);
/* Drops what the owner waits for. */
void lockset_cancel_all(struct lockset *set, const struct store_lock *owner);
/* Drops everything of a session. */
void lockset_drop_session(struct lockset *set, uint64_t session);

/* Gives those who wait what they may have now, and tells of each. */
void lockset_grant(struct lockset *set,
		   void (*granted)(void *ctx,
				   const struct lockset_waiter *waiter),
		   void *ctx);
