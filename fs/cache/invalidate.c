/*
 * Tracks the names and attributes that the kernel may cache, and invalidates
 * them from two threads.
 *
 * A "record" stands for one name, or for one inode's attributes. A changed
 * record is queued, but not before the changes that this mount has in flight
 * for it have ended. A record is freed when nothing was cached, when its entry
 * is invalidated, or when the kernel's copy must have expired.
 *
 * The lock is never held during a call to the kernel, the helper or the store.
 * It is held for long only when all records are visited.
 */
#include "fs/cache/invalidate.h"

#include <errno.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#define FUSE_USE_VERSION 314

#include <fuse_lowlevel.h>
#include <utlist.h>

#include "fs/cache/revalidate.h"
#include "store/base/check.h"
#include "store/base/hash_table.h"

enum {
	REVALIDATE_MINOR = 33, /* The protocol of Linux 5.11. */
	FAILURES_LOGGED = 7,   /* Log this failure, after about 0.6 s. */
	FAILURES_MAX = 8,      /* The delay stops doubling at about 2.5 s. */
	EXPIRE_SCAN_MAX = 4,
};

struct cache_record {
	UT_hash_handle hh;
	struct cache_record *prev; /* By age. */
	struct cache_record *next;
	struct cache_record **queue; /* The list that it waits in, or NULL. */
	struct cache_record *queue_prev;
	struct cache_record *queue_next;
	/* NULL unless the store has changed since the reply. */
	struct backlog_entry *changed;
	size_t slot;       /* In the ledger, once the kernel may cache it. */
	uint64_t until_ms; /* The kernel's copy has expired by then. */
	uint64_t target;   /* The inode in the last reply; 0: none cached. */
	unsigned replies;  /* Replies in flight. */
	unsigned changes;  /* This mount's changes in flight. */
	bool ambiguous;    /* The kernel may have cached another target. */
	uint8_t failures;  /* Of the helper, in a row. */
	uint16_t name_len; /* 0 for a record of attributes. */
	/* The hash key, which must be contiguous. */
	uint64_t ino;
	char name[]; /* The NUL is not part of the key. */
};

static_assert(offsetof(struct cache_record, name) ==
		      offsetof(struct cache_record, ino) + sizeof(uint64_t),
	      "the key has no gap");

void invalidate_init(struct invalidator *inv, unsigned cache_s)
{
	inv->cache_s = cache_s;
	backlog_init(&inv->backlog);
	mutex_init(&inv->lock);
	cond_init(&inv->attributes.cond);
	cond_init(&inv->names.cond);
}

/* ---- Records -------------------------------------------------------- */

static struct cache_record *record_find(struct invalidator *inv, uint64_t ino,
					const char *name, size_t name_len)
	REQUIRES(inv->lock)
{
	uint8_t key[sizeof(ino) + COMMAND_NAME_MAX];
	struct cache_record *record;

	CHECK(name_len <= COMMAND_NAME_MAX);
	memcpy(key, &ino, sizeof(ino));
	if (name_len > 0) {
		memcpy(key + sizeof(ino), name, name_len);
	}
	HASH_FIND(hh, inv->by_key, key, sizeof(ino) + name_len, record);
	return record;
}

/* The analyser misreads uthash's links. NOLINTBEGIN(*-analyzer-*) */
static void dequeue(struct cache_record *record)
{
	if (record->queue != NULL) {
		DL_DELETE2(*record->queue, record, queue_prev, queue_next);
		record->queue = NULL;
	}
}

static void record_free(struct invalidator *inv, struct cache_record *record)
	REQUIRES(inv->lock)
{
	HASH_DELETE(hh, inv->by_key, record);
	DL_DELETE(inv->by_age, record);
	dequeue(record);
	backlog_remove(&inv->backlog, record->changed);
	ledger_drop(inv->ledger, &record->slot);
	free(record);
	inv->records_n--;
}
/* NOLINTEND(*-analyzer-*) */

