/*
 * Operations that only look: gated, then answered from the store.
 *
 *   FUSE worker    fs_op_lookup()    virtual and provisional names at once
 *   FUSE worker    request_gate()    freshness is proved: lookup_gated() now,
 *   helper         lookup_gated()    or later, or -ETIMEDOUT
 *
 * What the kernel may keep of it, and for how long, is for notify.h to say.
 *
 * The root's attributes must be had at any time, since every path to a virtual
 * file leads through it: if their freshness is not proved in ROOT_PATIENCE_MS
 * they come from this node's own state.
 *
 * Failure modes: -ETIMEDOUT when freshness cannot be proved; -EIO, -EBADMSG
 * (as EIO) from the store.
 * Thread: FUSE workers and helpers.
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "fs/control/control.h"
#include "fs/file/deferred.h"
#include "fs/file/lock_owner.h"
#include "fs/ops/context.h"
#include "fs/request/request.h"
#include "store/base/check.h"

enum {
	ROOT_PATIENCE_MS = 300,
	/* After that was in vain: do not try for so long. */
	ROOT_LOCAL_MS = 2000,
	STATFS_BLOCK_BYTES = 4096,
};

static void lookup_start(struct request *r, int status);
static void lookup_gated(struct request *r, int status);
static void getattr_start(struct request *r, int status);
static void getattr_gated(struct request *r, int status);
static void getattr_answer(struct request *r, bool is_fresh);
static void readlink_gated(struct request *r, int status);
static void open_start(struct request *r, int status);
static void open_gated(struct request *r, int status);
static void open_truncated(struct request *r, int status);
static void read_start(struct request *r, int status);
static void read_gated(struct request *r, int status);
static void empty_gated(struct request *r, int status);

/* ---- LOOKUP --------------------------------------------------------- */

static bool lookup_local(struct fs *fs, fuse_req_t req, uint64_t parent,
			 const char *name)
{
	uint64_t ino = control_find(fs, parent, name);
	struct file_name key = {.parent = parent};
	struct inode inode;

	if (ino != 0) {
		if (control_getattr(fs, ino, &inode) == 0) {
			refusals_name(&fs->refusals, ino, parent, name);
			fs_reply_entry(fs, req, &inode, 0);
		} else {
			(void)fuse_reply_err(req, ENOENT); /* Just left. */
		}
		return true;
	}
	if (parent >= FS_VIRTUAL_INO || control_is_reserved(parent, name)) {
		(void)fuse_reply_err(req, ENOENT);
		return true;
	}
	memcpy(key.bytes, name, strlen(name) + 1);
	if (files_made_by(fs, &key, fuse_req_ctx(req)->pid, &inode)) {
		wal_lookup(&fs->wal, inode.ino, name);
		fs_reply_entry(fs, req, &inode, 0);
		return true;
	}
	return false;
}

/*
 * The kernel looks up "." and ".." only to resolve a file handle of
 * name_to_handle_at(2) whose inode it has evicted. Inode numbers are never
 * reused, so a handle stays valid for as long as the file has a name.
 */
static void lookup_dots_gated(struct request *r, int status)
{
	const struct command *c = &r->proposal.command;
	struct store *store = r->fs->store;
	struct inode inode;
	int rv = request_read_status(r, status);

	if (rv == 0) {
		rv = store_getattr(store, NULL, c->parent, &inode);
	}
	if (rv == 0 && inode.nlink == 0) {
		rv = -ENOENT;
	}
	if (rv == 0 && strcmp(c->name, "..") == 0 && inode.parent != 0) {
		rv = store_getattr(store, NULL, inode.parent, &inode);
	}
	if (rv != 0) {
		request_reply(r, rv);
		return;
	}
	fs_reply_entry(r->fs, r->req, &inode, 0);
	request_free(r);
}

