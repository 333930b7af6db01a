/*
 * The thread that reads the node's events and "replays" them, that is, has the
 * helper repeat them (inotify.h). It holds one batch of events; the rest wait
 * in the node's ring buffer. If the ring overwrites unread events, or a
 * snapshot replaces them, the thread compares revisions to find out what has
 * changed.
 */
#include "fs/inotify/inotify.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include <linux/fuse.h>

#include "cluster/watch/watch.h"
#include "fs/control/control.h"
#include "fs/control/stale.h"
#include "fs/inotify/replay.h"
#include "fs/proc/caller.h"
#include "store/base/check.h"
#include "store/format/reserved.h"

enum {
	BATCH_MAX = 256,
	BATCH_READS_MAX = 16 * 1024,
	/* The least time between two batches, so that bursts are merged. */
	BATCH_INTERVAL_MS = 5,
	BACKLOG_POLL_US = 500,
};

struct inotify {
	struct replay replay;
	/* Constant. */
	struct requests *requests;
	struct invalidator *invalidator;
	/* Directories renamed up to this revision have had their IN_CREATE. */
	_Atomic uint64_t moves_replayed;

	/* Owned by the thread that starts and stops. */
	pthread_t thread;
	bool has_thread;
	struct watcher *watcher; /* NULL once stopped. */

	/* Owned by the thread. */
	uint64_t revision; /* Of the last item read. */
	/* Local events up to here are replayed; see is_unreported(). */
	uint64_t unreported_until;
	/* The requests.unknown_id for which unreported_until was set. */
	uint64_t settled_id;
	struct change batch[BATCH_MAX];
	unsigned batch_n;

	struct mutex lock;
	struct cond cond;
	bool is_ready GUARDED_BY(lock);       /* The watcher may have more. */
	struct saved record GUARDED_BY(lock); /* As it is in the ledger. */
};

static bool is_stopping(const struct inotify *inotify)
{
	return atomic_load(&inotify->replay.cancelled);
}

/* ---- Batches ---------------------------------------------------------- */

/* Returns true if replaying `earlier` raises the events of `later` too. */
static bool covers(const struct change *earlier, const struct change *later)
{
	const bool is_created =
		earlier->op == EVENT_CREATE || earlier->op == EVENT_MOVED_TO;

	return earlier->ino == later->ino && earlier->parent == later->parent &&
	       (later->op == EVENT_MODIFY || later->op == EVENT_ATTRIB) &&
	       (earlier->op == later->op ||
		(is_created && later->op == EVENT_MODIFY &&
		 S_ISREG(later->type))) &&
	       strcmp(earlier->name, later->name) == 0;
}

static void add_change(struct inotify *inotify, const struct event *event,
		       bool is_local)
{
	const char *slash = strrchr(event->path, '/');
	const char *name = slash == NULL ? event->path : slash + 1;
	struct change *change = &inotify->batch[inotify->batch_n];

	*change = (struct change){
		.op = event->op,
		.type = event->type,
		.ino = event->ino,
		.parent = event->parent,
		.replaced = event->replaced,
		.revision = event->revision,
		.read_ms = clock_ms(),
		.is_local = is_local,
	};
	memcpy(change->name, name, strnlen(name, COMMAND_NAME_MAX));
	for (unsigned i = 0; i < inotify->batch_n; i++) {
		if (covers(&inotify->batch[i], change)) {
			return;
		}
	}
	inotify->batch_n++;
}

/*
 * With -o cache, waits until the changes up to `revision` are invalidated. The
 * thread that invalidates names may itself be waiting in inotify_await_move(),
 * so this first releases it by advancing moves_replayed.
 */
static void await_invalidation(struct inotify *inotify, uint64_t revision)
{
	const struct timespec pause = {.tv_nsec = BACKLOG_POLL_US * 1000L};

	if (revision > atomic_load(&inotify->moves_replayed)) {
		atomic_store(&inotify->moves_replayed, revision);
	}
	while (!backlog_poll(&inotify->invalidator->backlog, revision) &&
	       !is_stopping(inotify)) {
		(void)nanosleep(&pause, NULL);
	}
}

static void replay_batch(struct inotify *inotify)
{
	replay_directory_moves(&inotify->replay, inotify->batch,
			       inotify->batch_n);
	await_invalidation(inotify, inotify->revision);
	replay_changes(&inotify->replay, inotify->batch, inotify->batch_n);
	inotify->batch_n = 0;
}

/* ---- Gaps ------------------------------------------------------------- */

/*
 * Adds an event if the entry has changed: a modification, or a creation if the
 * kernel does not know the inode.
 */
