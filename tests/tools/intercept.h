/* Runs a command, and stops it and its children before each system call. */
#pragma once

#include <linux/seccomp.h>
#include <stddef.h>

struct intercepted {
	struct seccomp_notif call;
	bool is_child;
	bool is_first;      /* The child has made no call before. */
	size_t processes_n; /* So many have started. */
};

/*
 * `decide` returns 0 to let the call proceed, or a negative errno as its
 * result. Returns the command's exit status, as a shell reports it.
 */
int intercept_run(char **argv, int (*decide)(const struct intercepted *in));
