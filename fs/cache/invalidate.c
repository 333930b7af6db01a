/*
 * See notify.h. The life of a record:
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

#include <linux/fuse.h>

#include "fs/ops/context.h"
#include "store/base/check.h"

enum {
	EPOCH_MINOR = 44,     /* The first that knows it. */
	NOTIFY_INC_EPOCH = 8, /* Of a later linux/fuse.h. */
	FREED_AT_ONCE_MAX = 4,
};

struct kept {
	UT_hash_handle hh;
	struct kept *prev; /* By age. */
	struct kept *next;
	struct kept *queue_prev;
	struct kept *queue_next;
	uint64_t until_ms; /* The kernel keeps it no longer. */
	uint64_t epoch;    /* When it was begun last. */
	uint64_t told;     /* What the name stands for; 0: nothing was told. */
	unsigned answers;  /* Under way. */
	unsigned changes;  /* Through this mount, under way. */
	bool mixed;        /* The kernel may have been told something else. */
	bool changed;      /* Since it was told. */
	bool queued;
	uint16_t name_len; /* 0: attributes. */
	/* The key: side by side. */
	uint64_t ino;
	char name[];
};

_Static_assert(offsetof(struct kept, name) ==
		       offsetof(struct kept, ino) + sizeof(uint64_t),
	       "the key has no gap");

/* What is to be dropped. */
struct victim {
	uint64_t ino;
	uint64_t told; /* 0: it is not known. */
	uint16_t name_len;
	char name[COMMAND_NAME_MAX];
};

void notify_init(struct notify *notify, unsigned keep_s)
{
	notify->keep_s = keep_s;
	mutex_init(&notify->lock);
	cond_init(&notify->cond);
}

/* ---- Records -------------------------------------------------------- */

static struct kept *kept_find(struct notify *n, uint64_t ino, const char *name,
			      size_t name_len) REQUIRES(n->lock)
{
	uint8_t key[sizeof(ino) + COMMAND_NAME_MAX];
	struct kept *kept;

	CHECK(name_len <= COMMAND_NAME_MAX);
	memcpy(key, &ino, sizeof(ino));
	if (name_len > 0) {
		memcpy(key + sizeof(ino), name, name_len);
	}
	HASH_FIND(hh, n->by_key, key, sizeof(ino) + name_len, kept);
	return kept;
}

/* The analyser takes uthash's links for dangling. NOLINTBEGIN(*-analyzer-*) */
static void kept_free(struct notify *n, struct kept *kept) REQUIRES(n->lock)
{
	HASH_DELETE(hh, n->by_key, kept);
	DL_DELETE(n->by_age, kept);
	if (kept->queued) {
		DL_DELETE2(n->queue, kept, queue_prev, queue_next);
	}
	free(kept);
	n->kept_n--;
}
/* NOLINTEND(*-analyzer-*) */

static bool is_under_way(const struct kept *kept)
{
	return kept->answers > 0 || kept->changes > 0;
}

/* Those that the kernel cannot be keeping any more. */
static void free_old(struct notify *n, uint64_t now_ms) REQUIRES(n->lock)
{
	struct kept *kept;
	struct kept *tmp;
	unsigned seen = 0;

	DL_FOREACH_SAFE (n->by_age, kept, tmp) {
		if (now_ms < kept->until_ms || seen++ == FREED_AT_ONCE_MAX) {
			return;
		}
		if (!is_under_way(kept)) {
			kept_free(n, kept);
		}
	}
}

/* NULL: too many are there, or no memory. */
static struct kept *kept_new(struct notify *n, uint64_t ino, const char *name,
			     size_t name_len) REQUIRES(n->lock)
{
	struct kept *kept;

	if (n->kept_n >= NOTIFY_KEPT_MAX) {
		return NULL;
	}
	kept = calloc(1, sizeof(*kept) + name_len);
	if (kept == NULL) {
		return NULL;
	}
	kept->ino = ino;
	kept->name_len = (uint16_t)name_len;
	if (name_len > 0) {
		memcpy(kept->name, name, name_len);
	}
	HASH_ADD_KEYPTR(hh, n->by_key, &kept->ino, sizeof(ino) + name_len,
			kept);
	DL_APPEND(n->by_age, kept);
	n->kept_n++;
	return kept;
}