static void add_if_changed(struct inotify *inotify, uint64_t dir,
			   const struct store_dirent *entry)
{
	struct event event = {.revision = inotify->revision + 1,
			      .ino = entry->ino,
			      .parent = dir,
			      .op = EVENT_CREATE,
			      .type = entry->type,
			      .path = entry->name};
	struct inode inode;

	if (store_getattr(inotify->requests->store, NULL, entry->ino, &inode) ==
		    0 &&
	    inode.revision > inotify->revision) {
		if (known_type(&inotify->replay.known, entry->ino) != 0) {
			event.op = EVENT_MODIFY;
		}
		add_change(inotify, &event, false);
	}
}

/*
 * Replays the changed entries of a directory. It closes the directory before
 * each batch, so that no view of the store is kept while the helper works.
 */
static void rescan_entries(struct inotify *inotify, uint64_t ino)
{
	char last[COMMAND_NAME_MAX + 1] = "";
	struct store_dirent entry;
	struct store_dir *dir;
	bool is_full = true;

	while (is_full && !is_stopping(inotify) &&
	       store_dir_open(inotify->requests->store, ino, &dir) == 0) {
		int rv = last[0] == '\0'
				 ? 0
				 : store_dir_seek_name(dir, last, strlen(last));

		is_full = false;
		while (rv == 0 && !is_full && store_dir_next(dir, &entry) > 0) {
			add_if_changed(inotify, ino, &entry);
			memcpy(last, entry.name, entry.name_len + 1);
			is_full = inotify->batch_n == BATCH_MAX;
		}
		store_dir_close(dir);
		replay_batch(inotify);
	}
}

/* Reports what has changed since inotify->revision and may have a watch. */
static void rescan(struct inotify *inotify)
{
	uint64_t *inos;
	size_t n = known_list(&inotify->replay.known, &inos);

	logger_event(inotify->replay.logger, LOGGER_WARNING, "inotify-gap",
		     "revision=%" PRIu64, inotify->revision);
	for (size_t i = 0; i < n && !is_stopping(inotify); i++) {
		struct inode inode;

		if (store_getattr(inotify->requests->store, NULL, inos[i],
				  &inode) != 0 ||
		    inode.nlink == 0) {
			replay_unlinked(&inotify->replay, inos[i]);
			continue;
		}
		if (S_ISDIR(inode.mode)) {
			rescan_entries(inotify, inode.ino);
		}
		if (inode.revision > inotify->revision) {
			const struct change change = {.op = EVENT_MODIFY,
						      .type = inode.mode &
							      S_IFMT,
						      .ino = inode.ino};

			replay_changes(&inotify->replay, &change, 1);
		}
	}
	free(inos);
}

/* ---- The thread ------------------------------------------------------- */

/*
 * Returns true if a local event may need replaying too. If its call failed with
 * an unknown outcome, the kernel has raised no inotify event for it. Proposals
 * keep their order, so that doubt ends once a later proposal has been applied.
 */
static bool is_unreported(struct inotify *inotify, const struct event *event)
{
	struct requests *requests = inotify->requests;
	const uint64_t unknown_id = atomic_load(&requests->unknown_id);

	if (unknown_id != inotify->settled_id) {
		if (atomic_load(&requests->applied_id) < unknown_id) {
			return true;
		}
		inotify->settled_id = unknown_id;
		inotify->unreported_until = store_revision(requests->store);
	}
	return event->revision <= inotify->unreported_until;
}

static void ready_cb(void *ctx)
{
	struct inotify *inotify = ctx;

	mutex_lock(&inotify->lock);
	inotify->is_ready = true;
	mutex_unlock(&inotify->lock);
	cond_signal(&inotify->cond);
}

static void wait_for_events(struct inotify *inotify, uint64_t not_before_ms)
{
	const uint64_t now_ms = clock_ms();

	/* Sleep without `cond`, so that new events do not wake the thread. */
	if (now_ms < not_before_ms) {
		(void)poll(NULL, 0, (int)(not_before_ms - now_ms));
	}
	mutex_lock(&inotify->lock);
	while (!inotify->is_ready && !is_stopping(inotify)) {
		cond_wait(&inotify->cond, &inotify->lock);
	}
	inotify->is_ready = false;
	mutex_unlock(&inotify->lock);
}

/*
 * Returns true if a control file hides the event's key from the mount. The
 * library can change such a key.
 */
static bool is_hidden(const struct event *event)
{
	return reserved_in_root(event->path, strcspn(event->path, "/"));
}

static void take_item(struct inotify *inotify, const struct watch_item *item)
{
	const struct event *event = &item->event;

	if (item->kind == WATCH_GAP) {
		replay_batch(inotify);
		await_invalidation(inotify, event->revision);
		rescan(inotify);
	} else if (item->kind == WATCH_EVENT && !is_hidden(event)) {
		const bool is_local =
			event->origin != 0 &&
			node_is_own_session(inotify->requests->node,
					    event->origin);

		if (!is_local || is_unreported(inotify, event)) {
			add_change(inotify, event, is_local);
		}
	}
	inotify->revision = MAX(inotify->revision, event->revision);
}

