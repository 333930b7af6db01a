/*
 * Folds going out: with a WRITE, or published empty.
 *
 *   WRITE        deferred_write_begin()  CREATE with data, or WRITE + REPLACE
 *   any          deferred_write_end()    after the proposal
 *
 *   FLUSH, tick  deferred_commit()       starts a background request
 *   any          commit_done()           wakes the parked requests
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
#include <string.h>
#include <sys/stat.h>

#include "fs/file/lock_owner.h"
#include "fs/proc/caller.h"
#include "store/base/check.h"

enum { COMMITS_PER_TICK_MAX = 64 };

/* Keeps the IDs of parked requests apart from those that the node assigns. */
static const uint64_t parked_bit = UINT64_C(1) << 63;

/* Commits a deferred create, or the deferred truncation of base.handle. */
struct commit_request {
	struct request base;
	struct files *files;
	struct file *file;
	bool keeps_truncates; /* After the create, truncations stay deferred. */
};

static struct commit_request *commit_of(struct request *commit)
{
	return CONTAINER_OF(commit, struct commit_request, base);
}

static void commit_done(struct request *commit, int status);

/* ---- Parked requests ------------------------------------------------ */

/* Ends the wait with -EINTR. Nothing was proposed, so `abandon` is moot. */
static void park_cancel(void *ctx, uint64_t id, bool abandon)
{
	struct files *files = ctx;
	struct request *r = NULL;
	struct work **at;

	(void)abandon;
	mutex_lock(&files->lock);
	for (at = &files->parked; *at != NULL; at = &(*at)->next) {
		r = CONTAINER_OF(*at, struct request, work);
		if (r->id == id) {
			*at = r->work.next;
			break;
		}
		r = NULL;
	}
	mutex_unlock(&files->lock);
	if (r != NULL) {
		request_wake(r, -EINTR);
	}
}

/*
 * Makes r wait until the create or truncation of `file` has ended, or until r
 * is cancelled. After unlocking, the caller must call request_watch().
 */
static void park(struct files *files, const struct file *file,
		 struct request *r, request_step step) REQUIRES(files->lock)
{
	files->parks++;
	request_park(r, step, parked_bit | files->parks,
		     (struct request_cancel){park_cancel, files});
	r->parked_on = file;
	r->work.next = files->parked;
	files->parked = &r->work;
}

/*
 * Removes the requests that wait for `file` and returns them, oldest first.
 * With a handle, it takes only the requests of that handle.
 */
static struct work *park_take(struct files *files, const struct file *file,
			      const struct handle *handle) REQUIRES(files->lock)
{
	struct work **at = &files->parked;
	struct work *taken = NULL;

	while (*at != NULL) {
		struct work *work = *at;
		const struct request *r =
			CONTAINER_OF(work, struct request, work);

		if (r->parked_on == file &&
		    (handle == NULL || r->handle == handle)) {
			*at = work->next;
			work->next = taken;
			taken = work;
		} else {
			at = &work->next;
		}
	}
	return taken;
}

/* Resumes the requests from park_take(). Called without files->lock. */
static void park_wake(struct work *waiters, int status)
{
	while (waiters != NULL) {
		struct request *r = CONTAINER_OF(waiters, struct request, work);

		waiters = waiters->next;
		request_wake(r, status);
	}
}

void deferred_sleep(struct files *files, struct request *r, request_step step)
{
	mutex_lock(&files->lock);
	park(files, NULL, r, step);
	mutex_unlock(&files->lock);
	request_watch(r);
}

/* ---- Ends of commands ----------------------------------------------- */

/*
 * The provisional file is what `inode` says. `handle` wrote, or is NULL: then
 * nothing is folded any more, or if it is `held`, only truncations are.
 */
