/*
 * Connects the modules of the mount to each other, and drives their timers.
 *
 * Thread: any; fs_tick() runs on the work queue.
 */
#include "fs/ops/context.h"

#include <errno.h>
#include <string.h>

#include "fs/file/deferred.h"
#include "fs/ops/handlers.h"

enum { ORPHAN_BYTES_ALLOWED = 1 << 30 }; /* Whatever the quota. */

/* Returns false if the node may be missing changes without knowing it. */
static bool has_contact(struct fs *fs)
{
	struct node_status status;

	node_status(fs->node, &status);
	switch (status.state) {
	case NODE_LEADER:
		return status.has_quorum;
	case NODE_FOLLOWER:
		return status.leader_id != 0;
	default:
		return false;
	}
}

static void fs_tick(void *ctx)
{
	struct fs *fs = ctx;
	bool contact = has_contact(fs);

	invalidate_set_contact(&fs->invalidator, contact);
	page_cache_set_contact(&fs->page_cache, contact);
	backlog_tick(&fs->invalidator.backlog);
	atomic_store(&fs->control.mount.is_cache_stale,
		     backlog_is_overdue(&fs->invalidator.backlog));
	requests_tick(&fs->requests);
	deferred_tick(&fs->files);
	read_view_tick(&fs->files);
	readdir_unpin_idle(fs, LISTING_IDLE_MS);
	backups_tick(&fs->backups);
	waiters_tick(&fs->waiters);
	cleanups_tick(&fs->cleanups);
}

static void cancelled_cb(void *waiters, uint64_t id, int status, bool waited)
{
	waiters_cancelled(waiters, id, status, waited);
}

static void delay_cb(void *ctx, uint64_t ino)
{
	struct fs *fs = ctx;

	inotify_await_move(fs->inotify, ino);
}

static void backlog_wake_cb(void *r, int status)
{
	request_wake(r, status);
}

static void backlog_ready_cb(void *ctx)
{
	struct fs *fs = ctx;

	watch_streams_resume(&fs->watch_streams, &fs->requests.workqueue);
}

void fs_init(struct fs *fs, const struct options *options,
	     const struct logger *logger)
{
	fs->options = options;
	fs->logger = *logger;
	last_error_init(&fs->last_errors);
	control_init(&fs->control, &fs->last_errors);
	shares_init(&fs->shares);
	requests_init(&fs->requests, &fs->last_errors, options->cache_s == 0,
		      fs_tick, fs);
	files_init(&fs->files, &fs->requests);
	invalidate_init(&fs->invalidator, options->cache_s);
	fs->invalidator.delay_cb = delay_cb;
	fs->invalidator.ctx = fs;
	fs->invalidator.backlog.timeout_ms = options->request_timeout_ms;
	fs->invalidator.backlog.wake_cb = backlog_wake_cb;
	fs->invalidator.backlog.ready_cb = backlog_ready_cb;
	fs->invalidator.backlog.ctx = fs;
	page_cache_init(&fs->page_cache, &fs->files);
	generation_init(&fs->generations);
	cleanups_init(&fs->cleanups, &fs->requests, cancelled_cb, &fs->waiters);
	waiters_init(&fs->waiters, &fs->requests, &fs->cleanups);
	sqlite_wal_init(&fs->wal);
	mutex_init(&fs->listings.lock);
	mutex_init(&fs->backups.lock);
	mutex_init(&fs->watch_streams.lock);
}

void fs_fini(struct fs *fs)
{
	inotify_free(fs->inotify);
	mutex_fini(&fs->watch_streams.lock);
	mutex_fini(&fs->backups.lock);
	mutex_fini(&fs->listings.lock);
	sqlite_wal_fini(&fs->wal);
	waiters_fini(&fs->waiters);
	cleanups_fini(&fs->cleanups);
	generation_fini(&fs->generations);
	page_cache_fini(&fs->page_cache);
	invalidate_fini(&fs->invalidator);
	files_fini(&fs->files);
	requests_fini(&fs->requests);
	shares_fini(&fs->shares);
	control_fini(&fs->control);
	last_error_fini(&fs->last_errors);
}

