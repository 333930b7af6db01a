/*
 * Replaces .ctl/watch for a user who may not read it. A child process waits for
 * changes of one path (fs/ops/wait.h), and writes lines of the same form:
 *
 *   REVISION changed PATH     something at or below PATH has changed
 *   REVISION skipped PATH     nothing has, up to REVISION
 *   REVISION offline REASON   a call has failed, and the child ends
 *
 * It has to be a child, because not even SIGKILL ends a wait while the daemon
 * is frozen.
 */
#pragma once

#include <stdint.h>

#include "store/base/err.h"

#define RELAY_CHANGED "changed"

/*
 * Starts the child after `revision`, and returns the descriptor of its lines.
 * The child ends with this process at the latest. deadline_run() reaps it.
 * Errors: those of a wait for `path`, such as -EACCES; those of fork().
 */
int relay_start(const char *mount, const char *path, uint64_t revision,
		struct err *err);
