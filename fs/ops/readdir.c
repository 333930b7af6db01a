/*
 * Directories: a handle is a walk over one state of the directory.
 *
 *   OPENDIR                              checks that it exists
 *   READDIR, offset 0  listing_rewind()  pins the state after the read barrier
 *   READDIR            list_fill()       offsets are positions
 *
 * The kernel's offset is the position after an entry: 1 is after ".", 2 after
 * "..", n + 2 after the n-th name. As long as the state is pinned telldir(3)
 * and seekdir(3) are exact, whatever happens to the directory meanwhile.
 *
 * A program may keep a directory open for days: when nothing was read for
 * LISTING_IDLE_MS the state is let go. Who reads on gets the names behind the
 * last one, as they are then; that is what POSIX promises: what was there all
 * the time is told once.
 *
 * From then on the numbers count nothing, but go up with each name that is
 * told. An older one is looked up in l->marks: reading goes on behind the name
 * that had it, under new numbers. What is not known any more of a large
 * directory was a little after a name that is: some are told again, and none is
 * left out.
 *
 * What the caller's process has made in the directory is published before, if
 * it is only folded so far: a program sees its own files.
 *
 * Failure modes: -ETIMEDOUT when freshness cannot be proved.
 * Thread: FUSE workers and helpers; a handle has a lock.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "fs/file/deferred.h"
#include "fs/ops/handlers.h"
#include "fs/ops/readdir_cookie.h"
#include "fs/ops/reply.h"
#include "store/base/check.h"

enum { DOTS_N = 2 };

struct listing {
	/* Among all that are open; under listings.lock. */
	struct listing *prev;
	struct listing *next;
	struct inode attr; /* What it is, or was last; under listings.lock. */
	struct mutex lock;
	uint64_t ino;
	/* Of a virtual directory, all that is in it; else NULL. Constant. */
	struct control_name *names;
	unsigned names_n;
	_Atomic uint64_t used_ms; /* When it was read from last. */
	struct inode self GUARDED_BY(lock);
	struct store_dir *dir GUARDED_BY(lock); /* NULL: it was let go. */
	bool exact GUARDED_BY(lock);        /* Numbers are positions in dir. */
	uint64_t position GUARDED_BY(lock); /* The last number taken from it. */
	uint64_t highest GUARDED_BY(lock);  /* The highest that was given. */
	struct readdir_cookies cookies GUARDED_BY(lock);
	/* The last name that was told, and its number. */
	uint64_t last_number GUARDED_BY(lock);
	size_t last_len GUARDED_BY(lock);
	char last_name[COMMAND_NAME_MAX] GUARDED_BY(lock);
	bool has_pending GUARDED_BY(lock); /* `held` was taken and not told. */
	struct store_dirent pending GUARDED_BY(lock);
};

struct readdir_request {
	struct request base;
	struct listing *listing;
	uint64_t offset;
	size_t size;
};

static struct readdir_request *readdir_of(struct request *r)
{
	return CONTAINER_OF(r, struct readdir_request, base);
}

/* One answer being filled. */
struct list_buf {
	fuse_req_t req;
	char *bytes;
	size_t size;
	size_t used;
};

static void opendir_after_barrier(struct request *r, int status);
static void readdir_start(struct request *r, int status);
static void readdir_after_barrier(struct request *r, int status);
static void list_reply(struct request *r);

static struct listing *listing_of(const struct fuse_file_info *fi)
{
	return pointer_from_u64(fi->fh);
}

static void listing_free(struct fs *fs, struct listing *l)
{
	mutex_lock(&fs->listings.lock);
	DL_DELETE(fs->listings.head, l);
	mutex_unlock(&fs->listings.lock);
	mutex_lock(&l->lock);
	store_dir_close(l->dir);
	readdir_cookie_clear(&l->cookies);
	mutex_unlock(&l->lock);
	mutex_fini(&l->lock);
	free(l->names);
	free(l);
}

void readdir_unpin_idle(struct fs *fs, uint64_t idle_ms)
{
	uint64_t now_ms = clock_ms();
	struct listing *l;

	mutex_lock(&fs->listings.lock);
	DL_FOREACH (fs->listings.head, l) {
		/*
		 * One that is being read is left alone: all others wait for
		 * listings.lock, and would wait for its disk as well.
		 */
		if (atomic_load(&l->used_ms) + idle_ms > now_ms ||
		    !mutex_trylock(&l->lock)) {
			continue;
		}
		store_dir_close(l->dir);
		l->dir = NULL;
		mutex_unlock(&l->lock);
	}
	mutex_unlock(&fs->listings.lock);
}

