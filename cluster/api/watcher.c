/*
 * The library's watchers. Each wraps a position in the node's ring of events
 * (cluster/watch/watch.h), which the consumer's own thread reads and filters.
 *
 * A stopped watcher has no position and no longer uses the node. It keeps a
 * reference to the handle, so that it can be closed after the node.
 *
 * Lock order: the handle's watchers_lock, then a watcher's lock.
 *
 * Thread: any.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <utlist.h>

#include "cluster/api/call.h"
#include "cluster/api/handle_i.h"
#include "cluster/api/host.h"
#include "cluster/api/key_path.h"
#include "cluster/api/sized.h"
#include "cluster/api/waiter.h"
#include "store/base/check.h"
#include "store/format/event_line.h"

static_assert((int)EVENT_PATH_MAX == (int)HUFFLE_KEY_MAX,
	      "the path of an event must fit a key");

/*
 * The longest time spent skipping the events of other keys in one go. A call
 * may exceed its timeout by this much.
 */
enum { SKIP_MS = 250 };

struct huffle_watcher {
	struct huffle_node *h;
	struct huffle_watcher *prev; /* In h->watchers. */
	struct huffle_watcher *next;
	char *key;

	struct mutex lock;
	struct cond cond;
	struct watcher *position GUARDED_BY(lock); /* NULL once stopped. */
	unsigned readers GUARDED_BY(lock);         /* In huffle_watch_next(). */
	int fd GUARDED_BY(lock); /* An eventfd, or -1 until it is asked for. */
};

/* Wakes the threads that wait, and makes the descriptor readable. */
static void wake(struct huffle_watcher *w) REQUIRES(w->lock)
{
	if (w->fd >= 0) {
		(void)eventfd_write(w->fd, 1);
	}
	cond_broadcast(&w->cond);
}

static void ready_cb(void *ctx)
{
	struct huffle_watcher *w = ctx;

	mutex_lock(&w->lock);
	wake(w);
	mutex_unlock(&w->lock);
}

/* ---- Opening ---------------------------------------------------------- */

struct watch_call {
	struct call call;
	huffle_watch_cb cb;
	uint64_t from;
	char key[];
};

static struct huffle_watcher *open_watcher(struct huffle_node *h,
					   const char *key, uint64_t from)
{
	struct huffle_watcher *w = check_calloc(1, sizeof(*w));

	assume_unshared();
	w->h = h;
	w->key = check_strdup(key);
	mutex_init(&w->lock);
	cond_init(&w->cond);
	w->fd = -1;
	w->position = watcher_open(node_watch(h->node), from, ready_cb, w);
	(void)atomic_fetch_add(&h->references, 1);
	mutex_lock(&h->watchers_lock);
	DL_APPEND(h->watchers, w);
	mutex_unlock(&h->watchers_lock);
	return w;
}

static void run_watch(struct call *call, int status)
{
	struct watch_call *c = CONTAINER_OF(call, struct watch_call, call);

	HOST_CALLBACK(c->cb(call->ctx, status,
			    status == 0 ? open_watcher(call->h, c->key, c->from)
					: NULL));
	call_end(call);
}

int huffle_watch_async(struct huffle_node *node, const char *key, uint64_t from,
		       huffle_watch_cb cb, void *ctx)
{
	size_t key_size = strlen(key) + 1;
	struct watch_call *c;
	int rv = key[0] != '\0' ? key_path_check(key) : 0;

	if (rv != 0) {
		return rv;
	}
	c = check_calloc(1, sizeof(*c) + key_size);
	c->call = (struct call){
		.run = run_watch,
		.ctx = ctx,
	};
	c->cb = cb;
	c->from = from;
	memcpy(c->key, key, key_size);
	return call_begin_read(node, &c->call);
}

struct watch_waiter {
	struct waiter waiter;
	struct huffle_watcher **out;
};

static void wake_with_watcher(void *ctx, int status,
			      struct huffle_watcher *watcher)
{
	struct watch_waiter *w = ctx;

	if (status == 0) {
		*w->out = watcher;
	}
	waiter_wake(&w->waiter, status);
}

int huffle_watch(struct huffle_node *node, const char *key, uint64_t from,
		 struct huffle_watcher **out)
{
	struct watch_waiter w = {.out = out};

	return WAITER_CALL(
		&w.waiter,
		huffle_watch_async(node, key, from, wake_with_watcher, &w));
}

/* ---- Reading ---------------------------------------------------------- */

/*
 * Reads the next item that concerns the key. Errors: -ENODATA there is none;
 * -EAGAIN it has skipped the history of other keys for SKIP_MS.
 */
static int take_item(struct huffle_watcher *w, struct watch_item *item)
	REQUIRES(w->lock)
{
	const uint64_t end_ms = clock_ms() + SKIP_MS;
	size_t key_len = strlen(w->key);
	eventfd_t count;

	while (watcher_next(w->position, item)) {
		if (item->kind != WATCH_EVENT ||
		    event_affects(&item->event, w->key, key_len)) {
			return 0;
		}
		if (clock_ms() >= end_ms) {
			wake(w);
			return -EAGAIN;
		}
	}
	/* Clearing loses no wake-up: the next ready_cb() needs the lock. */
	if (w->fd >= 0) {
		(void)eventfd_read(w->fd, &count);
	}
	return -ENODATA;
}

