/*
 * See pages.h.
 *
 *   worker, helper   pages_read()      answers a READ, records the version
 *   apply thread     pages_changed()   queues the file
 *   pages thread     refresh()         invalidates the pages, raises the size
 *
 * Failure modes: a notification fails only if the kernel no longer caches the
 * inode, or the mount is gone.
 */
#include "fs/cache/page_cache.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "fs/ops/context.h"
#include "fs/request/request.h"
#include "store/base/check.h"

enum { PAGE_BYTES_MIN = 4096 };

/* The pages that the kernel may have. */
struct extent {
	uint64_t end;     /* All lie below this offset; 0: there are none. */
	uint64_t written; /* inode.written of the oldest; 0: unconfirmed. */
};

/* An open file. Everything but `ino` is guarded by pages.lock. */
struct cached_file {
	uint64_t ino;
	UT_hash_handle hh;
	struct cached_file *prev; /* In the queue. */
	struct cached_file *next;
	unsigned handles;
	unsigned writers; /* Handles that are open for writing. */
	unsigned reads;   /* Page READs in flight. */
	struct extent cached;
	uint64_t size; /* The kernel's cached size is at least this. */
	bool changed;  /* Since the last refresh began. */
	bool queued;
	bool refreshing;
	uint64_t queued_ms;
	uint64_t used_ms;     /* Of the last page READ, GETATTR or refresh. */
	struct work *waiters; /* Requests of pages_sync(). */

	/* The version whose size the kernel has just been given. */
	struct snapshot *stat_view;

	/* The read view that consecutive page READs share. */
	struct snapshot *view;
	unsigned view_epoch;  /* Counts the calls of drop_view(). */
	uint64_t view_offset; /* The lowest that was read from it. */
};

void pages_init(struct pages *pages)
{
	mutex_init(&pages->lock);
	cond_init(&pages->cond);
}

/* ---- Records -------------------------------------------------------- */

static struct cached_file *find(struct pages *p, uint64_t ino) REQUIRES(p->lock)
{
	struct cached_file *file;

	HASH_FIND(hh, p->by_ino, &ino, sizeof(ino), file);
	return file;
}

static struct cached_file *find_or_add(struct pages *p, uint64_t ino)
	REQUIRES(p->lock)
{
	struct cached_file *file = find(p, ino);

	if (file == NULL) {
		file = check_calloc(1, sizeof(*file));
		file->ino = ino;
		HASH_ADD(hh, p->by_ino, ino, sizeof(ino), file);
	}
	return file;
}

/* The analyser takes uthash's links for dangling. NOLINTBEGIN(*-analyzer-*) */
static void remove_file(struct pages *p, struct cached_file *file)
	REQUIRES(p->lock)
{
	HASH_DEL(p->by_ino, file);
	free(file);
}

void pages_fini(struct pages *pages)
{
	mutex_lock(&pages->lock);
	while (pages->by_ino != NULL) {
		remove_file(pages, pages->by_ino);
	}
	mutex_unlock(&pages->lock);
	cond_fini(&pages->cond);
	mutex_fini(&pages->lock);
}
/* NOLINTEND(*-analyzer-*) */

static bool is_read_only(const struct cached_file *file)
{
	return file->handles > 0 && file->writers == 0;
}

/* When the thread may take the file; UINT64_MAX: once its READs have ended. */
static uint64_t due_ms(const struct cached_file *file)
{
	uint64_t quiet_ms = file->used_ms + PAGES_QUIET_MS;
	uint64_t latest_ms = file->queued_ms + PAGES_DELAY_MAX_MS;

	if (file->reads > 0) {
		/* A stream of READs must not hold a granted lock back for ever.
		 */
		return file->waiters != NULL ? latest_ms : UINT64_MAX;
	}
	if (file->waiters != NULL) {
		return 0;
	}
	/* Without pages only the size matters, and a GETATTR updates that. */
	return quiet_ms < latest_ms || file->cached.end == 0 ? quiet_ms
							     : latest_ms;
}

/*
 * Follows each change of a record: queues it if the thread has work with it,
 * and frees it if it is no longer used. Views and waiters are added only while
 * the thread runs, and it releases those of queued records before it ends.
 */
