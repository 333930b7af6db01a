/*
 * The locks of one file, in arrays that are searched linearly. A file usually
 * has few locks, and LOCKSET_WEIGHT_MAX bounds the rest. Thread: any.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "store/base/bytes.h"
#include "store/base/check.h"
#include "store/format/lockset.h"

void lockset_fini(struct lockset *set)
{
	free(set->held);
	free(set->waiting);
}

/* ---- Encoding ------------------------------------------------------- */

static void get_lock(struct bytes_reader *r, struct store_lock *out)
{
	memset(out, 0, sizeof(*out));
	out->session = bytes_get_u64(r);
	out->owner = bytes_get_u64(r);
	out->start = bytes_get_u64(r);
	out->end = bytes_get_u64(r);
	out->pid = bytes_get_u32(r);
	out->kind = bytes_get_u8(r);
	out->type = bytes_get_u8(r);
	if (out->session == 0 || !lock_is_valid(out) ||
	    out->type == LOCK_TYPE_UNLOCK) {
		r->failed = true;
	}
}

static void put_lock(struct bytes_writer *w, const struct store_lock *lock)
{
	bytes_put_u64(w, lock->session);
	bytes_put_u64(w, lock->owner);
	bytes_put_u64(w, lock->start);
	bytes_put_u64(w, lock->end);
	bytes_put_u32(w, lock->pid);
	bytes_put_u8(w, lock->kind);
	bytes_put_u8(w, lock->type);
}

/* Indexes the held locks first, and then the waiting requests. */
static struct store_lock *lock_at(const struct lockset *set, size_t i)
{
	return i < set->n_held ? &set->held[i]
			       : &set->waiting[i - set->n_held].lock;
}

/* Returns the number of user IDs in the encoding: all or none. */
static size_t count_uids(const struct lockset *set)
{
	const size_t n = set->n_held + set->n_waiting;

	for (size_t i = 0; i < n; i++) {
		if (lock_at(set, i)->has_uid) {
			return n;
		}
	}
	return 0;
}

static void get_uids(struct bytes_reader *r, struct lockset *set)
{
	for (size_t i = 0; i < set->n_held + set->n_waiting; i++) {
		struct store_lock *lock = lock_at(set, i);

		lock->uid = bytes_get_u32(r);
		lock->has_uid = lock->uid != STORE_UID_UNKNOWN;
	}
	r->failed |= count_uids(set) == 0;
}

static int compare(uint64_t a, uint64_t b)
{
	return a < b ? -1 : a > b;
}

static int compare_owners(const struct store_lock *a,
			  const struct store_lock *b)
{
	int order = compare(a->kind, b->kind);

	if (order == 0) {
		order = compare(a->session, b->session);
	}
	return order != 0 ? order : compare(a->owner, b->owner);
}

static bool is_in_order(const struct store_lock *a, const struct store_lock *b)
{
	int order = compare_owners(a, b);

	return order < 0 || (order == 0 && a->end < b->start);
}

int lockset_decode_weight(const void *buf, size_t len)
{
	struct bytes_reader r = bytes_reader_init(buf, len);
	uint64_t weight = bytes_get_u32(&r);

	weight += (uint64_t)bytes_get_u32(&r) * LOCKSET_WAITING_WEIGHT;
	return r.failed || weight == 0 || weight > LOCKSET_WEIGHT_MAX
		       ? -EBADMSG
		       : (int)weight;
}

int lockset_decode(struct lockset *out, const void *buf, size_t len)
{
	struct bytes_reader r = bytes_reader_init(buf, len);
	size_t n_held = bytes_get_u32(&r);
	size_t n_waiting = bytes_get_u32(&r);

	memset(out, 0, sizeof(*out));
	if (lockset_decode_weight(buf, len) < 0) {
		return -EBADMSG;
	}
	out->held = check_calloc(n_held + 1, sizeof(out->held[0]));
	out->waiting = check_calloc(n_waiting + 1, sizeof(out->waiting[0]));
	out->size_held = n_held;
	out->size_waiting = n_waiting;
	for (size_t i = 0; i < n_held; i++) {
		get_lock(&r, &out->held[i]);
		if (i > 0 && !is_in_order(&out->held[i - 1], &out->held[i])) {
			return -EBADMSG;
		}
	}
	for (size_t i = 0; i < n_waiting; i++) {
		get_lock(&r, &out->waiting[i].lock);
		out->waiting[i].seq = bytes_get_u64(&r);
		r.failed |= out->waiting[i].lock.kind == LOCK_KIND_CLAIM;
	}
	out->n_held = n_held;
	out->n_waiting = n_waiting;
	if (r.left > 0) {
		get_uids(&r, out);
	}
	return r.failed || r.left > 0 ? -EBADMSG : 0;
}

