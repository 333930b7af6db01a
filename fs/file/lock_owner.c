/*
 * Who has locks through this node. Lists that are walked: they are short.
 * files->lock guards all of it. Thread: any.
 */
#include "fs/file/lock_owner.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/ops/context.h"
#include "store/base/check.h"

/* Matches no session: those of two are mixed, one of them has ended. */
#define FENCE_LOST UINT64_MAX

static struct locker *find(const struct files *files, struct file *file,
			   uint64_t owner, uint8_t kind) REQUIRES(files->lock)
{
	struct locker *locker;

	(void)files; /* For the analysis of locks. */
	DL_FOREACH (file_real(file)->lockers, locker) {
		if (locker->owner == owner && locker->kind == kind) {
			return locker;
		}
	}
	return NULL;
}

static void add_use(struct handle *handle, struct locker *locker)
{
	struct locker_use *use;

	LL_FOREACH(handle->uses, use)
	{
		if (use->locker == locker) {
			return;
		}
	}
	use = check_calloc(1, sizeof(*use));
	use->locker = locker;
	LL_PREPEND(handle->uses, use);
	locker->handles++;
}

struct locker *locker_begin(struct fs *fs, struct handle *handle,
			    uint64_t owner, uint8_t kind)
{
	struct files *files = &fs->files;
	struct locker *locker;
	struct file *file;

	mutex_lock(&files->lock);
	locker = find(files, handle->file, owner, kind);
	if (locker == NULL) {
		file = file_real(handle->file);
		locker = check_calloc(1, sizeof(*locker));
		locker->owner = owner;
		locker->number = ++files->last_locker;
		locker->ino = file->ino;
		locker->kind = kind;
		DL_APPEND(file->lockers, locker);
	}
	add_use(handle, locker);
	locker->requests++;
	mutex_unlock(&files->lock);
	return locker;
}

struct locker *locker_begin_unlock(struct fs *fs, const struct handle *handle,
				   uint64_t owner, uint8_t kind)
{
	struct locker *locker;

	mutex_lock(&fs->files.lock);
	locker = find(&fs->files, handle->file, owner, kind);
	if (locker != NULL && locker->session == 0 && locker->requests == 0) {
		locker = NULL;
	}
	if (locker != NULL) {
		locker->requests++;
	}
	mutex_unlock(&fs->files.lock);
	return locker;
}

static struct locker_rest rest_of(const struct locker *locker)
{
	return (struct locker_rest){
		.ino = locker->ino,
		.number = locker->number,
		.session = locker->session,
		.kind = locker->kind,
	};
}

static void note(struct locker *locker, enum locker_news news, uint64_t session)
{
	switch (news) {
	case LOCKER_HOLDS:
		locker->session = session;
		locker->granted = true;
		break;
	case LOCKER_MAY_HOLD:
		if (!locker->granted) {
			locker->session = session;
		}
		break;
	case LOCKER_FREE:
		if (locker->requests == 1) {
			locker->session = 0;
			locker->granted = false;
		}
		break;
	case LOCKER_SAME:
		break;
	}
}

bool locker_end(struct fs *fs, struct locker *locker, enum locker_news news,
		uint64_t session, struct locker_rest *rest)
{
	bool must_unlock = false;
	bool unused;

	mutex_lock(&fs->files.lock);
	note(locker, news, session);
	locker->requests--;
	unused = locker->requests == 0 && locker->handles == 0;
	if (unused && locker->session != 0) {
		*rest = rest_of(locker);
		must_unlock = true;
	}
	mutex_unlock(&fs->files.lock);
	if (unused) {
		free(locker);
	}
	return must_unlock;
}

bool locker_renew(struct fs *fs, struct locker *locker,
		  struct locker_rest *rest)
{
	bool alone;

	mutex_lock(&fs->files.lock);
	alone = locker->requests == 1 && locker->session != 0;
	if (alone) {
		*rest = rest_of(locker);
		locker->number = ++fs->files.last_locker;
		locker->session = 0;
		locker->granted = false;
	}
	mutex_unlock(&fs->files.lock);
	return alone;
}

