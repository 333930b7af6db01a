/* Runs the command in a process group that ends in time; see state.h. */
#pragma once

#include <signal.h>
#include <sys/types.h>

#include "fs/huffctl/lock/state.h"

struct group {
	struct lock_state *state;
	char *const *argv;
	sigset_t mask; /* The command inherits these two from our caller. */
	sighandler_t on_child;
	pid_t holder; /* 0 once it is reaped. */

	bool is_stopping; /* SIGTERM was passed on. */
	int status;       /* The command's, from wait(2), or -1. */
};

/*
 * Returns LOSS_NONE if the whole group has ended under the lock. Leaves all
 * signals blocked.
 */
enum lock_loss group_run(struct group *g);