static struct listing *any_listing(struct fs *fs)
{
	struct listing *l;

	mutex_lock(&fs->listings.lock);
	l = fs->listings.head;
	mutex_unlock(&fs->listings.lock);
	return l;
}

void readdir_close_all(struct fs *fs)
{
	struct listing *l;

	while ((l = any_listing(fs)) != NULL) {
		listing_free(fs, l);
	}
}

/* A listing of that directory, or NULL. */
static struct listing *find_listing(struct fs *fs, uint64_t ino)
	REQUIRES(fs->listings.lock)
{
	struct listing *l;

	DL_FOREACH (fs->listings.head, l) {
		if (l->ino == ino && l->names == NULL) {
			return l;
		}
	}
	return NULL;
}

void readdir_note_removed(struct fs *fs, const struct inode *inode)
{
	struct listing *l;

	mutex_lock(&fs->listings.lock);
	l = find_listing(fs, inode->ino);
	if (l != NULL) {
		l->attr = *inode;
	}
	mutex_unlock(&fs->listings.lock);
}

bool readdir_find_removed(struct fs *fs, uint64_t ino, struct inode *out)
{
	struct listing *l;

	mutex_lock(&fs->listings.lock);
	l = find_listing(fs, ino);
	if (l != NULL && l->attr.nlink != 0) {
		l->attr.nlink = 0;
		l->attr.ctime_ns = clock_realtime_ns();
	}
	if (l != NULL) {
		*out = l->attr;
	}
	mutex_unlock(&fs->listings.lock);
	return l != NULL;
}

/* Opens a walk over the newest state, at its beginning. */
static int listing_pin(struct fs *fs, struct listing *l) REQUIRES(l->lock)
{
	struct store_dir *dir;
	struct inode self;
	int rv = store_getattr(fs->store, NULL, l->ino, &self);

	if (rv == 0) {
		rv = store_dir_open(fs->store, l->ino, &dir);
	}
	if (rv != 0) {
		return rv;
	}
	if (l->dir != NULL) {
		store_dir_close(l->dir);
	}
	l->dir = dir;
	l->self = self;
	l->position = 0;
	l->has_pending = false;
	return 0;
}

/* From the beginning, as if it were opened again. */
static int listing_rewind(struct fs *fs, struct listing *l) REQUIRES(l->lock)
{
	int rv = listing_pin(fs, l);

	if (rv == 0) {
		l->exact = true;
		l->last_number = 0;
		l->highest = 0;
		readdir_cookie_clear(&l->cookies);
	}
	return rv;
}

/* ---- OPENDIR -------------------------------------------------------- */

static struct listing *listing_new(struct fs *fs, uint64_t ino)
{
	struct listing *l = check_calloc(1, sizeof(*l));

	mutex_init(&l->lock);
	l->ino = ino;
	atomic_init(&l->used_ms, clock_ms());
	mutex_lock(&fs->listings.lock);
	DL_APPEND(fs->listings.head, l);
	mutex_unlock(&fs->listings.lock);
	return l;
}

static void open_control_dir(struct fs *fs, fuse_req_t req, uint64_t ino,
			     struct fuse_file_info *fi)
{
	struct control_name names[CONTROL_NAMES_MAX];
	int n = control_list(&fs->control, ino, names);
	struct listing *l;

	if (n < 0) {
		(void)fuse_reply_err(req, -n);
		return;
	}
	l = listing_new(fs, ino);
	l->names = check_calloc((size_t)n + 1, sizeof(l->names[0]));
	memcpy(l->names, names, (size_t)n * sizeof(l->names[0]));
	l->names_n = (unsigned)n;
	fi->fh = (uintptr_t)l;
	if (fuse_reply_open(req, fi) != 0) {
		listing_free(fs, l); /* It was interrupted. */
	}
}

