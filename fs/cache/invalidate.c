/*
 * See invalidate.h. The life of a record:
 *
 *   begin          answers or changes of it are under way
 *   end            it was told, and may be kept; or it is freed
 *   changed        queued; while changes are under way, only with their end
 *   (the thread)   dropped; of a name, if it does not stand for the same still
 *
 * One that nobody used for the longest time that the kernel may keep it is
 * freed. The lock is never held while the kernel or the store is called; for
 * more than a moment only when all that is kept is to be dropped.
 *
 * Failure modes: a kernel that refuses to drop attributes has none. Without a
 * record the answer is not kept; if the kernel keeps something all the same,
 * which it does when it moves a name, everything is dropped.
 * Thread: the prototypes say it; the rest is the notify thread's.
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
	EPOCH_MINOR = 44,     /* The first that knows it. */
	NOTIFY_INC_EPOCH = 8, /* Of a later linux/fuse.h. */
	FREED_AT_ONCE_MAX = 4,
};

struct cache_record {
	UT_hash_handle hh;
	struct cache_record *prev; /* By age. */
	struct cache_record *next;
	struct cache_record *queue_prev;
	struct cache_record *queue_next;
	uint64_t until_ms; /* The kernel keeps it no longer. */
	uint64_t epoch;    /* When it was begun last. */
	uint64_t target;   /* What the name stands for; 0: nothing was told. */
	unsigned replies;  /* Under way. */
	unsigned changes;  /* Through this mount, under way. */
	bool ambiguous;    /* The kernel may have been told something else. */
	bool changed;      /* Since it was told. */
	bool queued;
	uint16_t name_len; /* 0: attributes. */
	/* The key: side by side. */
	uint64_t ino;
	char name[];
};

_Static_assert(offsetof(struct cache_record, name) ==
		       offsetof(struct cache_record, ino) + sizeof(uint64_t),
	       "the key has no gap");