static void enqueue(struct notify *n, struct kept *kept) REQUIRES(n->lock)
{
	if (!kept->queued) {
		kept->queued = true;
		DL_APPEND2(n->queue, kept, queue_prev, queue_next);
		cond_signal(&n->cond);
	}
}

/* It is used once more. */
static void renew(struct notify *n, struct kept *kept, uint64_t now_ms)
	REQUIRES(n->lock)
{
	if (kept->epoch != n->epoch && kept->name_len > 0 &&
	    !is_under_way(kept)) {
		kept->told = 0; /* It was dropped. */
		kept->mixed = false;
	}
	kept->epoch = n->epoch;
	kept->until_ms = now_ms + n->keep_s * 1000ULL + NOTIFY_LATE_MS;
	DL_DELETE(n->by_age, kept);
	DL_APPEND(n->by_age, kept);
}

/* Nothing is under way any more, perhaps. */
static void settle(struct notify *n, struct kept *kept) REQUIRES(n->lock)
{
	if (!is_under_way(kept) && kept->told == 0 && !kept->mixed) {
		kept_free(n, kept); /* Nothing was told. */
	} else if (kept->changed && kept->changes == 0) {
		enqueue(n, kept);
	}
}

void notify_fini(struct notify *notify)
{
	mutex_lock(&notify->lock);
	while (notify->by_age != NULL) {
		kept_free(notify, notify->by_age);
	}
	mutex_unlock(&notify->lock);
	cond_fini(&notify->cond);
	mutex_fini(&notify->lock);
}

/* ---- Answers and changes -------------------------------------------- */

void notify_begin(struct notify *notify, struct keep *keep, uint64_t ino,
		  const char *name)
{
	size_t name_len = name == NULL ? 0 : strlen(name);
	struct kept *kept = NULL;
	uint64_t now_ms;

	*keep = (struct keep){.kept = NULL};
	if (notify->keep_s == 0) {
		return;
	}
	now_ms = clock_ms();
	mutex_lock(&notify->lock);
	free_old(notify, now_ms);
	if (notify->has_contact && (name == NULL || notify->keeps_names)) {
		kept = kept_find(notify, ino, name, name_len);
		if (kept == NULL) {
			kept = kept_new(notify, ino, name, name_len);
		}
	}
	if (kept != NULL) {
		renew(notify, kept, now_ms);
		kept->answers++;
	}
	mutex_unlock(&notify->lock);
	keep->kept = kept;
}

double notify_end(struct notify *notify, struct keep *keep, uint64_t told)
{
	struct kept *kept = keep->kept;

	if (kept == NULL) {
		return 0;
	}
	mutex_lock(&notify->lock);
	kept->answers--;
	if (told != 0) {
		kept->mixed = kept->mixed || kept->changes > 0 ||
			      (kept->told != 0 && kept->told != told);
		kept->told = told;
	}
	settle(notify, kept);
	mutex_unlock(&notify->lock);
	return told == 0 ? 0 : notify->keep_s;
}

void notify_change_begin(struct notify *notify, struct keep *keep,
			 uint64_t parent, const char *name, bool keeps)
{
	size_t name_len = strlen(name);
	struct kept *kept = NULL;

	*keep = (struct keep){.kept = NULL};
	if (notify->keep_s == 0) {
		return;
	}
	mutex_lock(&notify->lock);
	if (notify->keeps_names) {
		kept = kept_find(notify, parent, name, name_len);
	}
	if (kept == NULL && keeps && notify->keeps_names) {
		kept = kept_new(notify, parent, name, name_len);
		keep->untracked = kept == NULL;
	}
	if (kept != NULL) {
		keep->told = kept->told; /* Dropped while the call came? */
		keep->mixed = kept->mixed || kept->answers > 0;
		renew(notify, kept, clock_ms());
		kept->changes++;
	}
	mutex_unlock(&notify->lock);
	keep->kept = kept;
}

