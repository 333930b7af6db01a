/*
 * COPY_FILE_RANGE: reads from one view of the source, and writes one log entry
 * for each COMMAND_DATA_MAX bytes. Without it the kernel would copy through the
 * page cache and a pipe, in writes of 64 KiB.
 *
 *   worker, helper   copy_start()    chooses the view, as a READ does
 *   worker, helper   copy_next()     reads one part
 *   worker, helper   write_start()   proposes it, as a WRITE does
 *   apply, loop      write_done()    posts copy_next(), or answers
 *
 * Only a signal ends a long copy early. After a short count the kernel would
 * clip the next call to the source's cached size, which may have shrunk
 * meanwhile.
 *
 * Failure modes: those of READ and WRITE. An error that changed nothing is
 * reported only if no part has been written; otherwise the count is short.
 * Thread: FUSE workers, helpers, and the threads that end a proposal.
 */
#include <errno.h>
#include <stddef.h>

#include "fs/file/deferred.h"
#include "fs/file/lock_owner.h"
#include "fs/ops/context.h"
#include "fs/request/request.h"

enum { COPY_BYTES_MAX = 1 << 30 }; /* The answer has a count of 32 bits. */

/* Lies in r->bytes. r->offset and r->size describe the part being written. */
struct copy {
	struct handle *source;
	struct handle *target;
	struct snapshot *view;
	uint64_t source_ino; /* As the kernel knows it. */
	uint64_t from;       /* Offset in the source of the first byte. */
	size_t len;
	size_t done;
	uint8_t part[];
};

_Static_assert(offsetof(struct request, bytes) % _Alignof(struct copy) == 0,
	       "a request can hold a copy");

static struct copy *copy_of(struct request *r)
{
	return (void *)r->bytes;
}

static void copy_start(struct request *r, int status);
static void copy_gated(struct request *r, int status);
static void copy_next(struct request *r, int status);
static void write_start(struct request *r, int status);
static void write_done(struct request *r, int status);

/* libfuse sets the parameters. NOLINTNEXTLINE(readability-function-size) */
void fs_op_copy_file_range(fuse_req_t req, fuse_ino_t ino_in, off_t off_in,
			   struct fuse_file_info *fi_in, fuse_ino_t ino_out,
			   off_t off_out, struct fuse_file_info *fi_out,
			   size_t len, int flags)
{
	struct handle *source = fs_pointer(fi_in->fh);
	struct handle *target = fs_pointer(fi_out->fh);
	size_t part_max = len < COMMAND_DATA_MAX ? len : COMMAND_DATA_MAX;
	struct request *r;

	(void)ino_out; /* The handle knows. */
	(void)flags;   /* The kernel accepts none, and refuses O_APPEND. */
	if (source->file == NULL || target->file == NULL) {
		/* A control file: the kernel falls back to READ and WRITE. */
		(void)fuse_reply_err(req, EOPNOTSUPP);
		return;
	}
	r = request_new(fuse_req_userdata(req), req, VERB_WRITE,
			sizeof(struct copy) + part_max);
	if (r == NULL) {
		return;
	}
	*copy_of(r) = (struct copy){
		.source = source,
		.target = target,
		.source_ino = ino_in,
		.from = (uint64_t)off_in,
		.len = len < COPY_BYTES_MAX ? len : COPY_BYTES_MAX,
	};
	r->handle = source;
	r->offset = (uint64_t)off_out;
	copy_start(r, 0);
}

/* Answers. -ETIMEDOUT means that the last part may have been written. */
static void copy_end(struct request *r, int status)
{
	struct copy *c = copy_of(r);

	snapshot_put(r->fs, c->view);
	if (status == -ETIMEDOUT || (status != 0 && c->done == 0)) {
		r->handle = c->target;
		request_reply(r, request_ino_status(status));
		return;
	}
	handle_has_read(c->source, c->from, c->done);
	(void)fuse_reply_write(r->req, c->done);
	request_free(r);
}

/* Nothing was proposed, so the target must not be truncated later either. */
static void copy_refuse(struct request *r, int status)
{
	fold_hold(r->fs, copy_of(r)->target);
	copy_end(r, status == -ETIMEDOUT ? -EROFS : status);
}

/* ---- The source ----------------------------------------------------- */

/*
 * cp(1) calls fstat(2) first, and the kernel clips its call to that size. If a
 * longer value has replaced the source since then, the copy is of the value
 * that fstat(2) saw, which is whole. Under a lock only the newest value counts.
 */
