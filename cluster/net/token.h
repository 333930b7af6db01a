/* The cluster token, a secret with which nodes authenticate. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"

enum {
	TOKEN_MIN = 16, /* Bytes; these two equal NODE_TOKEN_MIN and _MAX. */
	TOKEN_MAX = 4096,
	TOKEN_DERIVED = 32, /* Bytes of a derived value, and of its context. */
};

struct token {
	uint8_t bytes[TOKEN_MAX];
	size_t len;
};

/*
 * Reads the token from `path`. The token is the file's content without a final
 * LF, and must have TOKEN_MIN to TOKEN_MAX bytes.
 *
 * The CR of a final CRLF is kept, because release 0.1.0 uses it as part of the
 * key. The handshake treats tokens with and without a final CR as equal.
 *
 * Errors, with `err` filled: those of credential_file_read(); -ENODATA if the
 * file is empty; -EINVAL if the token has another wrong length.
 * Thread: any but the loop.
 */
int token_read(const char *path, struct token *out, struct err *err);

/* Derives a value for one purpose, `label`, and one connection, `context`. */
void token_derive(const struct token *token, char label,
		  const uint8_t context[TOKEN_DERIVED],
		  uint8_t out[TOKEN_DERIVED]);
