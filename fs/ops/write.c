/*
 * Operations that make and fill files.
 *
 *   FUSE worker    fs_op_write()        copy the bytes, choose the command
 *   (cluster)      request_propose()
 *   apply, loop    write_done()         committed: answer the kernel
 *
 * A WRITE is answered when its entry is committed: its error is the only one
 * that shells report. What O_TRUNC and creation do meanwhile is in handle.h.
 *
 * Failure modes: -EROFS and -ENOSPC (nothing was changed), -ETIMEDOUT
 * (unknown), -EINTR (withdrawn), and the refusals of the store.
 * Thread: FUSE workers, helpers, and the threads that end a proposal or an
 * inspection.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "fs/control/control.h"
#include "fs/file/deferred.h"
#include "fs/file/lock_owner.h"
#include "fs/file/park.h"
#include "fs/ops/context.h"
#include "fs/ops/lock.h"
#include "fs/request/request.h"
#include "store/base/check.h"

static void create_start(struct request *r, int status);
static void create_done(struct request *r, int status);
static void write_start(struct request *r, int status);
static void write_done(struct request *r, int status);
static void flush_published(struct request *r, int status);
static void flush_unlocked(struct request *r, int status);

static struct handle *handle_of(const struct fuse_file_info *fi)
{
	return fs_pointer(fi->fh);
}

/* ---- CREATE --------------------------------------------------------- */

static void reply_create(struct fs *fs, fuse_req_t req, struct handle *handle,
			 const struct inode *inode, int flags)
{
	struct fuse_file_info fi = {.flags = flags, .direct_io = 1};
	struct fuse_entry_param entry;

	handle->keeps_view = (flags & (O_ACCMODE | O_TRUNC)) == O_RDONLY;
	fs_fill_entry(&entry, inode);
	fi.fh = (uintptr_t)handle;
	pages_open(fs, inode->ino, flags);
	if (fuse_reply_create(req, &entry, &fi) != 0) {
		pages_release(fs, inode->ino, flags);
		/* It was interrupted: the kernel knows nothing of it. */
		files_forget(fs, inode->ino, 1);
		handle_close(fs, handle);
	}
}

/* Attributes of a file made now by the caller, as the store will make it. */
static int make_inode(struct fs *fs, fuse_req_t req, uint64_t parent,
		      mode_t mode, struct inode *out)
{
	const struct fuse_ctx *ctx = fuse_req_ctx(req);
	struct inode dir;
	int rv = store_getattr(fs->store, NULL, parent, &dir);

	if (rv != 0) {
		return rv;
	}
	*out = (struct inode){
		.mode = S_IFREG | (mode & 07777),
		.uid = ctx->uid,
		.gid = (dir.mode & S_ISGID) != 0 ? dir.gid : ctx->gid,
		.nlink = 1,
		.mtime_ns = clock_realtime_ns(),
	};
	out->atime_ns = out->mtime_ns;
	out->ctime_ns = out->mtime_ns;
	return 0;
}

/*
 * True if the creation may wait for the first write. If the caller is outside
 * the daemon's pid namespace, its own lookups of the file would wait too, so
 * only a creation that replaces a value is deferred.
 */
static bool is_deferrable(const struct request *r)
{
	int flags = r->open_flags;

	return (flags & O_EXCL) == 0 && (flags & O_ACCMODE) != O_RDONLY &&
	       (r->tid != 0 || (flags & O_TRUNC) != 0);
}

/*
 * A deferred creation needs an inode number, and the node has none in stock
 * until shortly after its session has opened. The request tries again at each
 * tick.
 */
static void await_inode_number(struct request *r)
{
	struct fs *fs = r->fs;
	uint64_t now_ms = clock_ms();

	if (r->first_look_ms == 0) {
		r->first_look_ms = now_ms;
	}
	if (now_ms >= r->first_look_ms + fs->options->request_timeout_ms) {
		request_reply(r, -EROFS);
	} else if (r->interrupted_ms != 0 && caller_is_dying(r->tid)) {
		request_reply(r, -EINTR);
	} else {
		r->patience_ms = now_ms;
		mutex_lock(&fs->files.lock);
		park(&fs->files, NULL, r, create_start);
		mutex_unlock(&fs->files.lock);
		request_watch(r);
	}
}

