/*
 * Locks: flock(2) and fcntl(2).
 *
 *   FUSE worker    fs_op_flock(), fs_op_setlk()   who asks, for what
 *   any            lock_start()      what was folded goes out before; propose
 *   apply, loop    lock_proposed()   granted, or busy, or it waits: see wait.h
 *   any            lock_end()        answer
 *
 *   FUSE worker    fs_op_getlk()     gated, then from the store
 *   FUSE worker    lock_flush()      close(2) by a process with POSIX locks
 *
 * The rules are those of store/fsm/lock.c; who asks is in locker.h. A lock that
 * is granted is a moment of its own: what the handle had in view of before is
 * dropped, so that what is read under the lock is what others wrote before.
 *
 * Failure modes: -EROFS (not locked), -ETIMEDOUT (unknown: unlock it or close),
 * -ESTALE (the session has ended, and with it the locks of the handle), -EAGAIN
 * (somebody else has it), -EINTR, -ENOLCK (too many), -EBUSY (see wal.h).
 * Never -EDEADLK.
 * Thread: FUSE workers, helpers, and the threads that end a proposal.
 */
#include "fs/ops/lock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>

#include "fs/file/deferred.h"
#include "fs/file/lock_owner.h"
#include "fs/lock/cleanup.h"
#include "fs/lock/waiter.h"
#include "fs/request/request.h"
#include "store/base/check.h"

static void lock_start(struct request *r, int status);
static void lock_proposed(struct request *r, int status);
static void unlock_start(struct request *r, int status);
static void unlock_done(struct request *r, int status);
static void getlk_gated(struct request *r, int status);

/* ---- What the kernel asks for --------------------------------------- */

static uint8_t type_of(int type)
{
	switch (type) {
	case F_RDLCK:
		return LOCK_TYPE_SHARED;
	case F_WRLCK:
		return LOCK_TYPE_EXCLUSIVE;
	default:
		return LOCK_TYPE_UNLOCK;
	}
}

/* -EINVAL: no such range. */
static int range_of(const struct flock *in, uint64_t owner,
		    struct store_lock *out)
{
	*out = (struct store_lock){
		.owner = owner,
		.start = (uint64_t)in->l_start,
		.end = in->l_len == 0 ? LOCK_END_MAX
				      : (uint64_t)in->l_start +
						(uint64_t)in->l_len - 1,
		.pid = (uint32_t)in->l_pid,
		.kind = LOCK_KIND_POSIX,
		.type = type_of(in->l_type),
	};
	return lock_is_valid(out) ? 0 : -EINVAL;
}

/* A request for this lock, or NULL: it was refused. */
static struct request *lock_request(fuse_req_t req, fuse_ino_t ino,
				    const struct fuse_file_info *fi,
				    const struct store_lock *lock)
{
	struct handle *handle = fs_pointer(fi->fh);
	struct request *r;

	if (handle->file == NULL) {
		/* Of a virtual file. */
		request_refuse(req, VERB_LOCK, ino, NULL, -EOPNOTSUPP);
		return NULL;
	}
	r = request_new(fuse_req_userdata(req), req, VERB_LOCK, 0);
	if (r != NULL) {
		r->ino = ino;
		r->handle = handle;
		r->proposal.command.type = COMMAND_LOCK;
		r->proposal.command.lock = *lock;
	}
	return r;
}

static void ask(fuse_req_t req, fuse_ino_t ino, const struct fuse_file_info *fi,
		const struct store_lock *lock, bool may_wait)
{
	struct request *r = lock_request(req, ino, fi, lock);

	if (r == NULL) {
		return;
	}
	if (lock->type == LOCK_TYPE_UNLOCK) {
		unlock_start(r, 0);
		return;
	}
	if (may_wait) {
		r->proposal.command.flags = COMMAND_LOCK_WAIT;
		r->ended = wait_begin;
		if (wait_prepare(r) != 0) {
			request_reply(r, -ENOMEM);
			return;
		}
	}
	lock_start(r, 0);
}

void fs_op_flock(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		 int op)
{
	const int how = op & ~LOCK_NB;
	const struct store_lock lock = {
		.owner = fi->lock_owner,
		.end = LOCK_END_MAX,
		.pid = (uint32_t)fuse_req_ctx(req)->pid,
		.kind = LOCK_KIND_FLOCK,
		.type = how == LOCK_SH   ? LOCK_TYPE_SHARED
			: how == LOCK_EX ? LOCK_TYPE_EXCLUSIVE
					 : LOCK_TYPE_UNLOCK,
	};

	ask(req, ino, fi, &lock, (op & LOCK_NB) == 0);
}