static bool is_in_flight(const struct cache_record *record)
{
	return record->replies > 0 || record->changes > 0;
}

static bool is_in_use(const struct invalidator *inv,
		      const struct cache_record *record) REQUIRES(inv->lock)
{
	return is_in_flight(record) || record == inv->current;
}

static bool is_cached(const struct cache_record *record)
{
	return record->target != 0 || record->ambiguous;
}

static void free_expired(struct invalidator *inv, uint64_t now_ms)
	REQUIRES(inv->lock)
{
	struct cache_record *record;
	struct cache_record *tmp;
	unsigned seen = 0;

	DL_FOREACH_SAFE (inv->by_age, record, tmp) {
		if (now_ms < record->until_ms || seen++ == EXPIRE_SCAN_MAX) {
			return;
		}
		if (!is_in_use(inv, record)) {
			record_free(inv, record);
		}
	}
}

static struct cache_record *record_new(struct invalidator *inv, uint64_t ino,
				       const char *name, size_t name_len)
	REQUIRES(inv->lock)
{
	struct cache_record *record =
		check_calloc(1, sizeof(*record) + name_len + 1);

	record->ino = ino;
	record->name_len = (uint16_t)name_len;
	if (name_len > 0) {
		memcpy(record->name, name, name_len);
	}
	HASH_ADD_KEYPTR(hh, inv->by_key, &record->ino, sizeof(ino) + name_len,
			record);
	DL_APPEND(inv->by_age, record);
	inv->records_n++;
	return record;
}

static void append(struct cache_record **queue, struct cache_record *record)
{
	record->queue = queue;
	DL_APPEND2(*queue, record, queue_prev, queue_next);
}

/* Queues the record if it has changed, unless a local change is in flight. */
static void enqueue_if_changed(struct invalidator *inv,
			       struct cache_record *record) REQUIRES(inv->lock)
{
	struct cache_queue *queue =
		record->name_len > 0 ? &inv->names : &inv->attributes;

	if (record->changed != NULL && record->changes == 0 &&
	    record->queue == NULL) {
		append(&queue->head, record);
		cond_signal(&queue->cond);
	}
}

static void mark_changed(struct invalidator *inv, struct cache_record *record)
	REQUIRES(inv->lock)
{
	if (record->changed == NULL) {
		record->changed =
			backlog_add(&inv->backlog, store_revision(inv->store));
	}
	enqueue_if_changed(inv, record);
}

/* Takes the pending change off the record, so that a later one is queued. */
static struct backlog_entry *take_change(struct cache_record *record)
{
	struct backlog_entry *change = record->changed;

	record->changed = NULL;
	return change;
}

/* Notes that the kernel may cache the record from now on. */
static void touch(struct invalidator *inv, struct cache_record *record,
		  uint64_t now_ms) REQUIRES(inv->lock)
{
	record->until_ms = now_ms + inv->cache_s * 1000ULL + INVALIDATE_LATE_MS;
	/* NOLINTNEXTLINE(*-analyzer-*): it misreads the list's links. */
	DL_DELETE(inv->by_age, record);
	DL_APPEND(inv->by_age, record);
}

/* Frees or queues the record, as needed after a reply or change has ended. */
static void update(struct invalidator *inv, struct cache_record *record)
	REQUIRES(inv->lock)
{
	const struct saved saved = {
		.kind = SAVED_CACHED,
		.cached = {record->ino, record->target, record->ambiguous,
			   record->until_ms},
		.bytes = (const uint8_t *)record->name,
		.len = record->name_len,
	};

	if (!is_in_use(inv, record) && !is_cached(record)) {
		record_free(inv, record);
	} else {
		ledger_put(inv->ledger, &record->slot, &saved);
		enqueue_if_changed(inv, record);
	}
}

