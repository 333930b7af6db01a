/*
 * Operations that change the tree and attributes.
 *
 *   FUSE worker    fs_op_mkdir()        encode the command, propose it
 *   apply, loop    reply_made()         the entry was applied, or was not
 *
 * The worker does not wait: libfuse allows the reply to come later and from
 * another thread, so four workers do not mean four changes in flight.
 *
 * A name that is provisional here is published first; proposals keep their
 * order, so nothing has to wait for that.
 *
 * Failure modes: those of write.c.
 * Thread: FUSE workers, helpers, and the threads that end a proposal.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/control/control.h"
#include "fs/file/deferred.h"
#include "fs/file/lock_owner.h"
#include "fs/ops/context.h"
#include "fs/proc/caller.h"
#include "fs/request/request.h"
#include "store/base/check.h"

enum {
	/* Two names, or one and where it leads, ended. */
	NAMES_ROOM = COMMAND_NAME_MAX + 1 + COMMAND_TARGET_MAX + 1,
};

static void removal_done(struct request *r, int status);
static void rmdir_done(struct request *r, int status);
static void rename_done(struct request *r, int status);
static void link_start(struct request *r, int status);
static void setattr_start(struct request *r, int status);
static void setattr_propose(struct request *r, int status);
static void setattr_done(struct request *r, int status);

int fs_check_name(uint64_t parent, const char *name)
{
	if (parent >= FS_VIRTUAL_INO) {
		return -EPERM;
	}
	if (strlen(name) > COMMAND_NAME_MAX) {
		return -ENAMETOOLONG;
	}
	return control_is_reserved(parent, name) ? -EPERM : 0;
}

static void publish_name(struct fs *fs, uint64_t parent, const char *name)
{
	struct file_name key = {.parent = parent};

	memcpy(key.bytes, name, strlen(name) + 1);
	fold_publish_name(fs, &key);
}

/* If it is a directory: what was made in it here keeps it from going. */
static void publish_below(struct fs *fs, uint64_t parent, const char *name)
{
	struct inode dir;
	int rv =
		store_lookup(fs->store, NULL, parent, name, strlen(name), &dir);

	if (rv == 0 && S_ISDIR(dir.mode)) {
		fold_publish_in(fs, dir.ino);
	}
}

/* A request about one name, or NULL: it was refused. */
static struct request *name_request(fuse_req_t req, uint64_t parent,
				    const char *name, enum verb verb,
				    enum command_type type)
{
	struct fs *fs = fuse_req_userdata(req);
	struct request *r;
	int rv = fs_check_name(parent, name);

	if (rv != 0) {
		request_refuse(req, verb, parent, name, rv);
		return NULL;
	}
	r = request_new(fs, req, verb, NAMES_ROOM);
	if (r == NULL) {
		return NULL;
	}
	publish_name(fs, parent, name);
	request_set_name(r, parent, name);
	r->proposal.command.type = type;
	r->proposal.command.uid = r->uid;
	r->proposal.command.gid = r->gid;
	return r;
}

/* What it needed was there by number: the directory, or the file to link to. */
static void reply_made(struct request *r, int status)
{
	if (status != 0) {
		request_reply(r, request_ino_status(status));
		return;
	}
	fs_reply_entry(r->fs, r->req, &r->inode, 0);
	request_free(r);
}

void fs_op_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name,
		 mode_t mode)
{
	struct request *r;

	if (control_is_join(parent)) {
		fs_join(req, parent, name);
		return;
	}
	r = name_request(req, parent, name, VERB_MKDIR, COMMAND_MKDIR);
	if (r != NULL) {
		r->proposal.command.mode = mode & 07777;
		request_propose(r, reply_made);
	}
}

void fs_op_mknod(fuse_req_t req, fuse_ino_t parent, const char *name,
		 mode_t mode, dev_t rdev)
{
	struct request *r;

	(void)rdev; /* Of devices: there are none here. */
	if (S_ISCHR(mode) || S_ISBLK(mode)) {
		request_refuse(req, VERB_MKNOD, parent, name, -EOPNOTSUPP);
		return;
	}
	r = name_request(req, parent, name, VERB_MKNOD, COMMAND_MKNOD);
	if (r == NULL) {
		return;
	}
	if (S_ISREG(mode)) {
		r->proposal.command.type = COMMAND_CREATE;
		r->proposal.command.flags = COMMAND_EXCLUSIVE;
		mode &= 07777;
	}
	r->proposal.command.mode = mode;
	r->proposal.command.ino = node_take_ino(r->fs->node);
	request_propose(r, reply_made);
}

