/* Counts what each user holds; share.h states the rule. */
#include "fs/request/share.h"

#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "store/base/check.h"
#include "store/base/hash_table.h"

#define KIB ((size_t)1 << 10)
#define MIB ((size_t)1 << 20)

/*
 * The sizes of the pools, for ordinary and for privileged users. They are
 * halved under a low memory limit. The halved ordinary pools, even when full,
 * must fit into the lowest limit that rlimits.c accepts.
 */
static const size_t pools[SHARE_KINDS][2] = {
	[SHARE_HANDLES] = {64 * KIB, 128 * KIB},
	[SHARE_LOCK_OWNERS] = {64 * KIB, 256 * KIB},
	/*
	 * Privileged users have no limit on changes, because the kernel writes
	 * mapped pages back as root and cannot retry a refusal.
	 */
	[SHARE_CHANGES] = {128 * MIB, SIZE_MAX},
	[SHARE_CONTROL] = {16 * MIB, 64 * MIB},
	[SHARE_ERROR] = {2 * MIB, 2 * MIB},
	[SHARE_COOKIES] = {16 * MIB, 32 * MIB},
	[SHARE_WAITS] = {2 * KIB, 8 * KIB},
};

struct share_user {
	uid_t uid;
	size_t used[SHARE_KINDS];
	UT_hash_handle hh;
};

/* Returns true if the limit is below what rlimits.c recommends. */
static bool is_low(unsigned resource)
{
	struct rlimit limit;

	return getrlimit(resource, &limit) == 0 && limit.rlim_cur < 1024 * MIB;
}

void shares_init(struct shares *shares)
{
	*shares = (struct shares){
		.daemon_uid = geteuid(),
		.divisor = is_low(RLIMIT_DATA) || is_low(RLIMIT_AS) ? 2 : 1,
	};
	mutex_init(&shares->lock);
}

void shares_fini(struct shares *shares)
{
	mutex_fini(&shares->lock);
}

bool shares_is_privileged(const struct shares *shares, uid_t uid)
{
	return uid == 0 || uid == shares->daemon_uid;
}

static struct share_user *find_user(struct shares *shares, uid_t uid)
	REQUIRES(shares->lock)
{
	struct share_user *user;

	HASH_FIND(hh, shares->users, &uid, sizeof(uid), user);
	return user;
}

bool charge_add(struct charge *charge, size_t amount)
{
	struct shares *shares = charge->shares;
	const enum share_kind kind = charge->kind;
	struct share_user *user;
	bool privileged;
	size_t held;
	bool fits;

	if (shares == NULL || amount == 0) {
		return true;
	}
	privileged = shares_is_privileged(shares, charge->uid);
	mutex_lock(&shares->lock);
	user = find_user(shares, charge->uid);
	held = (user == NULL ? 0 : user->used[kind]) + amount;
	fits = shares->used[privileged][kind] + amount + held <=
	       pools[kind][privileged] / shares->divisor;
	if (fits && user == NULL) {
		user = check_calloc(1, sizeof(*user));
		user->uid = charge->uid;
		HASH_ADD(hh, shares->users, uid, sizeof(user->uid), user);
	}
	if (fits) {
		user->used[kind] = held;
		shares->used[privileged][kind] += amount;
		charge->amount += amount;
	}
	mutex_unlock(&shares->lock);
	return fits;
}

void charge_clear(struct charge *charge)
{
	static const size_t nothing[SHARE_KINDS];
	struct shares *shares = charge->shares;
	struct share_user *user;
	bool privileged;

	if (charge->amount == 0) {
		return;
	}
	privileged = shares_is_privileged(shares, charge->uid);
	mutex_lock(&shares->lock);
	shares->used[privileged][charge->kind] -= charge->amount;
	user = find_user(shares, charge->uid);
	user->used[charge->kind] -= charge->amount;
	if (memcmp(user->used, nothing, sizeof(nothing)) == 0) {
		HASH_DEL(shares->users, user);
		free(user);
	}
	mutex_unlock(&shares->lock);
	charge->amount = 0;
}