static void update(struct pages *p, struct cached_file *file) REQUIRES(p->lock)
{
	bool has_work = file->view != NULL || file->stat_view != NULL ||
			file->waiters != NULL ||
			(p->runs && file->changed && is_read_only(file));

	if (file->refreshing) {
		return;
	}
	if (has_work) {
		if (!file->queued) {
			file->queued = true;
			file->queued_ms = clock_ms();
			DL_APPEND(p->queue, file);
		}
		if (due_ms(file) < p->wake_ms) {
			cond_signal(&p->cond);
		}
		return;
	}
	if (file->queued) {
		file->queued = false;
		DL_DELETE(p->queue, file);
	}
	if (file->handles == 0 && file->reads == 0) {
		remove_file(p, file);
	}
}

/* The caller passes the result to snapshot_put(), outside the lock. */
static struct snapshot *drop_view(struct cached_file *file)
{
	struct snapshot *view = file->view;

	file->view = NULL;
	file->view_epoch++;
	return view;
}

static void extend(struct extent *extent, struct extent more)
{
	if (more.end == 0) {
		return;
	}
	if (extent->end == 0 || more.written < extent->written) {
		extent->written = more.written;
	}
	if (more.end > extent->end) {
		extent->end = more.end;
	}
}

/* ---- Events --------------------------------------------------------- */

static bool is_writable(int flags)
{
	return (flags & O_ACCMODE) != O_RDONLY;
}

void pages_open(struct fs *fs, uint64_t ino, int flags)
{
	struct pages *p = &fs->pages;
	struct cached_file *file;
	struct snapshot *view;

	mutex_lock(&p->lock);
	file = find_or_add(p, ino);
	file->handles++;
	file->writers += is_writable(flags) ? 1 : 0;
	if (file->handles == 1) {
		/* The file may have grown since the kernel got its size. */
		file->size = 0;
		file->changed = true;
		file->used_ms = clock_ms();
	}
	file->cached.end = 0; /* open(2) drops all pages. */
	view = drop_view(file);
	update(p, file);
	mutex_unlock(&p->lock);
	snapshot_put(fs, view);
}

void pages_release(struct fs *fs, uint64_t ino, int flags)
{
	struct pages *p = &fs->pages;
	struct snapshot *stat_view = NULL;
	struct cached_file *file;

	mutex_lock(&p->lock);
	file = find(p, ino);
	if (file != NULL) {
		file->handles--;
		if (is_writable(flags)) {
			file->writers--;
			file->size = 0; /* O_TRUNC may have zeroed it. */
			file->changed = true;
		}
		if (file->handles == 0 && !file->refreshing) {
			stat_view = file->stat_view;
			file->stat_view = NULL;
		}
		update(p, file);
	}
	mutex_unlock(&p->lock);
	snapshot_put(fs, stat_view);
}

/* The record of a file that has a read-only handle; else NULL. */
static struct cached_file *find_with_reader(struct pages *p, uint64_t ino)
	REQUIRES(p->lock)
{
	struct cached_file *file = p->runs ? find(p, ino) : NULL;

	return file != NULL && file->handles > file->writers ? file : NULL;
}

void pages_getattr_begin(struct fs *fs, uint64_t ino)
{
	struct pages *p = &fs->pages;
	struct cached_file *file;

	mutex_lock(&p->lock);
	file = find_with_reader(p, ino);
	if (file != NULL) {
		/* In use until the answer, which may never come. */
		file->used_ms =
			clock_ms() + PAGES_DELAY_MAX_MS - PAGES_QUIET_MS;
	}
	mutex_unlock(&p->lock);
}

void pages_getattr_end(struct fs *fs, uint64_t ino, uint64_t size)
{
	struct pages *p = &fs->pages;
	struct snapshot *stat_view = NULL;
	struct snapshot *view = NULL;
	struct cached_file *file;

	mutex_lock(&p->lock);
	file = find_with_reader(p, ino);
	if (file != NULL) {
		view = drop_view(file); /* Later READs must not be older. */
		stat_view = file->stat_view;
		file->stat_view = snapshot_new(fs);
		file->size = size;
		file->used_ms = clock_ms();
		update(p, file);
	}
	mutex_unlock(&p->lock);
	snapshot_put(fs, view);
	snapshot_put(fs, stat_view);
}

