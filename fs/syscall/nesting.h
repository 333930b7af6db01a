/*
 * Tells whether a file system may be mounted inside this mount, in any mount
 * namespace. Only then does a failed LOOKUP need failed_walks.h.
 *
 * Other namespaces are not visible to the daemon. But another namespace can get
 * a nested mount in only two ways:
 * - a program in it walks a path into the tree; or
 * - it is copied from the daemon's namespace while that has a nested mount or a
 *   bind mount of the tree.
 * The start of each path walk is checked for both. Once either is suspected,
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
 * Starts to watch a mount. Nothing may be nested in it yet, and every path walk
 * in it must reach the daemon. Once nesting is suspected, *published is set to
 * 0, which tells the next daemon. `published` may be NULL.
 */
void nesting_watch(struct nesting *nesting, struct submounts *submounts,
		   _Atomic uint64_t *published);

/* Notes that the thread walks through the directory `ino`. */
void nesting_note_walk(struct nesting *nesting, pid_t tid, uint64_t ino);

/* Notes that a walk has reached `ino`, so that it is not checked again. */
void nesting_note_found(struct nesting *nesting, pid_t tid, uint64_t ino);

bool nesting_is_possible(struct nesting *nesting);
