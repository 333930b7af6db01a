/*
 * Extended attributes.
 *
 *   FUSE worker    fs_op_getxattr()          rejects unsupported names at once
 *   worker, queue  getxattr_after_barrier()  reads the store and replies
 *
 *   FUSE worker    fs_op_setxattr()          proposes the command
 *   apply, loop    change_done()             replies with the result
 *
 * cp(1), ls(1) and the kernel itself ask for attributes of `security` and
 * `system` all the time. These do not exist here, and so the answer costs
 * neither the gate nor a look into the store. It is EOPNOTSUPP, which ls(1)
 * remembers for the device; ENOSYS, which the kernel would remember, would turn
 * all attributes off.
 *
 * Failure modes: those of read.c and write.c.
 * Thread: FUSE workers, helpers, and the threads that end a proposal.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/xattr.h>

#include "fs/file/deferred.h"
#include "fs/ops/handlers.h"
#include "fs/proc/caller.h"
#include "store/base/check.h"

/* A GETXATTR or a LISTXATTR. */
struct xattr_request {
	struct request base;
	size_t size; /* Of the caller's buffer. */
};

static struct xattr_request *xattr_of(struct request *r)
{
	return CONTAINER_OF(r, struct xattr_request, base);
}

static void getxattr_after_barrier(struct request *r, int status);
static void listxattr_after_barrier(struct request *r, int status);
static void change_start(struct request *r, int status);
static void change_done(struct request *r, int status);

/* ---- Reading -------------------------------------------------------- */

/* Virtual files and those that are not committed yet have none. */
static bool has_no_xattrs(struct fs *fs, uint64_t ino)
{
	struct inode inode;

	return ino >= CONTROL_INO_MIN ||
	       files_get_provisional(&fs->files, ino, &inode);
}

/* As getxattr(2): with no room, how much would be needed. */
static void reply_bytes(struct request *r, const char *bytes, size_t len)
{
	struct xattr_request *xattr = xattr_of(r);

	if (xattr->size == 0) {
		(void)fuse_reply_xattr(r->req, len);
	} else if (len > xattr->size) {
		(void)fuse_reply_err(r->req, ERANGE);
	} else {
		(void)fuse_reply_buf(r->req, bytes, len);
	}
	request_free(r);
}

void fs_op_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		    size_t size)
{
	struct fs *fs = fs_of_req(req);
	size_t len = strlen(name);
	int rv = store_xattr_check(name, len);
	struct request *r;

	if (rv == 0 && has_no_xattrs(fs, ino)) {
		rv = -ENODATA;
	}
	if (rv != 0) {
		(void)fuse_reply_err(req, -rv);
		return;
	}
	r = request_new_embedded(&fs->requests, req, VERB_GETXATTR,
				 sizeof(struct xattr_request), len + 1);
	if (r == NULL) {
		return;
	}
	r->ino = ino;
	xattr_of(r)->size = size;
	r->proposal.command.name = request_copy(r, name, len + 1);
	request_read_barrier(r, getxattr_after_barrier);
}

static void getxattr_after_barrier(struct request *r, int status)
{
	struct fs *fs = fs_of(r);
	struct xattr_request *xattr = xattr_of(r);
	size_t value_max = xattr->size < COMMAND_XATTR_MAX ? xattr->size
							   : COMMAND_XATTR_MAX;
	char *buf = malloc(value_max > 0 ? value_max : 1);
	ssize_t n = buf == NULL ? -ENOMEM : request_read_status(r, status);

	if (n == 0) {
		n = store_getxattr(fs->store, NULL,
				   files_real_ino(&fs->files, r->ino),
				   r->proposal.command.name, buf, value_max);
	}
	if (n < 0) {
		request_reply(r, request_ino_status((int)n));
	} else {
		reply_bytes(r, buf, (size_t)n);
	}
	free(buf);
}

