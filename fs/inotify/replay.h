/*
 * Chooses the helper's calls for each change, and repeats those that fail.
 *
 * The store may have changed again since the event. A call that no longer fits
 * is left out, because the later change raises an event for the same path.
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
	struct paths paths;
	char path[PATH_MAX];
	atomic_bool cancelled;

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
 * Together, these replay changes that are given in the order of their
 * revisions. The first takes the new names of directories: no helper may use
 * one in a path before its IN_CREATE (known.h). The second takes the rest.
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