struct snapshot *pages_uncut_view(struct fs *fs, uint64_t ino,
				  const struct snapshot *newest, uint64_t size,
				  struct inode *out)
{
	struct pages *p = &fs->pages;
	struct snapshot *view = NULL;
	const struct cached_file *file;
	struct inode now;

	mutex_lock(&p->lock);
	file = find_with_reader(p, ino);
	if (file != NULL && file->stat_view != NULL) {
		view = snapshot_get(fs, file->stat_view);
	}
	mutex_unlock(&p->lock);
	if (view != NULL &&
	    store_getattr(fs->store, view->view, ino, out) == 0 &&
	    store_getattr(fs->store, newest->view, ino, &now) == 0 &&
	    out->size == size && now.size > size &&
	    now.rewritten != out->rewritten) {
		return view;
	}
	snapshot_put(fs, view);
	return NULL;
}

/* `unconfirmed`: invalidate even the pages that match the local state. */
static void change_all(struct pages *p, bool unconfirmed) REQUIRES(p->lock)
{
	struct cached_file *file;
	struct cached_file *tmp;

	HASH_ITER (hh, p->by_ino, file, tmp) {
		if (unconfirmed) {
			file->cached.written = 0;
		}
		file->changed = true;
		update(p, file);
	}
}

void pages_changed(struct fs *fs, const struct store_change *change)
{
	struct pages *p = &fs->pages;
	struct cached_file *file = NULL;

	if (change != NULL && change->name != NULL) {
		return;
	}
	mutex_lock(&p->lock);
	if (change == NULL) {
		change_all(p, false);
	} else {
		file = find(p, change->ino);
	}
	if (file != NULL) {
		file->changed = true;
		update(p, file);
	}
	mutex_unlock(&p->lock);
}

void pages_contact(struct fs *fs, bool has_contact)
{
	struct pages *p = &fs->pages;

	mutex_lock(&p->lock);
	if (!has_contact && !p->lost_contact) {
		change_all(p, true);
	}
	p->lost_contact = !has_contact;
	mutex_unlock(&p->lock);
}

bool pages_sync(struct request *r, uint64_t ino,
		void (*step)(struct request *r, int status))
{
	struct pages *p = &r->fs->pages;
	struct cached_file *file;
	bool waits;

	mutex_lock(&p->lock);
	file = find(p, ino);
	waits = p->runs && file != NULL && file->writers == 0 &&
		(file->changed || file->refreshing);
	if (waits) {
		r->after = step;
		LL_PREPEND(file->waiters, &r->work);
		update(p, file);
	}
	mutex_unlock(&p->lock);
	return waits;
}

/* ---- READ ----------------------------------------------------------- */

/* The kernel was given `read`, of a version that has `size` bytes. */
static void read_end(struct fs *fs, uint64_t ino, struct extent read,
		     uint64_t size)
{
	struct pages *p = &fs->pages;
	struct cached_file *file;

	mutex_lock(&p->lock);
	file = find(p, ino);
	if (read.end > 0 && p->lost_contact) {
		read.written = 0;
		file->changed = true;
	}
	extend(&file->cached, read);
	if (size < file->size) {
		file->size = size; /* A short read lowers it. */
	}
	file->reads--;
	file->used_ms = clock_ms();
	update(p, file);
	mutex_unlock(&p->lock);
}

static void read_fail(struct request *r, int status)
{
	struct fs *fs = r->fs;
	uint64_t ino = r->ino;

	request_reply(r, request_ino_status(status));
	read_end(fs, ino, (struct extent){0}, UINT64_MAX);
}

/* Answers from `view`, and releases it. */
static void read_from(struct request *r, struct snapshot *view)
{
	struct fs *fs = r->fs;
	uint64_t ino = r->ino;
	uint64_t end = r->offset + r->size;
	char *buf = malloc(r->size);
	struct inode inode = {0};
	ssize_t n = buf == NULL ? -ENOMEM
				: store_getattr(fs->store, view->view,
						files_real(fs, ino), &inode);

	if (n == 0) {
		n = store_read(fs->store, view->view, inode.ino, r->offset, buf,
			       r->size, NULL);
	}
	snapshot_put(fs, view);
	if (n < 0) {
		read_fail(r, (int)n);
	} else {
		(void)fuse_reply_buf(r->req, buf, (size_t)n);
		read_end(fs, ino, (struct extent){end, inode.written},
			 inode.size);
		request_free(r);
	}
	free(buf);
}