void invalidate_restore(struct invalidator *inv, const struct saved *saved)
{
	struct cache_record *record;

	mutex_lock(&inv->lock);
	record = record_new(inv, saved->cached.ino, (const char *)saved->bytes,
			    saved->len);
	record->slot = saved->slot;
	record->until_ms = saved->cached.until_ms;
	record->target = saved->cached.target;
	record->ambiguous = saved->cached.is_ambiguous != 0;
	/* Use revision 0, because it may have changed at any time. */
	record->changed = backlog_add(&inv->backlog, 0);
	enqueue_if_changed(inv, record);
	mutex_unlock(&inv->lock);
}

void invalidate_fini(struct invalidator *inv)
{
	mutex_lock(&inv->lock);
	while (inv->by_age != NULL) {
		record_free(inv, inv->by_age);
	}
	mutex_unlock(&inv->lock);
	revalidate_close(inv->revalidator);
	cond_fini(&inv->names.cond);
	cond_fini(&inv->attributes.cond);
	mutex_fini(&inv->lock);
	backlog_fini(&inv->backlog);
}

/* ---- Replies -------------------------------------------------------- */

/* Counts a reply in its record, which it creates only if `may_create`. */
static void begin_reply(struct invalidator *inv, struct cache_ref *ref,
			uint64_t ino, const char *name, bool may_create)
	REQUIRES(inv->lock)
{
	size_t name_len = name == NULL ? 0 : strlen(name);
	uint64_t now_ms = clock_ms();

	free_expired(inv, now_ms);
	ref->may_cache = may_create && inv->has_contact;
	ref->record = record_find(inv, ino, name, name_len);
	if (ref->record == NULL && ref->may_cache &&
	    inv->records_n < INVALIDATE_RECORDS_MAX) {
		ref->record = record_new(inv, ino, name, name_len);
	}
	if (ref->record == NULL) {
		return;
	}
	ref->record->replies++;
	/*
	 * Do not extend the caching of a name at which the helper has failed.
	 * The name must expire, because file locks wait for its invalidation.
	 */
	ref->may_cache = ref->may_cache && ref->record->failures == 0;
	if (ref->may_cache) {
		touch(inv, ref->record, now_ms);
	}
}

/*
 * Ends a reply that names the inode `target`, or none if that is 0. Returns the
 * seconds for which the kernel may cache the reply.
 */
static double end_reply(struct invalidator *inv, struct cache_ref *ref,
			uint64_t target) REQUIRES(inv->lock)
{
	struct cache_record *record = ref->record;

	record->replies--;
	if (target != 0) {
		record->ambiguous =
			record->ambiguous || record->changes > 0 ||
			(record->target != 0 && record->target != target);
		record->target = target;
	}
	update(inv, record);
	return target != 0 && ref->may_cache ? inv->cache_s : 0;
}

void invalidate_getattr_begin(struct invalidator *inv, struct cache_ref *ref,
			      uint64_t ino)
{
	*ref = (struct cache_ref){.record = NULL};
	if (inv->cache_s > 0) {
		mutex_lock(&inv->lock);
		begin_reply(inv, ref, ino, NULL, true);
		mutex_unlock(&inv->lock);
	}
}

double invalidate_getattr_end(struct invalidator *inv, struct cache_ref *ref,
			      bool may_cache)
{
	double cache_s = 0;

	if (ref->record != NULL) {
		mutex_lock(&inv->lock);
		cache_s = end_reply(inv, ref, may_cache ? ref->record->ino : 0);
		mutex_unlock(&inv->lock);
	}
	return cache_s;
}

bool invalidate_is_helper(const struct invalidator *inv, pid_t tid)
{
	return inv->revalidator != NULL &&
	       revalidate_is_helper(inv->revalidator, tid);
}

/* Returns true if `ino` is a directory more than `levels` below the root. */
static bool is_deeper(const struct invalidator *inv, uint64_t ino,
		      unsigned levels)
{
	struct inode dir = {.parent = ino};

	for (unsigned depth = 0; depth <= levels; depth++) {
		if (dir.parent == 0 || dir.parent == STORE_ROOT_INO ||
		    store_getattr(inv->store, NULL, dir.parent, &dir) != 0) {
			return false;
		}
	}
	return true;
}