size_t lockset_len(const struct lockset *set)
{
	if (set->n_held + set->n_waiting == 0) {
		return 0;
	}
	return LOCKSET_HEADER_LEN + set->n_held * LOCKSET_HELD_LEN +
	       set->n_waiting * LOCKSET_WAITING_LEN +
	       count_uids(set) * LOCKSET_UID_LEN;
}

void lockset_encode(const struct lockset *set, uint8_t *out)
{
	struct bytes_writer w = bytes_writer_init(out, lockset_len(set));

	bytes_put_u32(&w, (uint32_t)set->n_held);
	bytes_put_u32(&w, (uint32_t)set->n_waiting);
	for (size_t i = 0; i < set->n_held; i++) {
		put_lock(&w, &set->held[i]);
	}
	for (size_t i = 0; i < set->n_waiting; i++) {
		put_lock(&w, &set->waiting[i].lock);
		bytes_put_u64(&w, set->waiting[i].seq);
	}
	for (size_t i = 0; w.left > 0; i++) {
		const struct store_lock *lock = lock_at(set, i);

		bytes_put_u32(&w,
			      lock->has_uid ? lock->uid : STORE_UID_UNKNOWN);
	}
	CHECK(!w.failed);
}

/* ---- Queries -------------------------------------------------------- */

size_t lockset_weight(const struct lockset *set)
{
	return set->n_held + set->n_waiting * LOCKSET_WAITING_WEIGHT;
}

static bool are_in_conflict(const struct store_lock *a,
			    const struct store_lock *b)
{
	return a->kind == b->kind && a->start <= b->end && b->start <= a->end &&
	       (a->type == LOCK_TYPE_EXCLUSIVE ||
		b->type == LOCK_TYPE_EXCLUSIVE) &&
	       compare_owners(a, b) != 0;
}

const struct store_lock *lockset_conflict(const struct lockset *set,
					  const struct store_lock *want)
{
	for (size_t i = 0; i < set->n_held; i++) {
		if (are_in_conflict(&set->held[i], want)) {
			return &set->held[i];
		}
	}
	return NULL;
}

const struct store_lock *lockset_find_owner(const struct lockset *set,
					    const struct store_lock *owner)
{
	for (size_t i = 0; i < set->n_held; i++) {
		if (compare_owners(&set->held[i], owner) == 0) {
			return &set->held[i];
		}
	}
	return NULL;
}

const struct store_lock *lockset_find_claim(const struct lockset *set,
					    uint64_t session)
{
	for (size_t i = set->n_held;
	     i > 0 && set->held[i - 1].kind == LOCK_KIND_CLAIM; i--) {
		if (set->held[i - 1].session != session) {
			return &set->held[i - 1];
		}
	}
	return NULL;
}

/* An exclusive claim is the file's only claim, so it sorts last. */
static bool is_mapped_by_other(const struct lockset *set, uint64_t session)
{
	const struct store_lock *last =
		set->n_held > 0 ? &set->held[set->n_held - 1] : NULL;

	return last != NULL && last->kind == LOCK_KIND_CLAIM &&
	       last->type == LOCK_TYPE_EXCLUSIVE && last->session != session;
}

/* Returns true for a downgrade, or for a lock that its owner has already. */
static bool adds_nothing(const struct lockset *set,
			 const struct store_lock *want)
{
	for (size_t i = 0; i < set->n_held; i++) {
		const struct store_lock *held = &set->held[i];

		if (compare_owners(held, want) == 0 &&
		    held->start <= want->start && want->end <= held->end) {
			return want->type <= held->type;
		}
	}
	return false;
}

bool lockset_awaits_mapping(const struct lockset *set,
			    const struct store_lock *want)
{
	return is_mapped_by_other(set, want->session) &&
	       lockset_conflict(set, want) == NULL && !adds_nothing(set, want);
}

uint64_t lockset_find_sharer(const struct lockset *set,
			     const struct store_lock *want)
{
	const struct store_lock *claim = lockset_find_claim(set, want->session);

	return claim != NULL && want->kind == LOCK_KIND_POSIX &&
			       want->type == LOCK_TYPE_SHARED &&
			       lockset_awaits_mapping(set, want)
		       ? claim->session
		       : 0;
}

