/*
 * Keeps the kernel's page cache and cached size of open files current.
 *
 * read(2) and write(2) bypass the page cache (FOPEN_DIRECT_IO). Mappings use
 * it, and so do sendfile(2) and splice(2) since Linux 6.5: they send a READ
 * only for a missing page, and stop at the size that the kernel has cached.
 * The kernel drops a file's pages when the file is opened or a GETATTR shows a
 * change. For a descriptor that stays open, a thread of this module does it:
 *
 *   - after a change, or a snapshot install, has been applied;
 *   - when the node loses contact with the quorum;
 *   - before a granted lock is reported.
 *
 * One copy needs several READs. So that they return one version, they share a
 * read view, and invalidation waits until the file has had no page READ or
 * GETATTR for PAGES_QUIET_MS, but no longer than PAGES_DELAY_MAX_MS.
 *
 * Invalidation must not wait for this process. It sleeps uninterruptibly on
 * every page that is being read or written back. If the daemon is killed then,
 * the sleeping thread keeps /dev/fuse open, and nothing ever completes that
 * request. Three rules limit this to the time that one local read takes:
 *
 *   - a file that is open for writing may have dirty pages, and is left alone
 *     until its last writable handle is released;
 *   - invalidation never starts while a page READ of the file is in flight;
 *   - a page READ that arrives during an invalidation is answered from the
 *     local state, without waiting for the read barrier.
 *
 * Inode numbers are the kernel's. Thread: any, unless a prototype says
 * otherwise.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "store/base/thread.h"
#include "store/store.h"

enum {
	PAGES_QUIET_MS = 50,
	PAGES_DELAY_MAX_MS = 1000,
};

struct cached_file;
struct fs;
struct request;
struct snapshot;

struct pages {
	pthread_t thread;

	struct mutex lock; /* May be held while files.lock is taken. */
	struct cond cond;
	struct cached_file *by_ino GUARDED_BY(lock); /* All open files. */
	struct cached_file *queue GUARDED_BY(lock);  /* Work for the thread. */
	uint64_t wake_ms GUARDED_BY(lock); /* When the thread looks at it. */
	bool lost_contact GUARDED_BY(lock);
	bool runs GUARDED_BY(lock);
};

void pages_init(struct pages *pages);
void pages_fini(struct pages *pages);

/* Starts the thread. Errors: -EAGAIN. */
int pages_start(struct fs *fs);
/* Ends the thread, if it runs. READs must still be answered meanwhile. */
void pages_stop(struct fs *fs);

/*
 * OPEN or CREATE is about to be answered; RELEASE has arrived, or that answer
 * failed. `flags` are those of open(2).
 */
void pages_open(struct fs *fs, uint64_t ino, int flags);
void pages_release(struct fs *fs, uint64_t ino, int flags);

/*
 * A GETATTR has arrived; it is about to be answered with `size`. A notification
 * in between would make the kernel discard that answer.
 */
void pages_getattr_begin(struct fs *fs, uint64_t ino);
void pages_getattr_end(struct fs *fs, uint64_t ino, uint64_t size);

/*
 * The kernel cuts a read off at its cached `size`. If it was given that size
 * just now, and a longer value has replaced the file in `newest`, this returns
 * a view of the whole earlier value and fills *out. Otherwise it returns NULL.
 * Owns: snapshot_put().
 */
struct snapshot *pages_uncut_view(struct fs *fs, uint64_t ino,
				  const struct snapshot *newest, uint64_t size,
				  struct inode *out);

/* As store_config.changed_cb. Does not block. */
void pages_changed(struct fs *fs, const struct store_change *change);

/* Whether this node can rely on receiving every change. */
void pages_contact(struct fs *fs, bool has_contact);

/*
 * Updates the cached pages and size of `ino` without delay. True: step(r, 0)
 * follows on a helper thread. False: there is nothing to wait for.
 */
bool pages_sync(struct request *r, uint64_t ino,
		void (*step)(struct request *r, int status));

/* Answers a READ of r->size bytes at r->offset of r->ino for the page cache. */
void pages_read(struct request *r);
