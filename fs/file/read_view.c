/*
 * What open files read: the snapshot rule, which handle.h states.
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
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>

#include "fs/file/handle.h"
#include "fs/ops/context.h"
#include "fs/request/request.h"
#include "store/base/check.h"

enum {
	SNAPSHOTS_DROPPED_MAX = 64,
	/* What was added to a younger view comes after the end. */
	VIEW_YOUNG_MS = 100,
};

struct snapshot *handle_drop_view(struct files *files, struct handle *handle)
{
	struct snapshot *snapshot = handle->snapshot;

	(void)files; /* For the analysis of locks. */
	handle->view_size = UINT64_MAX;
	if (snapshot != NULL) {
		handle->snapshot = NULL;
		snapshot->owner = NULL;
	}
	return snapshot;
}

void snapshot_put(struct fs *fs, struct snapshot *snapshot)
{
	bool last;

	if (snapshot == NULL) {
		return;
	}
	mutex_lock(&fs->files.lock);
	snapshot->refs--;
	last = snapshot->refs == 0;
	if (last) {
		DL_DELETE(fs->files.snapshots, snapshot);
	}
	mutex_unlock(&fs->files.lock);
	if (last) {
		store_view_close(fs->store, snapshot->view);
		free(snapshot);
	}
}

struct snapshot *snapshot_get(struct fs *fs, struct snapshot *snapshot)
{
	mutex_lock(&fs->files.lock);
	snapshot->refs++;
	mutex_unlock(&fs->files.lock);
	return snapshot;
}

struct snapshot *snapshot_new(struct fs *fs)
{
	struct snapshot *snapshot = check_calloc(1, sizeof(*snapshot));

	snapshot->view = store_view_open(fs->store);
	snapshot->refs = 1;
	snapshot->opened_ms = clock_ms();
	mutex_lock(&fs->files.lock);
	DL_APPEND(fs->files.snapshots, snapshot);
	mutex_unlock(&fs->files.lock);
	return snapshot;
}

/* The next READ is the first one of another view. */
static struct snapshot *renew(struct files *files, struct handle *handle)
	REQUIRES(files->lock)
{
	handle->view_epoch++;
	handle->view_began = false;
	handle->view_left = false;
	return handle_drop_view(files, handle);
}

/* The next READ may go on from what the view showed of the file: `inode`. */
static struct snapshot *leave(struct files *files, struct handle *handle,
			      const struct inode *inode) REQUIRES(files->lock)
{
	handle->view_left = true;
	handle->view_end = inode->size;
	handle->view_rewritten = inode->rewritten;
	return handle_drop_view(files, handle);
}

void handle_renew_view(struct fs *fs, struct handle *handle)
{
	struct snapshot *dropped;

	mutex_lock(&fs->files.lock);
	dropped = renew(&fs->files, handle);
	mutex_unlock(&fs->files.lock);
	snapshot_put(fs, dropped);
}

void handle_end_view_at(struct fs *fs, struct handle *handle,
			const struct inode *inode)
{
	struct snapshot *dropped;

	mutex_lock(&fs->files.lock);
	handle->view_epoch++;
	dropped = leave(&fs->files, handle, inode);
	mutex_unlock(&fs->files.lock);
	snapshot_put(fs, dropped);
}

bool handle_reads_on(const struct handle *handle, uint64_t offset, size_t size,
		     pid_t tid)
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

void handle_has_read(struct handle *handle, uint64_t offset, size_t n)
{
	if (n > 0) {
		atomic_store(&handle->last_from, offset);
		atomic_store(&handle->last_to, offset + n);
	}
}

void views_note_size(struct fs *fs, uint64_t ino, uint64_t size)
{
	const struct handle *handle;
	const struct file *file;

	mutex_lock(&fs->files.lock);
	file = file_find(&fs->files, ino);
	DL_FOREACH (file == NULL ? NULL : file->handles, handle) {
		if (handle->snapshot != NULL &&
		    handle->snapshot->stat_size < size) {
			handle->snapshot->stat_size = size;
		}
	}
	mutex_unlock(&fs->files.lock);
}