bool lockset_must_wait(const struct lockset *set, const struct store_lock *want,
		       size_t n)
{
	if (lockset_conflict(set, want) != NULL ||
	    lockset_awaits_mapping(set, want)) {
		return true;
	}
	for (size_t i = 0; i < n; i++) {
		const struct store_lock *earlier = &set->waiting[i].lock;

		/* A mapper must not wait for those who wait for it. */
		if (are_in_conflict(earlier, want) &&
		    !is_mapped_by_other(set, earlier->session)) {
			return lockset_find_owner(set, want) == NULL;
		}
	}
	return false;
}

bool lockset_has_session(const struct lockset *set, uint64_t session)
{
	for (size_t i = 0; i < set->n_held; i++) {
		if (set->held[i].session == session) {
			return true;
		}
	}
	for (size_t i = 0; i < set->n_waiting; i++) {
		if (set->waiting[i].lock.session == session) {
			return true;
		}
	}
	return false;
}

bool lockset_is_waiting(const struct lockset *set, uint64_t session,
			uint64_t seq)
{
	for (size_t i = 0; i < set->n_waiting; i++) {
		if (set->waiting[i].lock.session == session &&
		    set->waiting[i].seq == seq) {
			return true;
		}
	}
	return false;
}

/* ---- Users ---------------------------------------------------------- */

void lock_tally_add(struct lock_tally *tally, uint32_t uid, int64_t weight)
{
	if (tally->n == 0 || tally->at[tally->n - 1].uid != uid) {
		check_grow((void **)&tally->at, tally->n, &tally->size,
			   sizeof(tally->at[0]));
		tally->at[tally->n++] = (struct lock_user){.uid = uid};
	}
	tally->at[tally->n - 1].weight += weight;
}

void lock_tally_add_set(struct lock_tally *tally, const struct lockset *set,
			int sign)
{
	for (size_t i = 0; i < set->n_held + set->n_waiting; i++) {
		const struct store_lock *lock = lock_at(set, i);
		const int64_t weight =
			i < set->n_held ? 1 : LOCKSET_WAITING_WEIGHT;

		if (lock->has_uid) {
			lock_tally_add(tally, lock->uid, sign * weight);
		}
	}
}

static int compare_users(const void *a, const void *b)
{
	return compare(((const struct lock_user *)a)->uid,
		       ((const struct lock_user *)b)->uid);
}

void lock_tally_sum(struct lock_tally *tally)
{
	const size_t n = tally->n;

	if (n > 1) {
		qsort(tally->at, n, sizeof(tally->at[0]), compare_users);
	}
	tally->n = 0;
	for (size_t i = 0; i < n; i++) {
		if (i + 1 < n && tally->at[i + 1].uid == tally->at[i].uid) {
			tally->at[i + 1].weight += tally->at[i].weight;
		} else if (tally->at[i].weight != 0) {
			tally->at[tally->n++] = tally->at[i];
		}
	}
}

/* ---- Changing ------------------------------------------------------- */

/* Appends a range, or extends the last one if adjacent and of equal type. */
static void add_range(struct store_lock *ranges, size_t *n,
		      const struct store_lock *range)
{
	struct store_lock *last = *n == 0 ? NULL : &ranges[*n - 1];

	if (last != NULL && last->type == range->type &&
	    last->end + 1 == range->start) {
		last->end = range->end;
		last->pid = range->pid;
		last->uid = range->uid;
		last->has_uid = range->has_uid;
	} else {
		ranges[(*n)++] = *range;
	}
}

/*
 * Overlays `want` on one owner's sorted ranges. Writes the parts before it,
 * `want` itself and the parts after it to `out`, which must hold n + 2 ranges.
 * Returns their number.
 */
static size_t overlay_range(const struct store_lock *old, size_t n,
			    const struct store_lock *want,
			    struct store_lock *out)
{
	struct store_lock part;
	size_t m = 0;

	for (size_t i = 0; i < n && old[i].start < want->start; i++) {
		part = old[i];
		if (part.end >= want->start) {
			part.end = want->start - 1;
		}
		add_range(out, &m, &part);
	}
	if (want->type != LOCK_TYPE_UNLOCK) {
		add_range(out, &m, want);
	}
	for (size_t i = 0; i < n; i++) {
		if (old[i].end > want->end) {
			part = old[i];
			if (part.start <= want->end) {
				part.start = want->end + 1;
			}
			add_range(out, &m, &part);
		}
	}
	return m;
}

