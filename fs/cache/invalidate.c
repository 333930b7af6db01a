/*
 * Tracks the names and attributes that the kernel may cache, and invalidates
 * them from a thread of its own.
 *
 * A changed record is queued, but not before the changes that this mount has in
 * flight for it have ended. A record is freed when nothing was cached, when its
 * attributes are invalidated, or when the kernel's copy must have expired.
 *
 * The lock is never held during a call to the kernel or the store. It is held
 * for long only when everything is invalidated.
 */
#include "fs/cache/invalidate.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define FUSE_USE_VERSION 314

#include <fuse_lowlevel.h>
#include <linux/fuse.h>
#include <uthash.h>
#include <utlist.h>

#include "store/base/check.h"

enum {
	EPOCH_MINOR = 44,     /* The first protocol with epochs. */
	NOTIFY_INC_EPOCH = 8, /* From a newer linux/fuse.h. */
	EXPIRE_SCAN_MAX = 4,
};

struct cache_record {
	UT_hash_handle hh;
	struct cache_record *prev; /* By age. */
	struct cache_record *next;
	struct cache_record *queue_prev;
	struct cache_record *queue_next;
	uint64_t until_ms; /* The kernel's copy has expired by then. */
	uint64_t epoch;    /* The epoch of its last use. */
	uint64_t target;   /* The inode in the last reply; 0: none cached. */
	unsigned replies;  /* Replies in flight. */
	unsigned changes;  /* This mount's changes in flight. */
	bool ambiguous;    /* The kernel may have cached another target. */
	bool changed;      /* The store has changed since the reply. */
	bool queued;
	uint16_t name_len; /* 0 for a record of attributes. */
	/* The hash key, which must be contiguous. */
	uint64_t ino;
	char name[];
};

_Static_assert(offsetof(struct cache_record, name) ==
		       offsetof(struct cache_record, ino) + sizeof(uint64_t),
	       "the key has no gap");

/* A copy of a queued record, for use outside the lock. */
struct invalidation {
	uint64_t ino;
	uint64_t target; /* 0 if unknown. */
	uint16_t name_len;
	char name[COMMAND_NAME_MAX];
};

void invalidate_init(struct invalidator *inv, unsigned cache_s)
{
	inv->cache_s = cache_s;
	mutex_init(&inv->lock);
	cond_init(&inv->cond);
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
static void record_free(struct invalidator *inv, struct cache_record *record)
	REQUIRES(inv->lock)
{
	HASH_DELETE(hh, inv->by_key, record);
	DL_DELETE(inv->by_age, record);
	if (record->queued) {
		DL_DELETE2(inv->queue, record, queue_prev, queue_next);
	}
	free(record);
	inv->records_n--;
}
/* NOLINTEND(*-analyzer-*) */

static bool is_in_flight(const struct cache_record *record)
{
	return record->replies > 0 || record->changes > 0;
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
		if (!is_in_flight(record)) {
			record_free(inv, record);
		}
	}
}