/*
 * The kernel now takes a name to stand for `told`, or 0: it keeps nothing of
 * it. is_sure: not for anything else.
 */
static void end_change(struct notify *n, struct kept *kept, uint64_t told,
		       bool is_sure) REQUIRES(n->lock)
{
	kept->told = told;
	/* Which of two was first for the kernel we do not know. */
	kept->mixed = !is_sure || is_under_way(kept);
	kept->changed = kept->changed || !is_sure;
	settle(n, kept);
}

void notify_removal_end(struct notify *notify, struct keep *keep, bool made)
{
	struct kept *kept = keep->kept;

	if (kept == NULL) {
		return;
	}
	mutex_lock(&notify->lock);
	kept->changes--;
	if (made) {
		end_change(notify, kept, 0, true);
	} else {
		settle(notify, kept);
	}
	mutex_unlock(&notify->lock);
}

/*
 * Whether the kernel can have kept nothing else of it. If the name was changed
 * on another node a moment ago, it takes along what the name stood for before.
 */
static bool stands_for(const struct kept *kept, uint64_t told)
{
	return kept == NULL || (kept->answers == 0 && !kept->mixed &&
				(kept->told == 0 || kept->told == told));
}

void notify_rename_end(struct notify *notify, struct keep *old_name,
		       struct keep *new_name, enum notify_rename how,
		       uint64_t told)
{
	struct kept *from = old_name->kept;
	struct kept *to = new_name->kept;
	bool is_sure;

	if (how != NOTIFY_FAILED &&
	    (old_name->untracked || new_name->untracked)) {
		notify_changed(notify, NULL);
	}
	mutex_lock(&notify->lock);
	is_sure = how == NOTIFY_MOVED && stands_for(from, told);
	if (from != NULL) {
		from->changes--;
	}
	if (to != NULL) {
		to->changes--;
	}
	if (from != NULL && how != NOTIFY_FAILED) {
		end_change(notify, from, 0, how == NOTIFY_MOVED);
	} else if (from != NULL) {
		settle(notify, from);
	}
	if (to != NULL && how != NOTIFY_FAILED) {
		end_change(notify, to, told, is_sure);
	} else if (to != NULL) {
		settle(notify, to);
	}
	mutex_unlock(&notify->lock);
}

/* ---- News ----------------------------------------------------------- */

void notify_changed(struct notify *notify, const struct store_change *change)
{
	struct kept *kept;

	if (notify->keep_s == 0) {
		return;
	}
	mutex_lock(&notify->lock);
	if (change == NULL) {
		notify->drops_all = true;
		cond_signal(&notify->cond);
		kept = NULL;
	} else {
		kept = kept_find(notify, change->ino, change->name,
				 change->name_len);
	}
	if (kept != NULL) {
		kept->changed = true;
		if (kept->changes == 0) {
			enqueue(notify, kept);
		}
	}
	mutex_unlock(&notify->lock);
}

void notify_contact(struct notify *notify, bool has_contact)
{
	mutex_lock(&notify->lock);
	if (notify->has_contact && !has_contact) {
		notify->drops_all = true;
		cond_signal(&notify->cond);
	}
	notify->has_contact = has_contact && !notify->stopping;
	mutex_unlock(&notify->lock);
}

bool notify_kernel(struct notify *notify, unsigned proto_minor)
{
	bool keeps_names = proto_minor >= EPOCH_MINOR;

	mutex_lock(&notify->lock);
	notify->keeps_names = keeps_names;
	mutex_unlock(&notify->lock);
	return keeps_names;
}

/* ---- The notify thread ---------------------------------------------- */

static void drop_attributes(struct notify *n, uint64_t ino)
{
	/* -1: of the attributes alone. An error: it keeps none. */
	(void)fuse_lowlevel_notify_inval_inode(n->session, ino, -1, 0);
}

static void drop_names(struct notify *n)
{
	const struct fuse_out_header header = {
		.len = sizeof(header),
		.error = NOTIFY_INC_EPOCH,
	};
	ssize_t written;

	mutex_lock(&n->lock);
	n->epoch++; /* Before the kernel's, for what is begun in between. */
	mutex_unlock(&n->lock);
	written = write(fuse_session_fd(n->session), &header, sizeof(header));
	(void)written; /* It fails when the mount is gone. */
}

