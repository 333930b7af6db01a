/*
 * Opens control files, and serves those that are plain text.
 *
 * The text is generated once, at open, so that a slow reader sees one state.
 * A file that takes writes or waits for the cluster has a struct control_ops.
 * The handlers call it through the handle, so they know no file by name.
 *
 * stat(2) reports a size of 0, as in /proc, so that programs read to the end.
 * But splice(2) and sendfile(2) stop at the size that the kernel has cached,
 * and would copy nothing without an error. So LOOKUP gives the kernel a large
 * size, which it keeps. Those calls then ask for a page of the page cache. That
 * READ is refused, because all users would share the cached page, and the
 * program falls back to read(2).
 *
 * Thread: FUSE workers and the work queue.
 */
#pragma once

#include "fs/ops/context.h"

enum { CONTROL_CACHED_SIZE = 1 << 30 };

/*
 * The operations that differ from those of a read-only text file; the others
 * are NULL. Those that take a request reply to it, at once or later.
 */
struct control_ops {
	/* Opens r->handle, and finally calls control_reply_open(). */
	request_step open;
	bool passes_barrier; /* `open` follows the read barrier. */
	/* Required if a readable handle gets its state from control_hold(). */
	void (*read)(fuse_req_t req, uint64_t ino, size_t size, uint64_t offset,
		     const struct fuse_file_info *fi);
	void (*write)(fuse_req_t req, uint64_t ino, const char *buf,
		      size_t size, struct handle *handle);
	/* Returns 0 or a negative errno. */
	int (*ioctl)(void *state, unsigned command, const void *buf,
		     size_t size);
	/* Answers FLUSH and FSYNC. */
	void (*flush)(fuse_req_t req, uint64_t ino, void *state);
	/* Returns the events. Sets *poll to NULL if it keeps that pointer. */
	unsigned (*poll)(void *state, struct fuse_pollhandle **poll);
	/* Frees the state. The default is free(). */
	void (*release)(struct fs *fs, void *state);
	/*
	 * For a reload: `save` completes the record and adds it to `out`, and
	 * `restore` makes a state from it. If they are NULL but `release` is
	 * not, the descriptor gets ESTALE after the reload.
	 */
	void (*save)(void *state, struct saved *record, struct ledger *out);
	void *(*restore)(struct fs *fs, const struct saved *record);
	bool is_nonseekable;
	bool is_stream; /* It has no file position, like a pipe. */

	/* For a directory. */
	void (*lookup)(fuse_req_t req, uint64_t parent, const char *name);
	/*
	 * Lists the entries after a read barrier, and returns their number.
	 * Owns: free(*out).
	 */
	int (*list)(struct request *r, int status, struct control_name **out);
	void (*mkdir)(fuse_req_t req, uint64_t parent, const char *name);
	void (*rmdir)(fuse_req_t req, uint64_t parent, const char *name);
};

/* Returns the operations of any inode; never NULL, but they may be empty. */
const struct control_ops *control_ops_of(struct fs *fs, uint64_t ino);

/* Answers a GETATTR. Errors: -ENOENT; -ESPIPE for lseek(2) to the end. */
void control_op_getattr(struct request *r);

/*
 * Answers an OPEN. The file's mode is checked more strictly than usual: the
 * owner's bits restrict even root, and if the mode gives others no access, a
 * capability does not admit them.
 * Errors: -EACCES; -ENFILE the user's share is used up; those of control_read()
 * and of `open`.
 */
void control_op_open(fuse_req_t req, uint64_t ino, int flags);

/*
 * Answers a READ. Errors: -EINVAL the READ is for the page cache, or a program
 * such as cat is splicing a stream; those of `read`.
 */
void control_op_read(fuse_req_t req, struct handle *handle, size_t size,
		     uint64_t offset, const struct fuse_file_info *fi);

/* Creates r->handle, which takes over `state` and the request's charge. */
void control_hold(struct request *r, void *state);

/* Opens r->handle with a copy of `text`. Errors: -ENFILE. */
int control_hold_text(struct request *r, const char *text);

/* Replies with r->handle, or fails and closes it if it is open. Frees r. */
void control_reply_open(struct request *r, int status);

/* Closes the handle of a control file. */
void control_close(struct fs *fs, struct handle *handle);

/* Saves the open control files and closes them. */
void control_save(struct fs *fs, struct ledger *state);
void control_restore(struct fs *fs, const struct saved *record);

/* Returns "done" or "unknown" for the daemon's log; NULL if nothing changed. */
const char *control_outcome(int status);