/* No read barrier is needed: the GETATTR has passed it. */
void handle_extend_view(struct fs *fs, struct handle *handle, uint64_t end)
{
	struct snapshot *dropped = NULL;
	struct snapshot *old = NULL;
	struct snapshot *newest;
	struct inode before;
	struct inode now;
	uint64_t ino;
	bool appended;

	mutex_lock(&fs->files.lock);
	ino = file_real(handle->file)->ino;
	if (handle->snapshot != NULL && end > handle->view_size &&
	    handle->snapshot->stat_size > handle->view_size) {
		old = handle->snapshot;
		old->refs++;
	}
	mutex_unlock(&fs->files.lock);
	if (old == NULL) {
		return;
	}
	newest = snapshot_new(fs);
	appended = store_getattr(fs->store, old->view, ino, &before) == 0 &&
		   store_getattr(fs->store, newest->view, ino, &now) == 0 &&
		   now.rewritten == before.rewritten;
	mutex_lock(&fs->files.lock);
	if (appended && handle->snapshot == old) {
		dropped = handle_drop_view(&fs->files, handle);
		newest->owner = handle;
		newest->refs++;
		handle->snapshot = newest;
		handle->view_size = now.size;
	}
	mutex_unlock(&fs->files.lock);
	snapshot_put(fs, dropped);
	snapshot_put(fs, newest);
	snapshot_put(fs, old);
}

/*
 * A READ where the view ends. Passing the gate to learn that there is no more
 * would cost every reader a round: what this node has is enough to tell.
 */
static enum handle_read end_view(struct fs *fs, struct handle *handle,
				 struct snapshot *snapshot, unsigned *epoch)
{
	uint64_t ino = handle_ino(fs, handle);
	struct snapshot *dropped = NULL;
	struct inode before;
	struct inode now;
	bool has_grown;

	has_grown =
		clock_ms() >= snapshot->opened_ms + VIEW_YOUNG_MS &&
		store_getattr(fs->store, snapshot->view, ino, &before) == 0 &&
		store_getattr(fs->store, NULL, ino, &now) == 0 &&
		now.rewritten == before.rewritten && now.size > before.size;
	mutex_lock(&fs->files.lock);
	if (handle->snapshot == snapshot && has_grown) {
		handle->view_epoch++;
		dropped = leave(&fs->files, handle, &before);
	} else if (handle->snapshot == snapshot) {
		dropped = renew(&fs->files, handle);
	}
	*epoch = handle->view_epoch;
	mutex_unlock(&fs->files.lock);
	snapshot_put(fs, dropped);
	snapshot_put(fs, snapshot);
	return has_grown ? HANDLE_READ_NEW : HANDLE_READ_EMPTY;
}

enum handle_read handle_read_begin(struct fs *fs, struct handle *handle,
				   uint64_t offset, struct snapshot **out,
				   unsigned *epoch)
{
	enum handle_read how = HANDLE_READ_NEW;
	struct snapshot *dropped = NULL;
	struct snapshot *ended = NULL;

	*out = NULL;
	mutex_lock(&fs->files.lock);
	if (handle->keeps_view && offset == 0) {
		if (handle->view_began) {
			dropped = renew(&fs->files, handle);
		}
		handle->view_began = true;
	}
	if (handle->unreadable) {
		how = HANDLE_READ_NOT;
	} else if (handle->truncate || handle->file->provisional) {
		how = HANDLE_READ_EMPTY;
	} else if (handle->snapshot != NULL && offset >= handle->view_size) {
		handle->snapshot->refs++;
		ended = handle->snapshot;
	} else if (handle->snapshot != NULL) {
		handle->snapshot->refs++;
		*out = handle->snapshot;
		how = HANDLE_READ_VIEW;
	}
	*epoch = handle->view_epoch;
	mutex_unlock(&fs->files.lock);
	snapshot_put(fs, dropped);
	return ended != NULL ? end_view(fs, handle, ended, epoch) : how;
}

enum handle_read handle_read_page(struct fs *fs, const struct handle *handle)
{
	enum handle_read how = HANDLE_READ_NEW;

	mutex_lock(&fs->files.lock);
	if (handle->unreadable) {
		how = HANDLE_READ_NOT;
	} else if (handle->truncate || handle->file->provisional) {
		how = HANDLE_READ_EMPTY;
	}
	mutex_unlock(&fs->files.lock);
	return how;
}

