/*
 * What open files read: the snapshot rule, which read_view.h states.
 *
 *   none --READ, after the gate--> view --begins again, or end--> none
 *    ^                              |
 *    |                   age, or the file has grown
 *    |                              v
 *    `--not rewritten, or begins-- left --rewritten--> -ESTALE, or end
 *                 again
 *
 * Each time a view is given up the handle's epoch moves on. A READ that began
 * before, and comes back from the gate only now, may have been passed for an
 * older state than the READs after it: it gets a view of its own.
 *
 * Failure modes: -ESTALE, and what the store reports.
 * Thread: any.
 */
#include "fs/file/read_view.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>

#include "fs/proc/caller.h"
#include "store/base/check.h"

enum {
	EXPIRED_PER_TICK_MAX = 64,
	/* What was added to a younger view comes after the end. */
	READ_VIEW_YOUNG_MS = 100,
};

void read_view_put(struct files *files, struct read_view *view)
{
	bool last;

	if (view == NULL) {
		return;
	}
	mutex_lock(&files->lock);
	view->refs--;
	last = view->refs == 0;
	if (last) {
		DL_DELETE(files->views, view);
	}
	mutex_unlock(&files->lock);
	if (last) {
		store_view_close(files->store, view->state);
		free(view);
	}
}

struct read_view *read_view_get(struct files *files, struct read_view *view)
{
	mutex_lock(&files->lock);
	view->refs++;
	mutex_unlock(&files->lock);
	return view;
}

struct read_view *read_view_new(struct files *files)
{
	struct read_view *view = check_calloc(1, sizeof(*view));

	view->state = store_view_open(files->store);
	view->refs = 1;
	view->opened_ms = clock_ms();
	mutex_lock(&files->lock);
	DL_APPEND(files->views, view);
	mutex_unlock(&files->lock);
	return view;
}

/* The next READ is the first one of another view. */
static struct read_view *reset(struct files *files, struct handle *handle)
	REQUIRES(files->lock)
{
	handle->view_epoch++;
	handle->view_began = false;
	handle->view_released = false;
	return handle_drop_view(files, handle);
}

/* The next READ may go on from what the view showed of the file: `inode`. */
static struct read_view *release(struct files *files, struct handle *handle,
				 const struct inode *inode)
	REQUIRES(files->lock)
{
	handle->view_released = true;
	handle->view_end = inode->size;
	handle->view_rewritten = inode->rewritten;
	return handle_drop_view(files, handle);
}

void read_view_reset(struct files *files, struct handle *handle)
{
	struct read_view *dropped;

	mutex_lock(&files->lock);
	dropped = reset(files, handle);
	mutex_unlock(&files->lock);
	read_view_put(files, dropped);
}

void read_view_release_at(struct files *files, struct handle *handle,
			  const struct inode *inode)
{
	struct read_view *dropped;

	mutex_lock(&files->lock);
	handle->view_epoch++;
	dropped = release(files, handle, inode);
	mutex_unlock(&files->lock);
	read_view_put(files, dropped);
}

bool read_view_continues(const struct handle *handle, uint64_t offset,
			 size_t size, pid_t tid)
{
	uint64_t from = atomic_load(&handle->last_from);
	uint64_t to = atomic_load(&handle->last_to);

	if (!handle->keeps_view || offset == to) {
		return true;
	}
	if (offset == from || offset > to || offset + size < from) {
		return false;
	}
	/* As read in bash and tac do it, which move the descriptor? */
	return !caller_may_use_offset(tid);
}

void read_view_note_read(struct handle *handle, uint64_t offset, size_t n)
{
	if (n > 0) {
		atomic_store(&handle->last_from, offset);
		atomic_store(&handle->last_to, offset + n);
	}
}

void read_view_note_size(struct files *files, uint64_t ino, uint64_t size)
{
	const struct handle *handle;
	const struct file *file;

	mutex_lock(&files->lock);
	file = file_find(files, ino);
	DL_FOREACH (file == NULL ? NULL : file->handles, handle) {
		if (handle->view != NULL && handle->view->stat_size < size) {
			handle->view->stat_size = size;
		}
	}
	mutex_unlock(&files->lock);
}