void invalidate_lookup_begin(struct invalidator *inv, struct cache_ref *ref,
			     uint64_t parent, const char *name, pid_t tid,
			     uid_t uid)
{
	/*
	 * Cache a name only if the helper can reach it. Another user may be in
	 * a directory that the helper may not search.
	 */
	bool is_reachable = inv->uid == 0 || inv->uid == uid;

	*ref = (struct cache_ref){.record = NULL};
	if (inv->revalidator == NULL) {
		return;
	}
	is_reachable = is_reachable &&
		       !is_deeper(inv, parent, INVALIDATE_CACHED_DEPTH_MAX);
	mutex_lock(&inv->lock);
	begin_reply(inv, ref, parent, name, inv->caches_names && is_reachable);
	if (invalidate_is_helper(inv, tid)) {
		ref->may_cache = false; /* The helper passes no read barrier. */
		ref->revalidates = ref->record == inv->current;
	}
	mutex_unlock(&inv->lock);
}

/*
 * Called after the helper's LOOKUP. Forgets what earlier replies named, because
 * the kernel drops whatever differs from the helper's reply. Returns the inode
 * that the helper found if a late reply to a program may still renew the name,
 * and otherwise 0. For a directory, even a late reply for its old name can do
 * that.
 */
static uint64_t supersede_replies(struct cache_record *record,
				  const struct inode *found)
{
	bool may_be_renewed =
		found != NULL && (S_ISDIR(found->mode) || record->ambiguous ||
				  record->target == found->ino);

	record->target = 0;
	record->ambiguous = false;
	return may_be_renewed ? found->ino : 0;
}

double invalidate_lookup_end(struct invalidator *inv, struct cache_ref *ref,
			     const struct inode *found)
{
	uint64_t target = found == NULL ? 0 : found->ino;
	double cache_s;

	if (ref->record == NULL) {
		return 0;
	}
	mutex_lock(&inv->lock);
	if (ref->revalidates && ref->record == inv->current) {
		inv->revalidated = true;
		target = supersede_replies(ref->record, found);
	}
	cache_s = end_reply(inv, ref, target);
	mutex_unlock(&inv->lock);
	return cache_s;
}

/* ---- Local changes -------------------------------------------------- */

void invalidate_change_begin(struct invalidator *inv, struct cache_ref *ref,
			     uint64_t parent, const char *name, bool is_rename)
{
	size_t name_len = strlen(name);
	struct cache_record *record;

	*ref = (struct cache_ref){.record = NULL};
	if (inv->revalidator == NULL) {
		return;
	}
	mutex_lock(&inv->lock);
	record = record_find(inv, parent, name, name_len);
	if (record == NULL && is_rename) {
		/*
		 * Add it even to a full table, because invalidate_rename_end()
		 * needs a record.
		 */
		record = record_new(inv, parent, name, name_len);
	}
	if (record != NULL) {
		ref->target = record->target;
		ref->ambiguous = record->ambiguous || record->replies > 0;
		record->changes++;
	}
	mutex_unlock(&inv->lock);
	ref->record = record;
}

/*
 * Ends a local change of a name. If it `succeeded`, the kernel now maps the
 * name to `target` (0: to nothing), or possibly to another inode unless
 * `is_certain`. Accepts a NULL record.
 */
static void end_change(struct invalidator *inv, struct cache_record *record,
		       bool succeeded, uint64_t target, bool is_certain)
	REQUIRES(inv->lock)
{
	if (record == NULL) {
		return;
	}
	record->changes--;
	if (succeeded) {
		record->target = target;
		/* The kernel may see concurrent replies in either order. */
		record->ambiguous = !is_certain || is_in_flight(record);
		if (!is_certain) {
			mark_changed(inv, record);
		}
	}
	update(inv, record);
}