/* 0: a READ at `offset` may be of the file in `snapshot`. */
static int check_left(struct fs *fs, struct handle *handle, uint64_t offset,
		      unsigned epoch, const struct snapshot *snapshot)
{
	struct snapshot *dropped = NULL;
	struct inode inode;
	uint64_t rewritten;
	uint64_t end;
	bool left;
	int rv;

	mutex_lock(&fs->files.lock);
	left = handle->view_left && handle->view_epoch == epoch;
	end = handle->view_end;
	rewritten = handle->view_rewritten;
	mutex_unlock(&fs->files.lock);
	if (!left) {
		return 0;
	}
	rv = store_getattr(fs->store, snapshot->view, handle_ino(fs, handle),
			   &inode);
	if (rv == 0 && inode.rewritten != rewritten) {
		rv = offset < end ? -ESTALE : -ENODATA;
	}
	mutex_lock(&fs->files.lock);
	if (!handle->view_left || handle->view_epoch != epoch) {
		rv = 0; /* Another READ has a view by now. */
	} else if (rv == -ENODATA) {
		dropped = renew(&fs->files, handle);
	}
	mutex_unlock(&fs->files.lock);
	snapshot_put(fs, dropped);
	return request_ino_status(rv);
}

int handle_view(struct fs *fs, struct handle *handle, uint64_t offset,
		unsigned epoch, struct snapshot **out)
{
	struct snapshot *unused = NULL;
	struct snapshot *snapshot;
	int rv;

	*out = NULL;
	if (!handle->keeps_view) {
		return 0;
	}
	snapshot = snapshot_new(fs);
	rv = check_left(fs, handle, offset, epoch, snapshot);
	if (rv != 0) {
		snapshot_put(fs, snapshot);
		return rv;
	}
	mutex_lock(&fs->files.lock);
	if (handle->view_epoch == epoch && handle->snapshot == NULL) {
		snapshot->owner = handle;
		snapshot->refs++;
		handle->snapshot = snapshot;
		handle->view_left = false;
	} else if (handle->view_epoch == epoch) {
		/* Another READ came first. */
		unused = snapshot;
		snapshot = handle->snapshot;
		snapshot->refs++;
	}
	mutex_unlock(&fs->files.lock);
	snapshot_put(fs, unused);
	*out = snapshot;
	return 0;
}

void handle_read_end(struct fs *fs, struct handle *handle, unsigned epoch,
		     ssize_t n, uint64_t size, struct snapshot *snapshot)
{
	struct snapshot *dropped = NULL;

	if (snapshot == NULL) {
		return;
	}
	mutex_lock(&fs->files.lock);
	if (handle->view_epoch == epoch && n == 0) {
		dropped = renew(&fs->files, handle);
	} else if (handle->snapshot == snapshot && n > 0) {
		handle->view_size = size;
	}
	mutex_unlock(&fs->files.lock);
	snapshot_put(fs, dropped);
	snapshot_put(fs, snapshot);
}

/* Takes the handle's view away, and notes what it showed. */
static void age(struct fs *fs, struct snapshot *snapshot, uint64_t ino)
{
	struct snapshot *dropped = NULL;
	struct inode inode;

	if (store_getattr(fs->store, snapshot->view, ino, &inode) != 0) {
		inode = (struct inode){.size = UINT64_MAX,
				       .rewritten = UINT64_MAX}; /* Of none. */
	}
	mutex_lock(&fs->files.lock);
	if (snapshot->owner != NULL) {
		dropped = leave(&fs->files, snapshot->owner, &inode);
	}
	mutex_unlock(&fs->files.lock);
	snapshot_put(fs, dropped);
	snapshot_put(fs, snapshot);
}

void snapshots_tick(struct fs *fs)
{
	struct {
		struct snapshot *snapshot;
		uint64_t ino;
	} old[SNAPSHOTS_DROPPED_MAX];
	uint64_t now_ms = clock_ms();
	struct snapshot *snapshot;
	unsigned n = 0;

	mutex_lock(&fs->files.lock);
	DL_FOREACH (fs->files.snapshots, snapshot) {
		/* Oldest first. */
		if (n == SNAPSHOTS_DROPPED_MAX ||
		    snapshot->opened_ms + VIEW_AGE_MAX_MS > now_ms) {
			break;
		}
		if (snapshot->owner != NULL) {
			snapshot->refs++;
			old[n].snapshot = snapshot;
			old[n].ino = file_real(snapshot->owner->file)->ino;
			n++;
		}
	}
	mutex_unlock(&fs->files.lock);
	for (unsigned i = 0; i < n; i++) {
		age(fs, old[i].snapshot, old[i].ino);
	}
}