/* No read barrier is needed: the GETATTR has passed it. */
void read_view_extend(struct files *files, struct handle *handle, uint64_t end)
{
	struct read_view *dropped = NULL;
	struct read_view *old = NULL;
	struct read_view *newest;
	struct inode before;
	struct inode now;
	uint64_t ino;
	bool appended;

	mutex_lock(&files->lock);
	ino = file_real(handle->file)->ino;
	if (handle->view != NULL && end > handle->view_size &&
	    handle->view->stat_size > handle->view_size) {
		old = handle->view;
		old->refs++;
	}
	mutex_unlock(&files->lock);
	if (old == NULL) {
		return;
	}
	newest = read_view_new(files);
	appended = store_getattr(files->store, old->state, ino, &before) == 0 &&
		   store_getattr(files->store, newest->state, ino, &now) == 0 &&
		   now.rewritten == before.rewritten;
	mutex_lock(&files->lock);
	if (appended && handle->view == old) {
		dropped = handle_drop_view(files, handle);
		newest->owner = handle;
		newest->refs++;
		handle->view = newest;
		handle->view_size = now.size;
	}
	mutex_unlock(&files->lock);
	read_view_put(files, dropped);
	read_view_put(files, newest);
	read_view_put(files, old);
}

/*
 * A READ where the view ends. Passing the gate to learn that there is no more
 * would cost every reader a round: what this node has is enough to tell.
 */
static enum read_source read_at_end(struct files *files, struct handle *handle,
				    struct read_view *view, unsigned *epoch)
{
	uint64_t ino = handle_ino(files, handle);
	struct read_view *dropped = NULL;
	struct inode before;
	struct inode now;
	bool has_grown;

	has_grown =
		clock_ms() >= view->opened_ms + READ_VIEW_YOUNG_MS &&
		store_getattr(files->store, view->state, ino, &before) == 0 &&
		store_getattr(files->store, NULL, ino, &now) == 0 &&
		now.rewritten == before.rewritten && now.size > before.size;
	mutex_lock(&files->lock);
	if (handle->view == view && has_grown) {
		handle->view_epoch++;
		dropped = release(files, handle, &before);
	} else if (handle->view == view) {
		dropped = reset(files, handle);
	}
	*epoch = handle->view_epoch;
	mutex_unlock(&files->lock);
	read_view_put(files, dropped);
	read_view_put(files, view);
	return has_grown ? READ_AFTER_BARRIER : READ_EMPTY;
}

enum read_source read_view_begin(struct files *files, struct handle *handle,
				 uint64_t offset, struct read_view **out,
				 unsigned *epoch)
{
	enum read_source source = READ_AFTER_BARRIER;
	struct read_view *dropped = NULL;
	struct read_view *ended = NULL;

	*out = NULL;
	mutex_lock(&files->lock);
	if (handle->keeps_view && offset == 0) {
		if (handle->view_began) {
			dropped = reset(files, handle);
		}
		handle->view_began = true;
	}
	if (handle->unreadable) {
		source = READ_DENIED;
	} else if (handle->truncate || handle->file->provisional) {
		source = READ_EMPTY;
	} else if (handle->view != NULL && offset >= handle->view_size) {
		handle->view->refs++;
		ended = handle->view;
	} else if (handle->view != NULL) {
		handle->view->refs++;
		*out = handle->view;
		source = READ_FROM_VIEW;
	}
	*epoch = handle->view_epoch;
	mutex_unlock(&files->lock);
	read_view_put(files, dropped);
	return ended != NULL ? read_at_end(files, handle, ended, epoch)
			     : source;
}

enum read_source read_view_begin_page(struct files *files,
				      const struct handle *handle)
{
	enum read_source source = READ_AFTER_BARRIER;

	mutex_lock(&files->lock);
	if (handle->unreadable) {
		source = READ_DENIED;
	} else if (handle->truncate || handle->file->provisional) {
		source = READ_EMPTY;
	}
	mutex_unlock(&files->lock);
	return source;
}

