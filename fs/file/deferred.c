/*
 * Folds going out: with a WRITE, or published empty.
 *
 *   WRITE          fold_write_begin()   CREATE with data, or WRITE + REPLACE
 *   any            (cluster)            fold_write_end()
 *
 *   FLUSH, tick..  fold_publish()       a request that nobody waits for
 *   any            publish_done()       wakes the requests that wait
 *
 * A creation by a handle that also truncates is one command: create the file or
 * replace what is there. Without O_TRUNC (`>> key`) it is an exclusive
 * creation; if that is refused because the name exists by now, the number
 * becomes an alias of that file and the bytes go there.
 *
 *   provisional --CREATE--> creating --0, EEXIST--> committed, or alias
 *        ^                     |
 *        `-------error---------'
 *
 * Failure modes: when a program was told that its WRITE or FLUSH failed,
 * nothing is published behind its back any more: an error says "not changed",
 * and must stay true. The next WRITE of that handle tries the fold again, but
 * not over what somebody has written since: then it writes into the file as it
 * is. A fold that only a tick failed to publish stays, unless the state refused
 * it, and one of RELEASE is lost.
 * Thread: any; commands end on the loop and apply threads.
 */
#include "fs/file/deferred.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "fs/file/lock_owner.h"
#include "fs/file/park.h"
#include "store/base/check.h"

static void publish_done(struct request *p, int status);

/* ---- Ends of commands ----------------------------------------------- */

/*
 * The provisional file is what `inode` says. `handle` wrote, or is NULL: then
 * nothing is folded any more, or if it is `held`, only truncations are.
 */
static void become_real(struct files *files, struct file *file,
			const struct inode *inode, struct handle *handle,
			bool held) REQUIRES(files->lock)
{
	bool truncations_wait = handle != NULL || held;
	bool is_alias = inode->ino != file->ino;
	struct handle *h;

	HASH_DELETE(hh_name, files->by_name, file);
	file->provisional = false;
	if (is_alias) {
		file->real = file_get(files, inode->ino);
		file->real->opens += file->opens;
	} else if (file->lookups > 0) {
		file->lookups = 0;
		files->special_n--;
		file_put(files, file); /* The caller has a reference. */
	}
	DL_FOREACH (file->handles, h) {
		h->unreadable =
			is_alias && !inode_allows(inode, file->made.uid,
						  file->gid, INODE_READ);
		if (!truncations_wait || handle == h || !h->truncate) {
			handle_unfold(files, h);
		}
	}
	if (is_alias) {
		DL_CONCAT(file->real->handles, file->handles);
		file->handles = NULL;
	}
}

/* It was not published, and nobody waited for it. */
static void put_off(struct files *files, struct handle *handle,
		    const struct request *r, int status) REQUIRES(files->lock)
{
	if (status == -ENOSPC) {
		handle->due_ms = clock_ms() + FOLD_FULL_MS;
	} else if (r->refused && handle->pending) {
		handle_hold_fold(files, handle, status);
	}
}

/*
 * Whether the creation may end with what somebody made in its place. Nobody has
 * asked that file's mode: to the kernel this one is new, and the caller's.
 */
static int check_found(const struct file *file, const struct inode *inode)
{
	if (inode->mode == 0) {
		return -ESTALE; /* Removed since, and then the answer came. */
	}
	if (!S_ISREG(inode->mode)) {
		return S_ISDIR(inode->mode) ? -EISDIR : -EEXIST;
	}
	if (inode->ino == file->ino) {
		return 0; /* Made before, and the answer was lost. */
	}
	return inode_allows(inode, file->made.uid, file->gid, INODE_WRITE)
		       ? 0
		       : -EACCES;
}

/*
 * Too large, too much, a lock was lost: it is of what this one asked for, and
 * whoever waited for it to end may be told something else.
 */
static bool is_own_fault(const struct request *r, int status)
{
	return r->refused || status == -ESTALE;
}

