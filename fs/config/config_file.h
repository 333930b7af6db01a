/*
 * Parser for the configuration file, which consists of "key = value" lines and
 * comments. It accepts the encodings and line endings that common editors
 * produce, and leaves the meaning of keys and values to its caller.
 *
 * Thread: any.
 */
#pragma once

#include <stdio.h>

#include "store/base/err.h"

/*
 * Receives one setting, with quotes and any trailing comment removed. `origin`
 * is "FILE:LINE: KEY", for messages. Returns 0, or an error after filling the
 * `err` that was passed to config_file_read().
 */
typedef int (*config_file_cb)(void *ctx, const char *key, const char *value,
			      const char *origin, unsigned line);

/*
 * Calls `cb` for each setting in `file`, and stops at the first error. `path`
 * is used only in messages.
 * Errors: -EINVAL, with the file, line and cause in `err` (ERR_EXIT_USAGE); any
 * error of `cb`.
 */
int config_file_read(FILE *file, const char *path, config_file_cb cb, void *ctx,
		     struct err *err);
