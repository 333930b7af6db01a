/*
 * The ring of events, and the thread that calls the watchers' callbacks.
 *
 * The ring has two parts: slots of a fixed size, indexed by revision, and the
 * bytes of their paths. The oldest event is dropped when either part is full.
 * One lock protects everything. It is held for one event at a time, and never
 * during a callback.
 */
#include "cluster/watch/watch.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "store/base/check.h"
#include "store/base/thread.h"
#include "store/history/history.h"

enum { TYPE_SHIFT = 12 }; /* The position of S_IFMT in a mode. */
enum { OP_MASK = 0x3f };

struct slot {
	uint64_t ino;
	uint64_t parent;
	uint64_t replaced;
	uint64_t origin;
	uint32_t path_at; /* The offset in `paths`. */
	uint16_t path_len;
	uint8_t op : 6;
	bool is_lock_record : 1;
	bool has_one_name : 1;
	uint8_t type;
};

struct watcher {
	struct watch *watch;
	void (*ready_cb)(void *ctx);
	void *ctx;
	uint64_t wanted;    /* The lowest revision that it has not read. */
	uint64_t forgotten; /* It gets no event up to this revision. */
	bool is_too_old; /* It has been behind the ring since it was opened. */
	bool is_offline; /* As last reported. */
	bool is_closing;
	bool is_listed; /* It is in `waiting`. */
	uint64_t seen;  /* The watch's `changes` when it was listed. */
	struct watcher *prev;
	struct watcher *next;
};

struct watch {
	struct store *store;
	pthread_t thread;
	_Atomic unsigned watchers;
	_Atomic uint64_t gaps;

	struct mutex lock; /* For the rest, and for the watchers. */
	struct cond changed;
	struct cond cb_returned;
	uint32_t paths_end;
	uint32_t paths_used;
	uint64_t revision;   /* The newest, whether in the ring or dropped. */
	uint64_t dropped;    /* The ring has every event after this revision. */
	uint64_t skipped_to; /* See skip_to(). */
	enum watch_gap skip_cause;
	bool is_offline;
	bool is_closing;
	uint64_t changes;        /* Counts the reasons to wake the watchers. */
	struct watcher *waiting; /* In order of `seen`. */
	struct watcher *running; /* Its callback is running. */
	struct slot *slots;
	char *paths;
};

/* ---- Waking the watchers ----------------------------------------------- */

static void unlist(struct watch *watch, struct watcher *watcher)
{
	if (watcher->is_listed) {
		DL_DELETE(watch->waiting, watcher);
		watcher->is_listed = false;
	}
}

static void *run_callbacks(void *arg)
{
	struct watch *watch = arg;

	mutex_lock(&watch->lock);
	while (!watch->is_closing) {
		struct watcher *watcher = watch->waiting;

		if (watcher == NULL || watcher->seen == watch->changes) {
			cond_wait(&watch->changed, &watch->lock);
			continue;
		}
		unlist(watch, watcher);
		watch->running = watcher;
		mutex_unlock(&watch->lock);
		watcher->ready_cb(watcher->ctx);
		mutex_lock(&watch->lock);
		watch->running = NULL;
		cond_broadcast(&watch->cb_returned);
	}
	mutex_unlock(&watch->lock);
	return NULL;
}

/* Unlocks first, so that the thread does not wake up to a held lock. */
static void unlock_and_wake(struct watch *watch) RELEASES(watch->lock)
{
	const bool has_waiting = watch->waiting != NULL;

	watch->changes++;
	mutex_unlock(&watch->lock);
	if (has_waiting) {
		cond_signal(&watch->changed);
	}
}

/* ---- The ring ---------------------------------------------------------- */

static struct slot *slot_at(struct watch *watch, uint64_t revision)
{
	return &watch->slots[revision % WATCH_EVENTS_MAX];
}

/* Returns how much of the slot's path comes before the ring wraps around. */
static size_t head_len(const struct slot *slot)
{
	return MIN(slot->path_len, WATCH_PATH_BYTES_MAX - slot->path_at);
}