/* What is to be dropped. */
struct victim {
	uint64_t ino;
	uint64_t target; /* 0: it is not known. */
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

/* The analyser takes uthash's links for dangling. NOLINTBEGIN(*-analyzer-*) */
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

/* Those that the kernel cannot be keeping any more. */
static void free_old(struct invalidator *inv, uint64_t now_ms)
	REQUIRES(inv->lock)
{
	struct cache_record *record;
	struct cache_record *tmp;
	unsigned seen = 0;

	DL_FOREACH_SAFE (inv->by_age, record, tmp) {
		if (now_ms < record->until_ms || seen++ == FREED_AT_ONCE_MAX) {
			return;
		}
		if (!is_in_flight(record)) {
			record_free(inv, record);
		}
	}
}

/* NULL: too many are there, or no memory. */
static struct cache_record *record_new(struct invalidator *inv, uint64_t ino,
				       const char *name, size_t name_len)
	REQUIRES(inv->lock)
{
	struct cache_record *record;

	if (inv->records_n >= INVALIDATE_RECORDS_MAX) {
		return NULL;
	}
	record = calloc(1, sizeof(*record) + name_len);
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

/* It is used once more. */
static void touch(struct invalidator *inv, struct cache_record *record,
		  uint64_t now_ms) REQUIRES(inv->lock)
{
	if (record->epoch != inv->epoch && record->name_len > 0 &&
	    !is_in_flight(record)) {
		record->target = 0; /* It was dropped. */
		record->ambiguous = false;
	}
	record->epoch = inv->epoch;
	record->until_ms = now_ms + inv->cache_s * 1000ULL + INVALIDATE_LATE_MS;
	DL_DELETE(inv->by_age, record);
	DL_APPEND(inv->by_age, record);
}

/* Nothing is under way any more, perhaps. */
static void update(struct invalidator *inv, struct cache_record *record)
	REQUIRES(inv->lock)
{
	if (!is_in_flight(record) && record->target == 0 &&
	    !record->ambiguous) {
		record_free(inv, record); /* Nothing was told. */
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

/* ---- Answers and changes -------------------------------------------- */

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
	free_old(inv, now_ms);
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
		ref->target = record->target; /* Dropped while the call came? */
		ref->ambiguous = record->ambiguous || record->replies > 0;
		touch(inv, record, clock_ms());
		record->changes++;
	}
	mutex_unlock(&inv->lock);
	ref->record = record;
}

/*
 * The kernel now takes a name to stand for `told`, or 0: it keeps nothing of
 * it. is_certain: not for anything else.
 */
static void end_change(struct invalidator *inv, struct cache_record *record,
		       uint64_t target, bool is_certain) REQUIRES(inv->lock)
{
	record->target = target;
	/* Which of two was first for the kernel we do not know. */
	record->ambiguous = !is_certain || is_in_flight(record);
	record->changed = record->changed || !is_certain;
	update(inv, record);
}

void invalidate_removal_end(struct invalidator *inv, struct cache_ref *ref,
			    bool removed)
{
	struct cache_record *record = ref->record;

	if (record == NULL) {
		return;
	}
	mutex_lock(&inv->lock);
	record->changes--;
	if (removed) {
		end_change(inv, record, 0, true);
	} else {
		update(inv, record);
	}
	mutex_unlock(&inv->lock);
}

/*
 * Whether the kernel can have kept nothing else of it. If the name was changed
 * on another node a moment ago, it takes along what the name stood for before.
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
	struct cache_record *from = old_name->record;
	struct cache_record *to = new_name->record;
	bool is_certain;

	if (how != INVALIDATE_RENAME_FAILED &&
	    (old_name->untracked || new_name->untracked)) {
		invalidate_changed(inv, NULL);
	}
	mutex_lock(&inv->lock);
	is_certain = how == INVALIDATE_RENAME_MOVED &&
		     resolves_only_to(from, target);
	if (from != NULL) {
		from->changes--;
	}
	if (to != NULL) {
		to->changes--;
	}
	if (from != NULL && how != INVALIDATE_RENAME_FAILED) {
		end_change(inv, from, 0, how == INVALIDATE_RENAME_MOVED);
	} else if (from != NULL) {
		update(inv, from);
	}
	if (to != NULL && how != INVALIDATE_RENAME_FAILED) {
		end_change(inv, to, target, is_certain);
	} else if (to != NULL) {
		update(inv, to);
	}
	mutex_unlock(&inv->lock);
}

/* ---- News ----------------------------------------------------------- */

void invalidate_changed(struct invalidator *inv,
			const struct store_change *change)
{
	struct cache_record *record;

	if (inv->cache_s == 0) {
		return;
	}
	mutex_lock(&inv->lock);
	if (change == NULL) {
		inv->all_stale = true;
		cond_signal(&inv->cond);
		record = NULL;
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

/* ---- The notify thread ---------------------------------------------- */

static void invalidate_attributes(struct invalidator *inv, uint64_t ino)
{
	/* -1: of the attributes alone. An error: it keeps none. */
	(void)fuse_lowlevel_notify_inval_inode(inv->session, ino, -1, 0);
}

static void invalidate_names(struct invalidator *inv)
{
	const struct fuse_out_header header = {
		.len = sizeof(header),
		.error = NOTIFY_INC_EPOCH,
	};
	ssize_t written;

	mutex_lock(&inv->lock);
	inv->epoch++; /* Before the kernel's, for what is begun in between. */
	mutex_unlock(&inv->lock);
	written = write(fuse_session_fd(inv->session), &header, sizeof(header));
	(void)written; /* It fails when the mount is gone. */
}

/* Whether the kernel may be keeping something else than what is true. */
static bool is_stale(struct invalidator *inv, const struct victim *victim)
{
	struct inode inode;

	return victim->target == 0 ||
	       store_lookup(inv->store, NULL, victim->ino, victim->name,
			    victim->name_len, &inode) != 0 ||
	       inode.ino != victim->target;
}

/* Takes the head of the queue. False: there is nothing to drop. */
static bool take_head(struct invalidator *inv, struct victim *out)
	REQUIRES(inv->lock)
{
	struct cache_record *record = inv->queue;
	bool is_name = record->name_len > 0;

	DL_DELETE2(inv->queue, record, queue_prev, queue_next);
	record->queued = false;
	if (record->changes > 0) {
		return false; /* It is queued again when those end. */
	}
	record->changed = false;
	out->ino = record->ino;
	out->target =
		record->ambiguous || record->replies > 0 ? 0 : record->target;
	out->name_len = record->name_len;
	memcpy(out->name, record->name, record->name_len);
	if (is_name && record->epoch == inv->epoch) {
		return true; /* The record stays: it may stand for the same. */
	}
	if (!is_in_flight(record)) {
		record_free(inv, record);
	}
	return !is_name;
}

static unsigned take_batch(struct invalidator *inv, struct victim *victims)
	REQUIRES(inv->lock)
{
	unsigned taken = 0;

	while (taken < INVALIDATE_BATCH_MAX && inv->queue != NULL) {
		taken += take_head(inv, &victims[taken]) ? 1 : 0;
	}
	return taken;
}

static void invalidate_batch(struct invalidator *inv,
			     const struct victim *victims, unsigned count)
{
	bool names = false;

	for (unsigned i = 0; i < count; i++) {
		if (victims[i].name_len == 0) {
			invalidate_attributes(inv, victims[i].ino);
		} else {
			names = names || is_stale(inv, &victims[i]);
		}
	}
	if (names) {
		invalidate_names(inv);
	}
}

/* Of names there is nothing to queue: they go all at once. */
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
	struct victim *victims =
		check_calloc(INVALIDATE_BATCH_MAX, sizeof(victims[0]));

	mutex_lock(&inv->lock);
	while (!inv->stopping) {
		bool all = inv->all_stale;
		bool names = all && inv->caches_names;
		unsigned count;

		if (all) {
			inv->all_stale = false;
			queue_attributes(inv);
		}
		count = take_batch(inv, victims);
		if (count == 0 && !names && inv->queue == NULL) {
			cond_wait(&inv->cond, &inv->lock);
			continue;
		}
		mutex_unlock(&inv->lock);
		if (names) {
			invalidate_names(inv);
		}
		invalidate_batch(inv, victims, count);
		mutex_lock(&inv->lock);
	}
	mutex_unlock(&inv->lock);
	free(victims);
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
