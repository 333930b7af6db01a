/*
 * Compares the resource limits of the process with the daemon's needs, so that
 * a low limit is reported at start and not by a crash later.
 *
 * Thread: main.
 */
#pragma once

#include "store/base/err.h"
#include "store/base/logger.h"

/*
 * Checks that the daemon can run within the limits. Call it before other
 * threads exist.
 * Errors: -ENOMEM or -EAGAIN; `err` names the limit and the required value.
 */
int rlimits_check(struct err *err);

/* Logs each limit that a large database or a heavy load can exceed. */
void rlimits_warn(const struct logger *logger);