void fs_attach(struct fs *fs, struct node *node)
{
	fs->node = node;
	fs->store = node_store(node);
	control_attach(&fs->control, node);
	requests_attach(&fs->requests, node);
	files_attach(&fs->files, fs->store);
}

void fs_note_change(struct fs *fs, const struct store_change *change)
{
	invalidate_changed(&fs->invalidator, change);
	page_cache_changed(&fs->page_cache, change);
}

int fs_check_name(uint64_t parent, const char *name)
{
	if (parent >= CONTROL_INO_MIN) {
		return -EPERM;
	}
	if (stale_contains(parent)) {
		return -EROFS;
	}
	if (strlen(name) > COMMAND_NAME_MAX) {
		return -ENAMETOOLONG;
	}
	return control_is_reserved(parent, name) ? -EPERM : 0;
}

int fs_check_writable(struct fs *fs)
{
	return node_state_may_serve(node_state(fs->node)) ? 0 : -EROFS;
}

int fs_charge(struct request *r, enum share_kind kind, size_t amount)
{
	r->charge = charge_new(&fs_of(r)->shares, r->uid, kind);
	if (charge_add(&r->charge, amount)) {
		return 0;
	}
	return kind == SHARE_CHANGES ? -ENOBUFS : -ENFILE;
}

/*
 * The quota does not count orphan inodes, so they could fill the disk. Every
 * removed file is an orphan for a moment, which needs a generous limit.
 */
static bool has_too_many_orphans(struct fs *fs)
{
	const uint64_t quota = fs->options->quota_bytes;
	struct store_usage usage;

	store_usage(fs->store, &usage);
	return quota != 0 && usage.orphan_bytes / 2 > quota &&
	       usage.orphan_bytes > ORPHAN_BYTES_ALLOWED;
}

int fs_admit_data(struct request *r)
{
	struct fs *fs = fs_of(r);

	if (!shares_is_privileged(&fs->shares, r->uid) &&
	    has_too_many_orphans(fs)) {
		r->reason = "not applied: removed files that are still open on "
			    "this node hold more than twice --quota-bytes";
		return -ENOSPC;
	}
	return fs_charge(r, SHARE_CHANGES, sizeof(*r) + r->capacity);
}

void fs_begin_read(struct request *r, uint64_t ino, request_step step)
{
	if (stale_contains(ino)) {
		step(r, node_check_local_tree(fs_of(r)->node));
	} else {
		request_read_barrier(r, step);
	}
}

static void cancel_in_backlog(void *backlog, uint64_t id, bool abandon)
{
	(void)abandon;
	backlog_cancel(backlog, id);
}

static void invalidation_done(struct request *r, int status)
{
	if (status != 0 &&
	    (r->interrupted_ms == 0 || clock_ms() >= r->deadline_ms)) {
		status = -ETIMEDOUT;
		r->reason = "the kernel's cache of names (-o cache) is out of "
			    "date; see cache-stale or helper-failed in the log";
	}
	r->deadline_ms = 0;
	r->resume(r, status);
}

void fs_await_invalidation(struct request *r, request_step step)
{
	struct fs *fs = fs_of(r);
	struct backlog *backlog = &fs->invalidator.backlog;

	if (fs->options->cache_s == 0) {
		step(r, 0);
		return;
	}
	r->resume = step;
	r->deadline_ms = clock_ms() + fs->options->request_timeout_ms;
	request_park(r, invalidation_done, node_new_request_id(fs->node),
		     (struct request_cancel){cancel_in_backlog, backlog});
	if (backlog_wait(backlog, r->id, r)) {
		request_watch(r);
	} else {
		invalidation_done(r, 0);
	}
}

int fs_getattr(struct fs *fs, uint64_t ino, struct inode *out)
{
	int rv = store_getattr(fs->store, NULL, stale_to_store(ino), out);

	if (rv == 0) {
		out->ino = ino;
	}
	return rv;
}