/* Returns NULL if the table is full or memory is short. */
static struct cache_record *record_new(struct invalidator *inv, uint64_t ino,
				       const char *name, size_t name_len)
	REQUIRES(inv->lock)
{
	struct cache_record *record = NULL;

	if (inv->records_n < INVALIDATE_RECORDS_MAX) {
		record = calloc(1, sizeof(*record) + name_len);
	}
	if (record == NULL) {
		return NULL;
	}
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

static void enqueue(struct invalidator *inv, struct cache_record *record)
	REQUIRES(inv->lock)
{
	if (!record->queued) {
		record->queued = true;
		DL_APPEND2(inv->queue, record, queue_prev, queue_next);
		cond_signal(&inv->cond);
	}
}

/* Marks the record as used now, in the current epoch. */
static void touch(struct invalidator *inv, struct cache_record *record,
		  uint64_t now_ms) REQUIRES(inv->lock)
{
	if (record->epoch != inv->epoch && record->name_len > 0 &&
	    !is_in_flight(record)) {
		record->target = 0; /* The new epoch has invalidated it. */
		record->ambiguous = false;
	}
	record->epoch = inv->epoch;
	record->until_ms = now_ms + inv->cache_s * 1000ULL + INVALIDATE_LATE_MS;
	DL_DELETE(inv->by_age, record);
	DL_APPEND(inv->by_age, record);
}

/* Frees or queues the record, as needed after a reply or change has ended. */
static void update(struct invalidator *inv, struct cache_record *record)
	REQUIRES(inv->lock)
{
	if (!is_in_flight(record) && record->target == 0 &&
	    !record->ambiguous) {
		record_free(inv, record); /* The kernel has cached nothing. */
	} else if (record->changed && record->changes == 0) {
		enqueue(inv, record);
	}
}

void invalidate_fini(struct invalidator *inv)
{
	mutex_lock(&inv->lock);
	while (inv->by_age != NULL) {
		record_free(inv, inv->by_age);
	}
	mutex_unlock(&inv->lock);
	cond_fini(&inv->cond);
	mutex_fini(&inv->lock);
}

/* ---- Replies and local changes -------------------------------------- */

void invalidate_reply_begin(struct invalidator *inv, struct cache_ref *ref,
			    uint64_t ino, const char *name)
{
	size_t name_len = name == NULL ? 0 : strlen(name);
	struct cache_record *record = NULL;
	uint64_t now_ms;

	*ref = (struct cache_ref){.record = NULL};
	if (inv->cache_s == 0) {
		return;
	}
	now_ms = clock_ms();
	mutex_lock(&inv->lock);
	free_expired(inv, now_ms);
	if (inv->has_contact && (name == NULL || inv->caches_names)) {
		record = record_find(inv, ino, name, name_len);
		if (record == NULL) {
			record = record_new(inv, ino, name, name_len);
		}
	}
	if (record != NULL) {
		touch(inv, record, now_ms);
		record->replies++;
	}
	mutex_unlock(&inv->lock);
	ref->record = record;
}

double invalidate_reply_end(struct invalidator *inv, struct cache_ref *ref,
			    uint64_t target)
{
	struct cache_record *record = ref->record;

	if (record == NULL) {
		return 0;
	}
	mutex_lock(&inv->lock);
	record->replies--;
	if (target != 0) {
		record->ambiguous =
			record->ambiguous || record->changes > 0 ||
			(record->target != 0 && record->target != target);
		record->target = target;
	}
	update(inv, record);
	mutex_unlock(&inv->lock);
	return target == 0 ? 0 : inv->cache_s;
}

void invalidate_change_begin(struct invalidator *inv, struct cache_ref *ref,
			     uint64_t parent, const char *name, bool may_cache)
{
	size_t name_len = strlen(name);
	struct cache_record *record = NULL;

	*ref = (struct cache_ref){.record = NULL};
	if (inv->cache_s == 0) {
		return;
	}
	mutex_lock(&inv->lock);
	if (inv->caches_names) {
		record = record_find(inv, parent, name, name_len);
	}
	if (record == NULL && may_cache && inv->caches_names) {
		record = record_new(inv, parent, name, name_len);
		ref->untracked = record == NULL;
	}
	if (record != NULL) {
		/* Before touch(): the call may predate the current epoch. */
		ref->target = record->target;
		ref->ambiguous = record->ambiguous || record->replies > 0;
		touch(inv, record, clock_ms());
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
		record->changed = record->changed || !is_certain;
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
 * Returns true if the kernel cannot have cached another inode for the name. If
 * another node has just changed the name, a rename moves the stale target.
 */
static bool resolves_only_to(const struct cache_record *record, uint64_t target)
{
	return record == NULL ||
	       (record->replies == 0 && !record->ambiguous &&
		(record->target == 0 || record->target == target));
}

void invalidate_rename_end(struct invalidator *inv, struct cache_ref *old_name,
			   struct cache_ref *new_name,
			   enum invalidate_rename how, uint64_t target)
{
	bool succeeded = how != INVALIDATE_RENAME_FAILED;
	bool moved = how == INVALIDATE_RENAME_MOVED;
	bool is_certain;

	if (succeeded && (old_name->untracked || new_name->untracked)) {
		/* The kernel caches the moved name even without a record. */
		invalidate_changed(inv, NULL);
	}
	mutex_lock(&inv->lock);
	is_certain = moved && resolves_only_to(old_name->record, target);
	end_change(inv, old_name->record, succeeded, 0, moved);
	end_change(inv, new_name->record, succeeded, target, is_certain);
	mutex_unlock(&inv->lock);
}

/* ---- Events --------------------------------------------------------- */

void invalidate_changed(struct invalidator *inv,
			const struct store_change *change)
{
	struct cache_record *record = NULL;

	if (inv->cache_s == 0) {
		return;
	}
	mutex_lock(&inv->lock);
	if (change == NULL) {
		inv->all_stale = true;
		cond_signal(&inv->cond);
	} else {
		record = record_find(inv, change->ino, change->name,
				     change->name_len);
	}
	if (record != NULL) {
		record->changed = true;
		if (record->changes == 0) {
			enqueue(inv, record);
		}
	}
	mutex_unlock(&inv->lock);
}

void invalidate_set_contact(struct invalidator *inv, bool has_contact)
{
	mutex_lock(&inv->lock);
	if (inv->has_contact && !has_contact) {
		inv->all_stale = true;
		cond_signal(&inv->cond);
	}
	inv->has_contact = has_contact && !inv->stopping;
	mutex_unlock(&inv->lock);
}

bool invalidate_set_protocol(struct invalidator *inv, unsigned proto_minor)
{
	bool caches_names = proto_minor >= EPOCH_MINOR;

	mutex_lock(&inv->lock);
	inv->caches_names = caches_names;
	mutex_unlock(&inv->lock);
	return caches_names;
}

/* ---- The invalidation thread ---------------------------------------- */

static void invalidate_names(struct invalidator *inv)
{
	const struct fuse_out_header header = {
		.len = sizeof(header),
		.error = NOTIFY_INC_EPOCH,
	};
	ssize_t written;

	mutex_lock(&inv->lock);
	inv->epoch++; /* First, to cover replies that begin in between. */
	mutex_unlock(&inv->lock);
	written = write(fuse_session_fd(inv->session), &header, sizeof(header));
	(void)written; /* It fails when the mount is gone. */
}

/* Returns true if the kernel's copy of the name may differ from the store. */
static bool is_stale(struct invalidator *inv, const struct invalidation *item)
{
	struct inode inode;

	return item->target == 0 ||
	       store_lookup(inv->store, NULL, item->ino, item->name,
			    item->name_len, &inode) != 0 ||
	       inode.ino != item->target;
}

/* Dequeues a record into *out. Returns false if it needs no invalidation. */
static bool take_head(struct invalidator *inv, struct invalidation *out)
	REQUIRES(inv->lock)
{
	struct cache_record *record = inv->queue;
	bool is_name = record->name_len > 0;

	DL_DELETE2(inv->queue, record, queue_prev, queue_next);
	record->queued = false;
	if (record->changes > 0) {
		return false; /* It is queued again when the changes end. */
	}
	record->changed = false;
	out->ino = record->ino;
	out->target =
		record->ambiguous || record->replies > 0 ? 0 : record->target;
	out->name_len = record->name_len;
	memcpy(out->name, record->name, record->name_len);
	if (is_name && record->epoch == inv->epoch) {
		return true; /* Keep the record: its target may be unchanged. */
	}
	if (!is_in_flight(record)) {
		record_free(inv, record);
	}
	return !is_name;
}

static unsigned take_batch(struct invalidator *inv, struct invalidation *batch)
	REQUIRES(inv->lock)
{
	unsigned taken = 0;

	while (taken < INVALIDATE_BATCH_MAX && inv->queue != NULL) {
		taken += take_head(inv, &batch[taken]) ? 1 : 0;
	}
	return taken;
}

static void invalidate_batch(struct invalidator *inv,
			     const struct invalidation *batch, unsigned count)
{
	bool names = false;

	for (unsigned i = 0; i < count; i++) {
		if (batch[i].name_len == 0) {
			/* -1: no pages. It fails only if nothing is cached. */
			(void)fuse_lowlevel_notify_inval_inode(
				inv->session, batch[i].ino, -1, 0);
		} else {
			names = names || is_stale(inv, &batch[i]);
		}
	}
	if (names) {
		invalidate_names(inv);
	}
}

/* Queues all attribute records. Names need no queue: one epoch covers all. */
static void queue_attributes(struct invalidator *inv) REQUIRES(inv->lock)
{
	struct cache_record *record;

	DL_FOREACH (inv->by_age, record) {
		if (record->name_len == 0) {
			record->changed = true;
			enqueue(inv, record);
		}
	}
}

static void *invalidate_main(void *arg)
{
	struct invalidator *inv = arg;
	struct invalidation *batch =
		check_calloc(INVALIDATE_BATCH_MAX, sizeof(batch[0]));

	mutex_lock(&inv->lock);
	while (!inv->stopping) {
		bool all = inv->all_stale;
		bool names = all && inv->caches_names;
		unsigned count;

		if (all) {
			inv->all_stale = false;
			queue_attributes(inv);
		}
		count = take_batch(inv, batch);
		if (count == 0 && !names && inv->queue == NULL) {
			cond_wait(&inv->cond, &inv->lock);
			continue;
		}
		mutex_unlock(&inv->lock);
		if (names) {
			invalidate_names(inv);
		}
		invalidate_batch(inv, batch, count);
		mutex_lock(&inv->lock);
	}
	mutex_unlock(&inv->lock);
	free(batch);
	return NULL;
}

int invalidate_start(struct invalidator *inv, struct fuse_session *session,
		     struct store *store)
{
	int rv;

	if (inv->cache_s == 0) {
		return 0;
	}
	inv->session = session;
	inv->store = store;
	rv = thread_start(&inv->thread, "fs-notify", invalidate_main, inv);
	mutex_lock(&inv->lock);
	inv->running = rv == 0;
	mutex_unlock(&inv->lock);
	return rv;
}

void invalidate_stop(struct invalidator *inv)
{
	bool running;

	mutex_lock(&inv->lock);
	inv->has_contact = false;
	inv->stopping = true;
	running = inv->running;
	inv->running = false;
	mutex_unlock(&inv->lock);
	cond_signal(&inv->cond);
	if (running) {
		(void)pthread_join(inv->thread, NULL);
	}
}