/* Empties the ring, because it will never get the events up to `revision`. */
static void skip_to(struct watch *watch, uint64_t revision,
		    enum watch_gap cause)
{
	if (revision > watch->revision) {
		watch->paths_used = 0;
		watch->revision = revision;
		watch->dropped = revision;
		watch->skipped_to = revision;
		watch->skip_cause = cause;
	}
}

static void append(struct watch *watch, const struct event *event)
{
	struct slot *slot;
	size_t head;

	CHECK(event->revision == watch->revision + 1);
	CHECK(event->path_len <= EVENT_PATH_MAX);
	while (watch->revision - watch->dropped == WATCH_EVENTS_MAX ||
	       watch->paths_used + event->path_len > WATCH_PATH_BYTES_MAX) {
		watch->paths_used -= slot_at(watch, ++watch->dropped)->path_len;
	}
	slot = slot_at(watch, ++watch->revision);
	*slot = (struct slot){
		.ino = event->ino,
		.parent = event->parent,
		.replaced = event->replaced,
		.origin = event->origin,
		.path_at = watch->paths_end,
		.path_len = (uint16_t)event->path_len,
		.op = event->op & OP_MASK,
		.is_lock_record = event->is_lock_record,
		.has_one_name = event->has_one_name,
		.type = (uint8_t)(event->type >> TYPE_SHIFT),
	};
	head = head_len(slot);
	memcpy(watch->paths + slot->path_at, event->path, head);
	memcpy(watch->paths, event->path + head, slot->path_len - head);
	watch->paths_end =
		(slot->path_at + slot->path_len) % WATCH_PATH_BYTES_MAX;
	watch->paths_used += slot->path_len;
}

static void copy_event(struct watch *watch, uint64_t revision,
		       struct watch_item *out)
{
	const struct slot *slot = slot_at(watch, revision);
	const size_t head = head_len(slot);

	memcpy(out->path, watch->paths + slot->path_at, head);
	memcpy(out->path + head, watch->paths, slot->path_len - head);
	out->path[slot->path_len] = '\0';
	out->kind = WATCH_EVENT;
	out->event = (struct event){
		.revision = revision,
		.ino = slot->ino,
		.parent = slot->parent,
		.replaced = slot->replaced,
		.origin = slot->origin,
		.op = slot->op,
		.is_lock_record = slot->is_lock_record,
		.has_one_name = slot->has_one_name,
		.type = (uint32_t)slot->type << TYPE_SHIFT,
		.path = out->path,
		.path_len = slot->path_len,
	};
}

/* ---- The node's side --------------------------------------------------- */

static void watch_free(struct watch *watch)
{
	cond_fini(&watch->cb_returned);
	cond_fini(&watch->changed);
	mutex_fini(&watch->lock);
	free(watch->paths);
	free(watch->slots);
	free(watch);
}

int watch_open(struct watch **out, struct store *store)
{
	struct watch *watch = check_calloc(1, sizeof(*watch));
	int rv;

	watch->store = store;
	watch->slots = check_malloc(WATCH_EVENTS_MAX * sizeof(struct slot));
	watch->paths = check_malloc(WATCH_PATH_BYTES_MAX);
	watch->revision = MAX(store_revision(store), STORE_FIRST_REVISION);
	watch->dropped = watch->revision;
	mutex_init(&watch->lock);
	cond_init(&watch->changed);
	cond_init(&watch->cb_returned);
	rv = thread_start(&watch->thread, "watch", run_callbacks, watch);
	if (rv != 0) {
		watch_free(watch);
		return rv;
	}
	*out = watch;
	return 0;
}

void watch_close(struct watch *watch)
{
	if (watch == NULL) {
		return;
	}
	CHECK(watch_watchers(watch) == 0);
	mutex_lock(&watch->lock);
	watch->is_closing = true;
	cond_signal(&watch->changed);
	mutex_unlock(&watch->lock);
	(void)pthread_join(watch->thread, NULL);
	watch_free(watch);
}

