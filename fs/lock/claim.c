/*
 * Keeps this node's claims; see claim.h. Each request that needs a claim
 * proposes a LOCK of its own. They name one owner, so repeats change nothing.
 */
#include "fs/lock/claim.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/file/lock_owner.h"
#include "store/format/lockset.h"
#include "store/format/version.h"

struct claim_key {
	uint64_t ino;
	uint64_t type; /* An enum lock_type. */
};

struct claim {
	struct claim_key key;
	UT_hash_handle hh;
	uint64_t store_ino;
	uint64_t owner;
	uint64_t asked_in; /* The session in which it may exist, or 0. */
	uint64_t held_in;  /* The session of its last valid grant, or 0. */
	uint64_t since;    /* Before that grant; see claims_note_mapping(). */
	uint64_t due_ms;   /* For the tick. UINT64_MAX while that asks. */
	uid_t uid;
	pid_t pid;
	bool is_used; /* The program runs, or the mapping may have pages. */
	bool is_lost;
};

struct claim_request {
	struct request base;
	struct claims *claims;
	struct claim asked;     /* A copy, since the claim may end meanwhile. */
	struct request *waiter; /* NULL for the tick. */
	request_step step;
};

void claims_init(struct claims *claims, struct page_cache *page_cache,
		 struct cleanups *cleanups, const struct shares *shares)
{
	*claims = (struct claims){.page_cache = page_cache,
				  .cleanups = cleanups,
				  .shares = shares};
	mutex_init(&claims->lock);
}

/* ---- Records -------------------------------------------------------- */

/* The analyser misreads uthash's keys and links. NOLINTBEGIN(*-analyzer-*) */
static struct claim *find(struct claims *claims, uint64_t ino, uint64_t type)
	REQUIRES(claims->lock)
{
	const struct claim_key key = {ino, type};
	struct claim *claim;

	HASH_FIND(hh, claims->by_key, &key, sizeof(key), claim);
	return claim;
}

static struct claim *add(struct claims *claims, struct claim value)
	REQUIRES(claims->lock)
{
	struct claim *claim = check_malloc(sizeof(*claim));

	*claim = value;
	claim->store_ino =
		files_real_ino(claims->page_cache->files, claim->key.ino);
	HASH_ADD(hh, claims->by_key, key, sizeof(claim->key), claim);
	return claim;
}

static struct claim *find_or_add(struct claims *claims, const struct request *r,
				 uint8_t type) REQUIRES(claims->lock)
{
	struct claim *claim = find(claims, r->ino, type);

	if (claim != NULL) {
		return claim;
	}
	/* A write-back names neither a user nor a thread. */
	return add(
		claims,
		(struct claim){.key = {r->ino, type},
			       .owner = claims->page_cache->files->next_id++,
			       .since = UINT64_MAX,
			       .uid = r->handle->charge.uid,
			       .pid = r->tid != 0 ? r->tid : r->handle->tid});
}

static void remove_claim(struct claims *claims, struct claim *claim)
	REQUIRES(claims->lock)
{
	HASH_DEL(claims->by_key, claim);
	free(claim);
}

void claims_fini(struct claims *claims)
{
	mutex_lock(&claims->lock);
	while (claims->by_key != NULL) {
		remove_claim(claims, claims->by_key);
	}
	mutex_unlock(&claims->lock);
	mutex_fini(&claims->lock);
}
/* NOLINTEND(*-analyzer-*) */

static bool is_held(const struct claims *claims, const struct claim *claim)
{
	return claim->held_in != 0 &&
	       node_is_own_session(claims->cleanups->requests->node,
				   claim->held_in);
}

static bool has_claims(const struct claims *claims)
{
	return store_cluster_version(claims->cleanups->requests->store) >=
	       CLUSTER_VERSION_CLAIMS;
}

/* Call it after each change of a claim. */
static void tell_page_cache(struct claims *claims, const struct claim *claim)
{
	if (claim->key.type == LOCK_TYPE_EXCLUSIVE && claim->is_used) {
		page_cache_set_mapping(claims->page_cache, claim->key.ino,
				       claim->held_in != 0 ? MAPPING_CLAIMED
							   : MAPPING_UNCLAIMED);
	}
}

static void unlock(struct claims *claims, const struct claim *claim)
{
	const struct lock_identity identity = {claim->store_ino, claim->owner,
					       claim->asked_in,
					       LOCK_KIND_CLAIM};

	if (identity.session != 0) {
		cleanup_unlock(claims->cleanups, &identity, false);
	}
}

