/*
 * Carries the state of fs/ over to the next daemon, when a keeper holds the
 * mount. The lists below account for all of that state, and must name every new
 * field or module.
 *
 * The ledger (fs/saved/ledger.h) records what the kernel was given. These
 * modules update it as they run, so that it also survives a crash:
 *
 *   refs.h, known.h   the kernel's references; their names count as in use
 *   page_cache.h      the open files; their pages are invalidated
 *   invalidate.h      the cached names and attributes; all are checked
 *   generation.h      the new generations
 *   past.h            the revisions of the inodes under .rev
 *   failed_walks.h    the inodes that it was given without a read barrier
 *   inotify.h         the last revision replayed, and what may be watched
 *   .watch            the kernel's poll handles; the pollers are woken
 *
 * The saved state is written for a reload, once the only requests in flight are
 * those that wait for a lock or an event:
 *
 *   struct node_memory   the session, and which orphans have expired
 *   handle.h             provisional files, aliases, handles and lock owners
 *   claim.h              the claims of mappings and running programs
 *   cleanup.h            unlocks and cancels that wait for a retry
 *   readdir.c            listings and their cookies
 *   control_file.h       open control files, and the paths of .ctl/watch
 *   waiter.h, .watch     the requests that wait; they are processed again
 *
 * These are rebuilt:
 *
 *   share.h              each restored object charges its user again
 *   IDs and counters     start from the epoch, so none is used twice
 *   trim.h               starts again for the lock owners that are in doubt
 *   nesting.h            from the keeper's page
 *   control.h            inode numbers depend only on names
 *   watchers             go on from the history, or else report a gap
 *
 * These are lost:
 *
 *   views of the store   read views and listings go on as when they expire;
 *                        a descriptor of .snapshot, .rev or .ctl/tree gets
 *                        ESTALE
 *   hints and shortcuts  barrier_reuse.h, retries.h, surplus.h, fs/proc, the
 *                        last LOOKUPs of generation.h, root_local_until_ms,
 *                        open_order.h, refusals.h, the calls of failed_walks.h
 *   waits for a change   wait.h; they end early, and their callers repeat them
 *   reports              .error, the metrics, the warnings that are given once
 *
 * The "epoch" is the number of daemons that the keeper has run so far.
 *
 * Prefer rebuilding new state to saving it, because later releases must read
 * every saved field. To save it, append a field or a kind in fs/saved/record.h,
 * restore it in resume.c, and add a case to
 * tests/integration/admin/continuity.py. The keeper outlives upgrades, so
 * keeper_link.h and fs/ipc/reload_socket.h are released interfaces too.
 *
 * Thread: the one that starts and stops the mount.
 */
#pragma once

#include "fs/ops/context.h"

struct resume {
	struct ledger *state; /* NULL except during a reload. */
	struct node_memory memory;
	atomic_bool is_pending; /* The saved open files are not restored yet. */
};

/*
 * Reads the saved state in `fd`, or none with -1, and fills resume->memory.
 * Errors: -EOVERFLOW too many epochs; those of ledger_open(). Owns:
 * resume_fini().
 */
int resume_begin(struct resume *resume, struct fs *fs, uint64_t epoch, int fd);
void resume_fini(struct resume *resume);

/*
 * Opens the ledger in `fd` and restores its records. The page cache's thread
 * must run, and the other threads must not. Errors: those of ledger_open().
 */
int resume_ledger(const struct resume *resume, struct fs *fs,
		  struct fuse_session *session, int fd);

/*
 * Restores the saved state and frees it. All threads except the workers must be
 * running.
 */
void resume_state(struct resume *resume, struct fs *fs,
		  struct fuse_session *session);

/*
 * Halts the node and writes the state to `fd`. The mount's threads must have
 * stopped, after waiters_suspend(). Errors: those of ledger_open().
 */
int resume_save(struct fs *fs, int fd);