void watch_add(struct watch *watch, const struct event *event)
{
	mutex_lock(&watch->lock);
	if (event != NULL) {
		/* Revisions jump when a cluster with files is upgraded. */
		skip_to(watch, event->revision - 1, WATCH_GAP_TOO_OLD);
		append(watch, event);
	} else {
		skip_to(watch, store_revision(watch->store),
			WATCH_GAP_SNAPSHOT);
	}
	unlock_and_wake(watch);
}

void watch_set_offline(struct watch *watch, bool is_offline)
{
	mutex_lock(&watch->lock);
	if (watch->is_offline == is_offline) {
		mutex_unlock(&watch->lock);
		return;
	}
	watch->is_offline = is_offline;
	unlock_and_wake(watch);
}

unsigned watch_watchers(const struct watch *watch)
{
	return atomic_load(&watch->watchers);
}

uint64_t watch_gaps(const struct watch *watch)
{
	return atomic_load(&watch->gaps);
}

/* ---- Watchers ---------------------------------------------------------- */

/* The ring may still have events that the history was told to forget. */
static uint64_t forgotten_revision(struct store *store)
{
	struct history *history;
	const uint64_t revision = history_open(&history, store) == 0
					  ? history->points.forgotten
					  : 0;

	history_close(history);
	return revision;
}

struct watcher *watcher_open(struct watch *watch, uint64_t from,
			     void (*ready_cb)(void *ctx), void *ctx)
{
	struct watcher *watcher = check_calloc(1, sizeof(*watcher));

	watcher->watch = watch;
	watcher->ready_cb = ready_cb;
	watcher->ctx = ctx;
	watcher->forgotten = from != 0 ? forgotten_revision(watch->store) : 0;
	mutex_lock(&watch->lock);
	/* The store may be ahead of the ring, by the entry being applied. */
	watcher->wanted = from != 0 ? from : store_revision(watch->store) + 1;
	watcher->wanted = MAX(watcher->wanted, STORE_FIRST_REVISION + 1);
	watcher->is_too_old = watcher->wanted <= watch->dropped;
	mutex_unlock(&watch->lock);
	(void)atomic_fetch_add(&watch->watchers, 1);
	return watcher;
}

void watcher_set_offline(struct watcher *watcher)
{
	mutex_lock(&watcher->watch->lock);
	watcher->is_offline = true;
	mutex_unlock(&watcher->watch->lock);
}

static void fill_notice(const struct watcher *watcher, enum watch_kind kind,
			struct watch_item *out)
{
	out->kind = kind;
	out->path[0] = '\0';
	out->event = (struct event){.revision = watcher->wanted - 1,
				    .path = out->path};
}

static void skip_dropped(struct watcher *watcher, struct watch_item *out)
{
	struct watch *watch = watcher->watch;

	if (watcher->is_too_old) {
		out->gap = WATCH_GAP_TOO_OLD;
	} else if (watcher->wanted <= watch->skipped_to) {
		out->gap = watch->skip_cause;
	} else {
		out->gap = WATCH_GAP_SLOW;
	}
	watcher->is_too_old = false;
	watcher->wanted = watch->dropped + 1;
	fill_notice(watcher, WATCH_GAP, out);
	(void)atomic_fetch_add(&watch->gaps, 1);
}

/* WATCH_OFFLINE follows the remaining events; WATCH_ONLINE precedes them. */
static bool take_item(struct watcher *watcher, struct watch_item *out)
{
	struct watch *watch = watcher->watch;

	if (watcher->is_offline && !watch->is_offline) {
		watcher->is_offline = false;
		fill_notice(watcher, WATCH_ONLINE, out);
	} else if (watcher->wanted <= watch->dropped) {
		skip_dropped(watcher, out);
	} else if (watcher->wanted <= watch->revision) {
		copy_event(watch, watcher->wanted++, out);
	} else if (!watcher->is_offline && watch->is_offline) {
		watcher->is_offline = true;
		fill_notice(watcher, WATCH_OFFLINE, out);
	} else {
		return false;
	}
	return true;
}

