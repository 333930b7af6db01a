/* Reads the cluster token, the secret with which nodes authenticate. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/node/node.h"
#include "store/base/err.h"

enum { TOKEN_MIN = NODE_TOKEN_MIN, TOKEN_MAX = NODE_TOKEN_MAX };

/*
 * Reads the token from `path`. The token is the file's content without a final
 * LF, and must have TOKEN_MIN to TOKEN_MAX bytes. An empty `path` means no
 * token, and sets *len to 0.
 *
 * The CR of a final CRLF is kept, because older nodes use it as part of the
 * key. The handshake treats tokens with and without a final CR as equal.
 *
 * Errors, with `err` filled (ERR_EXIT_USAGE): -EACCES if other users have
 * access to the file; -EINVAL if it is not a regular file or has the wrong
 * length; errors of open(2) and read(2).
 * Thread: main.
 */
int token_read(const char *path, uint8_t token[TOKEN_MAX], size_t *len,
	       struct err *err);
