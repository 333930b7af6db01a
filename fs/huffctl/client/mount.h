/* Finds the mount of a running node, and calls into it. */
#pragma once

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "store/base/err.h"

#define MOUNT_NO_TIMEOUT INT64_MAX

/* Work in a mount. It runs in a child process and cannot print (deadline.h). */
struct mount_call {
	const char *mount;
	const char *file;
	int64_t (*run)(struct mount_call *call);
	const void *ctx;
	void *out; /* Only the changes to these bytes reach the caller. */
	size_t out_size;
	/*
	 * The time limit while the daemon still answers. 0 selects a short
	 * limit, for a call that needs no other member.
	 */
	int64_t timeout_ms;
	const char *activity; /* For progress_report(), or NULL. */

	int64_t result; /* Of `run`: a number or a negative errno. */
	struct err err; /* Empty unless `run` fills it. */
};

/*
 * Returns 0 if call->run has returned, whatever its result.
 * Errors, with `err`: -ETIMEDOUT, -ECHILD if it was killed, those of fork().
 */
int mount_call(struct mount_call *call, struct err *err);

/*
 * Checks that `given` is the root of a huffleraft mount whose daemon answers,
 * and copies it to `out`. If `given` is NULL, takes the only huffleraft file
 * system that root or the calling user has mounted.
 * Errors: -ENODEV there is no such mount; -EXDEV only a part of the file system
 * is mounted or given; -ENOTCONN it is dead; -ESHUTDOWN it is dead, and cannot
 * return (stranded.h); and others.
 */
int mount_find(const char *given, char out[PATH_MAX], struct err *err);

/* Returns true if the error `rv` may go away when a daemon starts. */
bool mount_may_appear(int rv);

/*
 * Returns 1 if the mount table has a huffleraft mount at exactly `path`, 0 if
 * not or if there is no table, or a negative errno.
 */
int mount_is_listed(const char *path);

/* Explains and returns the error `rv` of a call on the control file `name`. */
int mount_explain(const char *mount, const char *name, int rv, struct err *err);