/*
 * A CREATE has ended, of `handle` if that wrote; r->inode is what the name
 * stands for now, or stood for when it was refused. Returns what is to be said
 * of it.
 */
static int end_create(const struct request *r, struct file *file,
		      struct handle *handle, int status)
{
	struct fs *fs = r->fs;
	struct work *waiters;
	struct handle *h;

	if (status == -EEXIST) {
		status = check_found(file, &r->inode);
	}
	mutex_lock(&fs->files.lock);
	file->creating = false;
	if (status == 0) {
		become_real(&fs->files, file, &r->inode, handle, r->held);
	} else {
		if (handle != NULL) {
			handle_hold_fold(&fs->files, handle, 0);
		}
		DL_FOREACH (file->handles, h) {
			put_off(&fs->files, h, r, status);
		}
		file_forget_unmade(&fs->files, file);
	}
	waiters = park_take(&fs->files, file, NULL);
	mutex_unlock(&fs->files.lock);
	/* After a WRITE they try it without its bytes. */
	park_wake(waiters,
		  handle != NULL && is_own_fault(r, status) ? 0 : status);
	return status;
}

/* A truncation has ended, with a WRITE or only to publish. */
static void end_replace(const struct request *r, bool is_write, int status)
{
	struct fs *fs = r->fs;
	struct handle *handle = r->handle;
	const struct file *file;
	struct work *others;
	struct work *own;
	bool goes_on;

	mutex_lock(&fs->files.lock);
	handle->folding = false;
	if (status == 0 || status == -ESTALE) {
		/* A lock was lost: what was to be done under it is not. */
		handle_unfold(&fs->files, handle);
	} else if (is_write) {
		handle_hold_fold(&fs->files, handle, 0);
	} else {
		put_off(&fs->files, handle, r, status);
	}
	/* Unless it is to be published still, and would be waited for again. */
	goes_on = is_own_fault(r, status) && !handle->pending;
	file = file_real(handle->file);
	own = park_take(&fs->files, file, handle);
	others = park_take(&fs->files, file, NULL);
	mutex_unlock(&fs->files.lock);
	park_wake(own, goes_on && is_write ? 0 : status);
	park_wake(others, goes_on ? 0 : status);
}

/* ---- Publishing ----------------------------------------------------- */

static void fill_create(const struct file *file, bool exclusive,
			struct command *c)
{
	c->type = COMMAND_CREATE;
	c->ino = file->ino;
	c->parent = file->name.parent;
	c->name = file->name.bytes;
	c->name_len = file->name_len;
	c->mode = file->made.mode & 07777;
	c->uid = file->made.uid;
	c->gid = file->gid;
	if (exclusive) {
		c->flags = COMMAND_EXCLUSIVE;
	} else { /* Its maker may truncate what another one made. */
		c->flags = file->made.uid == 0 ? 0 : COMMAND_KILL_SUID;
	}
}

static struct file *find_real(struct files *files, uint64_t ino)
	REQUIRES(files->lock)
{
	struct file *file = file_find(files, ino);

	return file == NULL ? NULL : file_real(file);
}

static bool truncates(const struct file *file)
{
	const struct handle *h;

	DL_FOREACH (file->handles, h) {
		if (h->truncate) {
			return true;
		}
	}
	return false;
}

static void give_up(struct fs *fs, struct request *p)
{
	mutex_lock(&fs->files.lock);
	if (p->handle != NULL) {
		handle_put(&fs->files, p->handle);
	}
	file_put(&fs->files, p->file);
	mutex_unlock(&fs->files.lock);
	request_free(p);
}

/*
 * The request that publishes what `handle` folded; `handle` NULL: the creation
 * of `file`. NULL: nothing to do, or it is under way.
 */
