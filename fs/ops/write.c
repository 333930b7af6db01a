/*
 * Operations that make and fill files.
 *
 *   FUSE worker    fs_op_write()        copy the bytes, choose the command
 *   (cluster)      request_propose()
 *   apply, loop    write_done()         committed: answer the kernel
 *
 * A WRITE is answered when its entry is committed: its error is the only one
 * that shells report. What O_TRUNC and creation do meanwhile is in deferred.h.
 *
 * Failure modes: -EROFS and -ENOSPC (nothing was changed), -ETIMEDOUT
 * (unknown), -EINTR (withdrawn), and the refusals of the store.
 * Thread: FUSE workers, helpers, and the threads that end a proposal.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "fs/file/deferred.h"
#include "fs/file/lock_owner.h"
#include "fs/ops/handlers.h"
#include "fs/ops/reply.h"
#include "fs/proc/caller.h"
#include "store/base/check.h"

static void create_start(struct request *r, int status);
static void create_done(struct request *r, int status);
static void write_start(struct request *r, int status);
static void write_done(struct request *r, int status);

/* ---- CREATE --------------------------------------------------------- */

static void reply_create(struct fs *fs, fuse_req_t req, struct handle *handle,
			 const struct inode *inode, int flags)
{
	struct fuse_file_info fi = {.flags = flags, .direct_io = 1};
	struct fuse_entry_param entry;

	handle->keeps_view = (flags & (O_ACCMODE | O_TRUNC)) == O_RDONLY;
	reply_fill_entry(&entry, inode);
	fi.fh = (uintptr_t)handle;
	page_cache_open(&fs->page_cache, inode->ino, flags);
	if (fuse_reply_create(req, &entry, &fi) != 0) {
		page_cache_release(&fs->page_cache, inode->ino, flags);
		/* It was interrupted: the kernel knows nothing of it. */
		files_forget(&fs->files, inode->ino, 1);
		release_handle(fs, handle);
	}
}

/* Attributes of a file made now by the caller, as the store will make it. */
static int provisional_inode(struct fs *fs, fuse_req_t req, uint64_t parent,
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
static bool is_deferrable(struct request *r)
{
	int flags = open_request_of(r)->open_flags;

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
	struct fs *fs = fs_of(r);
	uint64_t now_ms = clock_ms();

	if (r->wait_started_ms == 0) {
		r->wait_started_ms = now_ms;
	}
	if (now_ms >= r->wait_started_ms + fs->options->request_timeout_ms) {
		request_reply(r, -EROFS);
	} else if (r->interrupted_ms != 0 && caller_is_dying(r->tid)) {
		request_reply(r, -EINTR);
	} else {
		r->deadline_ms = now_ms;
		deferred_sleep(&fs->files, r, create_start);
	}
}

/* Answers and frees r; false: the file has to be committed now. */
static bool create_deferred(struct request *r, const struct file_name *name)
{
	struct open_request *args = open_request_of(r);
	const struct command *c = &r->proposal.command;
	struct fs *fs = fs_of(r);
	struct handle *handle;
	struct inode attr;
	int rv = provisional_inode(fs, r->req, name->parent, c->mode, &attr);

	if (rv != 0) {
		request_reply(r, request_ino_status(rv));
		return true;
	}
	attr.ino = c->ino;
	handle = handle_create(&fs->files, name, &attr, args->open_flags,
			       fuse_req_ctx(r->req), &attr);
	if (handle == NULL) {
		return false;
	}
	last_error_note_name(&fs->last_errors, attr.ino, name->parent,
			     name->bytes);
	sqlite_wal_lookup(&fs->wal, attr.ino, name->bytes);
	reply_create(fs, r->req, handle, &attr, args->open_flags);
	request_free(r);
	return true;
}

static void create_start(struct request *r, int status)
{
	struct fs *fs = fs_of(r);
	struct command *c = &r->proposal.command;
	struct file_name key = {.parent = c->parent};

	(void)status; /* The tick ends each wait with -EINTR. */
	r->deadline_ms = 0;
	memcpy(key.bytes, c->name, c->name_len);
	c->ino = node_take_ino(fs->node);
	if (is_deferrable(r) && c->ino == 0) {
		await_inode_number(r);
	} else if (!is_deferrable(r) || !create_deferred(r, &key)) {
		deferred_commit_name(&fs->files, &key);
		request_propose(r, create_done);
	}
}

void fs_op_create(fuse_req_t req, fuse_ino_t parent, const char *name,
		  mode_t mode, struct fuse_file_info *fi)
{
	struct fs *fs = fs_of_req(req);
	struct request *r;
	struct command *c;
	int rv = fs_check_name(parent, name);

	if (rv == 0) {
		rv = fs_check_writable(fs);
	}
	if (rv != 0) {
		request_reject(req, VERB_CREATE, parent, name, rv);
		return;
	}
	r = request_new_embedded(&fs->requests, req, VERB_CREATE,
				 sizeof(struct open_request), strlen(name) + 1);
	if (r == NULL) {
		return;
	}
	open_request_of(r)->open_flags = fi->flags;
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
	struct fs *fs = fs_of(r);
	struct open_request *args = open_request_of(r);
	struct handle *handle;

	if (status == -EEXIST && (args->open_flags & O_EXCL) == 0) {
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
	handle = handle_open(&fs->files, r->inode.ino, r->tid);
	sqlite_wal_lookup(&fs->wal, r->inode.ino, r->proposal.command.name);
	reply_create(fs, r->req, handle, &r->inode, args->open_flags);
	request_free(r);
}

/* ---- WRITE ---------------------------------------------------------- */

void fs_op_write(fuse_req_t req, fuse_ino_t ino, const char *buf, size_t size,
		 off_t offset, struct fuse_file_info *fi)
{
	struct fs *fs = fs_of_req(req);
	struct handle *handle = handle_of(fi);
	struct io_request *io;
	struct request *r;

	if (control_is_leader(ino)) {
		membership_op_transfer(req, ino, buf, size);
		return;
	}
	if (handle->file == NULL || size > COMMAND_DATA_MAX) {
		(void)fuse_reply_err(req, EINVAL);
		return;
	}
	io = request_new_embedded(&fs->requests, req, VERB_WRITE, sizeof(*io),
				  size);
	if (io == NULL) {
		return;
	}
	r = &io->base;
	r->ino = ino;
	r->handle = handle;
	io->offset = (uint64_t)offset;
	io->size = size;
	io->open_flags = fi->flags;
	io->page = fi->writepage;
	io->lock_owner = fi->lock_owner;
	r->proposal.command.data = request_copy(r, buf, size);
	r->proposal.command.data_len = (uint32_t)size;
	write_start(r, 0);
}

static void write_start(struct request *r, int status)
{
	struct fs *fs = fs_of(r);
	struct io_request *io = io_request_of(r);

	if (status != 0) {
		/* It says: not changed. */
		deferred_suspend(&fs->files, r->handle);
		request_reply(r, request_ino_status(status));
		return;
	}
	r->proposal.fence =
		io->page ? lock_owner_page_fence(&fs->files, r->handle)
			 : lock_owner_io_fence(&fs->files, r->handle,
					       io->lock_owner);
	if (deferred_write_begin(&fs->files, io, write_start)) {
		request_propose(r, write_done);
	}
}

static void write_done(struct request *r, int status)
{
	struct io_request *io = io_request_of(r);

	if (!deferred_write_end(&fs_of(r)->files, io, status, write_start)) {
		return;
	}
	if (status != 0) {
		request_reply(r, request_ino_status(status));
		return;
	}
	reply_written(r, io->size);
}
