/*
 * Lists the descendants of this process, from /proc. It reads only the files
 * `children`, because others can block on a process that hangs in a mount.
 *
 * A list can miss a process whose parent forks or exits meanwhile. But it has
 * all of the caller's own children, so for a subreaper an empty list is exact.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

struct pids {
	pid_t *ids; /* Owns: free(). */
	size_t n;
	size_t size;
};

/* Returns false if /proc lacks the files, or is of another PID namespace. */
bool descendants_are_visible(void);

struct pids descendants_list_children(void);

/* Lists parents first, and omits `except` with all that is below them. */
struct pids descendants_list(const struct pids *except);

/* Removes a reaped process, whose ID may be used again. */
void descendants_forget(struct pids *list, pid_t pid);
