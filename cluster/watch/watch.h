/*
 * Keeps a node's recent events in a bounded ring, and hands them to watchers.
 * .watch, the library and the inotify replay all read from here.
 *
 * A watcher is only a position in the ring, so it never delays the apply
 * thread. One that misses events gets a WATCH_GAP in their place. One that
 * starts before the ring reads the store's history until it has caught up.
 *
 * Thread: any, unless a prototype says otherwise.
 */
#pragma once

#include <stdint.h>

#include "store/format/event.h"

/* The ring holds this many events, or fewer if their paths are long. */
enum { WATCH_EVENTS_MAX = 65536, WATCH_PATH_BYTES_MAX = 2 * 1024 * 1024 };

/* One call skips at most this many events of the ring, or of the history. */
enum { WATCH_SKIPS_MAX = 4096, WATCH_HISTORY_SKIPS_MAX = 32 };
/* The same for files with several names, which is_wanted() may look up. */
enum { WATCH_LINKED_SKIPS_MAX = 32 };

struct store;
struct watch; /* From node_watch(). */
struct watcher;

enum watch_kind {
	WATCH_EVENT,
	/* Events up to `event.revision` are lost. Later ones follow. */
	WATCH_GAP,
	/*
	 * This node has lost contact with a quorum, or has regained it. Events
	 * in between are late, not lost. `event.revision` is the last one read.
	 */
	WATCH_OFFLINE,
	WATCH_ONLINE,
	/* Events up to `event.revision` were unwanted. More may be ready. */
	WATCH_SKIPPED,
};

enum watch_gap {
	WATCH_GAP_SLOW,     /* The ring has overtaken the watcher. */
	WATCH_GAP_TOO_OLD,  /* No event as old as `from` is kept. */
	WATCH_GAP_SNAPSHOT, /* The node has installed a snapshot. */
};

struct watch_item {
	enum watch_kind kind;
	enum watch_gap gap; /* For WATCH_GAP. */
	struct event event; /* For WATCH_EVENT; its path points to `path`. */
	char path[EVENT_PATH_MAX + 1];
};

/*
 * Opens a watcher whose first event has the revision `from`, or with 0 is the
 * next one that this node applies. A read barrier before the call makes that
 * start linearizable. A watcher whose `from` is in the future waits for it.
 *
 * After watcher_next() has returned false, ready_cb runs once when there may be
 * more to read. It runs on the watch's own thread and must not block. It may
 * call watcher_next().
 *
 * Owns: watcher_close() it before node_close().
 */
struct watcher *watcher_open(struct watch *watch, uint64_t from,
			     void (*ready_cb)(void *ctx), void *ctx);

/*
 * Fills *out with the next item, or returns false if there is none yet. Reads
 * of this node's store already see the event. It may read the store.
 * Thread: one at a time.
 */
bool watcher_next(struct watcher *watcher, struct watch_item *out);

/*
 * Like watcher_next(), but skips the events for which is_wanted() is false. It
 * gets the watcher's `ctx`. Gives WATCH_SKIPPED if it has to stop skipping.
 */
bool watcher_next_wanted(struct watcher *watcher,
			 bool (*is_wanted)(void *ctx,
					   const struct event *event),
			 struct watch_item *out);

/* Returns the last revision that the watcher has read or skipped. */
uint64_t watcher_revision(struct watcher *watcher);

/* Makes a new watcher continue one whose last notice was WATCH_OFFLINE. */
void watcher_set_offline(struct watcher *watcher);

/* Waits for a running ready_cb, unless called from it. None runs later. */
void watcher_close(struct watcher *watcher);

/* Return the number of open watchers, and of the gaps reported so far. */
unsigned watch_watchers(const struct watch *watch);
uint64_t watch_gaps(const struct watch *watch);

/* ---- For the node ------------------------------------------------------ */

/*
 * Starts with an empty ring, at the store's revision.
 * Errors: -EAGAIN the thread cannot be started.
 */
int watch_open(struct watch **out, struct store *store);

/* All watchers must be closed. Accepts NULL. */
void watch_close(struct watch *watch);

/* Adds an event from store_config.event_cb. Wakes at most one thread. */
void watch_add(struct watch *watch, const struct event *event);

/* Sets whether the node is cut off from new events. */
void watch_set_offline(struct watch *watch, bool is_offline);