static void skip_too_old(struct watcher *watcher, uint64_t revision,
			 struct watch_item *out)
{
	watcher->wanted = revision + 1;
	out->gap = WATCH_GAP_TOO_OLD;
	fill_notice(watcher, WATCH_GAP, out);
	(void)atomic_fetch_add(&watcher->watch->gaps, 1);
}

/*
 * Reads the next event from the history. If the history lacks it, reports a gap
 * for the missing events, provided that they end before the ring begins.
 * Otherwise, as after an error, returns false, and the ring reports the gap.
 */
static bool take_from_history(struct watcher *watcher, uint64_t dropped,
			      struct watch_item *out)
{
	struct history_event event;
	struct history *history;
	bool found;
	int rv;

	if (history_open(&history, watcher->watch->store) != 0) {
		return false;
	}
	rv = history_get_event(history, watcher->wanted, &event, out->path);
	found = rv == 0;
	if (found) {
		out->kind = WATCH_EVENT;
		out->event = event.event;
		watcher->wanted++;
	} else if (rv == -ENOMSG && event.last < dropped) {
		skip_too_old(watcher, event.last, out);
		found = true;
	} else if (watcher->wanted <= history->horizon &&
		   history->horizon < dropped) {
		skip_too_old(watcher, history->horizon, out);
		found = true;
	}
	history_close(history);
	return found;
}

bool watcher_next(struct watcher *watcher, struct watch_item *out)
{
	struct watch *watch = watcher->watch;
	uint64_t dropped;
	bool found;

	if (watcher->wanted <= watcher->forgotten) {
		skip_too_old(watcher, watcher->forgotten, out);
		return true;
	}
	mutex_lock(&watch->lock);
	dropped = watch->dropped;
	watcher->is_too_old = watcher->is_too_old && watcher->wanted <= dropped;
	if (watcher->is_too_old) {
		mutex_unlock(&watch->lock);
		if (take_from_history(watcher, dropped, out)) {
			return true;
		}
		mutex_lock(&watch->lock);
	}
	found = take_item(watcher, out);
	if (!found && !watcher->is_listed && !watcher->is_closing) {
		watcher->is_listed = true;
		watcher->seen = watch->changes;
		DL_APPEND(watch->waiting, watcher);
	}
	mutex_unlock(&watch->lock);
	return found;
}

bool watcher_next_wanted(struct watcher *watcher,
			 bool (*is_wanted)(void *ctx,
					   const struct event *event),
			 struct watch_item *out)
{
	const unsigned max =
		watcher->is_too_old ? WATCH_HISTORY_SKIPS_MAX : WATCH_SKIPS_MAX;
	unsigned linked = 0;

	for (unsigned i = 0; i < max && linked < WATCH_LINKED_SKIPS_MAX; i++) {
		if (!watcher_next(watcher, out)) {
			return false;
		}
		if (out->kind != WATCH_EVENT ||
		    is_wanted(watcher->ctx, &out->event)) {
			return true;
		}
		linked += event_may_reach_links(&out->event);
	}
	fill_notice(watcher, WATCH_SKIPPED, out);
	return true;
}

uint64_t watcher_revision(struct watcher *watcher)
{
	uint64_t revision;

	mutex_lock(&watcher->watch->lock);
	revision = watcher->wanted - 1;
	mutex_unlock(&watcher->watch->lock);
	return revision;
}

void watcher_close(struct watcher *watcher)
{
	struct watch *watch = watcher->watch;

	mutex_lock(&watch->lock);
	watcher->is_closing = true;
	unlist(watch, watcher);
	while (watch->running == watcher &&
	       !pthread_equal(pthread_self(), watch->thread)) {
		cond_wait(&watch->cb_returned, &watch->lock);
	}
	mutex_unlock(&watch->lock);
	(void)atomic_fetch_sub(&watch->watchers, 1);
	free(watcher);
}