void claims_note_program(struct claims *claims, const struct request *r)
{
	struct claim *claim;

	mutex_lock(&claims->lock);
	claim = find_or_add(claims, r, LOCK_TYPE_SHARED);
	if (!claim->is_used) {
		claim->is_used = true;
		claim->due_ms = clock_ms() + WORKQUEUE_TICK_MS;
	}
	mutex_unlock(&claims->lock);
}

void claims_note_mapping(struct claims *claims, const struct request *r,
			 uint64_t since)
{
	struct claim *claim;

	mutex_lock(&claims->lock);
	claim = find_or_add(claims, r, LOCK_TYPE_EXCLUSIVE);
	if (!claim->is_used) {
		claim->is_used = true;
		claim->since = has_claims(claims) ? since : UINT64_MAX;
		tell_page_cache(claims, claim);
	}
	mutex_unlock(&claims->lock);
}

bool claims_is_mapped(struct claims *claims, uint64_t ino)
{
	const struct claim *claim;
	bool is_mapped;

	mutex_lock(&claims->lock);
	claim = find(claims, ino, LOCK_TYPE_EXCLUSIVE);
	is_mapped = claim != NULL && claim->is_used;
	mutex_unlock(&claims->lock);
	return is_mapped;
}

/* ---- Asking --------------------------------------------------------- */

/* Applies the result of a LOCK to its claim, and returns the step's status. */
static int settle(struct claims *claims, const struct claim_request *c,
		  struct claim *claim, int status) REQUIRES(claims->lock)
{
	const bool is_mapped =
		claim->is_used && claim->key.type == LOCK_TYPE_EXCLUSIVE;

	if (is_held(claims, claim)) {
		return 0; /* An earlier request has got it. */
	}
	if (c->asked.asked_in != 0) {
		claim->asked_in = c->asked.asked_in;
	}
	if (is_mapped && (status == -ETXTBSY ||
			  (status == 0 &&
			   page_cache_foreign_written(
				   claims->page_cache, claim->key.ino,
				   c->base.inode.written) > c->asked.since))) {
		claim->is_lost = true;
		claim->held_in = 0;
		unlock(claims, claim);
		page_cache_set_mapping(claims->page_cache, claim->key.ino,
				       MAPPING_LOST);
		return -ESTALE;
	}
	if (status == 0) {
		claim->is_used = true;
		claim->held_in = claim->asked_in;
		tell_page_cache(claims, claim);
	}
	/* The waiter's own command has certainly not been applied. */
	return status == -ETIMEDOUT || status == -ESTALE ? -EROFS : status;
}

static void answered(struct request *r, int status)
{
	struct claim_request *c = CONTAINER_OF(r, struct claim_request, base);
	struct claims *claims = c->claims;
	struct claim *claim;

	c->asked.asked_in = r->proposal.submitted && !r->rejected
				    ? r->proposal.command.session
				    : 0;
	mutex_lock(&claims->lock);
	claim = find(claims, c->asked.key.ino, c->asked.key.type);
	if (claim == NULL || claim->owner != c->asked.owner || claim->is_lost) {
		unlock(claims, &c->asked);
		status = -ESTALE;
	} else {
		status = settle(claims, c, claim, status);
		if (c->waiter == NULL) {
			claim->due_ms = clock_ms() + CLEANUP_RETRY_MS;
		} else {
			c->waiter->claim.session = claim->held_in;
		}
	}
	mutex_unlock(&claims->lock);
	if (c->waiter != NULL) {
		request_post(c->waiter, c->step, status);
	}
	request_free(r);
}

/* This reads the database. */
static void propose(struct request *r, int)
{
	struct claim_request *c = CONTAINER_OF(r, struct claim_request, base);
	struct claim *asked = &c->asked;
	uint64_t end;

	/* Until its session ended, the claim kept other nodes out. */
	if (asked->held_in != 0) {
		const int rv = store_session_end(r->requests->store,
						 asked->held_in, &end);

		asked->since = rv == 0 ? end - 1 : 0;
	}
	r->uid = asked->uid;
	r->proposal.command = (struct command){
		.type = COMMAND_LOCK,
		.ino = asked->store_ino,
		.flags = shares_is_privileged(c->claims->shares, r->uid)
				 ? 0
				 : COMMAND_BY_USER,
		.lock = {.owner = asked->owner,
			 .end = LOCK_END_MAX,
			 .pid = (uint32_t)asked->pid,
			 .kind = LOCK_KIND_CLAIM,
			 .type = (uint8_t)asked->key.type},
	};
	request_propose(r, answered);
}

/* Returns false if memory is short. */
static bool ask(struct claims *claims, const struct claim *claim,
		struct request *waiter, request_step step)
{
	struct claim_request *c = request_new_embedded(
		claims->cleanups->requests, NULL, VERB_LOCK, sizeof(*c), 0);

