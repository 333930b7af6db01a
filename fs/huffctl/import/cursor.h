/*
 * Reaches the files of a tree by their last name. The kernel looks up each
 * component of a path anew, so the process moves to the parent directory.
 */
#pragma once

#include <limits.h>

struct cursor {
	int root;
	int dir; /* The directory at `path`. */
	char path[PATH_MAX];
};

/* The descriptors stay open until the process exits. Returns -errno or 0. */
int cursor_open(struct cursor *cursor, const char *root);

/*
 * Changes the working directory, and returns a name for `path` in system calls.
 * The root is "". If the parent cannot be reached, those calls get the error.
 */
const char *cursor_enter(struct cursor *cursor, const char *path);