static void reserve_held(struct lockset *set, size_t n)
{
	if (n > set->size_held) {
		set->size_held = n + 8;
		set->held = check_realloc(
			set->held, set->size_held * sizeof(set->held[0]));
	}
}

/* Replaces `n` held locks at `at` with `m` others, in reserved capacity. */
static void splice(struct lockset *set, size_t at, size_t n,
		   const struct store_lock *others, size_t m)
{
	size_t n_after = set->n_held - at - n;

	if (n_after > 0) {
		memmove(&set->held[at + m], &set->held[at + n],
			n_after * sizeof(set->held[0]));
	}
	if (m > 0) {
		memcpy(&set->held[at], others, m * sizeof(others[0]));
	}
	set->n_held += m - n;
}

bool lockset_put(struct lockset *set, const struct store_lock *want)
{
	struct store_lock *ranges;
	bool is_weaker = false;
	size_t first = 0;
	size_t end;

	reserve_held(set, set->n_held + 2);
	while (first < set->n_held &&
	       compare_owners(&set->held[first], want) < 0) {
		first++;
	}
	for (end = first;
	     end < set->n_held && compare_owners(&set->held[end], want) == 0;
	     end++) {
		const struct store_lock *old = &set->held[end];

		is_weaker = is_weaker || (old->start <= want->end &&
					  want->start <= old->end &&
					  (want->type == LOCK_TYPE_UNLOCK ||
					   (want->type == LOCK_TYPE_SHARED &&
					    old->type == LOCK_TYPE_EXCLUSIVE)));
	}
	ranges = check_calloc(end - first + 2, sizeof(ranges[0]));
	splice(set, first, end - first, ranges,
	       overlay_range(&set->held[first], end - first, want, ranges));
	free(ranges);
	return is_weaker;
}

void lockset_enqueue(struct lockset *set, const struct lockset_waiter *waiter)
{
	check_grow((void **)&set->waiting, set->n_waiting, &set->size_waiting,
		   sizeof(set->waiting[0]));
	set->waiting[set->n_waiting++] = *waiter;
}

bool lockset_cancel(struct lockset *set, uint64_t session, uint64_t seq)
{
	const size_t n_before = set->n_waiting;

	set->n_waiting = 0;
	for (size_t i = 0; i < n_before; i++) {
		const struct lockset_waiter *waiter = &set->waiting[i];

		if (waiter->lock.session != session || waiter->seq != seq) {
			set->waiting[set->n_waiting++] = *waiter;
		}
	}
	return set->n_waiting < n_before;
}

void lockset_cancel_all(struct lockset *set, const struct store_lock *owner)
{
	size_t n = 0;

	for (size_t i = 0; i < set->n_waiting; i++) {
		if (compare_owners(&set->waiting[i].lock, owner) != 0) {
			set->waiting[n++] = set->waiting[i];
		}
	}
	set->n_waiting = n;
}

void lockset_drop_session(struct lockset *set, uint64_t session)
{
	size_t n = 0;

	for (size_t i = 0; i < set->n_held; i++) {
		if (set->held[i].session != session) {
			set->held[n++] = set->held[i];
		}
	}
	set->n_held = n;
	n = 0;
	for (size_t i = 0; i < set->n_waiting; i++) {
		if (set->waiting[i].lock.session != session) {
			set->waiting[n++] = set->waiting[i];
		}
	}
	set->n_waiting = n;
}

/* ---- Granting ------------------------------------------------------- */

void lockset_grant(struct lockset *set,
		   void (*granted)(void *ctx,
				   const struct lockset_waiter *waiter),
		   void *ctx)
{
	bool again = true;

	while (again) {
		const size_t n = set->n_waiting;
		size_t kept = 0; /* Earlier requests that still wait. */

		again = false;
		for (size_t i = 0; i < n; i++) {
			const struct lockset_waiter waiter = set->waiting[i];

			if (lockset_must_wait(set, &waiter.lock, kept)) {
				set->waiting[kept++] = waiter;
				continue;
			}
			/*
			 * This may unblock an earlier request, by downgrading a
			 * range or by making its owner a holder.
			 */
			(void)lockset_put(set, &waiter.lock);
			again = true;
			granted(ctx, &waiter);
		}
		set->n_waiting = kept;
	}
}