void fs_op_opendir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	struct request *r;

	if (ino >= CONTROL_INO_MIN) {
		open_control_dir(fs_of_req(req), req, ino, fi);
		return;
	}
	r = request_new_embedded(&fs_of_req(req)->requests, req, VERB_LIST,
				 sizeof(struct open_request), 0);
	if (r == NULL) {
		return;
	}
	r->ino = ino;
	open_request_of(r)->open_flags = fi->flags;
	if (fs_of(r)->options->cache_s == 0) {
		/* Its LOOKUP has passed the gate. */
		opendir_after_barrier(r, 0);
	} else {
		request_read_barrier(r, opendir_after_barrier);
	}
}

static void opendir_after_barrier(struct request *r, int status)
{
	struct fs *fs = fs_of(r);
	struct fuse_file_info fi = {.flags = open_request_of(r)->open_flags};
	struct inode self;
	struct listing *l;
	int rv = request_read_status(r, status);

	if (rv == 0) {
		rv = request_ino_status(
			store_getattr(fs->store, NULL, r->ino, &self));
	}
	if (rv != 0) {
		request_reply(r, rv);
		return;
	}
	l = listing_new(fs, r->ino);
	mutex_lock(&fs->listings.lock);
	l->attr = self;
	mutex_unlock(&fs->listings.lock);
	fi.fh = (uintptr_t)l;
	if (fuse_reply_open(r->req, &fi) != 0) {
		listing_free(fs, l); /* It was interrupted. */
	}
	request_free(r);
}

void fs_op_releasedir(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	(void)ino; /* The handle knows. */
	listing_free(fs_of_req(req), listing_of(fi));
	(void)fuse_reply_err(req, 0);
}

void fs_op_fsyncdir(fuse_req_t req, fuse_ino_t ino, int datasync,
		    struct fuse_file_info *fi)
{
	(void)ino;
	(void)datasync;
	(void)fi;
	/* Names are durable when they are made. */
	(void)fuse_reply_err(req, 0);
}

/* ---- READDIR -------------------------------------------------------- */

/* False: there is no room for it. */
static bool list_add(struct list_buf *b, const char *name,
		     const struct stat *st, off_t next)
{
	size_t left = b->size - b->used;
	size_t n = fuse_add_direntry(b->req, b->bytes + b->used, left, name, st,
				     next);

	if (n > left) {
		return false;
	}
	b->used += n;
	return true;
}

static bool list_add_dot(struct listing *l, struct list_buf *b,
			 uint64_t position) REQUIRES(l->lock)
{
	const struct stat st = {
		.st_mode = S_IFDIR,
		.st_ino = position == 0 || l->self.parent == 0 ? l->ino
							       : l->self.parent,
	};

	return list_add(b, position == 0 ? "." : "..", &st,
			(off_t)position + 1);
}

/* False: there is no room for it. */
static bool list_add_name(struct listing *l, struct list_buf *b)
	REQUIRES(l->lock)
{
	const struct stat st = {
		.st_ino = l->pending.ino,
		.st_mode = l->pending.type,
	};

	return list_add(b, l->pending.name, &st, (off_t)(l->position + DOTS_N));
}

/* Goes behind the name that had the number n in a state that was let go. */
static int list_seek_name(struct listing *l, uint64_t n) REQUIRES(l->lock)
{
	char name[COMMAND_NAME_MAX];
	size_t len = 0;

	if (n > 0 && n == l->last_number) {
		len = l->last_len;
		memcpy(name, l->last_name, len);
	} else if (n > 0) {
		readdir_cookie_find(&l->cookies, n, name, &len);
	}
	if (n != l->highest) {
		l->highest++;
		readdir_cookie_add(&l->cookies, l->highest, name, len, true);
	}
	l->position = l->highest;
	return store_dir_seek_name(l->dir, name, len, l->position);
}

/* Goes to where `offset` says. */
static int list_seek(struct fs *fs, struct listing *l, uint64_t offset)
	REQUIRES(l->lock)
{
	uint64_t n = offset <= DOTS_N ? 0 : offset - DOTS_N;
	uint64_t at = l->position - (l->has_pending ? 1 : 0);

	if (l->dir == NULL) {
		int rv = listing_pin(fs, l);

		if (rv != 0) {
			return rv;
		}
		l->exact = l->highest == 0;
	} else if (at == n) {
		return 0;
	}
	l->has_pending = false;
	if (!l->exact) {
		return list_seek_name(l, n);
	}
	l->position = n;
	return store_dir_seek(l->dir, n);
}