void fs_op_lookup(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct fs *fs = fuse_req_userdata(req);
	size_t len = strlen(name);
	struct request *r;

	if (len > COMMAND_NAME_MAX) {
		request_refuse(req, VERB_LOOK_UP, parent, name, -ENAMETOOLONG);
		return;
	}
	dead_asked(&fs->dead, fuse_req_ctx(req)->pid);
	if (lookup_local(fs, req, parent, name)) {
		return;
	}
	r = request_new(fs, req, VERB_LOOK_UP, len + 1);
	if (r == NULL) {
		return;
	}
	request_set_name(r, parent, name);
	if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0) {
		/* It may be the first request of its call: see proof.h. */
		request_gate(r, lookup_dots_gated);
	} else {
		request_take_proof(r, 0);
		lookup_start(r, 0);
	}
}

/* A new file that could not be committed does not exist. */
static void lookup_start(struct request *r, int status)
{
	if (status == -EINTR) {
		request_reply(r, status);
	} else if (status != 0 || !fold_await_name(r->fs, r, lookup_start)) {
		request_gate(r, lookup_gated);
	}
}

static void lookup_gated(struct request *r, int status)
{
	const struct command *c = &r->proposal.command;
	struct keep keep = {0};
	struct inode inode;
	double keep_s;
	int rv = request_read_status(r, status);

	if (status == 0) {
		notify_begin(&r->fs->notify, &keep, c->parent, c->name);
	}
	if (rv == 0) {
		rv = store_lookup(r->fs->store, NULL, c->parent, c->name,
				  c->name_len, &inode);
	}
	keep_s = notify_end(&r->fs->notify, &keep, rv == 0 ? inode.ino : 0);
	request_keep_proof(r, rv == 0 && !S_ISDIR(inode.mode) ? inode.ino : 0);
	if (rv != 0) {
		request_reply(r, request_name_status(r->fs, c->parent, rv));
		return;
	}
	if (S_ISDIR(inode.mode)) {
		dead_told(&r->fs->dead, r->tid, c->parent, c->name, inode.ino);
	}
	refusals_name(&r->fs->refusals, inode.ino, c->parent, c->name);
	wal_lookup(&r->fs->wal, inode.ino, c->name);
	(void)files_overlay(r->fs, inode.ino, r->tid, &inode); /* Not kept. */
	fs_reply_entry(r->fs, r->req, &inode, keep_s);
	request_free(r);
}

static void forget(struct fs *fs, uint64_t ino, uint64_t lookups)
{
	files_forget(fs, ino, lookups);
	wal_forget(&fs->wal, ino, lookups);
}

void fs_op_forget(fuse_req_t req, fuse_ino_t ino, uint64_t lookups)
{
	forget(fuse_req_userdata(req), ino, lookups);
	fuse_reply_none(req);
}

void fs_op_forget_multi(fuse_req_t req, size_t n,
			struct fuse_forget_data *forgets)
{
	struct fs *fs = fuse_req_userdata(req);

	for (size_t i = 0; i < n; i++) {
		forget(fs, forgets[i].ino, forgets[i].nlookup);
	}
	fuse_reply_none(req);
}

/* ---- GETATTR -------------------------------------------------------- */

static void reply_attr(struct request *r, const struct inode *inode,
		       double keep_s)
{
	struct stat st;

	fs_fill_stat(&st, inode);
	(void)fuse_reply_attr(r->req, &st, keep_s);
	request_free(r);
}

void fs_op_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	struct request *r =
		request_new(fuse_req_userdata(req), req, VERB_STAT, 0);

	if (r == NULL) {
		return;
	}
	/* The kernel sends the handle for lseek(2), but not for fstat(2). */
	r->handle = fi == NULL ? NULL : fs_pointer(fi->fh);
	r->ino = ino;
	pages_getattr_begin(r->fs, ino);
	request_take_proof(r, ino);
	getattr_start(r, 0);
}