static int wait_for_item(struct huffle_watcher *w, uint64_t deadline_ms,
			 struct watch_item *item) REQUIRES(w->lock)
{
	while (w->position != NULL) {
		const int rv = take_item(w, item);

		if (rv == 0) {
			return 0;
		}
		if (clock_ms() >= deadline_ms) {
			return -ETIMEDOUT;
		}
		/* A short wait lets huffle_watch_close() take the lock. */
		(void)cond_wait_until(&w->cond, &w->lock,
				      rv == -EAGAIN ? clock_ms() + 2
						    : deadline_ms);
	}
	return -ECANCELED;
}

static void translate(const struct watch_item *item, struct huffle_event *out)
{
	static const enum huffle_event_op changes[] = {
		[EVENT_CREATE] = HUFFLE_EVENT_CREATE,
		[EVENT_MODIFY] = HUFFLE_EVENT_MODIFY,
		[EVENT_ATTRIB] = HUFFLE_EVENT_ATTRIB,
		[EVENT_DELETE] = HUFFLE_EVENT_DELETE,
		[EVENT_MOVED_FROM] = HUFFLE_EVENT_MOVED_FROM,
		[EVENT_MOVED_TO] = HUFFLE_EVENT_MOVED_TO,
	};
	static const enum huffle_event_op notices[] = {
		[WATCH_GAP] = HUFFLE_EVENT_GAP,
		[WATCH_OFFLINE] = HUFFLE_EVENT_OFFLINE,
		[WATCH_ONLINE] = HUFFLE_EVENT_ONLINE,
	};
	const struct event *event = &item->event;

	memset(out, 0, sizeof(*out));
	out->revision = event->revision;
	if (item->kind != WATCH_EVENT) {
		out->op = notices[item->kind];
		return;
	}
	out->op = changes[event->op];
	out->type = key_path_type(event->type);
	/* The library's name for the root is "". */
	if (strcmp(event->path, ".") != 0) {
		memcpy(out->key, event->path, event->path_len);
	}
}

int huffle_watch_next_sized(size_t event_size, struct huffle_watcher *watcher,
			    unsigned timeout_ms, struct huffle_event *event)
{
	struct huffle_event full;
	struct watch_item item;
	int rv = host_check_wait(timeout_ms);

	if (rv != 0) {
		return rv;
	}
	mutex_lock(&watcher->lock);
	watcher->readers++;
	rv = wait_for_item(watcher, clock_ms() + timeout_ms, &item);
	watcher->readers--;
	if (rv == -ECANCELED) {
		cond_broadcast(&watcher->cond); /* For huffle_watch_close(). */
	}
	mutex_unlock(&watcher->lock);
	if (rv == 0) {
		translate(&item, &full);
		(void)sized_copy(event, event_size, &full, sizeof(full));
	}
	return rv;
}

int huffle_watch_fd(struct huffle_watcher *watcher)
{
	int rv;

	if (host_is_child()) {
		return -ECHILD;
	}
	mutex_lock(&watcher->lock);
	if (watcher->fd < 0) {
		/* Readable at first, because events may be waiting. */
		watcher->fd = eventfd(1, EFD_CLOEXEC | EFD_NONBLOCK);
	}
	rv = watcher->fd >= 0 ? watcher->fd : -errno;
	mutex_unlock(&watcher->lock);
	return rv;
}

/* ---- Stopping and closing --------------------------------------------- */

/* watchers_lock keeps the node open meanwhile. */
static void stop(struct huffle_node *h, struct huffle_watcher *w)
	REQUIRES(h->watchers_lock)
{
	struct watcher *position;

	mutex_lock(&w->lock);
	position = w->position;
	w->position = NULL;
	mutex_unlock(&w->lock);
	if (position != NULL) {
		watcher_close(position);
		DL_DELETE(h->watchers, w);
		ready_cb(w);
	}
}

void handle_stop_watchers(struct huffle_node *h)
{
	mutex_lock(&h->watchers_lock);
	while (h->watchers != NULL) {
		stop(h, h->watchers);
	}
	mutex_unlock(&h->watchers_lock);
}

void huffle_watch_stop(struct huffle_watcher *watcher)
{
	struct huffle_node *h = watcher->h;

	if (host_is_child()) {
		return;
	}
	mutex_lock(&h->watchers_lock);
	stop(h, watcher);
	mutex_unlock(&h->watchers_lock);
}

void huffle_watch_close(struct huffle_watcher *watcher)
{
	if (watcher == NULL || host_is_child()) {
		return;
	}
	huffle_watch_stop(watcher);
	mutex_lock(&watcher->lock);
	while (watcher->readers > 0) {
		cond_wait(&watcher->cond, &watcher->lock);
	}
	if (watcher->fd >= 0) {
		(void)close(watcher->fd);
	}
	mutex_unlock(&watcher->lock);
	cond_fini(&watcher->cond);
	mutex_fini(&watcher->lock);
	handle_release(watcher->h);
	free(watcher->key);
	free(watcher);
}
