/*
 * Deferred creates and truncations.
 *
 * An O_TRUNC and a creation change nothing by themselves: they wait
 * in the handle and go out with its first WRITE as one
 * command, so that nobody sees the file empty in between. Meanwhile
 *
 *   - the handle, and the process that opened the file, see it empty;
 *   - its descendants find a file that it made: `exec 3>f; chmod 600 f`;
 *   - other local callers that look up or list a new file wait for its first
 *     write, and commit the file if none comes: see deferred_await_name();
 *   - everybody else, here as on other nodes, sees what is committed: the old
 *     value, or no such name.
 *
 * A fold without a WRITE is published, as an empty value, unless somebody on
 * any node has written to the file since it was opened,
 *
 *   - at a FLUSH by the opening process, if /proc proves that the process has
 *     no descriptor left and was not killed;
 *   - at FSYNC and RELEASE, which are all that remains if /proc does not say;
 *   - before another use by the same process that depends on it, and before a
 *     change of the same name, or of bytes of the file, by anybody here.
 *
 * Time publishes no truncation, even after days: readers of
 * `(sleep 9999; echo v) > key` see the old value until v comes. A new name has
 * no old value: it is committed after DEFERRED_CREATE_MS, with no bytes, and
 * the truncation goes on waiting.
 *
 * If publishing by time fails it is tried again, for want of room every
 * DEFERRED_RETRY_FULL_MS; but not if it was refused: then the next FLUSH or
 * FSYNC says so.
 */
#pragma once

#include "fs/file/handle.h"

struct caller_flush;

/*
 * Returns true if a FLUSH of the handle has a deferred change to commit or an
 * error to report. Fills in the opener and the inode numbers of *flush.
 */
bool deferred_is_pending(struct files *files, const struct handle *handle,
			 struct caller_flush *flush);

/* Publishes what is folded into the handle. Does not wait. Thread: any. */
void deferred_commit(struct files *files, struct handle *handle);

/* Publishes a file of this name if it is provisional. Does not wait. */
void deferred_commit_name(struct files *files, const struct file_name *name);

/* Publishes the provisional files in a directory. Does not wait. */
void deferred_commit_dir(struct files *files, uint64_t parent);

/*
 * A program was told that its change failed: what is folded into the handle is
 * not published without another WRITE.
 */
void deferred_suspend(struct files *files, struct handle *handle);

/*
 * Publishes what is folded into the handle and parks r until that has ended:
 * step(r, status) comes on a helper thread, also if that was refused before and
 * nobody was told. False: nothing is folded, r is the caller's.
 */
bool deferred_commit_wait(struct files *files, struct handle *handle,
			  struct request *r, request_step step);

/* Whose truncations of a file are published. */
enum deferred_scope {
	DEFERRED_CREATE_ONLY,
	DEFERRED_OF_CALLER, /* Those of its process, which must see them. */
	DEFERRED_OF_ALL,    /* On this node. */
};

/*
 * Makes the kernel's number `ino` fit to be named in a command, or to be looked
 * up in the store: a provisional file is published first, and truncations are.
 * Parks r until that has ended. False: there is nothing to wait for, r is the
 * caller's.
 */
bool deferred_resolve(struct files *files, uint64_t ino,
		      enum deferred_scope scope, struct request *r,
		      request_step step);

/*
 * Before r reads: the caller's process must see what it truncated by another
 * descriptor. What is folded into r->handle itself is just empty. The rest is
 * as of deferred_resolve().
 */
bool deferred_resolve_for_read(struct files *files, struct request *r,
			       request_step step);

/*
 * For the LOOKUP r by a caller that is not known to have created the file. If
 * the name is provisional, parks r until the first write has committed the
 * file, or until it is time to commit it without bytes: DEFERRED_WAIT_LONG_MS
 * after an open with O_TRUNC, whose value should not be seen empty, and
 * DEFERRED_WAIT_SHORT_MS after any other. On status 0, `step` calls this
 * function again. False: there is nothing to wait for, r is the caller's.
 */
bool deferred_await_name(struct files *files, struct request *r,
			 request_step step);

/*
 * The same for all provisional files in a directory. A file that the caller's
 * process or one of its ancestors created is committed at once.
 */
bool deferred_await_dir(struct files *files, uint64_t parent, struct request *r,
			request_step step);

/*
 * Shows the process of `tid` what it did: the files that it truncated are empty
 * and changed just now, as are the directories in which it made one. False:
 * what is in *inode is not for everybody, or will not be when the fold is
 * published.
 */
bool deferred_overlay(struct files *files, uint64_t ino, pid_t tid,
		      struct inode *inode);

/*
 * Builds the command, CREATE or WRITE, from the arguments in `io` and the
 * command's data. False: the request is parked, step comes later.
 */
bool deferred_write_begin(struct files *files, struct io_request *io,
			  request_step step);

/*
 * The command has ended with this status or verdict. True: it counts, answer
 * with it. False: the name was made by somebody else meanwhile; step comes
 * later, on a helper thread: begin again.
 */
bool deferred_write_end(struct files *files, struct io_request *io, int status,
			request_step step);

/*
 * Parks r until its deadline passes or it is interrupted. In both cases
 * step(r, -EINTR) follows on the work queue.
 */
void deferred_sleep(struct files *files, struct request *r, request_step step);

/*
 * Commits the new files that have had no write for DEFERRED_CREATE_MS. It never
 * commits a truncation, because only a FLUSH or a RELEASE shows that no write
 * will follow. Thread: the tick.
 */
void deferred_tick(struct files *files);
