/*
 * Detects file systems that are mounted inside this mount. A path walk that
 * reaches one leaves this mount without a further request.
 *
 * Only the daemon's own mount namespace is watched. Thread: any.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "store/base/thread.h"

struct submounts {
	/* Constant after submounts_watch(). */
	dev_t device;
	int fd; /* /proc/self/mountinfo, or -1. */

	struct mutex lock;
	uint64_t changes GUARDED_BY(lock); /* Of the mount table. */
	/* How often the file system is mounted; 0 if it has a submount. */
	_Atomic unsigned childless_n;
};

void submounts_init(struct submounts *submounts);
void submounts_fini(struct submounts *submounts);

/* Starts to watch all mounts of `device`. Must precede the first request. */
void submounts_watch(struct submounts *submounts, dev_t device);

/*
 * Returns 0 if there is, or may be, a submount. Otherwise returns a number that
 * stays the same only for as long as nothing is mounted or unmounted.
 */
uint64_t submounts_absent(struct submounts *submounts);

/* Returns true if there is neither a submount nor a bind mount. */
bool submounts_is_only_mount(struct submounts *submounts);
