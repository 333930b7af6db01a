/*
 * What the cluster has to be told though no program waits for it: that a lock
 * is given back, that a request waits no more. It is tried again until it was
 * told, or until the session that it is about has ended.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/base/thread.h"
#include "store/format/command.h"

enum { ERRAND_RETRY_MS = 1000 };

struct fs;
struct locker_rest;
struct errand;

struct errands {
	struct mutex lock;
	struct errand *later GUARDED_BY(lock); /* To be tried again. */
	bool closing GUARDED_BY(lock);         /* Not any more. */
};

void errands_init(struct errands *errands);
void errands_fini(struct errands *errands);

/*
 * Unlocks what is left of an owner. `gone`: it will ask for nothing more, and
 * what it has asked for is dropped as well.
 */
void errand_unlock(struct fs *fs, const struct locker_rest *rest, bool gone);

/*
 * A request does not wait any more: the LOCK of this command, as it was
 * proposed. If `ticket` is not 0, waits_cancelled() hears what came of it.
 * Proposes on a helper thread: the caller may be called by libfuse.
 */
void errand_cancel(struct fs *fs, const struct command *lock, uint64_t ticket);

/* Tries again what is due. Thread: the tick. */
void errands_tick(struct fs *fs);
/* What fails from now on is not tried again. */
void errands_end(struct fs *fs);
