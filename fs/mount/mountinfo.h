/*
 * Looks up a mount in /proc/self/mountinfo, without a request to its file
 * system. Thread: any.
 */
#pragma once

#include <sys/types.h>

struct mountinfo {
	unsigned flags; /* enum mount_flag: those that a remount can change. */
	bool is_huffleraft;
	bool parent_is_shared; /* Mount events propagate from the parent. */
	bool is_stacked;       /* The parent has the same mount point. */
	bool is_on_huffleraft; /* It is stacked on a huffleraft mount. */
};

/* Returns the device of the topmost file system at `path`, or 0 on error. */
dev_t mountinfo_device(const char *path);

/*
 * Describes the topmost mount at the canonical `path`. All fields are zero if
 * `path` is not a mount point or /proc cannot be read.
 */
struct mountinfo mountinfo_at(const char *path);
