/*
 * Job control for a command in a process group that the shell does not know.
 * The caller blocks all signals. Without a terminal, nothing happens.
 */
#pragma once

#include <sys/types.h>

struct terminal {
	int fd; /* Or -1. Exit closes it. */
	pid_t group;
	bool is_wanted;
};

/*
 * Gives the terminal to `group` if huffctl is a job of its own. In a script or
 * a pipeline, the group gets the terminal only when it tries to use it.
 */
void terminal_open(struct terminal *t, pid_t group);

/*
 * Call it when the signal `number` has stopped the command. Suspends huffctl
 * too if job control needs that, and returns when the job continues.
 */
void terminal_follow_stop(struct terminal *t, int number);

/* Returns whether the group had the terminal. */
bool terminal_take_back(const struct terminal *t);