void fs_op_listxattr(fuse_req_t req, fuse_ino_t ino, size_t size)
{
	struct fs *fs = fs_of_req(req);
	struct request *r =
		request_new_embedded(&fs->requests, req, VERB_LISTXATTR,
				     sizeof(struct xattr_request), 0);

	if (r == NULL) {
		return;
	}
	r->ino = ino;
	xattr_of(r)->size = size;
	if (has_no_xattrs(fs, ino)) {
		reply_bytes(r, "", 0);
		return;
	}
	request_read_barrier(r, listxattr_after_barrier);
}

/* Leaves out what this caller may not read; returns what is left of `len`. */
static size_t hide_trusted(const struct request *r, char *list, size_t len)
{
	bool checked = false;
	bool is_admin = false;
	size_t used = 0;
	size_t at;
	size_t n;

	for (at = 0; at < len; at += n) {
		n = strlen(list + at) + 1;
		if (store_xattr_is_trusted(list + at)) {
			if (!checked) {
				is_admin = caller_is_admin(r->tid);
				checked = true;
			}
			if (!is_admin) {
				continue;
			}
		}
		memmove(list + used, list + at, n);
		used += n;
	}
	return used;
}

static void listxattr_after_barrier(struct request *r, int status)
{
	struct fs *fs = fs_of(r);
	char *list = malloc(STORE_XATTR_LIST_MAX);
	ssize_t n = list == NULL ? -ENOMEM : request_read_status(r, status);

	if (n == 0) {
		n = store_listxattr(fs->store, NULL,
				    files_real_ino(&fs->files, r->ino), list);
	}
	if (n < 0) {
		request_reply(r, request_ino_status((int)n));
	} else {
		reply_bytes(r, list, hide_trusted(r, list, (size_t)n));
	}
	free(list);
}

/* ---- Changing ------------------------------------------------------- */

/* A request about one attribute, or NULL: it was refused. */
static struct request *change_new(fuse_req_t req, uint64_t ino,
				  const char *name, size_t value_max,
				  enum verb verb)
{
	struct fs *fs = fs_of_req(req);
	size_t len = strlen(name);
	int rv = store_xattr_check(name, len);
	struct request *r;

	if (rv == 0 && ino >= CONTROL_INO_MIN) {
		rv = -EOPNOTSUPP;
	}
	if (rv == 0 && value_max > COMMAND_XATTR_MAX) {
		rv = -E2BIG;
	}
	if (rv != 0) {
		request_reject(req, verb, ino, NULL, rv);
		return NULL;
	}
	r = request_new(&fs->requests, req, verb, len + value_max);
	if (r != NULL) {
		r->ino = ino;
		r->proposal.command.name = request_copy(r, name, len);
		r->proposal.command.name_len = (uint16_t)len;
	}
	return r;
}

void fs_op_setxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		    const char *value, size_t size, int flags)
{
	struct request *r = change_new(req, ino, name, size, VERB_SETXATTR);
	struct command *c;

	if (r == NULL) {
		return;
	}
	c = &r->proposal.command;
	c->type = COMMAND_SETXATTR;
	c->data = request_copy(r, value, size);
	c->data_len = (uint32_t)size;
	c->flags = (flags & XATTR_CREATE) != 0 ? COMMAND_XATTR_CREATE : 0;
	c->flags |= (flags & XATTR_REPLACE) != 0 ? COMMAND_XATTR_REPLACE : 0;
	change_start(r, 0);
}

void fs_op_removexattr(fuse_req_t req, fuse_ino_t ino, const char *name)
{
	struct request *r = change_new(req, ino, name, 0, VERB_REMOVEXATTR);

	if (r != NULL) {
		r->proposal.command.type = COMMAND_REMOVEXATTR;
		change_start(r, 0);
	}
}

static void change_start(struct request *r, int status)
{
	struct fs *fs = fs_of(r);

	if (status != 0) {
		change_done(r, status);
		return;
	}
	if (!deferred_resolve(&fs->files, r->ino, DEFERRED_CREATE_ONLY, r,
			      change_start)) {
		r->proposal.command.ino = files_real_ino(&fs->files, r->ino);
		request_propose(r, change_done);
	}
}

static void change_done(struct request *r, int status)
{
	request_reply(r, request_ino_status(status));
}
