/*
 * Extended attributes.
 *
 *   FUSE worker    fs_op_getxattr()      names that cannot be here: at once
 *   FUSE worker    request_gate()        freshness is proved: the next now,
 *   helper         getxattr_gated()      or later, or -ETIMEDOUT
 *
 *   FUSE worker    fs_op_setxattr()      encode the command, propose it
 *   apply, loop    request_reply()       the entry was applied, or was not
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
#include "fs/ops/context.h"
#include "fs/request/request.h"
#include "store/base/check.h"

static void getxattr_gated(struct request *r, int status);
static void listxattr_gated(struct request *r, int status);
static void change_start(struct request *r, int status);
static void change_done(struct request *r, int status);

/* ---- Reading -------------------------------------------------------- */

/* Virtual files and those that are not committed yet have none. */
static bool has_none(struct fs *fs, uint64_t ino)
{
	struct inode inode;

	return ino >= FS_VIRTUAL_INO || files_made(fs, ino, &inode);
}

/* As getxattr(2): with no room, how much would be needed. */
static void reply_bytes(struct request *r, const char *bytes, size_t len)
{
	if (r->size == 0) {
		(void)fuse_reply_xattr(r->req, len);
	} else if (len > r->size) {
		(void)fuse_reply_err(r->req, ERANGE);
	} else {
		(void)fuse_reply_buf(r->req, bytes, len);
	}
	request_free(r);
}

void fs_op_getxattr(fuse_req_t req, fuse_ino_t ino, const char *name,
		    size_t size)
{
	struct fs *fs = fuse_req_userdata(req);
	size_t len = strlen(name);
	int rv = store_xattr_check(name, len);
	struct request *r;

	if (rv == 0 && has_none(fs, ino)) {
		rv = -ENODATA;
	}
	if (rv != 0) {
		(void)fuse_reply_err(req, -rv);
		return;
	}
	r = request_new(fs, req, VERB_GETXATTR, len + 1);
	if (r == NULL) {
		return;
	}
	r->ino = ino;
	r->size = size;
	r->proposal.command.name = request_copy(r, name, len + 1);
	request_gate(r, getxattr_gated);
}

static void getxattr_gated(struct request *r, int status)
{
	size_t room = r->size < COMMAND_XATTR_MAX ? r->size : COMMAND_XATTR_MAX;
	char *buf = malloc(room > 0 ? room : 1);
	ssize_t n = buf == NULL ? -ENOMEM : request_read_status(r, status);

	if (n == 0) {
		n = store_getxattr(r->fs->store, NULL,
				   files_real(r->fs, r->ino),
				   r->proposal.command.name, buf, room);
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
	struct fs *fs = fuse_req_userdata(req);
	struct request *r = request_new(fs, req, VERB_LISTXATTR, 0);

	if (r == NULL) {
		return;
	}
	r->ino = ino;
	r->size = size;
	if (has_none(fs, ino)) {
		reply_bytes(r, "", 0);
		return;
	}
	request_gate(r, listxattr_gated);
}

/* Leaves out what this caller may not read; returns what is left of `len`. */
static size_t hide_trusted(const struct request *r, char *list, size_t len)
{
	bool asked = false;
	bool may = false;
	size_t kept = 0;
	size_t at;
	size_t n;

	for (at = 0; at < len; at += n) {
		n = strlen(list + at) + 1;
		if (store_xattr_is_trusted(list + at)) {
			if (!asked) {
				may = caller_is_admin(r->tid);
				asked = true;
			}
			if (!may) {
				continue;
			}
		}
		memmove(list + kept, list + at, n);
		kept += n;
	}
	return kept;
}

static void listxattr_gated(struct request *r, int status)
{
	char *list = malloc(STORE_XATTR_LIST_MAX);
	ssize_t n = list == NULL ? -ENOMEM : request_read_status(r, status);

	if (n == 0) {
		n = store_listxattr(r->fs->store, NULL,
				    files_real(r->fs, r->ino), list);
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
				  const char *name, size_t room, enum verb verb)
{
	struct fs *fs = fuse_req_userdata(req);
	size_t len = strlen(name);
	int rv = store_xattr_check(name, len);
	struct request *r;

	if (rv == 0 && ino >= FS_VIRTUAL_INO) {
		rv = -EOPNOTSUPP;
	}
	if (rv == 0 && room > COMMAND_XATTR_MAX) {
		rv = -E2BIG;
	}
	if (rv != 0) {
		request_refuse(req, verb, ino, NULL, rv);
		return NULL;
	}
	r = request_new(fs, req, verb, len + room);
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
	if (status != 0) {
		change_done(r, status);
		return;
	}
	if (!fold_settle(r->fs, r->ino, FOLD_OF_NOBODY, r, change_start)) {
		r->proposal.command.ino = files_real(r->fs, r->ino);
		request_propose(r, change_done);
	}
}

static void change_done(struct request *r, int status)
{
	request_reply(r, request_ino_status(status));
}
