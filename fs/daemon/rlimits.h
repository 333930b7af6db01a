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
 * Call before any other thread exists. Errors: -ENOMEM or -EAGAIN, the daemon
 * cannot run; `err` names the limit and the required value.
 */
int rlimits_check(struct err *err);

/* Logs each limit that a large database or a heavy load can exceed. */
void rlimits_warn(const struct logger *logger);
