/*
 * Raises inotify events for changes that did not pass through this mount's
 * kernel.
 *
 * FUSE has no notification for that. A helper process therefore repeats each
 * change with system calls on the mount, and the daemon answers them without
 * changing anything:
 *
 *   inotify.c  reads the node's events in batches, and merges repeated ones
 *   replay.c   chooses the calls for each change
 *   calls.c    makes them, in the helper process (see also mount_copy.h)
 *   answer.c   answers their FUSE requests
 *   known.c    tracks which of the kernel's inodes and names are in use
 *
 * For example, after another node has deleted d/f, the helper calls unlink() on
 * d/f. Its LOOKUP gets a made-up inode and its UNLINK succeeds, so the kernel
 * raises IN_DELETE in d. A second unlink() reaches f's real inode by its
 * number, and raises IN_DELETE_SELF.
 *
 * A change is repeated only where a watch may exist. FUSE does not report
 * watches, so the daemon infers them, and keeps the result for its successor
 * (fs/saved/ledger.h):
 *
 *   1. inotify_add_watch(2) checks the read permission before it adds a watch.
 *      That GETATTR marks the inode until the kernel forgets it.
 *   2. dnotify sends no request, but needs an open directory. So a directory
 *      counts as watched while it is open.
 *   3. fanotify_mark(2) sends a GETATTR too, but can cover the mount. After it,
 *      or after a call that cannot be identified, all inodes count as watched.
 *   4. They also do with -o cache, where a permission check needs no GETATTR.
 *   5. A watch on a symbolic link may send no GETATTR either. So a link counts
 *      as watched while the kernel knows it.
 *
 * The directories on the path to a watched inode count as watched too. If a
 * local program has used a file, its removal or renaming is repeated even
 * without a watch.
 *
 * fanotify needs the helper's calls on the mount itself, which they keep busy
 * (mount_copy.h). Marking a mount needs privileges, so an unidentified call
 * counts as fanotify_mark(2) only if it is root's. After another user's, the
 * daemon goes on looking for that call.
 *
 * `inotify` is NULL if the option is off, and every function accepts that.
 *
 * Thread: any, unless a prototype says otherwise.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "fs/cache/invalidate.h"
#include "fs/file/handle.h"
#include "fs/syscall/generation.h"

struct inotify;

struct inotify_config {
	struct fuse_session *session;
	const char *mountpoint;
	dev_t device;
	struct invalidator *invalidator;
	struct files *files;
	struct generations *generations;
	const struct logger *logger;
};

/*
 * Starts the helper and the thread, before the first request is served.
 * Errors: as helper_open() and thread_start(). Owns: inotify_free().
 */
int inotify_start(struct inotify **out, const struct inotify_config *config);
/*
 * Ends the helper and the thread. Requests must still be served meanwhile.
 * Thread: one at a time.
 */
void inotify_stop(struct inotify *inotify);
void inotify_free(struct inotify *inotify);

/*
 * Returns true if the message from /dev/fuse is a request of the helper. Such a
 * message must go to inotify_answer() and nowhere else.
 */
bool inotify_is_helper(const struct inotify *inotify, const void *message,
		       size_t len);
void inotify_answer(struct inotify *inotify, const void *message, size_t len);

/* Records that a reply will name the inode. Call it after refs_add(). */
void inotify_note_entry(struct inotify *inotify, const struct inode *inode);

/*
 * Like inotify_note_entry(), for a LOOKUP of a name in the store. May reduce
 * *cache_s, and reads /proc. Errors: -ESTALE, with which the LOOKUP must fail;
 * see known_add().
 */
int inotify_note_lookup(struct inotify *inotify, const struct request *r,
			const struct inode *inode, double *cache_s);

/* While this returns true, no reply may let the kernel cache attributes. */
bool inotify_detects_watches(const struct inotify *inotify);

/*
 * Before the reply to a GETATTR, checks in /proc whether its caller is adding a
 * watch (rules 1 and 3 above).
 */
void inotify_detect_watch(struct inotify *inotify, const struct request *r);

/* Records that a directory was opened or closed; see rule 2 above. */
void inotify_note_listing(struct inotify *inotify, uint64_t ino, bool is_open);

/* Records a GETATTR's arrival or its answer; see known_note_getattr(). */
void inotify_note_getattr(struct inotify *inotify, uint64_t ino,
			  bool is_answered);

/*
 * If `ino` is a directory that was just renamed, waits up to REPLAY_BUSY_MS
 * until its IN_CREATE has been raised. Call it before looking up the new name,
 * because that lookup would prevent the event; see known.h.
 */
void inotify_await_move(struct inotify *inotify, uint64_t ino);

/* Makes an execve(2) wait for the helper's write; see replay_delay_exec(). */
bool inotify_delay_exec(struct inotify *inotify, struct request *r,
			request_step step);
