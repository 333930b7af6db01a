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

enum { CLEANUP_RETRY_MS = 1000 };

struct lock_identity;
struct requests;
struct cleanup;

/*
 * Reports the first attempt of cleanup_cancel(). With status 0, `waited` is
 * true if the request was still queued, and false if it had been granted.
 */
typedef void (*cleanup_cancelled_cb)(void *ctx, uint64_t id, int status,
				     bool waited);

struct cleanups {
	/* Constant. */
	struct requests *requests;
	cleanup_cancelled_cb cancelled_cb;
	void *ctx;

	struct mutex lock;
	struct cleanup *retries GUARDED_BY(lock); /* To be tried again. */
	bool closing GUARDED_BY(lock);            /* Not any more. */
};

void cleanups_init(struct cleanups *cleanups, struct requests *requests,
		   cleanup_cancelled_cb cancelled_cb, void *ctx);
void cleanups_fini(struct cleanups *cleanups);

/*
 * Unlocks what is left of an owner. `gone`: it will ask for nothing more, and
 * what it has asked for is dropped as well.
 */
void cleanup_unlock(struct cleanups *cleanups,
		    const struct lock_identity *identity, bool gone);

/*
 * A request does not wait any more: the LOCK of this command, as it was
 * proposed. If `ticket` is not 0, cancelled_cb receives the result.
 * Proposes on a helper thread: the caller may be called by libfuse.
 */
void cleanup_cancel(struct cleanups *cleanups, const struct command *lock,
		    uint64_t id);

/* Tries again what is due. Thread: the tick. */
void cleanups_tick(struct cleanups *cleanups);
/* What fails from now on is not tried again. */
void cleanups_shutdown(struct cleanups *cleanups);