static struct request *publish_new(struct fs *fs, struct file *file,
				   struct handle *handle)
	REQUIRES(fs->files.lock)
{
	struct request *p;
	struct command *c;

	if (file->provisional
		    ? file->creating
		    : handle == NULL || handle->folding || !handle->truncate) {
		return NULL;
	}
	p = request_new(fs, NULL, VERB_WRITE, 0);
	if (p == NULL) {
		return NULL; /* No memory: it stays folded. */
	}
	c = &p->proposal.command;
	p->file = file;
	file->refs++;
	if (file->provisional) {
		file->creating = true;
		fill_create(file, true, c);
		return p;
	}
	p->handle = handle;
	handle->refs++;
	handle->folding = true;
	c->type = COMMAND_TRUNCATE;
	c->target = handle->seen;
	c->flags = handle->kill_suid ? COMMAND_KILL_SUID : 0;
	c->ino = file_real(file)->ino;
	p->proposal.fence = handle_fence_locked(&fs->files, handle, 0);
	return p;
}

static void publish_send(struct request *p)
{
	if (p != NULL) {
		request_propose(p, publish_done);
	}
}

static void publish_done(struct request *p, int status)
{
	struct fs *fs = p->fs;

	if (p->handle != NULL) {
		end_replace(p, false, status);
	} else {
		(void)end_create(p, p->file, NULL, status);
	}
	give_up(fs, p);
}

void fold_publish(struct fs *fs, struct handle *handle)
{
	struct request *p = NULL;

	mutex_lock(&fs->files.lock);
	if (handle->pending) {
		p = publish_new(fs, handle->file, handle);
	}
	mutex_unlock(&fs->files.lock);
	publish_send(p);
}

void fold_publish_new(struct fs *fs, struct handle *handle)
{
	struct request *p = NULL;

	mutex_lock(&fs->files.lock);
	if (handle->pending && handle->file->provisional) {
		p = publish_new(fs, handle->file, NULL);
	}
	if (p != NULL) {
		p->held = true;
	}
	mutex_unlock(&fs->files.lock);
	publish_send(p);
}

/* Of a provisional file: it is on its way, or goes by itself. */
static bool is_coming(const struct file *file)
{
	const struct handle *h;

	DL_FOREACH (file->handles, h) {
		if (h->pending) {
			return true;
		}
	}
	return file->creating;
}

void fold_publish_name(struct fs *fs, const struct file_name *name)
{
	struct request *p = NULL;
	struct file *file;

	mutex_lock(&fs->files.lock);
	file = file_find_named(&fs->files, name);
	if (file != NULL && is_coming(file)) {
		p = publish_new(fs, file, NULL);
	}
	mutex_unlock(&fs->files.lock);
	publish_send(p);
}

static void publish_send_all(struct work *list)
{
	while (list != NULL) {
		struct request *p = CONTAINER_OF(list, struct request, work);

		list = list->next;
		publish_send(p);
	}
}

void fold_publish_in(struct fs *fs, uint64_t parent)
{
	struct work *list = NULL;
	struct file *file;
	struct file *tmp;

	mutex_lock(&fs->files.lock);
	HASH_ITER (hh_name, fs->files.by_name, file, tmp) {
		struct request *p = NULL;

		if (file->name.parent == parent && is_coming(file)) {
			p = publish_new(fs, file, NULL);
		}
		if (p != NULL) {
			p->work.next = list;
			list = &p->work;
		}
	}
	mutex_unlock(&fs->files.lock);
	publish_send_all(list);
}

bool fold_publish_wait(struct fs *fs, struct handle *handle, struct request *r,
		       request_step step)
{
	struct request *p = NULL;
	bool parked = false;
	struct file *file;
	int untold;

	mutex_lock(&fs->files.lock);
	file = file_real(handle->file);
	untold = handle->untold;
	handle->untold = 0;
	if (handle->pending) {
		p = publish_new(fs, file, handle);
		parked = file->creating || handle->folding;
	}
	if (parked) {
		park(&fs->files, file, r, step);
	}
	mutex_unlock(&fs->files.lock);
	publish_send(p);
	if (parked) {
		request_watch(r);
	} else if (untold != 0) {
		request_post(r, step, untold);
	}
	return parked || untold != 0;
}