/* Of a virtual directory. */
static void list_fill_control(struct listing *l, struct list_buf *b,
			      uint64_t offset) REQUIRES(l->lock)
{
	for (; offset < DOTS_N; offset++) {
		if (!list_add_dot(l, b, offset)) {
			return;
		}
	}
	for (; offset - DOTS_N < l->names_n; offset++) {
		const struct control_name *name = &l->names[offset - DOTS_N];
		const struct stat st = {
			.st_ino = name->ino,
			.st_mode = name->type,
		};

		if (!list_add(b, name->name, &st, (off_t)offset + 1)) {
			return;
		}
	}
}

static int list_fill(struct fs *fs, struct listing *l, struct list_buf *b,
		     uint64_t offset) REQUIRES(l->lock)
{
	int rv;

	if (l->names != NULL) {
		list_fill_control(l, b, offset);
		return 0;
	}
	rv = list_seek(fs, l, offset);
	while (rv == 0 && offset < DOTS_N) {
		if (!list_add_dot(l, b, offset)) {
			return 0;
		}
		offset++;
	}
	while (rv == 0) {
		if (!l->has_pending) {
			rv = store_dir_next(l->dir, &l->pending);
			if (rv <= 0) {
				break;
			}
			l->has_pending = true;
			l->position++;
		}
		if (!list_add_name(l, b)) {
			return 0;
		}
		l->has_pending = false;
		l->last_number = l->position;
		l->last_len = l->pending.name_len;
		memcpy(l->last_name, l->pending.name, l->pending.name_len);
		if (l->last_number > l->highest) {
			l->highest = l->last_number;
			readdir_cookie_add(&l->cookies, l->last_number,
					   l->last_name, l->last_len, false);
		}
		rv = 0;
	}
	return rv;
}

static void list_reply(struct request *r)
{
	struct readdir_request *args = readdir_of(r);
	struct listing *l = args->listing;
	struct list_buf b = {
		.req = r->req,
		.size = args->size,
	};
	int rv;

	b.bytes = malloc(args->size);
	if (b.bytes == NULL) {
		request_reply(r, -ENOMEM);
		return;
	}
	atomic_store(&l->used_ms, clock_ms());
	mutex_lock(&l->lock);
	rv = list_fill(fs_of(r), l, &b, args->offset);
	mutex_unlock(&l->lock);
	if (rv < 0 && b.used == 0) {
		request_reply(r, rv);
	} else {
		reply_data(r, b.bytes, b.used);
	}
	free(b.bytes);
}

void fs_op_readdir(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset,
		   struct fuse_file_info *fi)
{
	struct readdir_request *args = request_new_embedded(
		&fs_of_req(req)->requests, req, VERB_LIST, sizeof(*args), 0);
	struct listing *l = listing_of(fi);
	bool pinned;

	(void)ino; /* The handle knows. */
	if (args == NULL) {
		return;
	}
	args->listing = l;
	args->size = size;
	args->offset = (uint64_t)offset;
	mutex_lock(&l->lock);
	pinned = l->names != NULL || (offset != 0 && l->dir != NULL);
	mutex_unlock(&l->lock);
	if (pinned) {
		list_reply(&args->base);
	} else {
		readdir_start(&args->base, 0);
	}
}

/* A file that could not be made is not there: that is no error of this call. */
static void readdir_start(struct request *r, int status)
{
	struct listing *l = readdir_of(r)->listing;

	if (status != 0 ||
	    !deferred_await_dir(&fs_of(r)->files, l->ino, r, readdir_start)) {
		request_read_barrier(r, readdir_after_barrier);
	}
}

static void readdir_after_barrier(struct request *r, int status)
{
	struct readdir_request *args = readdir_of(r);
	struct listing *l = args->listing;
	int rv = request_read_status(r, status);

	if (rv == 0 && args->offset == 0) {
		mutex_lock(&l->lock);
		rv = listing_rewind(fs_of(r), l);
		mutex_unlock(&l->lock);
	}
	if (rv != 0) {
		/* ENOENT of one that was removed: readdir(3) says it ends. */
		request_reply(r, rv);
		return;
	}
	list_reply(r);
}