struct locker_rest locker_identity(struct fs *fs, const struct handle *handle,
				   uint64_t owner, uint8_t kind)
{
	struct locker_rest rest = {.kind = kind};
	const struct locker *locker;

	mutex_lock(&fs->files.lock);
	locker = find(&fs->files, handle->file, owner, kind);
	if (locker != NULL) {
		rest = rest_of(locker);
	}
	mutex_unlock(&fs->files.lock);
	return rest;
}

/* ---- The fence ------------------------------------------------------ */

static uint64_t join(uint64_t fence, const struct locker *locker)
{
	if (!locker->granted || fence == locker->session) {
		return fence;
	}
	return fence == 0 ? locker->session : FENCE_LOST;
}

uint64_t handle_fence_locked(const struct files *files,
			     const struct handle *handle, uint64_t owner)
{
	const struct locker_use *use;
	const struct locker *locker;
	uint64_t fence = 0;

	(void)files; /* For the analysis of locks. */
	LL_FOREACH(handle->uses, use)
	{
		fence = join(fence, use->locker);
	}
	DL_FOREACH (file_real(handle->file)->lockers, locker) {
		if (owner != 0 && locker->owner == owner &&
		    locker->kind == LOCK_KIND_POSIX) {
			fence = join(fence, locker);
		}
	}
	return fence;
}

uint64_t handle_fence(struct fs *fs, const struct handle *handle,
		      uint64_t owner)
{
	uint64_t fence;

	mutex_lock(&fs->files.lock);
	fence = handle_fence_locked(&fs->files, handle, owner);
	mutex_unlock(&fs->files.lock);
	return fence;
}

uint64_t handle_page_fence(struct fs *fs, const struct handle *handle)
{
	const struct locker *locker;
	uint64_t fence = 0;

	mutex_lock(&fs->files.lock);
	DL_FOREACH (file_real(handle->file)->lockers, locker) {
		fence = join(fence, locker);
	}
	mutex_unlock(&fs->files.lock);
	return fence;
}

uint64_t handle_copy_fence(struct fs *fs, const struct handle *handle)
{
	const struct locker *locker;
	uint64_t fence;

	mutex_lock(&fs->files.lock);
	fence = handle_fence_locked(&fs->files, handle, 0);
	DL_FOREACH (file_real(handle->file)->lockers, locker) {
		if (locker->kind == LOCK_KIND_POSIX) {
			fence = join(fence, locker);
		}
	}
	mutex_unlock(&fs->files.lock);
	return fence;
}

uint64_t locker_fence(struct fs *fs, const struct handle *handle,
		      const struct locker *locker)
{
	uint64_t fence;

	mutex_lock(&fs->files.lock);
	fence = join(handle_fence_locked(&fs->files, handle, 0), locker);
	mutex_unlock(&fs->files.lock);
	return fence;
}

int fence_check(struct fs *fs, uint64_t fence)
{
	uint64_t seq;
	int rv = fence == 0 ? 0 : store_session(fs->store, fence, &seq);

	return rv == -ENOENT ? -ESTALE : rv;
}

bool handle_is_locked(struct fs *fs, const struct handle *handle)
{
	const struct locker *locker;
	bool locked = false;

	mutex_lock(&fs->files.lock);
	DL_FOREACH (file_real(handle->file)->lockers, locker) {
		locked = locked || locker->session != 0;
	}
	mutex_unlock(&fs->files.lock);
	return locked;
}

/* ---- The end -------------------------------------------------------- */

/* Takes one use out of the handle. False: there was none. */
static bool close_one(struct fs *fs, struct handle *handle,
		      struct locker_rest *rest)
{
	struct locker_use *use;
	struct locker *unused = NULL;

	*rest = (struct locker_rest){0};
	mutex_lock(&fs->files.lock);
	use = handle->uses;
	if (use != NULL) {
		struct locker *locker = use->locker;

		handle->uses = use->next;
		locker->handles--;
		if (locker->handles == 0) {
			DL_DELETE(file_real(handle->file)->lockers, locker);
			if (locker->requests == 0) {
				*rest = rest_of(locker);
				unused = locker;
			}
		}
	}
	mutex_unlock(&fs->files.lock);
	free(unused);
	free(use);
	return use != NULL;
}

void lockers_close(struct fs *fs, struct handle *handle)
{
	struct locker_rest rest;

	while (close_one(fs, handle, &rest)) {
		if (rest.session != 0) {
			errand_unlock(fs, &rest, true);
		}
	}
}
