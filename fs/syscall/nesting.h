/*
 * Tells whether a file system may be mounted inside this mount, in any mount
 * namespace. Only then does a failed LOOKUP need failed_walks.h.
 *
 * Other namespaces are not visible. But one gets a nested mount only if a
 * program in it walks into the tree, or if it is a copy of the daemon's
 * namespace while that has a nested mount or a bind mount. So the start of each
 * walk is checked for these, and once either is suspected,
 * nesting_is_possible() stays true.
 *
 * Thread: any, while the caller's request is unanswered.
 */
#pragma once

#include <stdatomic.h>

#include "fs/proc/submounts.h"

enum { NESTING_THREADS_MAX = 256 };

/* With a zeroed struct, nesting_is_possible() returns true. */
struct nesting {
	/* Constant after nesting_watch(). */
	struct submounts *submounts;
	_Atomic uint64_t *published;

	atomic_bool is_excluded;
	/* A thread, and the directory that its last LOOKUP has found. */
	_Atomic uint64_t last_found[NESTING_THREADS_MAX];
};

/*
 * Starts to watch a mount in which nothing is nested, and whose walks all reach
 * the daemon. Once nesting is suspected, *published is cleared, unless that
 * pointer is NULL.
 */
void nesting_watch(struct nesting *nesting, struct submounts *submounts,
		   _Atomic uint64_t *published);

/* Notes that the thread walks through the directory `ino`. */
void nesting_note_walk(struct nesting *nesting, pid_t tid, uint64_t ino);

/* Notes that a walk has reached `ino`, so that it is not checked again. */
void nesting_note_found(struct nesting *nesting, pid_t tid, uint64_t ino);

bool nesting_is_possible(struct nesting *nesting);
