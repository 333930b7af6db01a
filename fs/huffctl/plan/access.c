/* Compares modes and owners; see access.h. */
#include "fs/huffctl/plan/access.h"

#include <unistd.h>

bool access_equals(struct access a, struct access b)
{
	return a.mode == b.mode && a.uid == b.uid && a.gid == b.gid;
}

unsigned access_lost(struct access old, struct access next)
{
	const uint32_t for_all = (next.mode >> 3) & next.mode;
	const uint32_t removed = old.mode & ~next.mode;
	unsigned lost = old.gid == next.gid
				? (removed >> 3) | removed
				: ((old.mode >> 3) | old.mode) & ~for_all;

	/* A former owner could chmod the file, so it had every permission. */
	if (old.uid != next.uid && old.uid != 0) {
		lost |= ~for_all | W_OK;
	}
	if ((next.mode & ~old.mode & S_ISVTX) != 0 &&
	    (old.mode & (S_IWGRP | S_IWOTH)) != 0) {
		lost |= W_OK;
	}
	return lost & (R_OK | W_OK | X_OK);
}

struct access access_during_change(struct access old, struct access next)
{
	if (access_lost(old, next) == 0) {
		return old;
	}
	if (old.uid == next.uid && old.gid == next.gid) {
		next.mode &= old.mode | ~(uint32_t)(S_IRWXG | S_IRWXO);
		next.mode |= old.mode & S_ISVTX;
	}
	return next;
}
