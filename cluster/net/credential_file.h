/*
 * Reads a file with a token, a key or certificates.
 * Thread: any but the loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"

struct credential_file {
	const char *kind; /* For messages, such as "token file". */
	const char *path;
	bool is_secret; /* Other users must have no access to it. */
};

/*
 * Reads the file, or its first `size` bytes.
 * Errors, with `err` filled: -EACCES if other users have access to a secret;
 * -EINVAL if it is not a regular file; errors of open(2) and read(2).
 */
int credential_file_read(const struct credential_file *file, uint8_t *buf,
			 size_t size, size_t *len, struct err *err);

/* Fills `err` (ERR_EXIT_USAGE) with a message about the file. Returns rv. */
int credential_file_fail(const struct credential_file *file, int rv,
			 const char *message, struct err *err);
