/*
 * Lists the descendants of this process, from /proc. It reads only the files
 * named `children`, because reading others can block if their process hangs in
 * a mount.
 *
 * A list can miss a process whose parent forks or exits meanwhile. But it has
 * all of the caller's own children, so for a subreaper an empty list is exact.
 */
#pragma once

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

/* Lists parents first. Omits those in `except`, and their descendants. */
struct pids descendants_list(const struct pids *except);

/* Removes a reaped process, whose ID may be used again. */
void descendants_forget(struct pids *list, pid_t pid);