static void propose_removal(struct request *r, request_step step)
{
	const struct command *c = &r->proposal.command;

	notify_change_begin(&r->fs->notify, &r->keep, c->parent, c->name,
			    false);
	request_propose(r, step);
}

/*
 * The kernel now takes this directory for removed. That it is there still is
 * no longer to be changed, but it can be found again: see dead.h.
 */
static void check_removed(struct request *r, uint64_t ino)
{
	struct inode inode;
	int rv;

	if (ino == 0) {
		return;
	}
	rv = store_getattr(r->fs->store, NULL, ino, &inode);
	if (rv == -ENOENT) {
		dead_forget(&r->fs->dead, ino);
	} else if (rv != 0 || S_ISDIR(inode.mode)) {
		dead_renew(&r->fs->dead, ino);
		/* The kernel may be keeping where it is now. */
		notify_changed(&r->fs->notify, NULL);
	}
}

static void removal_done(struct request *r, int status)
{
	const struct command *c = &r->proposal.command;

	notify_removal_end(&r->fs->notify, &r->keep, status == 0);
	request_reply(r, request_name_status(r->fs, c->parent, status));
}

void fs_op_unlink(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct request *r =
		name_request(req, parent, name, VERB_UNLINK, COMMAND_UNLINK);

	if (r != NULL) {
		propose_removal(r, removal_done);
	}
}

void fs_op_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name)
{
	struct request *r;

	if (control_is_join(parent)) {
		fs_leave(req, parent, name);
		return;
	}
	r = name_request(req, parent, name, VERB_RMDIR, COMMAND_RMDIR);
	if (r != NULL) {
		publish_below(r->fs, parent, name);
		r->believed = dead_believed(&r->fs->dead, r->tid, parent, name);
		propose_removal(r, rmdir_done);
	}
}

/* What is kept of a name is newer than what a thread was told of it. */
static void rmdir_done(struct request *r, int status)
{
	uint64_t kept = r->keep.told;

	if (status == 0) {
		listings_removed(r->fs, &r->inode);
		check_removed(r, kept != 0 ? kept : r->believed);
		if (kept != 0 && kept != r->believed && r->keep.mixed) {
			check_removed(r, r->believed);
		}
	}
	removal_done(r, status);
}

void fs_op_rename(fuse_req_t req, fuse_ino_t parent, const char *name,
		  fuse_ino_t new_parent, const char *new_name, unsigned flags)
{
	int rv = fs_check_name(new_parent, new_name);
	struct request *r;
	struct command *c;

	if (rv == 0 &&
	    (flags & ~(unsigned)(RENAME_NOREPLACE | RENAME_EXCHANGE)) != 0) {
		rv = -EINVAL;
	}
	if (rv != 0) {
		request_refuse(req, VERB_RENAME, new_parent, new_name, rv);
		return;
	}
	r = name_request(req, parent, name, VERB_RENAME, COMMAND_RENAME);
	if (r == NULL) {
		return;
	}
	publish_name(r->fs, new_parent, new_name);
	if (flags == 0) { /* Else nothing is replaced. */
		publish_below(r->fs, new_parent, new_name);
	}
	c = &r->proposal.command;
	c->new_parent = new_parent;
	c->new_name_len = (uint16_t)strlen(new_name);
	c->new_name = request_copy(r, new_name, strlen(new_name) + 1);
	c->flags = (flags & RENAME_NOREPLACE) != 0 ? COMMAND_NOREPLACE : 0;
	c->flags |= (flags & RENAME_EXCHANGE) != 0 ? COMMAND_EXCHANGE : 0;
	notify_change_begin(&r->fs->notify, &r->keep, c->parent, c->name,
			    (flags & RENAME_EXCHANGE) != 0);
	notify_change_begin(&r->fs->notify, &r->new_keep, c->new_parent,
			    c->new_name, true);
	/* Of what is to be replaced the kernel asks in any case. */
	r->believed = dead_believed(&r->fs->dead, r->tid, new_parent, new_name);
	request_propose(r, rename_done);
}

static void rename_done(struct request *r, int status)
{
	const struct command *c = &r->proposal.command;
	bool exchange = (c->flags & COMMAND_EXCHANGE) != 0;
	enum notify_rename how = NOTIFY_FAILED;

	if (status == 0) {
		how = exchange ? NOTIFY_EXCHANGED : NOTIFY_MOVED;
	}
	if (how == NOTIFY_MOVED) {
		check_removed(r, r->believed);
	}
	notify_rename_end(&r->fs->notify, &r->keep, &r->new_keep, how,
			  r->inode.ino);
	status = request_name_status(r->fs, c->parent, status);
	status = request_name_status(r->fs, c->new_parent, status);
	request_reply(r, status);
}