static bool use_uncut_view(struct request *r)
{
	struct fs *fs = r->fs;
	struct copy *c = copy_of(r);
	struct snapshot *uncut = NULL;
	struct inode inode;

	if (c->from == 0 && handle_copy_fence(fs, c->source) == 0) {
		uncut = pages_uncut_view(fs, c->source_ino, c->view, c->len,
					 &inode);
	}
	if (uncut == NULL) {
		return false;
	}
	handle_end_view_at(fs, c->source, &inode);
	snapshot_put(fs, c->view);
	c->view = uncut;
	return true;
}

/* Clips the copy to the size that the source has in the view, and begins. */
static void copy_from_view(struct request *r)
{
	struct fs *fs = r->fs;
	struct copy *c = copy_of(r);
	struct inode inode;
	int rv = store_getattr(fs->store, c->view->view,
			       handle_ino(fs, c->source), &inode);

	if (rv != 0) {
		copy_refuse(r, rv);
		return;
	}
	if (inode.size < c->from + c->len) {
		c->len = inode.size > c->from ? inode.size - c->from : 0;
	}
	handle_read_end(fs, c->source, r->view_epoch, (ssize_t)c->len,
			inode.size, snapshot_get(fs, c->view));
	r->handle = c->target;
	/* The kernel clips each call to its cached size, which may be old. */
	if (c->from + c->len >= inode.size ||
	    !pages_sync(r, c->source_ino, copy_next)) {
		copy_next(r, 0);
	}
}

static void copy_start(struct request *r, int status)
{
	struct fs *fs = r->fs;
	struct copy *c = copy_of(r);

	if (status != 0) {
		copy_refuse(r, status);
		return;
	}
	if (fold_settle_reader(fs, r, copy_start)) {
		return;
	}
	if (handle_copy_fence(fs, c->source) != 0 ||
	    c->from != atomic_load(&c->source->last_to)) {
		handle_renew_view(fs, c->source);
	}
	handle_extend_view(fs, c->source, c->from + c->len);
	switch (handle_read_begin(fs, c->source, c->from, &c->view,
				  &r->view_epoch)) {
	case HANDLE_READ_NEW:
		request_gate(r, copy_gated);
		break;
	case HANDLE_READ_VIEW:
		copy_from_view(r);
		break;
	case HANDLE_READ_EMPTY:
		copy_end(r, 0);
		break;
	case HANDLE_READ_NOT:
		copy_refuse(r, -EACCES);
		break;
	}
}

static void copy_gated(struct request *r, int status)
{
	struct copy *c = copy_of(r);
	int rv = request_read_status(r, status);

	if (rv == 0) {
		rv = handle_view(r->fs, c->source, c->from, r->view_epoch,
				 &c->view);
	}
	if (rv == -ENODATA) {
		copy_end(r, 0);
		return;
	}
	if (rv != 0) {
		copy_refuse(r, rv);
		return;
	}
	if (c->view == NULL) {
		c->view = snapshot_new(r->fs); /* The handle keeps none. */
	}
	if (use_uncut_view(r)) {
		r->handle = c->target;
		copy_next(r, 0);
	} else {
		copy_from_view(r);
	}
}

static void copy_next(struct request *r, int status)
{
	struct fs *fs = r->fs;
	struct copy *c = copy_of(r);
	size_t left = c->len - c->done;
	ssize_t n;

	(void)status; /* Always 0. */
	n = store_read(fs->store, c->view->view, handle_ino(fs, c->source),
		       c->from + c->done, c->part,
		       left < COMMAND_DATA_MAX ? left : COMMAND_DATA_MAX, NULL);
	if (n >= 0) {
		int rv = fence_check(fs, handle_copy_fence(fs, c->source));

		n = rv != 0 ? rv : n;
	}
	if (n < 0) {
		copy_refuse(r, (int)n);
	} else if (n == 0) {
		copy_end(r, 0);
	} else {
		r->size = (size_t)n;
		r->proposal.command = (struct command){
			.data = c->part,
			.data_len = (uint32_t)n,
		};
		write_start(r, 0);
	}
}

/* ---- The target ----------------------------------------------------- */

static void write_start(struct request *r, int status)
{
	if (status != 0) {
		fold_hold(r->fs, r->handle);
		copy_end(r, status);
		return;
	}
	r->proposal.fence = handle_copy_fence(r->fs, r->handle);
	if (fold_write_begin(r->fs, r, write_start)) {
		request_propose(r, write_done);
	}
}

static void write_done(struct request *r, int status)
{
	struct copy *c = copy_of(r);

	if (!fold_write_end(r, status, write_start)) {
		return;
	}
	if (status == 0) {
		c->done += r->size;
		r->offset += r->size;
	}
	/* This thread must not use the database, not even to close a view. */
	request_post(r,
		     status == 0 && c->done < c->len && r->interrupted_ms == 0
			     ? copy_next
			     : copy_end,
		     status);
}