void invalidate_removal_end(struct invalidator *inv, struct cache_ref *ref,
			    bool removed)
{
	if (ref->record != NULL) {
		mutex_lock(&inv->lock);
		end_change(inv, ref->record, removed, 0, true);
		mutex_unlock(&inv->lock);
	}
}

/*
 * Returns true if the kernel cannot have cached an inode other than `target`
 * for the name. If it has, because another node has just changed the name, a
 * rename moves that stale inode to the new name.
 */
static bool resolves_only_to(const struct cache_record *record, uint64_t target)
{
	return record == NULL ||
	       (record->replies == 0 && !record->ambiguous &&
		(record->target == 0 || record->target == target));
}

static bool is_unexpired(const struct cache_record *record, uint64_t now_ms)
{
	return record != NULL && now_ms < record->until_ms;
}

void invalidate_rename_end(struct invalidator *inv, struct cache_ref *old_name,
			   struct cache_ref *new_name,
			   enum invalidate_rename how, uint64_t target)
{
	bool succeeded = how != INVALIDATE_RENAME_FAILED;
	bool moved = how == INVALIDATE_RENAME_MOVED;
	const uint64_t now_ms = clock_ms();
	bool is_certain;

	mutex_lock(&inv->lock);
	is_certain = moved && resolves_only_to(old_name->record, target);
	/*
	 * A rename moves a cached name together with its timeout, so renew both
	 * records if either name may still be cached.
	 */
	if (is_unexpired(old_name->record, now_ms) ||
	    is_unexpired(new_name->record, now_ms)) {
		touch(inv, old_name->record, now_ms);
		touch(inv, new_name->record, now_ms);
	} else {
		target = 0;
	}
	end_change(inv, old_name->record, succeeded, 0, moved);
	end_change(inv, new_name->record, succeeded, target, is_certain);
	mutex_unlock(&inv->lock);
}

/* ---- Events --------------------------------------------------------- */

static void mark_all_changed(struct invalidator *inv, bool names_too)
	REQUIRES(inv->lock)
{
	struct cache_record *record;

	DL_FOREACH (inv->by_age, record) {
		if (names_too || record->name_len == 0) {
			mark_changed(inv, record);
		}
	}
}

void invalidate_changed(struct invalidator *inv,
			const struct store_change *change)
{
	struct cache_record *record = NULL;

	if (inv->cache_s == 0) {
		return;
	}
	mutex_lock(&inv->lock);
	if (change == NULL) {
		mark_all_changed(inv, true);
	} else {
		record = record_find(inv, change->ino, change->name,
				     change->name_len);
	}
	if (record != NULL) {
		mark_changed(inv, record);
	}
	mutex_unlock(&inv->lock);
}

void invalidate_directory(struct invalidator *inv, uint64_t ino)
{
	struct cache_record *record;

	mutex_lock(&inv->lock);
	DL_FOREACH (inv->by_age, record) {
		if (record->name_len > 0 &&
		    (record->target == ino || record->ambiguous)) {
			/* Makes is_stale() return true. */
			record->ambiguous = true;
			mark_changed(inv, record);
		}
	}
	mutex_unlock(&inv->lock);
}

void invalidate_set_contact(struct invalidator *inv, bool has_contact)
{
	mutex_lock(&inv->lock);
	if (inv->has_contact && !has_contact) {
		mark_all_changed(inv, false);
	}
	inv->has_contact = has_contact && !inv->stopping;
	mutex_unlock(&inv->lock);
}

void invalidate_set_protocol(struct invalidator *inv, unsigned proto_minor,
			     const struct logger *logger)
{
	if (inv->cache_s > 0 && proto_minor < REVALIDATE_MINOR) {
		logger_event(logger, LOGGER_WARNING, "cache-of-names",
			     "result=\"the kernel is too old to cache names\"");
	}
	mutex_lock(&inv->lock);
	inv->caches_names = proto_minor >= REVALIDATE_MINOR;
	mutex_unlock(&inv->lock);
}

