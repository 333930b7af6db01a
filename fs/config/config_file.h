/*
 * The syntax of the configuration file: "key = value" lines and comments, in
 * the encodings and with the line ends that editors produce.
 *
 * Thread: any.
 */
#pragma once

#include <stdio.h>

#include "store/base/err.h"

/*
 * Receives one setting, without quotes and comment. `origin` is
 * "FILE:LINE: KEY". Returns 0, or an error with the `err` of the read filled.
 */
typedef int (*config_file_cb)(void *ctx, const char *key, const char *value,
			      const char *origin);

/*
 * Calls `cb` for each setting of `file`, up to the first error. `path` is for
 * messages. Errors: -EINVAL, with file, line and cause in `err`
 * (ERR_EXIT_USAGE); those of `cb`.
 */
int config_file_read(FILE *file, const char *path, config_file_cb cb, void *ctx,
		     struct err *err);