static void getattr_start(struct request *r, int status)
{
	struct inode inode;
	int rv;

	(void)status; /* Always 0. */
	if (r->ino >= FS_VIRTUAL_INO) {
		rv = control_getattr(r->fs, r->ino, &inode);
		if (rv != 0) {
			request_reply(r, rv);
		} else {
			reply_attr(r, &inode, 0);
		}
		return;
	}
	if (files_made(r->fs, r->ino, &inode)) {
		reply_attr(r, &inode, 0);
		return;
	}
	if (r->ino == STORE_ROOT_INO) {
		uint64_t now_ms = clock_ms();

		if (now_ms < atomic_load(&r->fs->root_local_until_ms)) {
			getattr_answer(r, false);
			return;
		}
		r->patience_ms = now_ms + ROOT_PATIENCE_MS;
	}
	request_gate(r, getattr_gated);
}

/*
 * An open(2) that has just made the file asks for its attributes once more, to
 * see whether it may be opened. That the file was made is sure by then, and may
 * not be called not applied. What this node has applied is at least that, and
 * so of a moment during the call.
 */
static bool is_own_creation(struct request *r)
{
	return files_opened_by(r->fs, r->ino, r->tid) &&
	       caller_is_opening(r->tid);
}

static void getattr_gated(struct request *r, int status)
{
	int rv = request_read_status(r, status);

	if (rv != 0 && is_own_creation(r)) {
		rv = 0;
	}
	if (rv != 0 && r->ino == STORE_ROOT_INO) {
		atomic_store(&r->fs->root_local_until_ms,
			     clock_ms() + ROOT_LOCAL_MS);
		rv = 0;
	}
	if (rv != 0) {
		request_reply(r, rv);
		return;
	}
	getattr_answer(r, status == 0);
}

/* is_fresh: that the store has the newest was proved. */
static void getattr_answer(struct request *r, bool is_fresh)
{
	struct fs *fs = r->fs;
	uint64_t ino = files_real(fs, r->ino);
	bool may_keep = ino == r->ino;
	struct keep keep = {0};
	struct inode inode;
	double keep_s;
	int rv;

	if (is_fresh) {
		notify_begin(&fs->notify, &keep, ino, NULL);
	}
	rv = store_getattr(fs->store, NULL, ino, &inode);
	if (rv == -ENOENT && listings_find_removed(fs, r->ino, &inode)) {
		may_keep = false;
		rv = 0; /* A directory that somebody has open still. */
	}
	if (rv == 0 && r->handle != NULL && handle_seek_end(fs, r->handle)) {
		inode.size = 0;
		may_keep = false;
	}
	if (rv == 0 && !files_overlay(fs, r->ino, r->tid, &inode)) {
		may_keep = false;
	}
	keep_s = notify_end(&fs->notify, &keep, rv == 0 && may_keep ? ino : 0);
	request_keep_proof(r, 0);
	if (rv != 0) {
		request_reply(r, request_ino_status(rv));
		return;
	}
	if (S_ISREG(inode.mode)) {
		views_note_size(fs, ino, inode.size);
		pages_getattr_end(fs, r->ino, inode.size);
	}
	reply_attr(r, &inode, keep_s);
}

/* ---- READLINK ------------------------------------------------------- */

void fs_op_readlink(fuse_req_t req, fuse_ino_t ino)
{
	struct request *r =
		request_new(fuse_req_userdata(req), req, VERB_READ, 0);

	if (r != NULL) {
		r->ino = ino;
		request_gate(r, readlink_gated);
	}
}

static void readlink_gated(struct request *r, int status)
{
	char target[COMMAND_TARGET_MAX + 1];
	int rv = request_read_status(r, status);

	if (rv == 0) {
		rv = store_readlink(r->fs->store, NULL, r->ino, target);
	}
	if (rv != 0) {
		request_reply(r, request_ino_status(rv));
		return;
	}
	(void)fuse_reply_readlink(r->req, target);
	request_free(r);
}