/* ---- The thread for attributes -------------------------------------- */

/* Invalidates the record's attributes. Releases inv->lock meanwhile. */
static void invalidate_attributes(struct invalidator *inv,
				  struct cache_record *record)
	REQUIRES(inv->lock)
{
	struct backlog_entry *change = take_change(record);
	uint64_t ino = record->ino;

	dequeue(record);
	if (!is_in_flight(record)) {
		record_free(inv, record);
	}
	mutex_unlock(&inv->lock);
	/* Offset -1 keeps the pages. This fails only if nothing is cached. */
	(void)fuse_lowlevel_notify_inval_inode(inv->session, ino, -1, 0);
	backlog_remove(&inv->backlog, change);
	mutex_lock(&inv->lock);
}

static void *attributes_main(void *arg)
{
	struct invalidator *inv = arg;

	mutex_lock(&inv->lock);
	while (!inv->stopping) {
		if (inv->attributes.head != NULL) {
			invalidate_attributes(inv, inv->attributes.head);
		} else {
			cond_wait(&inv->attributes.cond, &inv->lock);
		}
	}
	mutex_unlock(&inv->lock);
	return NULL;
}

/* ---- The thread for names ------------------------------------------- */

/*
 * Returns true if the kernel's copy may differ from the store. Releases
 * inv->lock meanwhile.
 */
static bool is_stale(struct invalidator *inv, const struct cache_record *record)
	REQUIRES(inv->lock)
{
	uint64_t target = record->target;
	struct inode inode;
	int rv;

	if (record->ambiguous || record->replies > 0) {
		return true;
	}
	mutex_unlock(&inv->lock);
	rv = store_lookup(inv->store, NULL, record->ino, record->name,
			  record->name_len, &inode);
	mutex_lock(&inv->lock);
	return rv != 0 || inode.ino != target;
}

/*
 * Schedules a retry. `error` is 0 if the helper's path led to another
 * directory.
 */
static void retry_later(struct invalidator *inv, struct cache_record *record,
			int error) REQUIRES(inv->lock)
{
	uint64_t due_ms = clock_ms() +
			  ((uint64_t)INVALIDATE_RETRY_MS << record->failures);

	record->failures = (uint8_t)MIN(record->failures + 1, FAILURES_MAX);
	if (record->failures == FAILURES_LOGGED) {
		logger_event(inv->logger, LOGGER_WARNING, "cache-stale",
			     "reason=\"%s\" directory=%" PRIu64 " name=%s",
			     error == 0 || error == -EXDEV
				     ? "its path leads elsewhere"
				     : strerror(-error),
			     record->ino, record->name);
	}
	inv->retry_ms =
		inv->retries == NULL ? due_ms : MIN(inv->retry_ms, due_ms);
	dequeue(record);
	append(&inv->retries, record);
}

/* Returns false if the helper must try again. Releases inv->lock meanwhile. */
static bool run_helper(struct invalidator *inv, struct cache_record *record)
	REQUIRES(inv->lock)
{
	uint64_t cached = record->target;
	int rv;

	inv->revalidated = false;
	mutex_unlock(&inv->lock);
	if (inv->delay_cb != NULL) {
		inv->delay_cb(inv->ctx, cached);
	}
	/*
	 * Leave the name to expire if it is too deep, or if there is no helper.
	 * Without a helper, only the previous daemon can have cached it.
	 */
	if (inv->revalidator == NULL ||
	    is_deeper(inv, record->ino, INVALIDATE_HELPER_DEPTH_MAX)) {
		mutex_lock(&inv->lock);
		return true;
	}
	if (is_deeper(inv, cached, INVALIDATE_HELPER_DEPTH_MAX)) {
		/* Let the kernel drop the directory instead of moving it. */
		cached = 0;
	}
	rv = revalidate_name(inv->revalidator, record->ino, record->name,
			     cached);
	mutex_lock(&inv->lock);
	if (rv == -EIDRM) {
		/* The kernel drops the name together with its directory. */
		(void)supersede_replies(record, NULL);
		return true;
	}
	if (inv->revalidated) {
		record->failures = 0;
	} else if (!inv->stopping) {
		retry_later(inv, record, rv);
	}
	return inv->revalidated;
}