void fold_hold(struct fs *fs, struct handle *handle)
{
	mutex_lock(&fs->files.lock);
	handle_hold_fold(&fs->files, handle, 0);
	mutex_unlock(&fs->files.lock);
}

/* Truncations of that process, or of all (0), are put on *list. */
static bool publish_process(struct fs *fs, struct file *file, pid_t process,
			    struct work **list) REQUIRES(fs->files.lock)
{
	bool busy = false;
	struct handle *h;

	DL_FOREACH (file->handles, h) {
		struct request *p;

		if (!h->truncate || !h->pending ||
		    (process != 0 && h->process != process)) {
			continue;
		}
		p = publish_new(fs, file, h);
		if (p != NULL) {
			p->work.next = *list;
			*list = &p->work;
		}
		busy = busy || h->folding;
	}
	return busy;
}

bool fold_settle(struct fs *fs, uint64_t ino, enum fold_whose whose,
		 struct request *r, request_step step)
{
	struct request *p = NULL;
	struct work *list = NULL;
	struct file *file;
	pid_t process = 0;
	bool parked = false;

	mutex_lock(&fs->files.lock);
	file = find_real(&fs->files, ino);
	if (file == NULL || !truncates(file)) {
		whose = FOLD_OF_NOBODY;
	}
	mutex_unlock(&fs->files.lock);
	if (file == NULL) {
		return false;
	}
	if (whose == FOLD_OF_CALLER) {
		process = caller_pid(r->tid); /* Not under the lock. */
		whose = process == 0 ? FOLD_OF_NOBODY : whose;
	}

	mutex_lock(&fs->files.lock);
	file = find_real(&fs->files, ino);
	if (file != NULL && file->provisional) {
		p = publish_new(fs, file, NULL);
		parked = file->creating;
	} else if (file != NULL && whose != FOLD_OF_NOBODY) {
		parked = publish_process(fs, file, process, &list);
	}
	if (parked) {
		park(&fs->files, file, r, step);
	}
	mutex_unlock(&fs->files.lock);
	publish_send(p);
	publish_send_all(list);
	if (parked) {
		request_watch(r);
	}
	return parked;
}

bool fold_settle_reader(struct fs *fs, struct request *r, request_step step)
{
	const struct handle *h = r->handle;
	bool others;

	mutex_lock(&fs->files.lock);
	others = fs->files.folds != NULL && !h->truncate &&
		 !h->file->provisional && truncates(file_real(h->file));
	mutex_unlock(&fs->files.lock);
	return others && fold_settle(fs, h->file->ino, FOLD_OF_CALLER, r, step);
}

static void first_write_awaited(struct request *r, int status);

/*
 * Parks r until the provisional file is committed: by its first write, or
 * without bytes once the wait that fold.h describes is over. Returns false if r
 * was not parked. The caller passes *out to publish_send().
 */
static bool await_first_write(struct fs *fs, struct file *file,
			      struct request *r, request_step step,
			      struct request **out) REQUIRES(fs->files.lock)
{
	/* A caller without a pid may be the opener, and wait for itself. */
	uint64_t wait_ms = truncates(file) && r->tid != 0 ? FOLD_WAIT_LONG_MS
							  : FOLD_WAIT_SHORT_MS;

	*out = NULL;
	if (!file->creating && clock_ms() < file->made_ms + wait_ms) {
		r->patience_ms = file->made_ms + wait_ms;
	} else {
		*out = publish_new(fs, file, NULL);
		if (!file->creating) {
			return false; /* No memory. */
		}
	}
	if (*out != NULL) {
		(*out)->held = true;
	}
	r->after = step;
	park(&fs->files, file, r, first_write_awaited);
	return true;
}

/*
 * -EINTR also comes from the tick when the wait is over, and from a first write
 * that was interrupted. The caller then looks again.
 */