	if (c != NULL) {
		c->claims = claims;
		c->asked = *claim;
		c->waiter = waiter;
		c->step = step;
		request_post(&c->base, propose, 0);
	}
	return c != NULL;
}

void claims_take(struct claims *claims, struct request *r, request_step step)
{
	struct claim *claim;
	bool waits = false;
	int status = 0;

	r->claim.session = 0;
	if (!has_claims(claims)) {
		claims_note_mapping(claims, r, UINT64_MAX);
		step(r, 0);
		return;
	}
	mutex_lock(&claims->lock);
	claim = find_or_add(claims, r, LOCK_TYPE_EXCLUSIVE);
	if (claim->is_lost) {
		status = -ESTALE;
	} else if (is_held(claims, claim)) {
		r->claim.session = claim->held_in;
	} else {
		waits = ask(claims, claim, r, step);
		status = -ENOMEM;
	}
	mutex_unlock(&claims->lock);
	if (!waits) {
		step(r, status);
	}
}

/* ---- Ending --------------------------------------------------------- */

static void release_if_idle(struct claims *claims, struct claim *claim)
	REQUIRES(claims->lock)
{
	struct page_cache *cache = claims->page_cache;

	if (claim == NULL) {
		return;
	}
	if (claim->key.type == LOCK_TYPE_SHARED
		    ? files_have_handle(cache->files, claim->key.ino, true)
		    : page_cache_use(cache, claim->key.ino).has_writer) {
		tell_page_cache(claims, claim); /* The handle may be new. */
	} else {
		unlock(claims, claim);
		remove_claim(claims, claim);
	}
}

void claims_release(struct claims *claims, uint64_t ino)
{
	mutex_lock(&claims->lock);
	release_if_idle(claims, find(claims, ino, LOCK_TYPE_SHARED));
	release_if_idle(claims, find(claims, ino, LOCK_TYPE_EXCLUSIVE));
	mutex_unlock(&claims->lock);
}

/* Returns true if a shared POSIX lock waits for nothing but a mapping. */
static bool has_joiner(const struct claims *claims, const struct claim *claim)
{
	struct lockset set;
	const int rv = store_lock_read(claims->cleanups->requests->store,
				       claim->store_ino, &set);
	bool found = false;

	for (size_t i = 0; rv == 0 && i < set.n_waiting; i++) {
		found |= lockset_find_sharer(&set, &set.waiting[i].lock) != 0;
	}
	lockset_fini(&set);
	return found;
}

/* The analyser misreads uthash's links. NOLINTBEGIN(*-analyzer-*) */
void claims_release_all(struct claims *claims)
{
	mutex_lock(&claims->lock);
	while (claims->by_key != NULL) {
		if (!has_joiner(claims, claims->by_key)) {
			unlock(claims, claims->by_key);
		}
		remove_claim(claims, claims->by_key);
	}
	mutex_unlock(&claims->lock);
}
/* NOLINTEND(*-analyzer-*) */

void claims_tick(struct claims *claims)
{
	const uint64_t now_ms = clock_ms();

	mutex_lock(&claims->lock);
	for (struct claim *c = claims->by_key; c != NULL; c = c->hh.next) {
		if (c->is_used && !c->is_lost && c->due_ms <= now_ms &&
		    !is_held(claims, c) && has_claims(claims) &&
		    ask(claims, c, NULL, NULL)) {
			c->due_ms = UINT64_MAX;
		}
	}
	mutex_unlock(&claims->lock);
}

/* ---- Reloads -------------------------------------------------------- */

void claims_save(struct claims *claims, struct ledger *state)
{
	mutex_lock(&claims->lock);
	for (struct claim *c = claims->by_key; c != NULL; c = c->hh.next) {
		const struct saved record = {
			.kind = SAVED_CLAIM,
			.claim = {c->key.ino, c->key.type, c->owner,
				  c->asked_in, c->held_in, c->since, c->uid,
				  (uint64_t)c->pid, c->is_used, c->is_lost},
		};

		ledger_add(state, &record);
	}
	mutex_unlock(&claims->lock);
}

void claims_restore(struct claims *claims, const struct saved_claim *saved)
{
	const struct claim claim = {
		.key = {saved->ino, saved->type},
		.owner = saved->owner,
		.asked_in = saved->asked_in,
		.held_in = saved->held_in,
		.since = saved->since,
		.uid = (uid_t)saved->uid,
		.pid = (pid_t)saved->pid,
		.is_used = saved->is_used != 0,
		.is_lost = saved->is_lost != 0,
	};

	mutex_lock(&claims->lock);
	tell_page_cache(claims, add(claims, claim));
	mutex_unlock(&claims->lock);
}
