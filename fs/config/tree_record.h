/*
 * What .ctl/tree returns; see fs/control_ops/tree_file.h. The records never
 * leave the machine, so numbers have its byte order. huffctl may be of another
 * release than the daemon, so another layout needs another request.
 */
#pragma once

#include <stdint.h>
#include <sys/ioctl.h>

/* The OP of a request, which selects the values that it returns. */
#define TREE_STAT  "stat"  /* None, and no record below the top. */
#define TREE_LIST  "list"  /* None. */
#define TREE_SMALL "small" /* Those of up to TREE_SMALL_BYTES. */
#define TREE_READ  "read"  /* All. */

/* The ioctl that sends a request of `len` bytes on a read-only mount. */
#define TREE_IOCTL(len) _IOC(_IOC_WRITE, 'H', 0xf0, len)

enum { TREE_SMALL_BYTES = 32 * 1024, TREE_READ_BYTES = 128 * 1024 };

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
