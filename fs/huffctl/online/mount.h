/* Finds the mount through which huffctl reaches a running node. */
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "store/base/err.h"

/* The control files never wait for the cluster, so a daemon needs far less. */
enum { MOUNT_TIMEOUT_MS = 10 * 1000 };
/* How often a longer call checks that the daemon still answers. */
enum { MOUNT_PROBE_MS = 1000 };

/*
 * Checks that `given` is the root of a huffleraft mount whose daemon answers,
 * and copies it to `out`. If `given` is NULL, takes the only huffleraft file
 * system that root or the calling user has mounted.
 * Errors: -ENODEV there is no such mount, and others.
 */
int mount_find(const char *given, char out[PATH_MAX], struct err *err);

/* Returns whether a daemon that starts or resumes can end the error `rv`. */
bool mount_may_appear(int rv);

/* Returns whether the mount table has a huffleraft mount at exactly `path`. */
bool mount_is_listed(const char *path);

/*
 * Explains the error `rv` of a call on the control file `name`, or of
 * deadline_run(). Returns `rv`.
 */
int mount_explain(const char *mount, const char *name, int rv, struct err *err);