void fs_op_symlink(fuse_req_t req, const char *target, fuse_ino_t parent,
		   const char *name)
{
	size_t len = strlen(target);
	struct request *r;

	if (len == 0 || len > COMMAND_TARGET_MAX) {
		request_refuse(req, VERB_SYMLINK, parent, name,
			       len == 0 ? -ENOENT : -ENAMETOOLONG);
		return;
	}
	r = name_request(req, parent, name, VERB_SYMLINK, COMMAND_SYMLINK);
	if (r != NULL) {
		r->proposal.command.data = request_copy(r, target, len);
		r->proposal.command.data_len = (uint32_t)len;
		r->proposal.command.ino = node_take_ino(r->fs->node);
		request_propose(r, reply_made);
	}
}

void fs_op_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t new_parent,
		const char *new_name)
{
	struct request *r;

	if (ino >= FS_VIRTUAL_INO) {
		/* As of another file system: ln and cp -l know what to do. */
		request_refuse(req, VERB_LINK, new_parent, new_name, -EXDEV);
		return;
	}
	r = name_request(req, new_parent, new_name, VERB_LINK, COMMAND_LINK);
	if (r != NULL) {
		r->ino = ino;
		link_start(r, 0);
	}
}

static void link_start(struct request *r, int status)
{
	if (status != 0) {
		reply_made(r, status);
		return;
	}
	/* A file that is not committed has no number that others know. */
	if (fold_settle(r->fs, r->ino, FOLD_OF_NOBODY, r, link_start)) {
		return;
	}
	r->proposal.command.ino = files_real(r->fs, r->ino);
	request_propose(r, reply_made);
}

/* ---- SETATTR -------------------------------------------------------- */

/* Before 1677 and after 2262 as near as can be, as Linux does it. */
static int64_t time_ns(const struct timespec *t)
{
	const int64_t limit_s = INT64_MAX / 1000000000 - 1;

	if (t->tv_sec > limit_s) {
		return INT64_MAX;
	}
	if (t->tv_sec < -limit_s) {
		return INT64_MIN;
	}
	return (int64_t)t->tv_sec * 1000000000 + t->tv_nsec;
}

static void setattr_fill(struct command *c, const struct stat *attr, int to_set)
{
	static const struct {
		int kernel;
		enum command_set ours;
	} bits[] = {
		{FUSE_SET_ATTR_MODE, COMMAND_SET_MODE},
		{FUSE_SET_ATTR_UID, COMMAND_SET_UID},
		{FUSE_SET_ATTR_GID, COMMAND_SET_GID},
		{FUSE_SET_ATTR_SIZE, COMMAND_SET_SIZE},
		{FUSE_SET_ATTR_ATIME, COMMAND_SET_ATIME},
		{FUSE_SET_ATTR_MTIME, COMMAND_SET_MTIME},
		{FUSE_SET_ATTR_ATIME_NOW, COMMAND_SET_ATIME_NOW},
		{FUSE_SET_ATTR_MTIME_NOW, COMMAND_SET_MTIME_NOW},
	};

	/* "Now" comes with the time bit set as well. */
	if ((to_set & FUSE_SET_ATTR_ATIME_NOW) != 0) {
		to_set &= ~FUSE_SET_ATTR_ATIME;
	}
	if ((to_set & FUSE_SET_ATTR_MTIME_NOW) != 0) {
		to_set &= ~FUSE_SET_ATTR_MTIME;
	}
	for (size_t i = 0; i < ARRAY_SIZE(bits); i++) {
		c->set |= (to_set & bits[i].kernel) != 0 ? bits[i].ours : 0;
	}
	c->type = COMMAND_SETATTR;
	c->mode = attr->st_mode & 07777;
	c->uid = attr->st_uid;
	c->gid = attr->st_gid;
	c->size = (uint64_t)attr->st_size;
	c->atime_ns = time_ns(&attr->st_atim);
	c->mtime_ns = time_ns(&attr->st_mtim);
}

static void reply_setattr(struct request *r, struct inode *inode)
{
	struct stat st;

	(void)files_overlay(r->fs, r->ino, r->tid, inode); /* Not kept. */
	fs_fill_stat(&st, inode);
	(void)fuse_reply_attr(r->req, &st, 0);
	request_free(r);
}

void fs_op_setattr(fuse_req_t req, fuse_ino_t ino, struct stat *attr,
		   int to_set, struct fuse_file_info *fi)
{
	struct fs *fs = fuse_req_userdata(req);
	struct request *r;

	if (ino >= FS_VIRTUAL_INO) {
		request_refuse(req, VERB_SETATTR, ino, NULL, -EPERM);
		return;
	}
	r = request_new(fs, req, VERB_SETATTR, 0);
	if (r == NULL) {
		return;
	}
	r->ino = ino;
	if (fi != NULL) {
		r->handle = fs_pointer(fi->fh);
	}
	setattr_fill(&r->proposal.command, attr, to_set);
	setattr_start(r, 0);
}