static void mark_committed(struct files *files, struct file *file,
			   const struct inode *inode, struct handle *handle,
			   bool keeps_truncates) REQUIRES(files->lock)
{
	bool truncations_wait = handle != NULL || keeps_truncates;
	bool is_alias = inode->ino != file->ino;
	struct handle *h;

	HASH_DELETE(hh_name, files->by_name, file);
	file->provisional = false;
	if (is_alias) {
		file->real = file_get(files, inode->ino);
		file->real->opens += file->opens;
	} else if (file->lookups > 0) {
		file->lookups = 0;
		files->looked_up_n--;
		file_put(files, file); /* The caller has a reference. */
	}
	DL_FOREACH (file->handles, h) {
		h->unreadable =
			is_alias && !inode_allows(inode, file->attr.uid,
						  file->gid, INODE_READ);
		if (!truncations_wait || handle == h || !h->truncate) {
			handle_clear_deferred(files, h);
		}
	}
	if (is_alias) {
		DL_CONCAT(file->real->handles, file->handles);
		file->handles = NULL;
	}
}

/* It was not published, and nobody waited for it. */
static void postpone(struct files *files, struct handle *handle,
		     const struct request *r, int status) REQUIRES(files->lock)
{
	if (status == -ENOSPC) {
		handle->due_ms = clock_ms() + DEFERRED_RETRY_FULL_MS;
	} else if (r->rejected && handle->pending) {
		handle_suspend_deferred(files, handle, status);
	}
}

/*
 * Whether the creation may end with what somebody made in its place. Nobody has
 * asked that file's mode: to the kernel this one is new, and the caller's.
 */
static int check_existing(const struct file *file, const struct inode *inode)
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
	return inode_allows(inode, file->attr.uid, file->gid, INODE_WRITE)
		       ? 0
		       : -EACCES;
}

/*
 * Too large, too much, a lock was lost: it is of what this one asked for, and
 * whoever waited for it to end may be told something else.
 */
static bool is_request_specific(const struct request *r, int status)
{
	return r->rejected || status == -ESTALE;
}

/*
 * A CREATE has ended, of `handle` if that wrote; r->inode is what the name
 * stands for now, or stood for when it was refused. Returns what is to be said
 * of it.
 */
static int end_create(struct files *files, const struct request *r,
		      struct file *file, struct handle *handle,
		      bool keeps_truncates, int status)
{
	struct work *waiters;
	struct handle *h;

	if (status == -EEXIST) {
		status = check_existing(file, &r->inode);
	}
	mutex_lock(&files->lock);
	file->creating = false;
	if (status == 0) {
		mark_committed(files, file, &r->inode, handle, keeps_truncates);
	} else {
		if (handle != NULL) {
			handle_suspend_deferred(files, handle, 0);
		}
		DL_FOREACH (file->handles, h) {
			postpone(files, h, r, status);
		}
		file_discard_provisional(files, file);
	}
	waiters = park_take(files, file, NULL);
	mutex_unlock(&files->lock);
	/* After a WRITE they try it without its bytes. */
	park_wake(waiters, handle != NULL && is_request_specific(r, status)
				   ? 0
				   : status);
	return status;
}

