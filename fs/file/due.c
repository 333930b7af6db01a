/*
 * Commits a new file that has had no write for FOLD_HELD_MS.
 *
 * The timer never commits a truncation: only a FLUSH or a RELEASE shows that no
 * write will follow.
 *
 * Failure modes: a commit that fails is retried, see handle.h.
 * Thread: the tick.
 */
#include "fs/file/due.h"

#include "fs/file/deferred.h"
#include "fs/ops/context.h"

enum { FOLDS_DUE_MAX = 64 };

void folds_tick(struct fs *fs)
{
	struct handle *due[FOLDS_DUE_MAX];
	uint64_t now_ms = clock_ms();
	struct handle *h;
	unsigned n = 0;

	mutex_lock(&fs->files.lock);
	DL_FOREACH2(fs->files.folds, h, fold_next)
	{
		if (n < FOLDS_DUE_MAX && h->file->provisional &&
		    now_ms >= h->due_ms) {
			h->due_ms = now_ms + FOLD_RETRY_MS;
			h->refs++;
			due[n++] = h;
		}
	}
	mutex_unlock(&fs->files.lock);

	for (unsigned i = 0; i < n; i++) {
		fold_publish_new(fs, due[i]);
		mutex_lock(&fs->files.lock);
		handle_put(&fs->files, due[i]);
		mutex_unlock(&fs->files.lock);
	}
}