/* Invalidates the record's name if necessary. Releases inv->lock meanwhile. */
static void invalidate_name(struct invalidator *inv,
			    struct cache_record *record) REQUIRES(inv->lock)
{
	struct backlog_entry *change;

	dequeue(record);
	if (record->changes > 0) {
		return; /* It is queued again when the changes end. */
	}
	if (!is_in_flight(record) && clock_ms() >= record->until_ms) {
		record_free(inv, record);
		return;
	}
	change = take_change(record);
	inv->current = record;
	if (!is_stale(inv, record) || run_helper(inv, record)) {
		backlog_remove(&inv->backlog, change);
	} else {
		/* Keep the older change, whose retry covers a newer one too. */
		backlog_remove(&inv->backlog, record->changed);
		record->changed = change;
	}
	inv->current = NULL;
	update(inv, record);
}

static void queue_retries(struct invalidator *inv) REQUIRES(inv->lock)
{
	while (inv->retries != NULL) {
		struct cache_record *record = inv->retries;

		dequeue(record);
		append(&inv->names.head, record);
	}
}

static void *names_main(void *arg)
{
	struct invalidator *inv = arg;

	mutex_lock(&inv->lock);
	while (!inv->stopping) {
		if (inv->retries != NULL && clock_ms() >= inv->retry_ms) {
			queue_retries(inv);
		}
		if (inv->names.head != NULL) {
			/* NOLINTNEXTLINE(*-analyzer-*): it was dequeued. */
			invalidate_name(inv, inv->names.head);
		} else if (inv->retries != NULL) {
			(void)cond_wait_until(&inv->names.cond, &inv->lock,
					      inv->retry_ms);
		} else {
			cond_wait(&inv->names.cond, &inv->lock);
		}
	}
	mutex_unlock(&inv->lock);
	return NULL;
}

/* ---- Starting and stopping ------------------------------------------ */

static int start_thread(struct invalidator *inv, const char *name,
			void *(*fn)(void *))
{
	int rv = thread_start(&inv->threads[inv->threads_n], name, fn, inv);

	inv->threads_n += rv == 0 ? 1 : 0;
	return rv;
}

int invalidate_start(struct invalidator *inv, struct fuse_session *session,
		     struct store *store, const char *mountpoint,
		     const struct logger *logger)
{
	int rv;

	if (inv->cache_s == 0) {
		return 0;
	}
	inv->session = session;
	inv->store = store;
	inv->logger = logger;
	inv->uid = geteuid();
	rv = revalidate_open(&inv->revalidator, store, mountpoint, logger);
	if (rv != 0) {
		logger_event(logger, LOGGER_WARNING, "cache-of-names",
			     "result=\"cannot start the helper process: %s\"",
			     strerror(-rv));
	}
	rv = start_thread(inv, "fs-notify", attributes_main);
	return rv == 0 ? start_thread(inv, "fs-names", names_main) : rv;
}

void invalidate_stop(struct invalidator *inv)
{
	mutex_lock(&inv->lock);
	inv->has_contact = false;
	inv->stopping = true;
	mutex_unlock(&inv->lock);
	backlog_shutdown(&inv->backlog);
	cond_signal(&inv->attributes.cond);
	cond_signal(&inv->names.cond);
	if (inv->revalidator != NULL) {
		revalidate_cancel(inv->revalidator);
	}
	while (inv->threads_n > 0) {
		(void)pthread_join(inv->threads[--inv->threads_n], NULL);
	}
}