/* A truncation has ended, with a WRITE or only to publish. */
static void end_truncate(struct files *files, const struct request *r,
			 bool is_write, int status)
{
	struct handle *handle = r->handle;
	const struct file *file;
	struct work *others;
	struct work *own;
	bool may_continue;

	mutex_lock(&files->lock);
	handle->committing = false;
	if (status == 0 || status == -ESTALE) {
		/* A lock was lost: what was to be done under it is not. */
		handle_clear_deferred(files, handle);
	} else if (is_write) {
		handle_suspend_deferred(files, handle, 0);
	} else {
		postpone(files, handle, r, status);
	}
	/* Unless it is to be published still, and would be waited for again. */
	may_continue = is_request_specific(r, status) && !handle->pending;
	file = file_real(handle->file);
	own = park_take(files, file, handle);
	others = park_take(files, file, NULL);
	mutex_unlock(&files->lock);
	park_wake(own, may_continue && is_write ? 0 : status);
	park_wake(others, may_continue ? 0 : status);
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
	c->mode = file->attr.mode & 07777;
	c->uid = file->attr.uid;
	c->gid = file->gid;
	if (exclusive) {
		c->flags = COMMAND_EXCLUSIVE;
	} else { /* Its maker may truncate what another one made. */
		c->flags = file->attr.uid == 0 ? 0 : COMMAND_KILL_SUID;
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

/*
 * The request that publishes what `handle` folded; `handle` NULL: the creation
 * of `file`. NULL: nothing to do, or it is under way.
 */
static struct request *commit_new(struct files *files, struct file *file,
				  struct handle *handle) REQUIRES(files->lock)
{
	struct request *commit;
	struct command *c;

	if (file->provisional ? file->creating
			      : handle == NULL || handle->committing ||
					!handle->truncate) {
		return NULL;
	}
	commit = request_new_embedded(files->requests, NULL, VERB_WRITE,
				      sizeof(struct commit_request), 0);
	if (commit == NULL) {
		return NULL; /* No memory: it stays folded. */
	}
	c = &commit->proposal.command;
	commit_of(commit)->files = files;
	commit_of(commit)->file = file;
	file->refs++;
	if (file->provisional) {
		file->creating = true;
		fill_create(file, true, c);
		return commit;
	}
	commit->handle = handle;
	handle->refs++;
	handle->committing = true;
	c->type = COMMAND_TRUNCATE;
	c->target = handle->seen_written;
	c->flags = handle->kill_suid ? COMMAND_KILL_SUID : 0;
	c->ino = file_real(file)->ino;
	commit->proposal.fence = lock_owner_io_fence_locked(files, handle, 0);
	return commit;
}

static void commit_send(struct request *commit)
{
	if (commit != NULL) {
		request_propose(commit, commit_done);
	}
}

static void commit_done(struct request *commit, int status)
{
	struct files *files = commit_of(commit)->files;
	struct file *file = commit_of(commit)->file;

	if (commit->handle != NULL) {
		end_truncate(files, commit, false, status);
	} else {
		(void)end_create(files, commit, file, NULL,
				 commit_of(commit)->keeps_truncates, status);
	}
	mutex_lock(&files->lock);
	if (commit->handle != NULL) {
		handle_put(files, commit->handle);
	}
	file_put(files, file);
	mutex_unlock(&files->lock);
	request_free(commit);
}

void deferred_commit(struct files *files, struct handle *handle)
{
	struct request *commit = NULL;

	mutex_lock(&files->lock);
	if (handle->pending) {
		commit = commit_new(files, handle->file, handle);
	}
	mutex_unlock(&files->lock);
	commit_send(commit);
}

/*
 * Its program may still write: commits the name if that is new, with no bytes.
 * Truncations go on waiting. Does not wait.
 */
static void commit_create_only(struct files *files, struct handle *handle)
{
	struct request *commit = NULL;

	mutex_lock(&files->lock);
	if (handle->pending && handle->file->provisional) {
		commit = commit_new(files, handle->file, NULL);
	}
	if (commit != NULL) {
		commit_of(commit)->keeps_truncates = true;
	}
	mutex_unlock(&files->lock);
	commit_send(commit);
}

void deferred_tick(struct files *files)
{
	struct handle *due[COMMITS_PER_TICK_MAX];
	uint64_t now_ms = clock_ms();
	struct handle *h;
	unsigned n = 0;

	mutex_lock(&files->lock);
	DL_FOREACH2(files->deferred, h, deferred_next)
	{
		if (n < COMMITS_PER_TICK_MAX && h->file->provisional &&
		    now_ms >= h->due_ms) {
			h->due_ms = now_ms + DEFERRED_RETRY_MS;
			h->refs++;
			due[n++] = h;
		}
	}
	mutex_unlock(&files->lock);

	for (unsigned i = 0; i < n; i++) {
		commit_create_only(files, due[i]);
		mutex_lock(&files->lock);
		handle_put(files, due[i]);
		mutex_unlock(&files->lock);
	}
}

/* Of a provisional file: it is on its way, or goes by itself. */
static bool will_be_committed(const struct file *file)
{
	const struct handle *h;

	DL_FOREACH (file->handles, h) {
		if (h->pending) {
			return true;
		}
	}
	return file->creating;
}

void deferred_commit_name(struct files *files, const struct file_name *name)
{
	struct request *commit = NULL;
	struct file *file;

	mutex_lock(&files->lock);
	file = file_find_named(files, name);
	if (file != NULL && will_be_committed(file)) {
		commit = commit_new(files, file, NULL);
	}
	mutex_unlock(&files->lock);
	commit_send(commit);
}

static void commit_send_all(struct work *list)
{
	while (list != NULL) {
		struct request *commit =
			CONTAINER_OF(list, struct request, work);

		list = list->next;
		commit_send(commit);
	}
}

void deferred_commit_dir(struct files *files, uint64_t parent)
{
	struct work *list = NULL;
	struct file *file;
	struct file *tmp;

	mutex_lock(&files->lock);
	HASH_ITER (hh_name, files->by_name, file, tmp) {
		struct request *commit = NULL;

		if (file->name.parent == parent && will_be_committed(file)) {
			commit = commit_new(files, file, NULL);
		}
		if (commit != NULL) {
			commit->work.next = list;
			list = &commit->work;
		}
	}
	mutex_unlock(&files->lock);
	commit_send_all(list);
}

bool deferred_commit_wait(struct files *files, struct handle *handle,
			  struct request *r, request_step step)
{
	struct request *commit = NULL;
	bool parked = false;
	struct file *file;
	int unreported_error;

	mutex_lock(&files->lock);
	file = file_real(handle->file);
	unreported_error = handle->unreported_error;
	handle->unreported_error = 0;
	if (handle->pending) {
		commit = commit_new(files, file, handle);
		parked = file->creating || handle->committing;
	}
	if (parked) {
		park(files, file, r, step);
	}
	mutex_unlock(&files->lock);
	commit_send(commit);
	if (parked) {
		request_watch(r);
	} else if (unreported_error != 0) {
		request_post(r, step, unreported_error);
	}
	return parked || unreported_error != 0;
}

bool deferred_is_pending(struct files *files, const struct handle *handle,
			 struct caller_flush *flush)
{
	bool pending;

	mutex_lock(&files->lock);
	pending = handle->pending || handle->unreported_error != 0;
	flush->opener = handle->process;
	flush->inos[0] = handle->file->ino;
	flush->inos[1] = file_real(handle->file)->ino;
	mutex_unlock(&files->lock);
	return pending;
}

void deferred_suspend(struct files *files, struct handle *handle)
{
	mutex_lock(&files->lock);
	handle_suspend_deferred(files, handle, 0);
	mutex_unlock(&files->lock);
}

/* Truncations of that process, or of all (0), are put on *list. */
static bool commit_truncates(struct files *files, struct file *file,
			     pid_t process, struct work **list)
	REQUIRES(files->lock)
{
	bool busy = false;
	struct handle *h;

	DL_FOREACH (file->handles, h) {
		struct request *commit;

		if (!h->truncate || !h->pending ||
		    (process != 0 && h->process != process)) {
			continue;
		}
		commit = commit_new(files, file, h);
		if (commit != NULL) {
			commit->work.next = *list;
			*list = &commit->work;
		}
		busy = busy || h->committing;
	}
	return busy;
}

bool deferred_resolve(struct files *files, uint64_t ino,
		      enum deferred_scope scope, struct request *r,
		      request_step step)
{
	struct request *commit = NULL;
	struct work *list = NULL;
	struct file *file;
	pid_t process = 0;
	bool parked = false;

	mutex_lock(&files->lock);
	file = find_real(files, ino);
	if (file == NULL || !truncates(file)) {
		scope = DEFERRED_CREATE_ONLY;
	}
	mutex_unlock(&files->lock);
	if (file == NULL) {
		return false;
	}
	if (scope == DEFERRED_OF_CALLER) {
		process = caller_pid(r->tid); /* Not under the lock. */
		scope = process == 0 ? DEFERRED_CREATE_ONLY : scope;
	}

	mutex_lock(&files->lock);
	file = find_real(files, ino);
	if (file != NULL && file->provisional) {
		commit = commit_new(files, file, NULL);
		parked = file->creating;
	} else if (file != NULL && scope != DEFERRED_CREATE_ONLY) {
		parked = commit_truncates(files, file, process, &list);
	}
	if (parked) {
		park(files, file, r, step);
	}
	mutex_unlock(&files->lock);
	commit_send(commit);
	commit_send_all(list);
	if (parked) {
		request_watch(r);
	}
	return parked;
}

bool deferred_resolve_for_read(struct files *files, struct request *r,
			       request_step step)
{
	const struct handle *h = r->handle;
	bool others;

	mutex_lock(&files->lock);
	others = files->deferred != NULL && !h->truncate &&
		 !h->file->provisional && truncates(file_real(h->file));
	mutex_unlock(&files->lock);
	return others && deferred_resolve(files, h->file->ino,
					  DEFERRED_OF_CALLER, r, step);
}

static void first_write_resumed(struct request *r, int status);

/*
 * Parks r until the provisional file is committed: by its first write, or
 * without bytes once the wait that deferred.h describes is over. Returns false
 * if r was not parked. The caller passes *out to commit_send().
 */
static bool await_first_write(struct files *files, struct file *file,
			      struct request *r, request_step step,
			      struct request **out) REQUIRES(files->lock)
{
	/* A caller without a pid may be the opener, and wait for itself. */
	uint64_t wait_ms = truncates(file) && r->tid != 0
				   ? DEFERRED_WAIT_LONG_MS
				   : DEFERRED_WAIT_SHORT_MS;

	*out = NULL;
	if (!file->creating && clock_ms() < file->created_ms + wait_ms) {
		r->deadline_ms = file->created_ms + wait_ms;
	} else {
		*out = commit_new(files, file, NULL);
		if (!file->creating) {
			return false; /* No memory. */
		}
	}
	if (*out != NULL) {
		commit_of(*out)->keeps_truncates = true;
	}
	r->resume = step;
	park(files, file, r, first_write_resumed);
	return true;
}

/*
 * -EINTR also comes from the tick when the wait is over, and from a first write
 * that was interrupted. The caller then looks again.
 */
static void first_write_resumed(struct request *r, int status)
{
	bool is_over = r->deadline_ms != 0 && clock_ms() >= r->deadline_ms;

	if (status == -EINTR && (is_over || r->interrupted_ms == 0)) {
		status = 0;
	}
	r->deadline_ms = 0;
	r->resume(r, status);
}

/*
 * True if r has to wait for the provisional file. Files created after r's first
 * look do not count, so that the wait ends in a busy directory.
 */
static bool predates_wait(const struct file *file, struct request *r)
{
	if (r->wait_started_ms == 0) {
		r->wait_started_ms = clock_ms();
	}
	return will_be_committed(file) &&
	       file->created_ms <= r->wait_started_ms;
}

bool deferred_await_name(struct files *files, struct request *r,
			 request_step step)
{
	const struct command *c = &r->proposal.command;
	struct file_name name = {.parent = c->parent};
	struct request *commit = NULL;
	struct file *file;
	bool parked;

	memcpy(name.bytes, c->name, c->name_len);
	mutex_lock(&files->lock);
	file = file_find_named(files, &name);
	parked = file != NULL && predates_wait(file, r) &&
		 await_first_write(files, file, r, step, &commit);
	mutex_unlock(&files->lock);
	commit_send(commit);
	if (parked) {
		request_watch(r);
	}
	return parked;
}

/*
 * A provisional file in the directory that r has to wait for, or NULL. With a
 * `line`, only files that one of its processes created count.
 */
static struct file *find_provisional_in(struct files *files, uint64_t parent,
					struct request *r,
					const struct caller_ancestry *ancestry)
	REQUIRES(files->lock)
{
	struct file *file;
	struct file *tmp;

	HASH_ITER (hh_name, files->by_name, file, tmp) {
		if (file->name.parent == parent && predates_wait(file, r) &&
		    (ancestry == NULL || file_is_opened_in(file, ancestry))) {
			return file;
		}
	}
	return NULL;
}

bool deferred_await_dir(struct files *files, uint64_t parent, struct request *r,
			request_step step)
{
	struct request *commit = NULL;
	struct caller_ancestry ancestry;
	struct file *file;
	bool parked;

	mutex_lock(&files->lock);
	file = find_provisional_in(files, parent, r, NULL);
	mutex_unlock(&files->lock);
	if (file == NULL) {
		return false;
	}
	caller_get_ancestry(r->tid, &ancestry); /* Not under the lock. */
	mutex_lock(&files->lock);
	file = find_provisional_in(files, parent, r, &ancestry);
	if (file != NULL) {
		commit = commit_new(files, file, NULL);
		parked = file->creating;
		if (parked) {
			park(files, file, r, step);
		}
	} else {
		file = find_provisional_in(files, parent, r, NULL);
		parked = file != NULL &&
			 await_first_write(files, file, r, step, &commit);
	}
	mutex_unlock(&files->lock);
	commit_send(commit);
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
static int64_t created_at(struct files *files, uint64_t parent, pid_t process)
	REQUIRES(files->lock)
{
	int64_t time_ns = 0;
	struct file *file;
	struct file *tmp;

	HASH_ITER (hh_name, files->by_name, file, tmp) {
		if (file->name.parent == parent &&
		    (process == 0 || file_is_opened_by(file, process)) &&
		    file->attr.mtime_ns > time_ns) {
			time_ns = file->attr.mtime_ns;
		}
	}
	return time_ns;
}

/*
 * When the process changed the file or directory in a way that is folded. As
 * truncated_at().
 */
static int64_t changed_at(struct files *files, uint64_t ino,
			  const struct inode *inode, pid_t process,
			  bool *by_user)
{
	struct file *file = NULL;
	int64_t time_ns = 0;

	mutex_lock(&files->lock);
	if (S_ISDIR(inode->mode)) {
		time_ns = created_at(files, ino, process);
	} else if (files->deferred != NULL) {
		file = find_real(files, ino);
	}
	if (file != NULL) {
		time_ns = truncated_at(file, process, by_user);
	}
	mutex_unlock(&files->lock);
	return time_ns;
}

/* See follows_old_size(). */
static void note_reported_size(struct files *files, uint64_t ino, uint64_t size)
{
	struct file *file;
	struct handle *h;

	mutex_lock(&files->lock);
	file = find_real(files, ino);
	DL_FOREACH (file == NULL ? NULL : file->handles, h) {
		h->reported_size = size;
	}
	mutex_unlock(&files->lock);
}

bool deferred_overlay(struct files *files, uint64_t ino, pid_t tid,
		      struct inode *inode)
{
	bool by_any_user = false;
	bool by_user = false;
	int64_t time_ns = changed_at(files, ino, inode, 0, &by_any_user);
	pid_t process;

	if (time_ns == 0) {
		return true;
	}
	process = caller_pid(tid);
	time_ns = process == 0
			  ? 0
			  : changed_at(files, ino, inode, process, &by_user);
	if (time_ns == 0) {
		if (inode->size != 0) {
			note_reported_size(files, ino, inode->size);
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

enum write_action {
	WRITE_PROPOSE,
	WRITE_PARK,
	WRITE_COMMIT_OWN,
	WRITE_COMMIT_OTHERS,
	WRITE_RECHECK
};

/*
 * Of a mapping: on any of the inode's handles that may write. It is no write
 * of that handle's program, so it takes no fold with it, but comes after it, as
 * all that changes bytes on this node does.
 */
static enum write_action plan_page_write(struct files *files,
					 struct io_request *io)
	REQUIRES(files->lock)
{
	struct request *r = &io->base;
	struct handle *h = r->handle;
	struct file *file = h->file;
	struct command *c = &r->proposal.command;

	if (file->creating || h->committing) {
		return WRITE_PARK;
	}
	if (file->provisional || h->truncate) {
		handle_defer(files, h);
		return WRITE_COMMIT_OWN;
	}
	c->type = COMMAND_WRITE;
	c->flags = COMMAND_NO_EXTEND;
	c->offset = io->offset;
	c->ino = file_real(file)->ino;
	return WRITE_PROPOSE;
}

static enum write_action plan_write(struct files *files, struct io_request *io)
	REQUIRES(files->lock)
{
	struct request *r = &io->base;
	struct handle *h = r->handle;
	struct file *file = h->file;
	struct command *c = &r->proposal.command;
	bool append = (io->open_flags & O_APPEND) != 0;
	bool first = append || io->offset == 0;
	bool again = h->truncate && !h->pending; /* It was refused before. */

	c->type = COMMAND_WRITE;
	c->flags = r->uid == 0 ? 0 : COMMAND_KILL_SUID;
	c->offset = append ? 0 : io->offset;
	c->ino = file_real(file)->ino;
	if (file->creating || h->committing) {
		return WRITE_PARK;
	}
	if (!first && (file->provisional || h->truncate)) {
		handle_defer(files, h);
		return WRITE_COMMIT_OWN;
	}
	if (file->provisional) {
		fill_create(file, !h->truncate || again, c);
		c->flags |= r->uid == 0 ? 0 : COMMAND_KILL_SUID;
		file->creating = true;
	} else if (again) {
		return WRITE_RECHECK;
	} else if (h->truncate) {
		c->flags |= COMMAND_REPLACE;
		h->committing = true;
	} else {
		c->flags |= append ? COMMAND_APPEND : 0;
		return truncates(file_real(file)) ? WRITE_COMMIT_OTHERS
						  : WRITE_PROPOSE;
	}
	return WRITE_PROPOSE;
}

/*
 * A truncation that was refused is tried again if nobody has written since it
 * was asked for. That may be long ago, and this node was perhaps cut off.
 */
static void recheck_truncate(struct request *r, int status)
{
	struct files *files = io_request_of(r)->files;
	struct handle *h = r->handle;
	struct inode inode = {0};

	if (status != 0 &&
	    (status != -EINTR || requests_node_is_unjoined(r->requests))) {
		status = -EROFS; /* Nothing was sent. */
	}
	if (status == 0) {
		status = store_getattr(files->store, NULL, handle_ino(files, h),
				       &inode);
	}
	mutex_lock(&files->lock);
	if (status == 0 && inode.written == h->seen_written) {
		handle_defer(files, h);
	} else if (status == 0) {
		handle_clear_deferred(files, h);
	}
	mutex_unlock(&files->lock);
	r->resume(r, status);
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
static bool follows_old_size(struct files *files, const struct io_request *io)
{
	const struct request *r = &io->base;
	const struct handle *h = r->handle;
	bool at_old_size;
	pid_t opener;

	if (io->offset == 0 || io->page || (io->open_flags & O_APPEND) != 0) {
		return false;
	}
	mutex_lock(&files->lock);
	at_old_size = h->truncate && h->reported_size == io->offset;
	opener = h->seeked_end ? 0 : h->process;
	mutex_unlock(&files->lock);
	return at_old_size && (opener == 0 || caller_pid(r->tid) != opener);
}

bool deferred_write_begin(struct files *files, struct io_request *io,
			  request_step step)
{
	struct request *r = &io->base;
	struct file *file = r->handle->file;
	enum write_action action;

	if (follows_old_size(files, io)) {
		request_post(r, step, -ESTALE);
		return false;
	}
	mutex_lock(&files->lock);
	action = io->page ? plan_page_write(files, io) : plan_write(files, io);
	if (action == WRITE_PARK) {
		park(files, file_real(file), r, step);
	}
	mutex_unlock(&files->lock);
	switch (action) {
	case WRITE_PARK:
		request_watch(r);
		return false;
	case WRITE_COMMIT_OWN:
		if (!deferred_commit_wait(files, r->handle, r, step)) {
			request_post(r, step, -ENOMEM);
		}
		return false;
	case WRITE_COMMIT_OTHERS:
		return !deferred_resolve(files, file->ino, DEFERRED_OF_ALL, r,
					 step);
	case WRITE_RECHECK:
		io->files = files;
		r->resume = step;
		request_read_barrier(r, recheck_truncate);
		return false;
	case WRITE_PROPOSE:
	default:
		return true;
	}
}

bool deferred_write_end(struct files *files, struct io_request *io, int status,
			request_step step)
{
	struct request *r = &io->base;
	const struct command *c = &r->proposal.command;

	if (c->type == COMMAND_CREATE) {
		int rv = end_create(files, r, r->handle->file, r->handle, false,
				    status);

		if (status == -EEXIST) {
			request_post(r, step, rv);
			return false;
		}
	} else if ((c->flags & COMMAND_REPLACE) != 0) {
		end_truncate(files, r, true, status);
	}
	return true;
}