static void first_write_awaited(struct request *r, int status)
{
	bool is_over = r->patience_ms != 0 && clock_ms() >= r->patience_ms;

	if (status == -EINTR && (is_over || r->interrupted_ms == 0)) {
		status = 0;
	}
	r->patience_ms = 0;
	r->after(r, status);
}

/*
 * True if r has to wait for the provisional file. Files created after r's first
 * look do not count, so that the wait ends in a busy directory.
 */
static bool precedes(const struct file *file, struct request *r)
{
	if (r->first_look_ms == 0) {
		r->first_look_ms = clock_ms();
	}
	return is_coming(file) && file->made_ms <= r->first_look_ms;
}

bool fold_await_name(struct fs *fs, struct request *r, request_step step)
{
	const struct command *c = &r->proposal.command;
	struct file_name name = {.parent = c->parent};
	struct request *p = NULL;
	struct file *file;
	bool parked;

	memcpy(name.bytes, c->name, c->name_len);
	mutex_lock(&fs->files.lock);
	file = file_find_named(&fs->files, &name);
	parked = file != NULL && precedes(file, r) &&
		 await_first_write(fs, file, r, step, &p);
	mutex_unlock(&fs->files.lock);
	publish_send(p);
	if (parked) {
		request_watch(r);
	}
	return parked;
}

/*
 * A provisional file in the directory that r has to wait for, or NULL. With a
 * `line`, only files that one of its processes created count.
 */
static struct file *find_made_in(struct fs *fs, uint64_t parent,
				 struct request *r,
				 const struct caller_ancestry *line)
	REQUIRES(fs->files.lock)
{
	struct file *file;
	struct file *tmp;

	HASH_ITER (hh_name, fs->files.by_name, file, tmp) {
		if (file->name.parent == parent && precedes(file, r) &&
		    (line == NULL || file_is_opened_in(file, line))) {
			return file;
		}
	}
	return NULL;
}

bool fold_settle_in(struct fs *fs, uint64_t parent, struct request *r,
		    request_step step)
{
	struct request *p = NULL;
	struct caller_ancestry line;
	struct file *file;
	bool parked;

	mutex_lock(&fs->files.lock);
	file = find_made_in(fs, parent, r, NULL);
	mutex_unlock(&fs->files.lock);
	if (file == NULL) {
		return false;
	}
	caller_get_ancestry(r->tid, &line); /* Not under the lock. */
	mutex_lock(&fs->files.lock);
	file = find_made_in(fs, parent, r, &line);
	if (file != NULL) {
		p = publish_new(fs, file, NULL);
		parked = file->creating;
		if (parked) {
			park(&fs->files, file, r, step);
		}
	} else {
		file = find_made_in(fs, parent, r, NULL);
		parked = file != NULL &&
			 await_first_write(fs, file, r, step, &p);
	}
	mutex_unlock(&fs->files.lock);
	publish_send(p);
	if (parked) {
		request_watch(r);
	}
	return parked;
}

/* ---- Looking -------------------------------------------------------- */

/*
 * When the process truncated the file, last; 0: it did not. 0: any process.
 * *by_user becomes true if it was not root.
 */
static int64_t truncated_at(const struct file *file, pid_t process,
			    bool *by_user)
{
	const struct handle *handle;
	int64_t time_ns = 0;

	DL_FOREACH (file->handles, handle) {
		if (!handle->truncate ||
		    (process != 0 && handle->process != process)) {
			continue;
		}
		*by_user |= handle->kill_suid;
		if (handle->truncated_ns > time_ns) {
			time_ns = handle->truncated_ns;
		}
	}
	return time_ns;
}

/* The same of files made in a directory. */
static int64_t made_at(struct files *files, uint64_t parent, pid_t process)
	REQUIRES(files->lock)
{
	int64_t time_ns = 0;
	struct file *file;
	struct file *tmp;

	HASH_ITER (hh_name, files->by_name, file, tmp) {
		if (file->name.parent == parent &&
		    (process == 0 || file_is_opened_by(file, process)) &&
		    file->made.mtime_ns > time_ns) {
			time_ns = file->made.mtime_ns;
		}
	}
	return time_ns;
}

