/*
 * Compares who may use a file before and after a change. Each machine has its
 * own group members, so the comparison assumes that any user may be in any
 * group.
 */
#pragma once

#include <stdint.h>
#include <sys/stat.h>

struct access {
	uint32_t mode;
	uint32_t uid;
	uint32_t gid;
};

/* Takes any struct that has these three fields. */
#define ACCESS_OF(from)                                                        \
	((struct access){(uint32_t)(from).mode, (uint32_t)(from).uid,          \
			 (uint32_t)(from).gid})

static inline struct access access_of_stat(const struct stat *st)
{
	return (struct access){st->st_mode, st->st_uid, st->st_gid};
}

bool access_equals(struct access a, struct access b);

/*
 * Returns the bits of R_OK, W_OK and X_OK that some user may lose. An unchanged
 * owner's bits do not count, because the owner can set them again.
 */
unsigned access_lost(struct access old, struct access next);

/*
 * Returns the access that a directory has while its entries change. `old` may
 * protect the entries that are removed, and `next` those that are added. A user
 * who has a permission under both must keep it throughout. So if the owner or
 * group changes and anyone loses a permission, the result is `next` at once.
 */
struct access access_during_change(struct access old, struct access next);
