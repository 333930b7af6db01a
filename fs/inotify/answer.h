/*
 * Answers the FUSE requests of the inotify helper, the process that repeats
 * remote changes on the mount (inotify.h). Its requests never reach libfuse or
 * the ordinary handlers, so none can become a command or wait for the cluster.
 * A request that its current call (calls.h) does not need is refused.
 *
 * Replies describe the local store, with four exceptions:
 *
 *   - a new name is hidden if known.h allows it, so that it can be "created";
 *   - a name is created, renamed and deleted as a placeholder, an inode that
 *     exists only for that call, so that the kernel changes no real inode;
 *   - a deleted inode gets made-up attributes, unless it is still open;
 *   - a link count may be too high; see known_nlink().
 *
 * All timeouts are 0, so the kernel asks again before another program can use
 * any of these replies.
 *
 * Thread: any.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "fs/file/handle.h"
#include "fs/inotify/calls.h"
#include "fs/inotify/known.h"
#include "fs/syscall/generation.h"

struct answers {
	/* Constant while requests are served. */
	int fuse_fd;
	const struct helper *helper;
	struct files *files;
	struct generations *generations;
	struct known *known;

	struct mutex lock; /* Held while a request is answered. */
	const struct call *call GUARDED_BY(lock); /* NULL between calls. */
	/* The call's LOOKUP was answered as the call needs it. */
	bool prepared GUARDED_BY(lock);
	int refusal GUARDED_BY(lock); /* The error of known_hide(), or 0. */
};

/* Call these around each call of the helper. The second returns `refusal`. */
void answers_begin(struct answers *answers, const struct call *call);
int answers_end(struct answers *answers);

/* Returns true if the message from /dev/fuse is a request of the helper. */
bool answers_is_wanted(const struct answers *answers, const void *message,
		       size_t len);
/* Answers such a request. */
void answers_reply(struct answers *answers, const void *message, size_t len);

/*
 * Reads the inode that has the name. Errors: -EEXIST if a program is creating
 * that name through this mount; those of store_lookup().
 */
int answers_look_up(struct answers *answers, uint64_t parent, const char *name,
		    struct inode *out);