/* 0: a READ at `offset` may be of the file in `snapshot`. */
static int check_released(struct files *files, struct handle *handle,
			  uint64_t offset, unsigned epoch,
			  const struct read_view *view)
{
	struct read_view *dropped = NULL;
	struct inode inode;
	uint64_t rewritten;
	uint64_t end;
	bool released;
	int rv;

	mutex_lock(&files->lock);
	released = handle->view_released && handle->view_epoch == epoch;
	end = handle->view_end;
	rewritten = handle->view_rewritten;
	mutex_unlock(&files->lock);
	if (!released) {
		return 0;
	}
	rv = store_getattr(files->store, view->state, handle_ino(files, handle),
			   &inode);
	if (rv == 0 && inode.rewritten != rewritten) {
		rv = offset < end ? -ESTALE : -ENODATA;
	}
	mutex_lock(&files->lock);
	if (!handle->view_released || handle->view_epoch != epoch) {
		rv = 0; /* Another READ has a view by now. */
	} else if (rv == -ENODATA) {
		dropped = reset(files, handle);
	}
	mutex_unlock(&files->lock);
	read_view_put(files, dropped);
	return request_ino_status(rv);
}

int read_view_acquire(struct files *files, struct handle *handle,
		      uint64_t offset, unsigned epoch, struct read_view **out)
{
	struct read_view *unused = NULL;
	struct read_view *view;
	int rv;

	*out = NULL;
	if (!handle->keeps_view) {
		return 0;
	}
	view = read_view_new(files);
	rv = check_released(files, handle, offset, epoch, view);
	if (rv != 0) {
		read_view_put(files, view);
		return rv;
	}
	mutex_lock(&files->lock);
	if (handle->view_epoch == epoch && handle->view == NULL) {
		view->owner = handle;
		view->refs++;
		handle->view = view;
		handle->view_released = false;
	} else if (handle->view_epoch == epoch) {
		/* Another READ came first. */
		unused = view;
		view = handle->view;
		view->refs++;
	}
	mutex_unlock(&files->lock);
	read_view_put(files, unused);
	*out = view;
	return 0;
}

void read_view_end(struct files *files, struct handle *handle, unsigned epoch,
		   ssize_t n, uint64_t size, struct read_view *view)
{
	struct read_view *dropped = NULL;

	if (view == NULL) {
		return;
	}
	mutex_lock(&files->lock);
	if (handle->view_epoch == epoch && n == 0) {
		dropped = reset(files, handle);
	} else if (handle->view == view && n > 0) {
		handle->view_size = size;
	}
	mutex_unlock(&files->lock);
	read_view_put(files, dropped);
	read_view_put(files, view);
}

/* Takes the handle's view away, and notes what it showed. */
static void expire(struct files *files, struct read_view *view, uint64_t ino)
{
	struct read_view *dropped = NULL;
	struct inode inode;

	if (store_getattr(files->store, view->state, ino, &inode) != 0) {
		inode = (struct inode){.size = UINT64_MAX,
				       .rewritten = UINT64_MAX}; /* Of none. */
	}
	mutex_lock(&files->lock);
	if (view->owner != NULL) {
		dropped = release(files, view->owner, &inode);
	}
	mutex_unlock(&files->lock);
	read_view_put(files, dropped);
	read_view_put(files, view);
}

void read_view_tick(struct files *files)
{
	struct {
		struct read_view *view;
		uint64_t ino;
	} old[EXPIRED_PER_TICK_MAX];
	uint64_t now_ms = clock_ms();
	struct read_view *view;
	unsigned n = 0;

	mutex_lock(&files->lock);
	DL_FOREACH (files->views, view) {
		/* Oldest first. */
		if (n == EXPIRED_PER_TICK_MAX ||
		    view->opened_ms + READ_VIEW_AGE_MAX_MS > now_ms) {
			break;
		}
		if (view->owner != NULL) {
			view->refs++;
			old[n].view = view;
			old[n].ino = file_real(view->owner->file)->ino;
			n++;
		}
	}
	mutex_unlock(&files->lock);
	for (unsigned i = 0; i < n; i++) {
		expire(files, old[i].view, old[i].ino);
	}
}
