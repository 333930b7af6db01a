/*
 * Bounds the memory that each user can make the daemon hold.
 *
 * Each kind of resource has a pool. A user's "share" is what that user may
 * hold: no more than remains free in the pool afterwards. One user can thus
 * take half of a pool, the next a quarter, and so on, so users who take all
 * they can still leave something for the others. Root and the daemon's user are
 * "privileged", and draw from separate pools.
 *
 * An object that holds a resource embeds a struct charge, and clears it when it
 * is freed.
 *
 * Thread: any, one at a time for each charge. The lock is a leaf.
 */
#pragma once

#include <stddef.h>
#include <sys/types.h>

#include "store/base/thread.h"

/* huffleraft-limits(7) lists the sizes of the pools. */
enum share_kind {
	SHARE_HANDLES,     /* Open files. A directory counts as two. */
	SHARE_LOCK_OWNERS, /* Pairs of a handle and an owner that used it. */
	SHARE_CHANGES,     /* Bytes of the changes that await their result. */
	SHARE_CONTROL,     /* Bytes of open control files, except .error. */
	SHARE_ERROR,       /* Bytes of .error, which explains refusals. */
	SHARE_COOKIES,     /* Bytes of readdir cookies. */
	SHARE_WAITS,       /* Calls that wait for a change. */
	SHARE_KINDS,
};

struct share_user;

struct shares {
	/* Constant. */
	uid_t daemon_uid;
	size_t divisor; /* Divides the pools: 2 if memory is limited. */

	struct mutex lock;
	struct share_user *users GUARDED_BY(lock);    /* Users with a charge. */
	size_t used[2][SHARE_KINDS] GUARDED_BY(lock); /* [1]: privileged. */
};

/* An amount that a user holds. A zeroed charge has no user and no limit. */
struct charge {
	struct shares *shares;
	size_t amount;
	uid_t uid;
	enum share_kind kind;
};

void shares_init(struct shares *shares);
/* All charges must have been cleared. */
void shares_fini(struct shares *shares);

/* Returns true for root and the daemon's user. */
bool shares_is_privileged(const struct shares *shares, uid_t uid);

/* Returns an empty charge for the user. */
static inline struct charge charge_new(struct shares *shares, uid_t uid,
				       enum share_kind kind)
{
	return (struct charge){.shares = shares, .uid = uid, .kind = kind};
}

/* Adds to the charge, or returns false if that exceeds the user's share. */
bool charge_add(struct charge *charge, size_t amount);

/*
 * Charges for an object that the previous daemon saved. If the object exceeds
 * the user's share, it is kept without being charged.
 */
static inline struct charge charge_inherit(struct shares *shares, uid_t uid,
					   enum share_kind kind, size_t amount)
{
	struct charge charge = charge_new(shares, uid, kind);

	(void)charge_add(&charge, amount);
	return charge;
}

/* Returns the whole amount to the pool. The charge can be used again. */
void charge_clear(struct charge *charge);

/* Returns the charge for another object to hold, and leaves it empty. */
static inline struct charge charge_move(struct charge *charge)
{
	const struct charge moved = *charge;

	charge->amount = 0;
	return moved;
}