/* Whether the kernel may be keeping something else than what is true. */
static bool is_wrong(struct notify *n, const struct victim *victim)
{
	struct inode inode;

	return victim->told == 0 ||
	       store_lookup(n->store, NULL, victim->ino, victim->name,
			    victim->name_len, &inode) != 0 ||
	       inode.ino != victim->told;
}

/* Takes the head of the queue. False: there is nothing to drop. */
static bool take_head(struct notify *n, struct victim *out) REQUIRES(n->lock)
{
	struct kept *kept = n->queue;
	bool is_name = kept->name_len > 0;

	DL_DELETE2(n->queue, kept, queue_prev, queue_next);
	kept->queued = false;
	if (kept->changes > 0) {
		return false; /* It is queued again when those end. */
	}
	kept->changed = false;
	out->ino = kept->ino;
	out->told = kept->mixed || kept->answers > 0 ? 0 : kept->told;
	out->name_len = kept->name_len;
	memcpy(out->name, kept->name, kept->name_len);
	if (is_name && kept->epoch == n->epoch) {
		return true; /* The record stays: it may stand for the same. */
	}
	if (!is_under_way(kept)) {
		kept_free(n, kept);
	}
	return !is_name;
}

static unsigned take(struct notify *n, struct victim *victims) REQUIRES(n->lock)
{
	unsigned taken = 0;

	while (taken < NOTIFY_BATCH_MAX && n->queue != NULL) {
		taken += take_head(n, &victims[taken]) ? 1 : 0;
	}
	return taken;
}

static void drop(struct notify *n, const struct victim *victims, unsigned count)
{
	bool names = false;

	for (unsigned i = 0; i < count; i++) {
		if (victims[i].name_len == 0) {
			drop_attributes(n, victims[i].ino);
		} else {
			names = names || is_wrong(n, &victims[i]);
		}
	}
	if (names) {
		drop_names(n);
	}
}

/* Of names there is nothing to queue: they go all at once. */
static void queue_attributes(struct notify *n) REQUIRES(n->lock)
{
	struct kept *kept;

	DL_FOREACH (n->by_age, kept) {
		if (kept->name_len == 0) {
			kept->changed = true;
			enqueue(n, kept);
		}
	}
}

static void *notify_main(void *arg)
{
	struct notify *n = arg;
	struct victim *victims =
		check_calloc(NOTIFY_BATCH_MAX, sizeof(victims[0]));

	mutex_lock(&n->lock);
	while (!n->stopping) {
		bool all = n->drops_all;
		bool names = all && n->keeps_names;
		unsigned count;

		if (all) {
			n->drops_all = false;
			queue_attributes(n);
		}
		count = take(n, victims);
		if (count == 0 && !names && n->queue == NULL) {
			cond_wait(&n->cond, &n->lock);
			continue;
		}
		mutex_unlock(&n->lock);
		if (names) {
			drop_names(n);
		}
		drop(n, victims, count);
		mutex_lock(&n->lock);
	}
	mutex_unlock(&n->lock);
	free(victims);
	return NULL;
}

int notify_start(struct notify *notify, struct fuse_session *session,
		 struct store *store)
{
	int rv;

	if (notify->keep_s == 0) {
		return 0;
	}
	notify->session = session;
	notify->store = store;
	rv = thread_start(&notify->thread, "fs-notify", notify_main, notify);
	mutex_lock(&notify->lock);
	notify->runs = rv == 0;
	mutex_unlock(&notify->lock);
	return rv;
}

void notify_stop(struct notify *notify)
{
	bool runs;

	mutex_lock(&notify->lock);
	notify->has_contact = false;
	notify->stopping = true;
	runs = notify->runs;
	notify->runs = false;
	mutex_unlock(&notify->lock);
	cond_signal(&notify->cond);
	if (runs) {
		(void)pthread_join(notify->thread, NULL);
	}
}
