/*
 * The cluster's secret, in a file that others cannot read.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/node/node.h"
#include "store/base/err.h"

enum { TOKEN_MIN = NODE_TOKEN_MIN, TOKEN_MAX = NODE_TOKEN_MAX };

/*
 * Reads the token: the file's bytes without the line end they may end with,
 * TOKEN_MIN to TOKEN_MAX of them. "" as path: no token, *len is 0.
 * The CR of a CRLF stays, because older nodes use it as part of the key; the
 * handshake treats tokens with and without a final CR as equal.
 * Errors, with `err` filled (ERR_EXIT_USAGE): -EACCES others may read the file,
 * -EINVAL too short or too long, and those of open(2) and read(2).
 */
int token_read(const char *path, uint8_t token[TOKEN_MAX], size_t *len,
	       struct err *err);
