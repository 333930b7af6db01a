/*
 * Simulated clients that compete for one exclusive lock. A holder appends its
 * fencing number to the locked file a few times, and does not notice by itself
 * that it has lost the lock. A client dies with its node.
 *
 * 1. The file has at most one holder, and has no waiters while it is free.
 * 2. A client is told that it holds the lock only if it does.
 * 3. A write is applied only in the session that took the lock.
 * 4. The numbers in the file never fall, and each belongs to one holder.
 * 5. Once the faults have ended, each waiter gets the lock (locks_idle()).
 *
 * Without locks_start(), the functions do nothing and draw no random number.
 */
#pragma once

#include <stdint.h>

struct command_result;
struct machine;
struct store;

void locks_start(uint64_t think_max_us);
/*
 * Starts no further request. Waiters go on waiting, and holders release. In
 * some runs, the holder's node first pauses until its session has expired.
 */
void locks_stop(void);
/* Whether no client on a member of `leader` holds or waits for the lock. */
bool locks_idle(const struct machine *leader);
/* Call it after the machines have stopped. */
void locks_fini(void);

/* Implements node_config.grant_cb. */
void locks_granted(void *ctx, uint64_t session, uint64_t seq);

/* Call it after a node has applied an entry with these results. */
void locks_check_entry(struct store *store,
		       const struct command_result *results, uint32_t n);
void locks_check_end(struct store *store);

/* Returns how many waiters have got the lock. */
uint64_t locks_handovers(void);
