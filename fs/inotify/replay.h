/*
 * Chooses the inotify helper's system calls (calls.h) that repeat each change
 * on the mount, and retries those that fail.
 *
 * The store may have changed again since the event. A call that no longer fits
 * is left out, because the later change raises an event for the same path.
 *
 * In these cases the events differ, which docs/reference/kernel.md sums up:
 *
 * - A name that is deleted or renamed, and at once recreated, may report only
 *   the creation.
 * - If a local program enters, lists, executes or holds a new name before the
 *   helper reaches it, there is no IN_CREATE or IN_MOVED_TO, because the kernel
 *   would have to drop the name. The same holds after a lookup by a caller that
 *   cannot be inspected, and for a name that is renamed back at once. A regular
 *   file reports a write, and anything else IN_ATTRIB.
 * - A renamed directory reports only IN_ATTRIB if a local program looks it up
 *   first, because dropping its name would unmount everything below it.
 * - If local programs open or stat a new file without a pause, a created one
 *   reports only a write. A renamed one raises its events about 0.1 s late, and
 *   /proc shows its open descriptors as deleted.
 * - After a snapshot, or if the helper falls too far behind, the daemon
 *   compares revisions. Changed files report a write or a creation, and deleted
 *   names IN_ATTRIB.
 * - A write reports IN_ATTRIB if the file is a running program, has a lease
 *   (F_SETLEASE), or an unprivileged daemon may not write it. So does a change
 *   in a directory that this daemon may not write.
 *
 * Thread: one at a time, unless a prototype says otherwise.
 */
#pragma once

#include <limits.h>

#include "fs/control/paths.h"
#include "fs/inotify/answer.h"
#include "store/format/event.h"

/* How long a change waits for programs to finish with its file. */
enum { REPLAY_BUSY_MS = 100 };

/* An event, with a name instead of its path. */
struct change {
	enum event_op op;
	uint32_t type;
	uint64_t ino;
	uint64_t parent; /* 0: the inode itself, under no particular name. */
	uint64_t replaced;
	uint64_t revision;
	uint64_t read_ms; /* When the event was taken from the ring. */
	bool is_local;    /* The kernel may have made the change itself. */
	char name[COMMAND_NAME_MAX + 1];
};

struct replay {
	/* Constant while requests are served. */
	struct fuse_session *session;
	bool caches; /* -o cache */
	const char *mountpoint;
	dev_t device;
	const struct logger *logger;

	struct helper helper;
	struct known known;
	struct answers answers;
	char path[PATH_MAX];
	atomic_bool cancelled;
	atomic_bool needs_mount; /* See struct call. */

	struct mutex lock;
	/* The file that the helper opens for writing, and OPENs that wait. */
	uint64_t writing GUARDED_BY(lock);
	struct work *delayed GUARDED_BY(lock);
};

/*
 * Starts the helper. The caller has set the constant fields of `replay` and of
 * its `answers`. Errors: as helper_open(). Owns: replay_fini(), in any case.
 */
int replay_init(struct replay *replay);
void replay_fini(struct replay *replay);

/*
 * Together, these replay a batch of changes, given in the order of their
 * revisions. Call replay_directory_moves() first. It handles the new names of
 * renamed directories, because no helper process may use such a name in a path
 * before its IN_CREATE (known.h). replay_changes() handles the rest.
 */
void replay_directory_moves(struct replay *replay, const struct change *changes,
			    size_t n);
void replay_changes(struct replay *replay, const struct change *changes,
		    size_t n);

/* Tells the watchers of an inode that it has lost a name, or its last one. */
void replay_unlinked(struct replay *replay, uint64_t ino);

/* Ends the current replay, and makes later ones do nothing. Thread: any. */
void replay_cancel(struct replay *replay);

/*
 * execve(2) fails with ETXTBSY while the helper has the file open for writing.
 * In that case, returns true, and step(r, 0) follows on the work queue. The
 * request's handle must already be marked `for_exec`. Thread: any.
 */
bool replay_delay_exec(struct replay *replay, struct request *r,
		       request_step step);
