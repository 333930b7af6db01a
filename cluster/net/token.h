/* The cluster token, a secret with which nodes authenticate. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"

enum {
	TOKEN_MIN = 16, /* Bytes; these two equal NODE_TOKEN_MIN and _MAX. */
	TOKEN_MAX = 4096,
	TOKEN_DERIVED = 32, /* Bytes of a derived value, and of its context. */
	TOKEN_FINGERPRINT = 9, /* Hexadecimal digits and a NUL. */
};

struct token {
	uint8_t bytes[TOKEN_MAX];
	size_t len;
};

/*
 * Reads the token from `path`. The token is the file's content without a final
 * LF, and must have TOKEN_MIN to TOKEN_MAX bytes. An OFFER also lists this
 * untrimmed form, so token_trim() is applied only to a token that
 * would otherwise be too long.
 *
 * Errors, with `err` filled: those of credential_file_read(); -ENODATA if the
 * file is empty or blank; -EINVAL if the token has another wrong length.
 * Thread: any but the loop.
 */
int token_read(const char *path, struct token *out, struct err *err);

/*
 * Removes what an editor may have added or changed: UTF-16, byte order marks,
 * blank lines, white space around each line, and the kind of line ending.
 * Returns whether the token has changed.
 */
bool token_trim(struct token *token);

/* Identifies a trimmed token. Keep it private: it lets others test guesses. */
void token_fingerprint(const struct token *token, char out[TOKEN_FINGERPRINT]);

/* Derives a value for one purpose, `label`, and one connection, `context`. */
void token_derive(const struct token *token, char label,
		  const uint8_t context[TOKEN_DERIVED],
		  uint8_t out[TOKEN_DERIVED]);
