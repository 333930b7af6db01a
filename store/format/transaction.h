/*
 * Encodes and decodes the data of COMMAND_TRANSACTION: comparisons, and the
 * puts and deletes that take effect together if all comparisons hold.
 * huffleraft-format(5) specifies the encoding.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"

enum {
	TRANSACTION_STEPS_MAX = 128,
	/* Components of a path. Bounds the directories that puts create. */
	TRANSACTION_DEPTH_MAX = 64,
};

/* The values are part of the disk and wire formats. */
enum transaction_op {
	/* The file has `revision`. 0 stands for a file that does not exist. */
	TRANSACTION_IF_REVISION = 1,
	TRANSACTION_IF_VALUE = 2, /* It is a regular file that holds `value`. */
	TRANSACTION_IF_EXISTS = 3,
	TRANSACTION_IF_ABSENT = 4,
	/* Creates a regular file and its parents, or replaces its contents. */
	TRANSACTION_PUT = 5,
	/* Removes a file other than a directory, if it exists. */
	TRANSACTION_DELETE = 6,
};

struct transaction_step {
	enum transaction_op op;
	/* Relative to the root, not NUL-terminated. Links are not followed. */
	const char *path;
	size_t path_len;
	uint64_t revision;
	const uint8_t *value;
	size_t value_len;
	/* The rest is for TRANSACTION_PUT. */
	uint32_t mode;   /* The permissions of a new file. */
	uint64_t ttl_ms; /* 0 keeps the file's TTL, if it has one. */
	bool ephemeral;  /* Binds the file to the command's session. */
};

/*
 * Validates and encodes the steps, which may be in any order. No path may begin
 * with a reserved name (reserved.h), and the path of a put or delete may not be
 * at or below that of another.
 * Errors, with `err` filled: -EINVAL, -ENAMETOOLONG, -EFBIG (too many steps or
 * more than COMMAND_DATA_MAX bytes). Owns: the caller frees *data.
 */
int transaction_encode(const struct transaction_step *steps, size_t n,
		       uint8_t **data, size_t *len, struct err *err);

struct transaction {
	struct transaction_step steps[TRANSACTION_STEPS_MAX];
	size_t n;
};

/*
 * Decodes and validates the steps. Paths and values point into `data`.
 * Errors: -EINVAL.
 */
int transaction_decode(struct transaction *out, const uint8_t *data,
		       size_t len);

/* Returns whether an encoded transaction contains a put. */
bool transaction_has_put(const uint8_t *data, size_t len);

static inline bool transaction_is_change(const struct transaction_step *step)
{
	return step->op == TRANSACTION_PUT || step->op == TRANSACTION_DELETE;
}

/* Returns the length of the path's component that begins at offset `at`. */
size_t transaction_name_len(const struct transaction_step *step, size_t at);

/* Fills `err` with the step's path, which is not escaped, and `why`. */
void transaction_explain(const struct transaction_step *step, const char *why,
			 struct err *err);