/* ---- OPEN ----------------------------------------------------------- */

static void open_virtual(struct fs *fs, fuse_req_t req, uint64_t ino,
			 struct fuse_file_info *fi)
{
	struct handle *handle;
	size_t len;
	char *text;
	int rv;

	if ((fi->flags & O_ACCMODE) != O_RDONLY && !control_is_leader(ino)) {
		request_refuse(req, VERB_OPEN, ino, NULL, -EACCES);
		return;
	}
	rv = control_read(fs, ino, fuse_req_ctx(req)->uid, &text, &len);
	if (rv != 0) {
		(void)fuse_reply_err(req, -rv);
		return;
	}
	handle = handle_open_virtual(fs, text, len);
	fi->fh = (uintptr_t)handle;
	fi->direct_io = 1;
	fi->noflush = 1;
	if (fuse_reply_open(req, fi) != 0) {
		handle_close(fs, handle); /* It was interrupted. */
	}
}

void fs_op_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	struct fs *fs = fuse_req_userdata(req);
	struct request *r;
	int rv = 0;

	if (ino >= FS_VIRTUAL_INO) {
		open_virtual(fs, req, ino, fi);
		return;
	}
	if ((fi->flags & O_ACCMODE) != O_RDONLY) {
		rv = fs_check_writable(fs);
	}
	if (rv != 0) {
		request_refuse(req, VERB_OPEN, ino, NULL, rv);
		return;
	}
	r = request_new(fs, req, VERB_OPEN, 0);
	if (r != NULL) {
		r->ino = ino;
		r->open_flags = fi->flags;
		open_start(r, 0);
	}
}

static void open_start(struct request *r, int status)
{
	enum fold_whose whose = (r->open_flags & O_TRUNC) == 0 ? FOLD_OF_CALLER
							       : FOLD_OF_NOBODY;

	if (status != 0) {
		request_reply(r, status);
		return;
	}
	if (fold_settle(r->fs, r->ino, whose, r, open_start)) {
		return;
	}
	r->handle = handle_open(r->fs, r->ino, r->tid);
	if (r->fs->options->cache_s == 0) {
		open_gated(r, 0); /* Its LOOKUP has passed the gate. */
	} else {
		request_gate(r, open_gated);
	}
}

static int open_check(struct request *r, struct inode *inode)
{
	int rv = store_getattr(r->fs->store, NULL, handle_ino(r->fs, r->handle),
			       inode);

	if (rv == 0 && S_ISDIR(inode->mode)) {
		return -EISDIR;
	}
	/*
	 * Its last name went between LOOKUP and OPEN. The kernel looks again
	 * when it hears ESTALE, but once only: so it may have this one, if it
	 * is still to be had.
	 */
	if (rv == 0 && inode->nlink == 0 && r->handle->late) {
		return -ESTALE;
	}
	return request_ino_status(rv);
}

static void open_reply(struct request *r, bool noflush)
{
	const struct fuse_file_info fi = {
		.flags = r->open_flags,
		.fh = (uintptr_t)r->handle,
		.direct_io = 1,
		.noflush = noflush,
	};

	pages_open(r->fs, r->ino, r->open_flags);
	if (fuse_reply_open(r->req, &fi) != 0) {
		pages_release(r->fs, r->ino, r->open_flags);
		handle_close(r->fs, r->handle); /* It was interrupted. */
	}
	request_free(r);
}

