/* Compares doubted owners with the store, and removes the excess; see trim.h.
 */
#include "fs/lock/trim.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

struct trim_request {
	struct request base;
	struct trims *trims;
	struct lock_owner *owner; /* Of a trim. */
	uint64_t doubts;          /* Of settle(): those that it covers. */
};

static struct trim_request *new_request(struct trims *trims)
{
	struct trim_request *t = request_new_embedded(
		trims->cleanups->requests, NULL, VERB_LOCK, sizeof(*t), 0);

	if (t != NULL) {
		t->trims = trims;
	}
	return t;
}

void trim_claim(struct trims *trims, struct lock_owner *owner,
		struct lock_claim *claim, struct request *r, request_step step)
{
	bool waits;

	mutex_lock(&trims->files->lock);
	waits = owner->is_trimming;
	*claim = (struct lock_claim){.r = r, .resume = waits ? step : NULL};
	DL_APPEND(owner->claims, claim);
	mutex_unlock(&trims->files->lock);
	if (!waits) {
		step(r, 0);
	}
}

void trim_unclaim(struct trims *trims, struct lock_owner *owner,
		  struct lock_claim *claim)
{
	if (claim->r != NULL) {
		mutex_lock(&trims->files->lock);
		DL_DELETE(owner->claims, claim);
		mutex_unlock(&trims->files->lock);
	}
}

static bool is_claimed(const struct lock_owner *owner,
		       const struct store_lock *range)
{
	const struct lock_claim *claim;

	DL_FOREACH (owner->claims, claim) {
		const struct store_lock *l = &claim->r->proposal.command.lock;

		if (l->start <= range->end && range->start <= l->end) {
			return true;
		}
	}
	return false;
}

/*
 * Narrows a held lock to its first part that exceeds `told`, and gives it the
 * type that the part should have. Returns false if there is none.
 */
static bool narrow_to_excess(struct store_lock *lock,
			     const struct lockset *told)
{
	for (size_t i = 0; i < told->n_held; i++) {
		const struct store_lock *t = &told->held[i];

		if (t->end < lock->start) {
			continue;
		}
		if (t->start > lock->start) {
			lock->end = MIN(lock->end, t->start - 1);
			break;
		}
		if (t->type == LOCK_TYPE_SHARED &&
		    lock->type == LOCK_TYPE_EXCLUSIVE) {
			lock->end = MIN(lock->end, t->end);
			lock->type = LOCK_TYPE_SHARED;
			return true;
		}
		if (t->end >= lock->end) {
			return false;
		}
		lock->start = t->end + 1;
	}
	lock->type = LOCK_TYPE_UNLOCK;
	return true;
}

static bool owns(const struct lock_owner *owner, const struct store_lock *lock)
{
	return lock->session == owner->session && lock->owner == owner->id;
}

/* Finds a range to trim now. Ends the doubt if none can appear any more. */
static bool find_excess(const struct files *files, struct lock_owner *owner,
			const struct lockset *stored, struct store_lock *out)
	REQUIRES(files->lock)
{
	bool remains = false;

	for (size_t i = 0; i < stored->n_held; i++) {
		*out = stored->held[i];
		if (owns(owner, out) && narrow_to_excess(out, &owner->told)) {
			if (!is_claimed(owner, out)) {
				return true;
			}
			remains = true;
		}
	}
	/* A failed request can be granted until its cancel is applied. */
	for (size_t i = 0; i < stored->n_waiting; i++) {
		remains |= owns(owner, &stored->waiting[i].lock);
	}
	if (!remains) {
		lock_owner_end_doubt(files, owner);
	}
	return false;
}

static void trimmed(struct request *r, int status)
{
	struct trim_request *t = CONTAINER_OF(r, struct trim_request, base);
	const bool is_unanswered = status == -ETIMEDOUT || status == -EROFS;
	struct files *files = t->trims->files;
	struct lock_identity identity;
	struct lock_claim *claim;

	if (is_unanswered) {
		lock_owner_doubt(files, t->owner);
	}
	mutex_lock(&files->lock);
	t->owner->is_trimming = false;
	DL_FOREACH (t->owner->claims, claim) {
		if (claim->resume != NULL) {
			request_post(claim->r, claim->resume,
				     is_unanswered ? -EROFS : 0);
			claim->resume = NULL;
		}
	}
	mutex_unlock(&files->lock);
	if (lock_owner_end(files, t->owner, LOCK_OUTCOME_UNCHANGED, 0,
			   &identity)) {
		cleanup_unlock(t->trims->cleanups, &identity, true);
	}
	if (status == 0) {
		t->trims->due_ms = 0;
	}
	request_free(r);
}