void fs_op_setlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		 struct flock *wanted, int sleep)
{
	struct store_lock lock;

	if (range_of(wanted, fi->lock_owner, &lock) != 0) {
		request_refuse(req, VERB_LOCK, ino, NULL, -EINVAL);
		return;
	}
	ask(req, ino, fi, &lock, sleep != 0);
}

/* ---- Locking -------------------------------------------------------- */

static void lock_start(struct request *r, int status)
{
	struct command *c = &r->proposal.command;

	if (status != 0) {
		free(r->wait);
		request_reply(r, status);
		return;
	}
	if (fold_settle(r->fs, r->ino, FOLD_OF_CALLER, r, lock_start)) {
		return;
	}
	r->locker = locker_begin(r->fs, r->handle, c->lock.owner, c->lock.kind);
	r->proposal.fence = locker_fence(r->fs, r->handle, r->locker);
	c->ino = r->locker->ino;
	c->lock.owner = r->locker->number;
	request_propose(r, lock_proposed);
}

static void lock_proposed(struct request *r, int status)
{
	const struct command *c = &r->proposal.command;

	if (status == 0 && r->value == LOCK_QUEUED) {
		wait_watch(r);
		return;
	}
	/* One that was never sent has a number that another may get. */
	if ((status == -ETIMEDOUT || status == -EINTR) &&
	    r->proposal.submitted && (c->flags & COMMAND_LOCK_WAIT) != 0) {
		errand_cancel(r->fs, c, 0); /* It may be in the queue. */
	}
	lock_end(r, status);
}

static enum locker_news news_of(const struct request *r, int status)
{
	switch (status) {
	case -EAGAIN:
		/* Of an flock: what it had before it has lost. */
		return r->proposal.command.lock.kind == LOCK_KIND_FLOCK
			       ? LOCKER_FREE
			       : LOCKER_SAME;
	case -ETIMEDOUT:
	case -EINTR:
		return r->proposal.submitted ? LOCKER_MAY_HOLD : LOCKER_SAME;
	default:
		return LOCKER_SAME;
	}
}

/* Answers, having unlocked what nobody else can any more. */
static void reply(struct request *r, enum locker_news news, int status)
{
	struct locker_rest rest;

	if (locker_end(r->fs, r->locker, news, r->proposal.command.session,
		       &rest)) {
		errand_unlock(r->fs, &rest, true);
	}
	free(r->wait);
	request_reply(r, request_ino_status(status));
}

static void reply_granted(struct request *r, int status)
{
	(void)status; /* Always 0. */
	reply(r, LOCKER_HOLDS, 0);
}

/* Reads under the lock must see all that was written before it. */
static void grant(struct request *r)
{
	handle_renew_view(r->fs, r->handle);
	if (!pages_sync(r, r->ino, reply_granted)) {
		reply_granted(r, 0);
	}
}

/* -EBUSY if a session other than `own` has a lock on this range. */
static int check_wal_users(struct request *r, uint64_t own)
{
	struct store_lock range = r->proposal.command.lock;
	int rv;

	range.session = own;
	rv = store_lock_elsewhere(r->fs->store, handle_ino(r->fs, r->handle),
				  &range);
	return rv == 1 ? -EBUSY : rv;
}

/* If the unlock has failed, closing the file repeats it. */
static void wal_unlocked(struct request *r, int status)
{
	(void)status;
	reply(r, LOCKER_MAY_HOLD, r->published);
}

/*
 * See wal.h. The check follows the grant, so of two nodes that race at least
 * one sees the other's lock.
 */
static void wal_granted(struct request *r, int status)
{
	struct command *c = &r->proposal.command;

	(void)status; /* Always 0. */
	r->published = check_wal_users(r, c->session);
	if (r->published == 0) {
		grant(r);
		return;
	}
	r->ended = NULL;
	r->uninterruptible = true;
	r->proposal.fence = c->session;
	c->flags = 0;
	c->lock.type = LOCK_TYPE_UNLOCK;
	request_propose(r, wal_unlocked);
}

void lock_end(struct request *r, int status)
{
	const struct store_lock *lock = &r->proposal.command.lock;

	if (status == 0 && r->value == LOCK_BUSY) {
		status = -EAGAIN;
	}
	if (status != 0) {
		reply(r, news_of(r, status), status);
	} else if (wal_is_user_lock(&r->fs->wal, r->ino, lock)) {
		request_post(r, wal_granted, 0); /* It reads the database. */
	} else {
		grant(r);
	}
}

/* ---- Unlocking ------------------------------------------------------ */

static bool is_whole(const struct store_lock *lock)
{
	return lock->start == 0 && lock->end == LOCK_END_MAX;
}

