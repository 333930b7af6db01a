/*
 * Does the work of put with ordinary system calls, so that the permissions of
 * the directory decide who may put: it writes a temporary file, sets its expiry
 * and renames it over the target.
 */
#pragma once

#include <stddef.h>
#include <sys/types.h>

#include "fs/huffctl/commands.h"
#include "store/base/err.h"

struct replacement {
	const struct arguments *args;
	const char *value;
	size_t len;
	pid_t parent;       /* The process that waits for the result. */
	char temporary[32]; /* A random name in the target's directory. */
};

void replacement_init(struct replacement *out, const struct arguments *args,
		      const char *value, size_t len);

/*
 * The `call` of a CONTROL_CALL, with the replacement as `ctx`. Only the rename
 * can fail with -ETIMEDOUT; an earlier timeout gives -EROFS.
 */
int replacement_run(const void *ctx, struct err *err);