/* Answers and frees r; false: the file has to be committed now. */
static bool create_folded(struct request *r, const struct file_name *name)
{
	const struct command *c = &r->proposal.command;
	struct fs *fs = r->fs;
	struct handle *handle;
	struct inode made;
	int rv = make_inode(fs, r->req, name->parent, c->mode, &made);

	if (rv != 0) {
		request_reply(r, request_ino_status(rv));
		return true;
	}
	made.ino = c->ino;
	handle = handle_create(fs, name, &made, r->open_flags,
			       fuse_req_ctx(r->req), &made);
	if (handle == NULL) {
		return false;
	}
	refusals_name(&fs->refusals, made.ino, name->parent, name->bytes);
	wal_lookup(&fs->wal, made.ino, name->bytes);
	reply_create(fs, r->req, handle, &made, r->open_flags);
	request_free(r);
	return true;
}

static void create_start(struct request *r, int status)
{
	struct command *c = &r->proposal.command;
	struct file_name key = {.parent = c->parent};

	(void)status; /* The tick ends each wait with -EINTR. */
	r->patience_ms = 0;
	memcpy(key.bytes, c->name, c->name_len);
	c->ino = node_take_ino(r->fs->node);
	if (is_deferrable(r) && c->ino == 0) {
		await_inode_number(r);
	} else if (!is_deferrable(r) || !create_folded(r, &key)) {
		fold_publish_name(r->fs, &key);
		request_propose(r, create_done);
	}
}

void fs_op_create(fuse_req_t req, fuse_ino_t parent, const char *name,
		  mode_t mode, struct fuse_file_info *fi)
{
	struct fs *fs = fuse_req_userdata(req);
	struct request *r;
	struct command *c;
	int rv = fs_check_name(parent, name);

	if (rv == 0) {
		rv = fs_check_writable(fs);
	}
	if (rv != 0) {
		request_refuse(req, VERB_CREATE, parent, name, rv);
		return;
	}
	r = request_new(fs, req, VERB_CREATE, strlen(name) + 1);
	if (r == NULL) {
		return;
	}
	r->open_flags = fi->flags;
	request_set_name(r, parent, name);
	c = &r->proposal.command;
	c->type = COMMAND_CREATE;
	c->mode = mode & 07777;
	c->uid = r->uid;
	c->gid = r->gid;
	c->flags = COMMAND_EXCLUSIVE;
	c->flags |= r->uid == 0 ? 0 : COMMAND_KILL_SUID;
	create_start(r, 0);
}

static void create_done(struct request *r, int status)
{
	struct handle *handle;

	if (status == -EEXIST && (r->open_flags & O_EXCL) == 0) {
		/*
		 * Somebody else made it since LOOKUP. The kernel looks again,
		 * asks whether this user may, and follows it if it is a link.
		 */
		status = -ESTALE;
	}
	if (status != 0) {
		request_reply(r, request_ino_status(status));
		return;
	}
	handle = handle_open(r->fs, r->inode.ino, r->tid);
	wal_lookup(&r->fs->wal, r->inode.ino, r->proposal.command.name);
	reply_create(r->fs, r->req, handle, &r->inode, r->open_flags);
	request_free(r);
}

/* ---- WRITE ---------------------------------------------------------- */

void fs_op_write(fuse_req_t req, fuse_ino_t ino, const char *buf, size_t size,
		 off_t offset, struct fuse_file_info *fi)
{
	struct fs *fs = fuse_req_userdata(req);
	struct handle *handle = handle_of(fi);
	struct request *r;

	if (control_is_leader(ino)) {
		fs_hand_over(req, ino, buf, size);
		return;
	}
	if (handle->file == NULL || size > COMMAND_DATA_MAX) {
		(void)fuse_reply_err(req, EINVAL);
		return;
	}
	r = request_new(fs, req, VERB_WRITE, size);
	if (r == NULL) {
		return;
	}
	r->handle = handle;
	r->offset = (uint64_t)offset;
	r->size = size;
	r->open_flags = fi->flags;
	r->page = fi->writepage;
	r->owner = fi->lock_owner;
	r->proposal.command.data = request_copy(r, buf, size);
	r->proposal.command.data_len = (uint32_t)size;
	write_start(r, 0);
}

static void write_start(struct request *r, int status)
{
	if (status != 0) {
		fold_hold(r->fs, r->handle); /* It says: not changed. */
		request_reply(r, request_ino_status(status));
		return;
	}
	r->proposal.fence = r->page ? handle_page_fence(r->fs, r->handle)
				    : handle_fence(r->fs, r->handle, r->owner);
	if (fold_write_begin(r->fs, r, write_start)) {
		request_propose(r, write_done);
	}
}

static void write_done(struct request *r, int status)
{
	if (!fold_write_end(r, status, write_start)) {
		return;
	}
	if (status != 0) {
		request_reply(r, request_ino_status(status));
		return;
	}
	(void)fuse_reply_write(r->req, r->size);
	request_free(r);
}

