/*
 * Lists the invalidations of the kernel's cache that are still outstanding with
 * -o cache, oldest first, so that a reply can wait for those that precede it.
 *
 * A program that gets a lock or learns of a revision goes on to read the
 * changed files, and must not find their old names or attributes in the
 * kernel's cache. A wait covers only the invalidations before it, so a stream
 * of changes does not prolong it.
 *
 * A request may wait here only if the kernel holds no directory's lock for it.
 * The helper process that invalidates names needs that lock (revalidate.h).
 *
 * Thread: any. The callbacks run under `lock` and must not block.
 */
#pragma once

#include <stdint.h>

#include "store/base/thread.h"

struct backlog_entry;
struct backlog_wait;

struct backlog {
	/* Constant. The owner sets them after backlog_init(). */
	unsigned timeout_ms;
	void (*wake_cb)(void *waiter, int status);
	void (*ready_cb)(void *ctx);
	void *ctx;

	struct mutex lock;
	struct backlog_entry *entries GUARDED_BY(lock);
	/* The oldest entry that is not known to be older than timeout_ms. */
	struct backlog_entry *first_unexpired GUARDED_BY(lock);
	uint64_t added GUARDED_BY(lock);             /* Counts the entries. */
	struct backlog_wait *waits GUARDED_BY(lock); /* Oldest first. */
	/*
	 * The lowest revision for which backlog_poll() has returned false since
	 * ready_cb last ran, or 0.
	 */
	uint64_t lowest_waiting_revision GUARDED_BY(lock);
	bool closing GUARDED_BY(lock);
};

void backlog_init(struct backlog *backlog);
/* No entry or wait may be left. */
void backlog_fini(struct backlog *backlog);

/*
 * Adds the invalidation of a change that came after `revision`.
 * Owns: backlog_remove(), which accepts NULL.
 */
struct backlog_entry *backlog_add(struct backlog *backlog, uint64_t revision);
void backlog_remove(struct backlog *backlog, struct backlog_entry *entry);

/*
 * Returns false if nothing is outstanding. Otherwise wake_cb(waiter, status)
 * follows once: with 0 when the present entries are gone, or with -EINTR from
 * backlog_cancel().
 */
bool backlog_wait(struct backlog *backlog, uint64_t id, void *waiter);
void backlog_cancel(struct backlog *backlog, uint64_t id);

/* Cancels all present and future waits. */
void backlog_shutdown(struct backlog *backlog);

/*
 * Returns true if the event with this revision may be reported: all changes up
 * to it are invalidated, or have been outstanding for timeout_ms. After false,
 * ready_cb runs when that may have changed.
 */
bool backlog_poll(struct backlog *backlog, uint64_t revision);

/* Returns true if an entry had timed out at the last tick, and remains. */
bool backlog_is_overdue(struct backlog *backlog);

/* Calls ready_cb if entries have timed out. Call it periodically. */
void backlog_tick(struct backlog *backlog);
