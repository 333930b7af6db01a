/* The process that takes the lock, and makes all calls on the mount. */
#pragma once

#include <sys/types.h>

#include "fs/huffctl/commands.h"
#include "fs/huffctl/lock/state.h"

/* A time that never comes, and to which one can add without overflow. */
#define HOLDER_FOREVER (UINT64_MAX / 2)

/*
 * Forks the holder, which makes one attempt to get and keep the lock, and
 * returns like fork(). The holder and huffctl each announce a new phase with
 * SIGCHLD. The holder ends after a loss, after LOCK_FINISHED, and with its
 * parent. If it ends before LOCK_READY, ERR_EXIT_UNAVAILABLE in state->err
 * means that another attempt may succeed. It waits for the lock until
 * clock_boot_ms() reaches `until_ms`.
 */
pid_t holder_start(const struct arguments *args, struct lock_state *state,
		   uint64_t until_ms, bool is_retry);