/* Takes a reference to the shared view, for a READ at `offset`. */
static struct snapshot *use_view(struct fs *fs, struct cached_file *file,
				 uint64_t offset)
{
	if (offset < file->view_offset) {
		file->view_offset = offset;
	}
	return snapshot_get(fs, file->view);
}

/*
 * Answers from `view` and shares it with the READs that follow, unless a
 * parallel READ has shared its own first.
 */
static void read_and_share(struct request *r, struct snapshot *view)
{
	struct fs *fs = r->fs;
	struct pages *p = &fs->pages;
	struct snapshot *unused = NULL;
	struct cached_file *file;

	mutex_lock(&p->lock);
	file = find(p, r->ino);
	if (p->runs && !p->lost_contact && is_read_only(file) &&
	    file->view_epoch == r->view_epoch) {
		if (file->view == NULL) {
			file->view = view;
			file->view_offset = r->offset;
			update(p, file);
		} else {
			unused = view;
		}
		view = use_view(fs, file, r->offset);
	}
	mutex_unlock(&p->lock);
	snapshot_put(fs, unused);
	read_from(r, view);
}

static void read_gated(struct request *r, int status)
{
	struct pages *p = &r->fs->pages;
	const struct cached_file *file;
	struct snapshot *uncut = NULL;
	struct snapshot *view;
	struct inode inode;
	uint64_t size;
	int rv = request_read_status(r, status);

	if (rv != 0) {
		read_fail(r, rv);
		return;
	}
	mutex_lock(&p->lock);
	file = find(p, r->ino);
	size = is_read_only(file) ? file->size : 0; /* A WRITE changes it. */
	mutex_unlock(&p->lock);
	view = snapshot_new(r->fs);
	if (size > 0) {
		uncut = pages_uncut_view(r->fs, r->ino, view, size, &inode);
	}
	if (uncut != NULL) {
		snapshot_put(r->fs, view);
		view = uncut;
	}
	read_and_share(r, view);
}

/* A second READ of the view's first page begins another pass over the file. */
static bool continues_view(const struct cached_file *file,
			   const struct request *r)
{
	return (r->offset > file->view_offset ||
		r->offset + r->size <= file->view_offset) &&
	       clock_ms() < file->view->opened_ms + PAGES_DELAY_MAX_MS;
}

void pages_read(struct request *r)
{
	struct fs *fs = r->fs;
	struct pages *p = &fs->pages;
	struct snapshot *dropped = NULL;
	struct snapshot *view = NULL;
	struct snapshot *local = NULL;
	struct cached_file *file;

	mutex_lock(&p->lock);
	file = find_or_add(p, r->ino);
	file->reads++;
	if (file->view != NULL && continues_view(file, r)) {
		view = use_view(fs, file, r->offset);
	} else if (file->view != NULL) {
		dropped = drop_view(file);
	}
	r->view_epoch = file->view_epoch;
	if (view == NULL && file->refreshing) {
		local = snapshot_get(fs, file->stat_view);
	}
	mutex_unlock(&p->lock);
	snapshot_put(fs, dropped);
	if (view != NULL) {
		read_from(r, view);
	} else if (local != NULL) {
		read_and_share(r, local);
	} else {
		request_gate(r, read_gated);
	}
}

/* ---- The thread ----------------------------------------------------- */

/*
 * Invalidation leaves the kernel's cached size alone. The kernel lowers it when
 * a page READ is short, and raises it only for bytes that are stored beyond it.
 */
static void store_last_byte(struct fs *fs, uint64_t ino,
			    const struct snapshot *view,
			    const struct inode *inode)
{
	struct fuse_bufvec data = FUSE_BUFVEC_INIT(1);
	uint64_t offset = inode->size - 1;
	char byte;

	data.buf[0].mem = &byte;
	if (store_read(fs->store, view->view, inode->ino, offset, &byte, 1,
		       NULL) == 1) {
		(void)fuse_lowlevel_notify_store(fs->session, ino,
						 (off_t)offset, &data, 0);
	}
}

