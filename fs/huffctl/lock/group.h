/* Runs the command and ends its descendants in time; see state.h. */
#pragma once

#include <signal.h>
#include <sys/types.h>

#include "fs/huffctl/lock/state.h"

struct group {
	struct lock_state *state;
	char *const *argv;
	/* The command inherits `mask` and `on_child` from huffctl's caller. */
	sigset_t mask;
	sighandler_t on_child;
	pid_t holder; /* 0 once it is reaped. */
};

/*
 * Returns LOSS_NONE if the command has ended under the lock. Leaves all
 * signals blocked.
 */
enum lock_loss group_run(struct group *g);