static void unlock_start(struct request *r, int status)
{
	struct command *c = &r->proposal.command;

	/* What cannot go out any more under the lock does not matter now. */
	if (status != 0 && status != -ESTALE) {
		request_reply(r, status);
		return;
	}
	if (status == 0 &&
	    fold_settle(r->fs, r->ino, FOLD_OF_CALLER, r, unlock_start)) {
		return;
	}
	r->locker = locker_begin_unlock(r->fs, r->handle, c->lock.owner,
					c->lock.kind);
	if (r->locker == NULL) {
		request_reply(r, 0);
		return;
	}
	r->proposal.fence = r->locker->session;
	c->ino = r->locker->ino;
	c->lock.owner = r->locker->number;
	request_propose(r, unlock_done);
}

/* ESTALE: it was lost before, which is told, and over with that. */
static void unlock_done(struct request *r, int status)
{
	bool free_now = (status == 0 || status == -ESTALE) &&
			is_whole(&r->proposal.command.lock);

	reply(r, free_now ? LOCKER_FREE : LOCKER_SAME, status);
}

static void flush_done(struct request *r, int status)
{
	struct locker_rest rest;

	if (status != 0 && status != -ESTALE &&
	    locker_renew(r->fs, r->locker, &rest)) {
		errand_unlock(r->fs, &rest, false);
	}
	if (locker_end(r->fs, r->locker,
		       status == 0 || status == -ESTALE ? LOCKER_FREE
							: LOCKER_SAME,
		       0, &rest)) {
		errand_unlock(r->fs, &rest, true);
	}
	/* Closing does not fail of this: an errand sees to it. */
	r->after(r, 0);
}

bool lock_flush(struct request *r, uint64_t owner,
		void (*step)(struct request *r, int status))
{
	r->locker =
		locker_begin_unlock(r->fs, r->handle, owner, LOCK_KIND_POSIX);
	if (r->locker == NULL) {
		return false;
	}
	r->after = step;
	r->proposal.fence = r->locker->session;
	r->proposal.command = (struct command){
		.type = COMMAND_LOCK,
		.ino = r->locker->ino,
		.lock = {.owner = r->locker->number,
			 .end = LOCK_END_MAX,
			 .kind = LOCK_KIND_POSIX,
			 .type = LOCK_TYPE_UNLOCK},
	};
	request_propose(r, flush_done);
	return true;
}

/* ---- F_GETLK -------------------------------------------------------- */

static void reply_lock(struct request *r, const struct store_lock *found)
{
	struct flock out = {.l_type = F_UNLCK, .l_whence = SEEK_SET};

	if (found != NULL) {
		out.l_type =
			found->type == LOCK_TYPE_SHARED ? F_RDLCK : F_WRLCK;
		out.l_start = (off_t)found->start;
		out.l_len = found->end == LOCK_END_MAX
				    ? 0
				    : (off_t)(found->end - found->start + 1);
		out.l_pid = (pid_t)found->pid;
	}
	(void)fuse_reply_lock(r->req, &out);
	request_free(r);
}

void fs_op_getlk(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi,
		 struct flock *wanted)
{
	struct store_lock lock;
	struct request *r;
	struct inode made;

	if (range_of(wanted, fi->lock_owner, &lock) != 0) {
		request_refuse(req, VERB_LOCK, ino, NULL, -EINVAL);
		return;
	}
	r = lock_request(req, ino, fi, &lock);
	if (r == NULL) {
		return;
	}
	if (files_made(r->fs, ino, &made)) {
		reply_lock(r, NULL); /* Nobody else knows it yet. */
		return;
	}
	request_gate(r, getlk_gated);
}

static void getlk_gated(struct request *r, int status)
{
	struct store_lock want = r->proposal.command.lock;
	struct locker_rest self =
		locker_identity(r->fs, r->handle, want.owner, want.kind);
	struct store_lock found = {0};
	int rv = request_read_status(r, status);

	want.session = self.session;
	want.owner = self.number;
	if (rv == 0) {
		rv = store_lock_test(r->fs->store, handle_ino(r->fs, r->handle),
				     &want, &found);
	}
	if (rv == 1 && !node_is_own_session(r->fs->node, found.session)) {
		found.pid = 0; /* A number of another machine's. */
		/*
		 * SQLite trusts an index that has a user, even if that user's
		 * node fails before the lock is requested.
		 */
		if (found.type == LOCK_TYPE_SHARED &&
		    wal_is_user_lock(&r->fs->wal, r->ino, &want)) {
			rv = -EBUSY;
		}
	}
	if (rv < 0) {
		request_reply(r, rv);
		return;
	}
	reply_lock(r, rv == 1 ? &found : NULL);
}