static void open_gated(struct request *r, int status)
{
	bool noflush = false;
	struct inode inode = {0};
	int rv = request_read_status(r, status);

	if (rv == 0) {
		rv = open_check(r, &inode);
	}
	if (rv != 0) {
		handle_close(r->fs, r->handle);
		request_reply(r, rv);
		return;
	}
	if ((r->open_flags & O_TRUNC) != 0) {
		handle_truncate(r->fs, r->handle, inode.written, r->uid != 0);
		/* There will be no first bytes that it could wait for. */
		if ((r->open_flags & O_ACCMODE) == O_RDONLY &&
		    fold_publish_wait(r->fs, r->handle, r, open_truncated)) {
			return;
		}
	} else if ((r->open_flags & O_ACCMODE) == O_RDONLY) {
		r->handle->keeps_view = true;
		/* Closing it would take POSIX locks along. */
		noflush = !handle_is_locked(r->fs, r->handle);
	}
	open_reply(r, noflush);
}

static void open_truncated(struct request *r, int status)
{
	if (status != 0) {
		fold_hold(r->fs, r->handle); /* It says: not changed. */
		handle_close(r->fs, r->handle);
		request_reply(r, request_ino_status(status));
		return;
	}
	open_reply(r, false);
}

/* ---- READ ----------------------------------------------------------- */

static void read_virtual(fuse_req_t req, const struct handle *handle,
			 size_t size, uint64_t offset)
{
	size_t left;
	char *copy;

	if (offset >= handle->text_len) {
		(void)fuse_reply_buf(req, NULL, 0);
		return;
	}
	left = handle->text_len - (size_t)offset;
	size = left < size ? left : size;
	/* While it goes out, RELEASE may already free the handle's. */
	copy = check_malloc(size);
	memcpy(copy, handle->text + offset, size);
	(void)fuse_reply_buf(req, copy, size);
	free(copy);
}

/* Reads and answers; takes `snapshot`. NULL: the newest state. */
static void read_from(struct request *r, struct snapshot *snapshot)
{
	struct fs *fs = r->fs;
	uint64_t ino = handle_ino(fs, r->handle);
	uint64_t size = 0;
	char *buf = malloc(r->size);
	ssize_t n = -ENOMEM;

	if (buf != NULL) {
		n = store_read(fs->store,
			       snapshot == NULL ? NULL : snapshot->view, ino,
			       r->offset, buf, r->size, &size);
	}
	if (n >= 0) {
		int rv = fence_check(fs, r->fence);

		n = rv != 0 ? rv : n;
	}
	handle_read_end(fs, r->handle, r->view_epoch, n, size, snapshot);
	if (n < 0) {
		request_reply(r, request_ino_status((int)n));
	} else {
		handle_has_read(r->handle, r->offset, (size_t)n);
		(void)fuse_reply_buf(r->req, buf, (size_t)n);
		request_free(r);
	}
	free(buf);
}

void fs_op_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
		struct fuse_file_info *fi)
{
	struct fs *fs = fuse_req_userdata(req);
	struct handle *handle = fs_pointer(fi->fh);
	struct request *r;

	if (handle->file == NULL) {
		read_virtual(req, handle, size, (uint64_t)offset);
		return;
	}
	r = request_new(fs, req, VERB_READ, 0);
	if (r == NULL) {
		return;
	}
	r->ino = ino;
	r->handle = handle;
	r->offset = (uint64_t)offset;
	r->size = size;
	r->owner = fi->lock_owner;
	/* read(2) is on behalf of somebody; a page is nobody's. */
	r->page = fi->lock_owner == 0;
	read_start(r, 0);
}

/* There is nothing at its offset. */
static void reply_end(struct request *r)
{
	(void)fuse_reply_buf(r->req, NULL, 0);
	request_free(r);
}

static void read_page(struct request *r)
{
	enum handle_read how = handle_read_page(r->fs, r->handle);

	if (how == HANDLE_READ_NEW) {
		pages_read(r);
	} else if (how == HANDLE_READ_NOT) {
		request_reply(r, -EACCES);
	} else {
		reply_end(r);
	}
}

