/*
 * Reads .ctl/tree, which is only for root; fs/control_ops/tree_file.h has the
 * requests and their errors. The functions return a negative errno after an
 * error, and have no time limit.
 */
#pragma once

#include <limits.h>
#include <stddef.h>

#include "fs/ipc/tree_record.h"

#define TREE_FILE ".ctl/tree"

struct tree_stream {
	struct tree_record record; /* The current one. */
	char path[PATH_MAX + 2];   /* Its path: "." or "./NAME...". */
	bool skips_git; /* The caller may set it; see struct tree_query. */

	/* Private. */
	int fd;
	uint64_t value_left;
	size_t at;
	size_t len;
	char buffer[TREE_READ_BYTES];
};

/*
 * Errors: those of open(2).
 * Owns: the caller, until tree_close().
 */
int tree_open(struct tree_stream **out, const char *mount);
void tree_close(struct tree_stream *stream);

/* As `value_max`: neither a value, nor a record below the top. */
enum { TREE_TOP_ONLY = -1 };

/*
 * Begins a request, and abandons the last. Values of more than `value_max`
 * bytes are left out.
 */
int tree_request(struct tree_stream *stream, uint64_t revision,
		 int64_t value_max, const char *path);

/*
 * Returns 1 at the next record, and skips what is left of the last value.
 * Returns 0 once the tree is complete. record.revision is then the tree's.
 */
int tree_next(struct tree_stream *stream);

/* Reads the next `len` bytes of the current value. */
int tree_read_value(struct tree_stream *stream, void *buf, size_t len);