/*
 * Fills the batch, and never splits the two events of a rename. Returns false
 * if the watcher has run out of items.
 */
static bool read_batch(struct inotify *inotify)
{
	struct watch_item item;
	bool is_half = false;
	unsigned reads = 0;

	while (is_half ||
	       (reads < BATCH_READS_MAX && inotify->batch_n < BATCH_MAX - 1)) {
		if (watcher_next(inotify->watcher, &item)) {
			take_item(inotify, &item);
			is_half = item.event.op == EVENT_MOVED_FROM;
			reads++;
		} else if (is_half && !is_stopping(inotify)) {
			wait_for_events(inotify, 0);
		} else {
			return false;
		}
	}
	return true;
}

static void save_record(struct inotify *inotify) REQUIRES(inotify->lock)
{
	const struct saved_inotify *saved = &inotify->record.inotify;
	struct known *known = &inotify->replay.known;

	ledger_put(known->files->ledger, &inotify->record.slot,
		   &inotify->record);
	atomic_store(&inotify->replay.needs_mount, saved->has_fanotify != 0);
	atomic_store(&known->tracks_watches, saved->tracks_watches != 0);
}

static void record_revision(struct inotify *inotify)
{
	mutex_lock(&inotify->lock);
	inotify->record.inotify.replayed = inotify->revision;
	save_record(inotify);
	mutex_unlock(&inotify->lock);
}

static void *inotify_main(void *arg)
{
	struct inotify *inotify = arg;

	while (!is_stopping(inotify)) {
		const uint64_t before = inotify->revision;
		const bool has_more = read_batch(inotify);
		const uint64_t next_ms =
			inotify->revision > before
				? clock_ms() + BATCH_INTERVAL_MS
				: 0;

		replay_batch(inotify);
		atomic_store(&inotify->replay.known.replayed,
			     inotify->revision);
		/* A stop may have left the batch incomplete. */
		if (!is_stopping(inotify)) {
			record_revision(inotify);
		}
		if (!has_more) {
			wait_for_events(inotify, next_ms);
		}
	}
	return NULL;
}

/* ---- Starting and stopping -------------------------------------------- */

/* Starts where the last daemon of this mount stopped, if there was one. */
static void find_start(struct inotify *inotify, struct files *files)
{
	struct saved record = {0};

	mutex_lock(&inotify->lock);
	inotify->record = (struct saved){
		.kind = SAVED_INOTIFY,
		.inotify.replayed =
			MAX(store_revision(files->store), STORE_FIRST_REVISION),
		.inotify.tracks_watches = !inotify->replay.caches,
	};
	while (ledger_next(files->ledger, &record)) {
		if (record.kind == SAVED_INOTIFY) {
			inotify->record = record;
			break;
		}
	}
	/* A mark may be unseen: with -o cache, or by the last daemon. */
	inotify->record.inotify.has_fanotify |=
		inotify->record.inotify.tracks_watches == 0;
	inotify->revision = inotify->record.inotify.replayed;
	save_record(inotify);
	mutex_unlock(&inotify->lock);
}

int inotify_start(struct inotify **out, const struct inotify_config *config)
{
	struct inotify *inotify = check_calloc(1, sizeof(*inotify));
	struct replay *replay = &inotify->replay;
	int rv;

	*out = inotify;
	inotify->requests = config->files->requests;
	inotify->invalidator = config->invalidator;
	mutex_init(&inotify->lock);
	cond_init(&inotify->cond);
	replay->session = config->session;
	replay->mountpoint = config->mountpoint;
	replay->caches = config->invalidator->cache_s > 0;
	replay->device = config->device;
	replay->logger = config->logger;
	replay->answers.fuse_fd = fuse_session_fd(config->session);
	replay->answers.files = config->files;
	replay->answers.generations = config->generations;
	rv = replay_init(replay);
	if (rv != 0) {
		return rv;
	}
	/* Add the root, which no LOOKUP names but which can be watched. */
	refs_add(config->files, &(struct inode){.ino = STORE_ROOT_INO}, NULL);
	find_start(inotify, config->files);
	atomic_store(&replay->known.replayed, inotify->revision);
	atomic_store(&inotify->moves_replayed, inotify->revision);
	inotify->watcher =
		watcher_open(node_watch(inotify->requests->node),
			     inotify->revision + 1, ready_cb, inotify);
	rv = thread_start(&inotify->thread, "fs-inotify", inotify_main,
			  inotify);
	inotify->has_thread = rv == 0;
	return rv;
}