/* ---- FLUSH, FSYNC, RELEASE ------------------------------------------ */

static void reply_published(struct request *r, int status)
{
	if (status != 0) {
		fold_hold(r->fs, r->handle); /* RELEASE comes later. */
	}
	request_reply(r, request_ino_status(status));
}

static void publish_and_reply(struct fs *fs, fuse_req_t req,
			      struct handle *handle)
{
	struct request *r = request_new(fs, req, VERB_CLOSE, 0);

	if (r == NULL) {
		return;
	}
	r->handle = handle;
	if (!fold_publish_wait(fs, handle, r, reply_published)) {
		request_reply(r, 0);
	}
}

/* What was published under a lock goes out before it. */
static void flush_published(struct request *r, int status)
{
	r->published = status;
	if (!lock_flush(r, r->owner, flush_unlocked)) {
		flush_unlocked(r, 0);
	}
}

static void flush_unlocked(struct request *r, int status)
{
	(void)status; /* Always 0: see lock.c. */
	reply_published(r, r->published);
}

static void warn_once(struct fs *fs, atomic_bool *warned, const char *reason)
{
	if (!atomic_exchange(warned, true)) {
		logger_event(&fs->logger, LOGGER_WARNING,
			     "caller-not-inspectable",
			     "reason=\"%s\" effect=\"a truncation without a "
			     "write commits after close, even if the program "
			     "was killed\"",
			     reason);
	}
}

/* Without proof that this was the opener's last FLUSH, RELEASE publishes. */
static void flush_inspected(struct request *r, int holds)
{
	struct fs *fs = r->fs;

	switch ((enum caller_flush_result)holds) {
	case CALLER_STILL_OPEN:
		break;
	case CALLER_LAST_CLOSE:
		if (fold_publish_wait(fs, r->handle, r, flush_published)) {
			return;
		}
		break;
	case CALLER_KILLED:
		fold_hold(fs, r->handle); /* It never came to its value. */
		break;
	case CALLER_NOT_VISIBLE:
		warn_once(fs, &fs->files.warned_not_visible,
			  "the daemon needs the caller's pid namespace, its "
			  "/proc and CAP_SYS_PTRACE");
		break;
	case CALLER_TIMED_OUT:
		warn_once(fs, &fs->files.warned_timed_out,
			  "reading /proc timed out");
		break;
	}
	flush_published(r, 0);
}

/* The rest may inspect the caller again, which this thread must not wait for.
 */
static void holds_cb(void *ctx, enum caller_flush_result holds)
{
	request_post(ctx, flush_inspected, (int)holds);
}

/*
 * Shells send a FLUSH before the first WRITE (open, dup2, close), and every
 * child that inherited the descriptor sends one. Only the opener's last is the
 * end of a value that was never written.
 */
void fs_op_flush(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	struct fs *fs = fuse_req_userdata(req);
	struct handle *handle = handle_of(fi);
	struct caller_flush flush = {.tid = fuse_req_ctx(req)->pid};
	struct request *r;
	bool pending;

	(void)ino; /* The handle knows. */
	if (handle->file == NULL) {
		(void)fuse_reply_err(req, 0);
		return;
	}
	mutex_lock(&fs->files.lock);
	pending = handle->pending || handle->untold != 0;
	flush.opener = handle->process;
	flush.inos[0] = handle->file->ino;
	flush.inos[1] = file_real(handle->file)->ino;
	mutex_unlock(&fs->files.lock);
	if (!pending && !handle_is_locked(fs, handle)) {
		(void)fuse_reply_err(req, 0);
		return;
	}
	r = request_new(fs, req, VERB_CLOSE, 0);
	if (r == NULL) {
		return;
	}
	r->handle = handle;
	r->owner = fi->lock_owner;
	if (pending) {
		flush.device = fs->device;
		caller_check_flush(&flush, holds_cb, r);
	} else {
		flush_published(r, 0);
	}
}

void fs_op_fsync(fuse_req_t req, fuse_ino_t ino, int datasync,
		 struct fuse_file_info *fi)
{
	struct fs *fs = fuse_req_userdata(req);
	struct handle *handle = handle_of(fi);

	(void)ino;      /* The handle knows. */
	(void)datasync; /* What was written is durable already. */
	if (handle->file == NULL) {
		(void)fuse_reply_err(req, 0);
		return;
	}
	publish_and_reply(fs, req, handle);
}

void fs_op_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	struct fs *fs = fuse_req_userdata(req);
	struct handle *handle = handle_of(fi);

	pages_release(fs, ino, fi->flags);
	(void)fuse_reply_err(req, 0);
	handle_close(fs, handle);
}