/*
 * Whether the caller has to own the file, which the store then looks at. The
 * kernel goes by the owner that it was told last: another node may have given
 * the file away since, or have made it first.
 */
static bool must_own(const struct request *r)
{
	const struct command *c = &r->proposal.command;
	bool is_chown = (c->set & (COMMAND_SET_UID | COMMAND_SET_GID)) != 0;
	struct inode inode;

	if ((c->set & ~(uint32_t)COMMAND_SET_BY_WRITERS) == 0) {
		return false;
	}
	if (r->uid == 0 ||
	    ((c->set & COMMAND_SET_UID) != 0 && c->uid != r->uid)) {
		return false; /* No mere owner may: the kernel knows more. */
	}
	return c->ino != r->ino ||
	       store_getattr(r->fs->store, NULL, c->ino, &inode) != 0 ||
	       inode.uid == r->uid ||
	       caller_lacks_capability(
		       r->tid, is_chown ? CAP_CHOWN : CAP_FOWNER, inode.uid);
}

/* A truncation clears these bits: one that came before must not do it later. */
static bool sets_special_bits(const struct command *c)
{
	return (c->set & COMMAND_SET_MODE) != 0 &&
	       (c->mode & (S_ISUID | S_ISGID)) != 0;
}

static bool sets_contents(const struct command *c)
{
	const uint32_t owner_bits =
		COMMAND_SET_MODE | COMMAND_SET_UID | COMMAND_SET_GID;

	return (c->set & ~owner_bits) != 0;
}

static void setattr_start(struct request *r, int status)
{
	const struct command *c = &r->proposal.command;
	bool contents = sets_contents(c);

	if (status != 0) {
		if (r->handle != NULL) {
			fold_hold(r->fs, r->handle); /* It says: not changed. */
		}
		request_reply(r, request_ino_status(status));
		return;
	}
	if (contents && r->handle != NULL &&
	    fold_publish_wait(r->fs, r->handle, r, setattr_start)) {
		return;
	}
	if (fold_settle(r->fs, r->ino,
			contents || sets_special_bits(c) ? FOLD_OF_ALL
							 : FOLD_OF_NOBODY,
			r, setattr_start)) {
		return;
	}
	setattr_propose(r, 0);
}

/*
 * What is made in a directory comes first: it changes its times, and takes its
 * group. That it was refused is no error of this call.
 */
static void setattr_propose(struct request *r, int status)
{
	struct command *c = &r->proposal.command;

	if (status == -EINTR || status == -EROFS || status == -ETIMEDOUT) {
		request_reply(r, status); /* It has waited long enough. */
		return;
	}
	if (status == 0 && fold_settle_in(r->fs, r->ino, r, setattr_propose)) {
		return;
	}
	c->ino = files_real(r->fs, r->ino);
	if (must_own(r)) {
		c->flags |= COMMAND_BY_USER;
		c->uid = r->uid;
	}
	if (sets_contents(c) && r->handle != NULL) {
		r->proposal.fence = handle_fence(r->fs, r->handle, 0);
	}
	request_propose(r, setattr_done);
}

/*
 * Space is counted by the size, so to have it is to be as long. What would
 * change that, or make holes, is left to the caller to do without.
 */
void fs_op_fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset,
		     off_t length, struct fuse_file_info *fi)
{
	struct handle *handle = fs_pointer(fi->fh);
	struct request *r;

	if (mode != 0 || handle->file == NULL) {
		(void)fuse_reply_err(req, EOPNOTSUPP);
		return;
	}
	r = request_new(fuse_req_userdata(req), req, VERB_WRITE, 0);
	if (r == NULL) {
		return;
	}
	r->ino = ino;
	r->handle = handle;
	r->proposal.command.type = COMMAND_SETATTR;
	r->proposal.command.flags = COMMAND_GROW;
	r->proposal.command.set = COMMAND_SET_SIZE;
	r->proposal.command.size = (uint64_t)offset + (uint64_t)length;
	setattr_start(r, 0);
}

static void setattr_done(struct request *r, int status)
{
	bool is_fallocate = (r->proposal.command.flags & COMMAND_GROW) != 0;

	if (status == 0 && r->inode.ino == 0) {
		status = -ESTALE; /* It had no name, and is gone since. */
	}
	if (status != 0 || is_fallocate) {
		request_reply(r, request_ino_status(status));
		return;
	}
	reply_setattr(r, &r->inode);
}