static void read_start(struct request *r, int status)
{
	struct fs *fs = r->fs;
	struct handle *handle = r->handle;
	struct snapshot *snapshot = NULL;
	enum handle_read how;

	if (status == -EROFS) {
		status = -ETIMEDOUT; /* It is a read that cannot be shown. */
	}
	if (status != 0) {
		request_reply(r, request_ino_status(status));
		return;
	}
	if (fold_settle_reader(fs, r, read_start)) {
		return;
	}
	if (r->page) {
		read_page(r);
		return;
	}
	r->fence = handle_fence(fs, handle, r->owner);
	if (r->fence != 0 ||
	    !handle_reads_on(handle, r->offset, r->size, r->tid)) {
		/* Under a lock it is the newest that counts, too. */
		handle_renew_view(fs, handle);
	}
	handle_extend_view(fs, handle, r->offset + r->size);
	how = handle_read_begin(fs, handle, r->offset, &snapshot,
				&r->view_epoch);
	if (how == HANDLE_READ_NEW) {
		request_gate(r, read_gated);
	} else if (how == HANDLE_READ_VIEW) {
		read_from(r, snapshot);
	} else if (how == HANDLE_READ_NOT) {
		request_reply(r, -EACCES);
	} else if (r->fence != 0) {
		request_gate(r, empty_gated);
	} else {
		reply_end(r);
	}
}

/* What is folded is empty, if the lock is still there. */
static void empty_gated(struct request *r, int status)
{
	int rv = request_read_status(r, status);

	if (rv == 0) {
		rv = fence_check(r->fs, r->fence);
	}
	if (rv != 0) {
		request_reply(r, rv);
		return;
	}
	reply_end(r);
}

static void read_gated(struct request *r, int status)
{
	struct snapshot *snapshot = NULL;
	int rv = request_read_status(r, status);

	if (rv == 0) {
		rv = handle_view(r->fs, r->handle, r->offset, r->view_epoch,
				 &snapshot);
	}
	if (rv == -ENODATA) {
		reply_end(r);
	} else if (rv != 0) {
		request_reply(r, rv);
	} else {
		read_from(r, snapshot);
	}
}

/* ---- STATFS --------------------------------------------------------- */

static uint64_t rest(uint64_t of, uint64_t used)
{
	return of > used ? of - used : 0;
}

/*
 * What is free of the quota is free, but it can be had only as long as there is
 * room on this node's disk.
 */
void fs_op_statfs(fuse_req_t req, fuse_ino_t ino)
{
	struct fs *fs = fuse_req_userdata(req);
	const struct options *o = fs->options;
	struct node_status status;
	struct store_usage usage;
	struct statvfs out = {0};
	uint64_t bytes; /* With what programs here have open still. */
	uint64_t inodes;
	uint64_t left;  /* Bytes, on the disk. */
	uint64_t quota; /* Bytes in all. */

	(void)ino; /* One tree. */
	node_status(fs->node, &status);
	store_usage(fs->store, &usage);
	bytes = usage.bytes + usage.nameless_bytes;
	inodes = usage.inodes + usage.nameless_inodes;
	left = rest(status.disk_free_bytes, o->disk_reserve_bytes);
	quota = o->quota_bytes != 0 ? o->quota_bytes : bytes + left;
	out.f_bsize = STATFS_BLOCK_BYTES;
	out.f_frsize = STATFS_BLOCK_BYTES;
	out.f_blocks = quota / STATFS_BLOCK_BYTES;
	out.f_bfree = rest(quota, bytes) / STATFS_BLOCK_BYTES;
	left /= STATFS_BLOCK_BYTES;
	out.f_bavail = left < out.f_bfree ? left : out.f_bfree;
	/* Without a limit, as many as there are blocks. */
	out.f_files =
		o->inodes_max != 0 ? o->inodes_max : inodes + out.f_bavail;
	out.f_ffree = rest(out.f_files, inodes);
	out.f_favail = out.f_ffree;
	out.f_namemax = COMMAND_NAME_MAX;
	(void)fuse_reply_statfs(req, &out);
}