void inotify_stop(struct inotify *inotify)
{
	if (inotify == NULL || inotify->watcher == NULL) {
		return;
	}
	replay_cancel(&inotify->replay);
	ready_cb(inotify);
	if (inotify->has_thread) {
		(void)pthread_join(inotify->thread, NULL);
	}
	watcher_close(inotify->watcher);
	inotify->watcher = NULL;
	helper_close(&inotify->replay.helper);
}

void inotify_free(struct inotify *inotify)
{
	if (inotify != NULL) {
		replay_fini(&inotify->replay);
		cond_fini(&inotify->cond);
		mutex_fini(&inotify->lock);
		free(inotify);
	}
}

/* ---- Requests --------------------------------------------------------- */

bool inotify_is_helper(const struct inotify *inotify, const void *message,
		       size_t len)
{
	return inotify != NULL && len >= sizeof(struct fuse_in_header) &&
	       answers_is_wanted(&inotify->replay.answers, message, len);
}

void inotify_answer(struct inotify *inotify, const void *message, size_t len)
{
	answers_reply(&inotify->replay.answers, message, len);
}

static bool is_tracked(const struct inotify *inotify, const struct inode *inode)
{
	return inotify != NULL && inode->ino != STORE_ROOT_INO &&
	       inode->ino < CONTROL_INO_MIN && !stale_contains(inode->ino);
}

void inotify_note_entry(struct inotify *inotify, const struct inode *inode)
{
	if (is_tracked(inotify, inode)) {
		(void)known_add(&inotify->replay.known, inode,
				(struct known_use){.held = true});
	}
}

int inotify_note_lookup(struct inotify *inotify, const struct request *r,
			const struct inode *inode, double *cache_s)
{
	struct known_use use = {.parent = r->proposal.command.parent,
				.tid = r->tid};

	if (!is_tracked(inotify, inode)) {
		return 0;
	}
	use.by_helper = invalidate_is_helper(inotify->invalidator, r->tid);
	if (!use.by_helper && known_is_recent(&inotify->replay.known, inode)) {
		use.held = caller_may_hold_path(r->tid, S_ISLNK(inode->mode));
		*cache_s = 0; /* Each use of the name must be seen. */
	}
	return known_add(&inotify->replay.known, inode, use) ? 0 : -ESTALE;
}

bool inotify_detects_watches(const struct inotify *inotify)
{
	return inotify != NULL && !atomic_load(&inotify->replay.needs_mount);
}

void inotify_detect_watch(struct inotify *inotify, const struct request *r)
{
	enum caller_watch watch;

	/*
	 * A GETATTR that reused a barrier is from stat, access or open, none of
	 * which adds a watch.
	 */
	if (!inotify_detects_watches(inotify) || r->reuses_barrier) {
		return;
	}
	watch = caller_watch(r->tid);
	if (watch == CALLER_MAY_WATCH_ALL && r->uid == 0) {
		watch = CALLER_USES_FANOTIFY;
	}
	if (watch == CALLER_WATCHES_INODE) {
		known_note_watch(&inotify->replay.known, r->ino);
	} else if (watch == CALLER_USES_FANOTIFY ||
		   (watch == CALLER_MAY_WATCH_ALL &&
		    atomic_load(&inotify->replay.known.tracks_watches))) {
		mutex_lock(&inotify->lock);
		inotify->record.inotify.tracks_watches = false;
		inotify->record.inotify.has_fanotify |=
			watch == CALLER_USES_FANOTIFY;
		save_record(inotify);
		mutex_unlock(&inotify->lock);
		logger_event(inotify->replay.logger, LOGGER_INFO,
			     "inotify-everywhere", "pid=%d", (int)r->tid);
	}
}

void inotify_note_listing(struct inotify *inotify, uint64_t ino, bool is_open)
{
	if (inotify != NULL) {
		known_note_listing(&inotify->replay.known, ino, is_open);
	}
}

void inotify_note_getattr(struct inotify *inotify, uint64_t ino,
			  bool is_answered)
{
	if (inotify != NULL) {
		known_note_getattr(&inotify->replay.known, ino, is_answered);
	}
}

void inotify_await_move(struct inotify *inotify, uint64_t ino)
{
	const struct timespec pause = {.tv_nsec = 1000000};
	const uint64_t deadline_ms = clock_ms() + REPLAY_BUSY_MS;
	struct inode inode;

	if (inotify == NULL ||
	    known_type(&inotify->replay.known, ino) != S_IFDIR ||
	    store_getattr(inotify->requests->store, NULL, ino, &inode) != 0) {
		return;
	}
	while (inode.revision > atomic_load(&inotify->moves_replayed) &&
	       clock_ms() < deadline_ms) {
		(void)nanosleep(&pause, NULL);
	}
}

bool inotify_delay_exec(struct inotify *inotify, struct request *r,
			request_step step)
{
	return inotify != NULL && replay_delay_exec(&inotify->replay, r, step);
}