/*
 * When the process changed the file or directory in a way that is folded. As
 * truncated_at().
 */
static int64_t changed_at(struct fs *fs, uint64_t ino,
			  const struct inode *inode, pid_t process,
			  bool *by_user)
{
	struct file *file = NULL;
	int64_t time_ns = 0;

	mutex_lock(&fs->files.lock);
	if (S_ISDIR(inode->mode)) {
		time_ns = made_at(&fs->files, ino, process);
	} else if (fs->files.folds != NULL) {
		file = find_real(&fs->files, ino);
	}
	if (file != NULL) {
		time_ns = truncated_at(file, process, by_user);
	}
	mutex_unlock(&fs->files.lock);
	return time_ns;
}

/* See follows_old_size(). */
static void note_reported_size(struct fs *fs, uint64_t ino, uint64_t size)
{
	struct file *file;
	struct handle *h;

	mutex_lock(&fs->files.lock);
	file = find_real(&fs->files, ino);
	DL_FOREACH (file == NULL ? NULL : file->handles, h) {
		h->reported_size = size;
	}
	mutex_unlock(&fs->files.lock);
}

bool files_overlay(struct fs *fs, uint64_t ino, pid_t tid, struct inode *inode)
{
	bool by_any_user = false;
	bool by_user = false;
	int64_t time_ns = changed_at(fs, ino, inode, 0, &by_any_user);
	pid_t process;

	if (time_ns == 0) {
		return true;
	}
	process = caller_pid(tid);
	time_ns = process == 0 ? 0
			       : changed_at(fs, ino, inode, process, &by_user);
	if (time_ns == 0) {
		if (inode->size != 0) {
			note_reported_size(fs, ino, inode->size);
		}
		return false;
	}
	inode->mtime_ns = time_ns;
	inode->ctime_ns = time_ns;
	if (!S_ISDIR(inode->mode)) {
		inode->size = 0;
	}
	if (by_user) {
		inode_kill_suid(inode);
	}
	return false;
}

/* ---- Writing -------------------------------------------------------- */

enum fold_way { FOLD_GO, FOLD_PARK, FOLD_PUBLISH, FOLD_SETTLE, FOLD_LOOK };

/*
 * Of a mapping: on any of the inode's handles that may write. It is no write
 * of that handle's program, so it takes no fold with it, but comes after it, as
 * all that changes bytes on this node does.
 */
static enum fold_way choose_page_way(struct fs *fs, struct request *r)
	REQUIRES(fs->files.lock)
{
	struct handle *h = r->handle;
	struct file *file = h->file;
	struct command *c = &r->proposal.command;

	if (file->creating || h->folding) {
		return FOLD_PARK;
	}
	if (file->provisional || h->truncate) {
		handle_fold(&fs->files, h);
		return FOLD_PUBLISH;
	}
	c->type = COMMAND_WRITE;
	c->flags = COMMAND_WITHIN;
	c->offset = r->offset;
	c->ino = file_real(file)->ino;
	return FOLD_GO;
}

static enum fold_way choose_way(struct fs *fs, struct request *r)
	REQUIRES(fs->files.lock)
{
	struct handle *h = r->handle;
	struct file *file = h->file;
	struct command *c = &r->proposal.command;
	bool append = (r->open_flags & O_APPEND) != 0;
	bool first = append || r->offset == 0;
	bool again = h->truncate && !h->pending; /* It was refused before. */

	c->type = COMMAND_WRITE;
	c->flags = r->uid == 0 ? 0 : COMMAND_KILL_SUID;
	c->offset = append ? 0 : r->offset;
	c->ino = file_real(file)->ino;
	if (file->creating || h->folding) {
		return FOLD_PARK;
	}
	if (!first && (file->provisional || h->truncate)) {
		handle_fold(&fs->files, h);
		return FOLD_PUBLISH;
	}
	if (file->provisional) {
		fill_create(file, !h->truncate || again, c);
		c->flags |= r->uid == 0 ? 0 : COMMAND_KILL_SUID;
		file->creating = true;
	} else if (again) {
		return FOLD_LOOK;
	} else if (h->truncate) {
		c->flags |= COMMAND_REPLACE;
		h->folding = true;
	} else {
		c->flags |= append ? COMMAND_APPEND : 0;
		return truncates(file_real(file)) ? FOLD_SETTLE : FOLD_GO;
	}
	return FOLD_GO;
}

