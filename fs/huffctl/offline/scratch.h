/* A temporary place for a database, whose contents may be secret. */
#pragma once

/*
 * Calls run() with a path in a new private directory, and then removes that
 * directory, even if huffctl is killed or crashes. It lies below $TMPDIR, or
 * else below the roomier of /tmp and /var/tmp. Call this function before any
 * thread starts. Prints its own errors; returns the exit status.
 */
int scratch_run(int (*run)(void *ctx, const char *db), void *ctx);
