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

enum { TRANSACTION_STEPS_MAX = 128 };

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
 * Validates and encodes the steps.
 * Errors, with `err` filled: -EINVAL, -ENAMETOOLONG, -EFBIG (too many steps or
 * more than COMMAND_DATA_MAX bytes). Owns: the caller frees *data.
 */
int transaction_encode(const struct transaction_step *steps, size_t n,
		       uint8_t **data, size_t *len, struct err *err);
