/* A temporary place for a database, whose contents may be secret. */
#pragma once

/*
 * Calls run() with a path in a new private directory below $TMPDIR or /tmp, and
 * then removes that directory, even if huffctl is killed or crashes. Call it
 * before any thread starts. Prints its own errors; returns the exit status.
 */
int scratch_run(int (*run)(void *ctx, const char *db), void *ctx);