static bool is_ready(const struct lock_owner *owner, uint64_t settled)
{
	return owner->doubt != 0 && owner->doubt <= settled &&
	       !owner->is_trimming;
}

/* Begins a request of the owner and returns it, if it has a range to trim. */
static struct lock_owner *begin_trim(struct files *files,
				     const struct lock_identity *who,
				     uint64_t settled, struct store_lock *out)
{
	struct lockset stored;
	const int rv = store_lock_read(files->store, who->ino, &stored);
	struct lock_owner *owner;

	mutex_lock(&files->lock);
	owner = lock_owner_find_id(files, who->ino, who->id);
	if (rv == 0 && owner != NULL && is_ready(owner, settled) &&
	    find_excess(files, owner, &stored, out)) {
		owner->is_trimming = true;
		owner->requests++;
	} else {
		owner = NULL;
	}
	mutex_unlock(&files->lock);
	lockset_fini(&stored);
	return owner;
}

static void trim(struct trims *trims, const struct lock_identity *who,
		 uint64_t settled)
{
	struct trim_request *t = new_request(trims);
	struct store_lock lock;

	if (t == NULL) {
		return;
	}
	t->owner = begin_trim(trims->files, who, settled, &lock);
	if (t->owner == NULL) {
		request_free(&t->base);
		return;
	}
	t->base.uid = lock.uid;
	t->base.proposal.fence = lock.session;
	t->base.proposal.command = (struct command){
		.type = COMMAND_LOCK, .ino = who->ino, .lock = lock};
	request_propose(&t->base, trimmed);
}

static void settle_done(struct request *r, int status)
{
	struct trim_request *t = CONTAINER_OF(r, struct trim_request, base);

	if (status == 0) {
		t->trims->settled = t->doubts;
		t->trims->due_ms = 0;
	}
	t->trims->is_settling = false;
	request_free(r);
}

static void settle(struct trims *trims, uint64_t doubts)
{
	struct trim_request *t = new_request(trims);

	if (t != NULL) {
		trims->is_settling = true;
		t->doubts = doubts;
		t->base.proposal.command = (struct command){
			.type = COMMAND_LOCK_CANCEL,
			.ino = STORE_ROOT_INO, /* It never has locks. */
			.target = 1,
		};
		request_propose(&t->base, settle_done);
	}
}

/* Lists the owners that are ready for step 2. The caller frees *out. */
static size_t list_ready(struct files *files, uint64_t settled,
			 struct lock_identity **out) REQUIRES(files->lock)
{
	const struct lock_owner *owner;
	size_t size = 0;
	size_t n = 0;

	files->has_doubts = false;
	for (struct file *f = files->by_ino; f != NULL; f = f->hh.next) {
		DL_FOREACH (f->lock_owners, owner) {
			files->has_doubts |= owner->doubt != 0;
			if (is_ready(owner, settled)) {
				check_grow((void **)out, n, &size,
					   sizeof(**out));
				(*out)[n++] = (struct lock_identity){
					.ino = owner->ino, .id = owner->id};
			}
		}
	}
	return n;
}

void trims_tick(struct trims *trims)
{
	const uint64_t settled = trims->settled;
	struct files *files = trims->files;
	struct lock_identity *ready = NULL;
	uint64_t doubts;
	size_t n = 0;

	if (trims->is_paused || clock_ms() < trims->due_ms) {
		return;
	}
	mutex_lock(&files->lock);
	if (files->has_doubts) {
		trims->due_ms = clock_ms() + CLEANUP_RETRY_MS;
		n = list_ready(files, settled, &ready);
	}
	doubts = files->has_doubts ? files->last_doubt : 0;
	mutex_unlock(&files->lock);
	for (size_t i = 0; i < n; i++) {
		trim(trims, &ready[i], settled);
	}
	free(ready);
	if (doubts > settled && !trims->is_settling) {
		settle(trims, doubts);
	}
}
