/*
 * The system calls with which the helper process makes the kernel raise inotify
 * events. None of them reaches the store: answer.h supplies their replies.
 *
 * The helper uses only calls whose replies carry no attributes of a live file.
 * SETATTR is ruled out, for example: the kernel would take the size in its
 * reply unchecked, and truncate its pages to it.
 *
 * The "scratch directory" is a made-up directory in which the helper reaches an
 * inode by its number. It is in the root, under a name that is too long for any
 * other program.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "fs/cache/helper.h"
#include "store/format/command.h"

/* The helper's argv[0]. */
#define CALLS_HELPER_NAME "huffle-inotify"

/* The name in the scratch directory for CALL_MOVE and CALL_MOVE_AWAY. */
#define CALLS_MOVED_NAME "moved"

enum { CALLS_SCRATCH_NAME_LEN = COMMAND_NAME_MAX + 1 };

enum call_action {
	/* On a name in the target, which is a directory. */
	CALL_CREATE,    /* mknod or mkdir: IN_CREATE */
	CALL_MOVE,      /* rename out of the scratch directory: IN_MOVED_TO */
	CALL_DELETE,    /* unlink or rmdir: IN_DELETE */
	CALL_MOVE_AWAY, /* rename into the scratch directory: IN_MOVED_FROM */
	/* On the target itself. */
	CALL_MODIFY, /* open, fallocate, close: IN_MODIFY, IN_CLOSE_WRITE */
	CALL_ATTRIB, /* removexattr: IN_ATTRIB */
	CALL_DELETE_SELF, /* unlink or rmdir in the scratch directory */
};

struct call {
	enum call_action action;
	uint64_t target;
	uint32_t target_type;
	const char *path; /* Of the target, as in "./a"; empty: by number. */

	const char *name; /* For a call on a name; else empty. */
	bool insists;     /* See known_hide(). */
	/* A fanotify mark may exist, and would miss a call on a copy. */
	bool needs_mount;

	/* The inode that has changed, and when. */
	uint32_t type;
	uint64_t ino;
	uint64_t revision;
};

/* Returns true if the call works only if the kernel thinks the name is free. */
static inline bool calls_adds_name(enum call_action action)
{
	return action == CALL_CREATE || action == CALL_MOVE;
}

/* Returns true if the call works only if the kernel thinks the name exists. */
static inline bool calls_removes_name(enum call_action action)
{
	return action == CALL_DELETE || action == CALL_MOVE_AWAY;
}

/*
 * Has the helper make the call on the mount of `device`. Errors: -ENODEV if
 * that is not at `mountpoint`; -EXDEV if another mount covers the path; -ESTALE
 * if the path leads to another inode; -EPIPE if the helper has failed; those of
 * the system calls.
 */
int calls_make(struct helper *helper, const char *mountpoint, dev_t device,
	       const struct call *call);

/* The helper's main(). */
int calls_main(void);
