/*
 * What .ctl/tree takes and returns; see fs/control_ops/tree_file.h. Nothing
 * leaves the machine, so numbers have its byte order. huffctl may be of another
 * release than the daemon, so another layout needs another ioctl.
 */
#pragma once

#include <limits.h>
#include <stdint.h>
#include <sys/ioctl.h>

struct tree_query {
	uint64_t revision;   /* 0 selects the node's current tree. */
	uint64_t value_max;  /* Larger values are left out. */
	uint64_t top_only;   /* Unless 0, no record follows that of the top. */
	uint64_t skips_git;  /* Unless 0, each name .git is left out. */
	char path[PATH_MAX]; /* In the form of an event's path, with a NUL. */
};

/* A request is an ioctl, because a read-only mount allows no write. */
#define TREE_IOCTL _IOW('H', 0xf0, struct tree_query)

enum { TREE_READ_BYTES = 128 * 1024 };

/*
 * The path and the value follow, without NULs or padding. The path is "" for
 * the top, or else "/NAME...". A symbolic link's value is its target.
 * The last record is all zeros, except for the tree's revision.
 */
struct tree_record {
	uint32_t mode;
	uint32_t uid;
	uint32_t gid;
	uint32_t path_len;
	uint64_t value_len; /* `size`, or 0 if the value is left out. */
	uint64_t ino;
	uint64_t size;
	uint64_t revision;
	int64_t mtime_ns;
	int64_t ctime_ns;
};
