/*
 * Folds going out: with a WRITE, or published empty. The rules are in handle.h.
 */
#pragma once

#include "fs/request/request.h"

/* Publishes what is folded into the handle. Does not wait. Thread: any. */
void fold_publish(struct fs *fs, struct handle *handle);

/*
 * Its program may still write: commits the name if that is new, with no bytes.
 * Truncations go on waiting. Does not wait.
 */
void fold_publish_new(struct fs *fs, struct handle *handle);

/* Publishes a file of this name if it is provisional. Does not wait. */
void fold_publish_name(struct fs *fs, const struct file_name *name);

/* Publishes the provisional files in a directory. Does not wait. */
void fold_publish_in(struct fs *fs, uint64_t parent);

/*
 * A program was told that its change failed: what is folded into the handle is
 * not published without another WRITE.
 */
void fold_hold(struct fs *fs, struct handle *handle);

/*
 * Publishes what is folded into the handle and parks r until that has ended:
 * step(r, status) comes on a helper thread, also if that was refused before and
 * nobody was told. False: nothing is folded, r is the caller's.
 */
bool fold_publish_wait(struct fs *fs, struct handle *handle, struct request *r,
		       request_step step);

/* Whose truncations of a file are published. */
enum fold_whose {
	FOLD_OF_NOBODY,
	FOLD_OF_CALLER, /* Those of its process, which must see them. */
	FOLD_OF_ALL,    /* On this node. */
};

/*
 * Makes the kernel's number `ino` fit to be named in a command, or to be looked
 * up in the store: a provisional file is published first, and truncations are.
 * Parks r until that has ended. False: there is nothing to wait for, r is the
 * caller's.
 */
bool fold_settle(struct fs *fs, uint64_t ino, enum fold_whose whose,
		 struct request *r, request_step step);

/*
 * Before r reads: the caller's process must see what it truncated by another
 * descriptor. What is folded into r->handle itself is just empty. The rest is
 * as of fold_settle().
 */
bool fold_settle_reader(struct fs *fs, struct request *r, request_step step);

/*
 * For the LOOKUP r by a caller that is not known to have created the file. If
 * the name is provisional, parks r until the first write has committed the
 * file, or until it is time to commit it without bytes: FOLD_WAIT_LONG_MS after
 * an open with O_TRUNC, whose value should not be seen empty, and
 * FOLD_WAIT_SHORT_MS after any other. On status 0, `step` calls this function
 * again. False: there is nothing to wait for, r is the caller's.
 */
bool fold_await_name(struct fs *fs, struct request *r, request_step step);

/*
 * The same for all provisional files in a directory. A file that the caller's
 * process or one of its ancestors created is committed at once.
 */
bool fold_settle_in(struct fs *fs, uint64_t parent, struct request *r,
		    request_step step);

/*
 * Shows the process of `tid` what it did: the files that it truncated are empty
 * and changed just now, as are the directories in which it made one. False:
 * what is in *inode is not for everybody, or will not be when the fold is
 * published.
 */
bool files_overlay(struct fs *fs, uint64_t ino, pid_t tid, struct inode *inode);

/*
 * Makes r's command out of r->handle, r->offset, r->open_flags, r->page and the
 * command's data: CREATE or WRITE. False: r is parked, step comes later.
 */
bool fold_write_begin(struct fs *fs, struct request *r, request_step step);

/*
 * The command has ended with this status or verdict. True: it counts, answer
 * with it. False: the name was made by somebody else meanwhile; step comes
 * later, on a helper thread: begin again.
 */
bool fold_write_end(struct request *r, int status, request_step step);
