/*
 * Keeps the mappings of files that are open for writing coherent under locks.
 * page_cache.h leaves such files alone, because they may have dirty pages.
 *
 * A file counts as mapped from its first page READ beside a writable handle,
 * until the last such handle is released. No earlier page matters, because an
 * open drops all pages. The file is "stale" once it has changed other than
 * through this kernel's inode.
 *
 *   1. Before an exclusive lock is given up, the file is flushed: its dirty
 *      pages are written back, and stay cached.
 *   2. Before a grant is reported, a stale file is refreshed: it is flushed,
 *      its pages are dropped, and the kernel fetches its size.
 *   3. A stale file is also refreshed after MAPPINGS_DELAY_MS, but not while a
 *      local program holds a lock on it. LMDB keeps its mutexes in such a file,
 *      and a reader on another node writes an old copy of their page back.
 *      Nor is it refreshed without a leader or on a full disk, because a
 *      write-back that fails loses its stores.
 *
 * A write-back waits for this daemon, so a helper process (helper.h) starts it,
 * with open(2) and fsync(2). The file may have no name, so the helper finds it
 * as .ctl/pages, which only it can see. There is no fallback to an invalidation
 * by the daemon, which could hang a reload or a killed daemon for good.
 *
 * The module has its own thread, so that the locks of other files never wait
 * for a write-back. Inode numbers are the kernel's. Thread: any.
 */
#pragma once

#include "fs/cache/helper.h"
#include "fs/cache/page_cache.h"

enum { MAPPINGS_DELAY_MS = 50 };

struct mapping;

struct mappings {
	struct page_cache *page_cache; /* Constant. */

	/* Constant while the thread runs. */
	const char *mountpoint;
	dev_t device;
	const struct logger *logger;
	pthread_t thread;

	struct helper helper;    /* The thread starts it at the first need. */
	_Atomic uint64_t target; /* The helper's file; 0 between its passes. */
	atomic_bool keeps_pages; /* The pass is a flush. */

	/* May be held while page_cache.lock or files.lock is taken. */
	struct mutex lock;
	struct cond cond;
	struct mapping *by_ino GUARDED_BY(lock);
	unsigned aliases GUARDED_BY(lock);    /* In by_ino; see handle.h. */
	struct mapping *due GUARDED_BY(lock); /* For rule 3, oldest first. */
	struct mappings_job *jobs GUARDED_BY(lock);
	struct mappings_job *done GUARDED_BY(lock); /* Their steps are next. */
	bool is_writable GUARDED_BY(lock);
	bool has_helper GUARDED_BY(lock);
	bool is_working GUARDED_BY(lock);
	bool is_holding GUARDED_BY(lock); /* See mappings_hold(). */
	bool is_reloading GUARDED_BY(lock);
	bool running GUARDED_BY(lock);
};

void mappings_init(struct mappings *m, struct page_cache *page_cache);
void mappings_fini(struct mappings *m);

/* Starts the thread. Errors: -EAGAIN. */
int mappings_start(struct mappings *m, const char *mountpoint, dev_t device,
		   const struct logger *logger);
/* Stops the thread, if it runs. Waiting and later requests fail. */
void mappings_stop(struct mappings *m);

/*
 * Prepares for a reload, and ends rule 3. While `holds` is true, requests do
 * not continue after their pass, so that busy programs let the helper rest.
 */
void mappings_hold(struct mappings *m, bool holds);
/* Returns true if a pass runs or is due, which needs the FUSE workers. */
bool mappings_is_busy(struct mappings *m);

/*
 * Guesses that a file is mapped and stale, if it had a writable handle before a
 * reload. The guess lasts for one refresh, whose failure fails no lock.
 */
void mappings_restore(struct mappings *m, uint64_t ino);
/* Call it before a page READ looks at the store. */
void mappings_note_read(struct mappings *m, uint64_t ino);
/* Call it after page_cache_release(). */
void mappings_note_release(struct mappings *m, uint64_t ino);
/* Sets whether a write would succeed. Rule 3 waits for the first call. */
void mappings_set_writable(struct mappings *m, bool is_writable);
/* As store_config.changed_cb. Does not block. */
void mappings_changed(struct mappings *m, const struct store_change *change);

enum mappings_need {
	MAPPINGS_FLUSH,   /* Rule 1. */
	MAPPINGS_RELEASE, /* Rule 1, for a close that has already returned. */
	MAPPINGS_TURN,    /* Only to follow the steps of earlier releases. */
	MAPPINGS_REFRESH, /* Rule 2. */
};

/*
 * Does what r->ino needs, and runs the step, at once or on the module's thread.
 * The step gets -ENOLCK if the helper fails, and -EIO if a flush has lost
 * stores. r->reason is then set.
 */
void mappings_sync(struct mappings *m, struct request *r,
		   enum mappings_need need, request_step step);
/* Returns true if the file counts as mapped. */
bool mappings_contains(struct mappings *m, uint64_t ino);

/* Returns the file that the helper is to open, or 0 if `tid` is not it. */
uint64_t mappings_helper_target(const struct mappings *m, pid_t tid);
/*
 * Returns true if the helper's requests must leave the pages cached. The
 * attributes in a reply must then be kept from the kernel, with
 * page_cache_keep_size(). On seeing a new time, the kernel would write back the
 * dirty pages with one commit each, and drop all pages.
 */
bool mappings_keeps_pages(const struct mappings *m, pid_t tid);