/*
 * A truncation that was refused is tried again if nobody has written since it
 * was asked for. That may be long ago, and this node was perhaps cut off.
 */
static void write_look(struct request *r, int status)
{
	struct fs *fs = r->fs;
	struct handle *h = r->handle;
	struct inode inode = {0};

	if (status != 0 && (status != -EINTR || fs_has_no_cluster(fs))) {
		status = -EROFS; /* Nothing was sent. */
	}
	if (status == 0) {
		status = store_getattr(fs->store, NULL, handle_ino(fs, h),
				       &inode);
	}
	mutex_lock(&fs->files.lock);
	if (status == 0 && inode.written == h->seen) {
		handle_fold(&fs->files, h);
	} else if (status == 0) {
		handle_unfold(&fs->files, h);
	}
	mutex_unlock(&fs->files.lock);
	r->after(r, status);
}

/*
 * True if the first write after a deferred truncation starts at the old size,
 * and the writer may have taken that size from fstat(2), as fseek(3) to the end
 * does. The kernel sends no handle with fstat(2), so only a caller that is
 * known to be the opener gets size 0. The write would prefix the value with NUL
 * bytes.
 *
 * lseek(2) has a handle, but returns the size that the kernel heard last, which
 * may be from the reply to another caller.
 */
static bool follows_old_size(struct fs *fs, const struct request *r)
{
	const struct handle *h = r->handle;
	bool at_old_size;
	pid_t opener;

	if (r->offset == 0 || r->page || (r->open_flags & O_APPEND) != 0) {
		return false;
	}
	mutex_lock(&fs->files.lock);
	at_old_size = h->truncate && h->reported_size == r->offset;
	opener = h->seeked_end ? 0 : h->process;
	mutex_unlock(&fs->files.lock);
	return at_old_size && (opener == 0 || caller_pid(r->tid) != opener);
}

bool fold_write_begin(struct fs *fs, struct request *r, request_step step)
{
	struct file *file = r->handle->file;
	enum fold_way way;

	if (follows_old_size(fs, r)) {
		request_post(r, step, -ESTALE);
		return false;
	}
	mutex_lock(&fs->files.lock);
	way = r->page ? choose_page_way(fs, r) : choose_way(fs, r);
	if (way == FOLD_PARK) {
		park(&fs->files, file_real(file), r, step);
	}
	mutex_unlock(&fs->files.lock);
	switch (way) {
	case FOLD_PARK:
		request_watch(r);
		return false;
	case FOLD_PUBLISH:
		if (!fold_publish_wait(fs, r->handle, r, step)) {
			request_post(r, step, -ENOMEM);
		}
		return false;
	case FOLD_SETTLE:
		return !fold_settle(fs, file->ino, FOLD_OF_ALL, r, step);
	case FOLD_LOOK:
		r->after = step;
		request_gate(r, write_look);
		return false;
	case FOLD_GO:
	default:
		return true;
	}
}

bool fold_write_end(struct request *r, int status, request_step step)
{
	const struct command *c = &r->proposal.command;

	if (c->type == COMMAND_CREATE) {
		int rv = end_create(r, r->handle->file, r->handle, status);

		if (status == -EEXIST) {
			request_post(r, step, rv);
			return false;
		}
	} else if ((c->flags & COMMAND_REPLACE) != 0) {
		end_replace(r, true, status);
	}
	return true;
}