/*
 * Brings the kernel's cache up to the newest state; unlocks meanwhile. Page
 * READs that arrive get the same version as the size that is stored.
 */
static void refresh(struct fs *fs, struct pages *p, struct cached_file *file)
	REQUIRES(p->lock)
{
	struct snapshot *view = snapshot_new(fs);
	struct extent cached = file->cached;
	uint64_t size = file->size;
	struct inode inode;

	file->refreshing = true;
	file->changed = false;
	file->cached.end = 0;
	file->size = UINT64_MAX;
	file->stat_view = snapshot_get(fs, view);
	mutex_unlock(&p->lock);
	if (store_getattr(fs->store, view->view, files_real(fs, file->ino),
			  &inode) != 0) {
		inode = (struct inode){0};
	}
	if (cached.end > 0 &&
	    (cached.written == 0 || cached.written != inode.written)) {
		(void)fuse_lowlevel_notify_inval_inode(fs->session, file->ino,
						       0, (off_t)cached.end);
		cached.end = 0;
	}
	if (inode.size > size) {
		store_last_byte(fs, file->ino, view, &inode);
	}
	if (inode.size > size && inode.size % PAGE_BYTES_MIN == 1) {
		/* That byte is a whole page; any other page stays unread. */
		extend(&cached, (struct extent){inode.size, inode.written});
	}
	snapshot_put(fs, view);
	mutex_lock(&p->lock);
	extend(&file->cached, cached);
	if (inode.size < file->size) {
		file->size = inode.size;
	}
	if (file->changed) {
		/* The stored byte may have landed in a newer page. */
		file->cached.written = 0;
	}
	file->used_ms = clock_ms();
	file->refreshing = false;
}

static void wake(struct work *waiters)
{
	while (waiters != NULL) {
		struct request *r = CONTAINER_OF(waiters, struct request, work);

		waiters = waiters->next;
		request_post(r, r->after, 0);
	}
}

/* Takes the file out of the queue and serves it; unlocks meanwhile. */
static void serve(struct fs *fs, struct pages *p, struct cached_file *file)
	REQUIRES(p->lock)
{
	struct snapshot *view = drop_view(file);
	struct snapshot *stat_view = file->stat_view;
	struct work *waiters = file->waiters;

	DL_DELETE(p->queue, file);
	file->queued = false;
	file->stat_view = NULL;
	file->waiters = NULL;
	if (p->runs && file->changed && is_read_only(file) &&
	    file->reads == 0) {
		refresh(fs, p, file);
	}
	update(p, file);
	mutex_unlock(&p->lock);
	snapshot_put(fs, view);
	snapshot_put(fs, stat_view);
	wake(waiters);
	mutex_lock(&p->lock);
}

static void *pages_main(void *arg)
{
	struct fs *fs = arg;
	struct pages *p = &fs->pages;

	mutex_lock(&p->lock);
	while (p->runs || p->queue != NULL) {
		uint64_t now_ms = clock_ms();
		uint64_t next_ms = UINT64_MAX;
		struct cached_file *file;

		DL_FOREACH (p->queue, file) {
			uint64_t due = due_ms(file);

			if (due <= now_ms || !p->runs) {
				break;
			}
			next_ms = due < next_ms ? due : next_ms;
		}
		p->wake_ms = file != NULL ? 0 : next_ms;
		if (file != NULL) {
			serve(fs, p, file);
		} else if (next_ms == UINT64_MAX) {
			cond_wait(&p->cond, &p->lock);
		} else {
			(void)cond_wait_until(&p->cond, &p->lock, next_ms);
		}
	}
	mutex_unlock(&p->lock);
	return NULL;
}

int pages_start(struct fs *fs)
{
	struct pages *p = &fs->pages;
	int rv;

	mutex_lock(&p->lock);
	rv = thread_start(&p->thread, "fs-pages", pages_main, fs);
	p->runs = rv == 0;
	mutex_unlock(&p->lock);
	return rv;
}

void pages_stop(struct fs *fs)
{
	struct pages *p = &fs->pages;
	bool ran;

	mutex_lock(&p->lock);
	ran = p->runs;
	p->runs = false;
	mutex_unlock(&p->lock);
	cond_signal(&p->cond);
	if (ran) {
		(void)pthread_join(p->thread, NULL);
	}
}
