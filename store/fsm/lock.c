/*
 * Cluster-wide flock(2) and fcntl(2) locks: the LOCK and LOCK_CANCEL commands.
 *
 * A LOCK is granted, queued or busy. An unlock, a downgrade, a cancellation or
 * the end of a session grants queued requests in arrival order, and
 * store_grants() reports them. Deadlocks are not detected, so EDEADLK never
 * occurs.
 *
 * Locks belong to a session and end with it, which frees the locks of a node
 * that crashed or was partitioned for too long. This also fences that node: its
 * commands are refused, so a write sent under a lock cannot be applied after
 * the lock was lost.
 *
 * A flock upgrade releases the lock first and then requests a new one, as in
 * Linux; otherwise two shared holders that both upgrade would deadlock. A
 * downgrade is atomic.
 *
 * Each exclusive grant takes the next number of the fence counter and stores it
 * in the inode, where it outlives the lock.
 *
 * A "claim" is a lock that a node takes for itself (fs/lock/claim.h). It is
 * exclusive for a writable mapping, and shared for a running program. It never
 * waits in the queue, and takes no fencing number. Unlike the other locks, it
 * is mandatory. These fail with -ETXTBSY:
 *
 *   - a conflicting claim;
 *   - a change of the contents by another session;
 *   - a change of the contents by any transaction, which no kernel sees;
 *   - beside an exclusive claim, another session's lock that may not wait. One
 *     that may wait stays in the queue until the claim has ended.
 *
 * One record per file holds its lockset. A key per session and file finds the
 * locks when the session ends. lock_limit.c counts and limits them.
 *
 * Thread: apply; the store_lock_*() queries run on any thread.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "store/base/bytes.h"
#include "store/format/lockset.h"
#include "store/format/version.h"
#include "store/fsm/lock_limit.h"
#include "store/fsm/rules.h"

/* The decoded locks of one file. */
struct file_locks {
	struct delta *delta;
	uint64_t ino;
	struct lockset set;
	bool needs_fence; /* An exclusive lock was granted. */
	size_t weight;    /* The weight when it was read. */
	size_t n_held;    /* The number of held locks when it was read. */
	struct lock_tally users; /* Starts at minus each user's weight. */
};

/* ---- Records -------------------------------------------------------- */

/* Reads a file's locks. Call file_fini() even on error. */
static int file_get(struct delta *delta, uint64_t ino, struct file_locks *file)
{
	const uint8_t *value;
	struct key key;
	size_t len;
	int rv;

	*file = (struct file_locks){.delta = delta, .ino = ino};
	key_inode(&key, ino);
	rv = delta_get(delta, FAMILY_LOCK, &key, &value, &len);
	if (rv != 0) {
		return rv == -ENOENT ? 0 : rv;
	}
	if (lockset_decode(&file->set, value, len) != 0) {
		return store_note_corruption(delta->store, FAMILY_LOCK, &key);
	}
	file->weight = lockset_weight(&file->set);
	file->n_held = file->set.n_held;
	lock_tally_add_set(&file->users, &file->set, -1);
	return 0;
}

static void file_fini(struct file_locks *file)
{
	lockset_fini(&file->set);
	free(file->users.at);
}

/*
 * Advances the fence counter, and stores it in the inode. The counter is
 * replicated, so it advances even if this node has already deleted the orphan.
 */
static int raise_fence(struct delta *delta, uint64_t ino)
{
	struct record_inode inode;
	int rv;

	delta->state.fence++;
	delta->see_orphans = true;
	rv = delta_get_inode(delta, ino, &inode);
	delta->see_orphans = false;
	if (rv == 0) {
		inode.fence = delta->state.fence;
		delta_put_inode_quietly(delta, &inode);
	}
	return rv == -ENOENT ? 0 : rv;
}

/* Writes a file's locks and fence, the counts, and the key of `session`. */
static int file_put(struct delta *delta, struct file_locks *file,
		    uint64_t session)
{
	size_t weight = lockset_weight(&file->set);
	size_t len = lockset_len(&file->set);
	uint8_t *record;
	struct key key;
	int rv;

	if (file->needs_fence &&
	    delta->cluster_version >= CLUSTER_VERSION_EVENTS) {
		rv = raise_fence(delta, file->ino);
		if (rv != 0) {
			return rv;
		}
	}
	lock_tally_add_set(&file->users, &file->set, 1);
	rv = lock_limit_count(delta, (int64_t)weight - (int64_t)file->weight,
			      &file->users);
	if (rv != 0) {
		return rv;
	}
	atomic_store_explicit(&delta->store->locks_held,
			      store_locks_held(delta->store) - file->n_held +
				      file->set.n_held,
			      memory_order_relaxed);
	key_locked(&key, session, file->ino);
	if (lockset_has_session(&file->set, session)) {
		delta_put(delta, FAMILY_SESSION, &key, NULL, 0);
	} else {
		delta_delete(delta, FAMILY_SESSION, &key);
	}
	key_inode(&key, file->ino);
	if (len == 0) {
		delta_delete(delta, FAMILY_LOCK, &key);
		return 0;
	}
	record = check_malloc(len);
	lockset_encode(&file->set, record);
	delta_put(delta, FAMILY_LOCK, &key, record, len);
	free(record);
	return 0;
}

/* ---- Granting ------------------------------------------------------- */

static void granted(void *ctx, const struct lockset_waiter *waiter)
{
	struct file_locks *file = ctx;
	struct store *store = file->delta->store;

	file->needs_fence |= waiter->lock.type == LOCK_TYPE_EXCLUSIVE;
	check_grow((void **)&store->grants, store->n_grants,
		   &store->size_grants, sizeof(store->grants[0]));
	store->grants[store->n_grants++] = (struct store_grant){
		.session = waiter->lock.session,
		.seq = waiter->seq,
	};
}

static void grant(struct file_locks *file)
{
	lockset_grant(&file->set, granted, file);
}

const struct store_grant *store_grants(const struct store *store, size_t *n)
{
	assert_on_apply();
	*n = store->n_grants;
	return store->grants;
}

/* ---- LOCK ----------------------------------------------------------- */

/*
 * Checks that the inode can be locked. Only regular files can, since the kernel
 * handles locks on other types locally. An orphan is accepted unchecked,
 * because only the nodes that have it open know its type.
 */
static int check_inode(struct delta *delta, uint64_t ino,
		       struct command_result *out)
{
	struct record_inode inode;
	int rv = delta_get_inode(delta, ino, &inode);

	if (rv == -ENOENT) {
		return ino == 0 || ino >= delta->state.next_ino
			       ? refuse(out, -ENOENT) /* Never allocated. */
			       : 0;
	}
	if (rv == 0 && !S_ISREG(inode.attr.mode)) {
		return refuse(out, -EINVAL);
	}
	return rv;
}

static int unlock(struct delta *delta, struct file_locks *file,
		  const struct command *cmd, const struct store_lock *want,
		  struct command_result *out)
{
	bool freed = lockset_put(&file->set, want);
	int rv;

	if ((cmd->flags & COMMAND_LOCK_OWNER_GONE) != 0) {
		lockset_cancel_all(&file->set, want);
		freed = true;
	}
	/* Unlocking the middle of a range splits it in two. */
	rv = lock_limit_check(delta, cmd, file->weight,
			      lockset_weight(&file->set), out);
	if (rv == 0 && freed) {
		grant(file);
	}
	return rv;
}

static enum lock_result request_lock(struct file_locks *file,
				     const struct command *cmd,
				     const struct store_lock *want)
{
	const struct store_lock *own = lockset_find_owner(&file->set, want);
	const struct lockset_waiter waiter = {*want, cmd->seq};

	if (want->kind == LOCK_KIND_FLOCK && own != NULL) {
		if (own->type == want->type) {
			return LOCK_GRANTED;
		}
		if (want->type == LOCK_TYPE_EXCLUSIVE) { /* An upgrade. */
			struct store_lock release = *want;

			release.type = LOCK_TYPE_UNLOCK;
			/* Returns true: the shared lock is released. */
			(void)lockset_put(&file->set, &release);
			grant(file);
		}
	}
	if (!lockset_must_wait(&file->set, want, file->set.n_waiting)) {
		/* Grant again: this owner's queued requests may now pass. */
		(void)lockset_put(&file->set, want);
		file->needs_fence |= want->type == LOCK_TYPE_EXCLUSIVE;
		grant(file);
		return LOCK_GRANTED;
	}
	if ((cmd->flags & COMMAND_LOCK_WAIT) == 0) {
		return LOCK_BUSY;
	}
	lockset_enqueue(&file->set, &waiter);
	return LOCK_QUEUED;
}

/* Refuses a command because of a claim, and names the file in the result. */
static int refuse_claimed(uint64_t ino, struct command_result *out)
{
	out->inode = (struct inode){.ino = ino};
	return refuse(out, -ETXTBSY);
}

static int request_claim(struct file_locks *file, const struct store_lock *want,
			 struct command_result *out)
{
	struct record_inode inode;
	int rv;

	if (lockset_conflict(&file->set, want) != NULL) {
		return refuse_claimed(file->ino, out);
	}
	(void)lockset_put(&file->set, want);
	grant(file); /* The session's waiters may now pass those of others. */
	rv = delta_get_inode(file->delta, file->ino, &inode);
	out->value = LOCK_GRANTED;
	if (rv == 0) {
		out->inode = inode.attr;
	}
	return rv == -ENOENT ? 0 : rv;
}

static int acquire(struct file_locks *file, const struct command *cmd,
		   const struct store_lock *want, struct command_result *out)
{
	/* Check the worst case first: request_lock() is not undone. */
	const int rv =
		lock_limit_check(file->delta, cmd, file->weight,
				 file->weight + LOCKSET_WAITING_WEIGHT, out);

	if (rv != 0) {
		return rv;
	}
	if (want->kind == LOCK_KIND_CLAIM) {
		return request_claim(file, want, out);
	}
	if ((cmd->flags & COMMAND_LOCK_WAIT) == 0 &&
	    lockset_awaits_mapping(&file->set, want)) {
		return refuse_claimed(file->ino, out);
	}
	out->value = request_lock(file, cmd, want);
	return 0;
}

int lock_apply(struct delta *delta, const struct command *cmd,
	       struct command_result *out)
{
	struct store_lock want = cmd->lock;
	struct file_locks file;
	int rv = 0;

	if (want.kind == LOCK_KIND_CLAIM &&
	    delta->cluster_version < CLUSTER_VERSION_CLAIMS) {
		return refuse(out, -EOPNOTSUPP);
	}
	want.session = cmd->session;
	if (delta->cluster_version >= CLUSTER_VERSION_LOCK_USERS) {
		want.has_uid = delta->caller_uid != STORE_UID_UNKNOWN;
		want.uid = delta->caller_uid;
	}
	if (want.type != LOCK_TYPE_UNLOCK) {
		rv = check_inode(delta, cmd->ino, out);
	}
	if (rv != 0) {
		return rv;
	}
	rv = file_get(delta, cmd->ino, &file);
	if (rv == 0 && want.type == LOCK_TYPE_UNLOCK) {
		rv = unlock(delta, &file, cmd, &want, out);
	} else if (rv == 0) {
		rv = acquire(&file, cmd, &want, out);
	}
	if (rv == 0) {
		rv = file_put(delta, &file, cmd->session);
	}
	file_fini(&file);
	return rv;
}

int lock_cancel(struct delta *delta, const struct command *cmd,
		struct command_result *out)
{
	struct file_locks file;
	int rv = file_get(delta, cmd->ino, &file);

	if (rv == 0 && lockset_cancel(&file.set, cmd->session, cmd->target)) {
		out->value = 1;
		grant(&file);
		rv = file_put(delta, &file, cmd->session);
	}
	file_fini(&file);
	return rv;
}

int lock_refresh_result(struct delta *delta, const struct command *cmd,
			struct command_result *out)
{
	struct file_locks file;
	int rv;

	if (out->code != 0 || out->value != LOCK_QUEUED) {
		return 0;
	}
	rv = file_get(delta, cmd->ino, &file);
	/*
	 * A cancelled request is never retried, so if this one no longer waits,
	 * it was granted.
	 */
	if (rv == 0 && !lockset_is_waiting(&file.set, cmd->session, cmd->seq)) {
		out->value = LOCK_GRANTED;
	}
	file_fini(&file);
	return rv;
}

/* ---- Checks of other commands --------------------------------------- */

int lock_check_unclaimed(struct delta *delta, uint64_t ino, uint64_t session,
			 struct command_result *out)
{
	struct file_locks file;
	int rv;

	if (delta->cluster_version < CLUSTER_VERSION_CLAIMS) {
		return 0;
	}
	rv = file_get(delta, ino, &file);
	if (rv == 0 && lockset_find_claim(&file.set, session) != NULL) {
		rv = refuse_claimed(ino, out);
	}
	file_fini(&file);
	return rv;
}

int lock_check_unlocked(struct delta *delta, uint64_t ino,
			struct command_result *out)
{
	struct file_locks file;
	int rv = file_get(delta, ino, &file);

	/* Claims sort last, and a request waits only while a lock is held. */
	if (rv == 0 && file.set.n_held > 0 &&
	    (file.set.held[0].kind != LOCK_KIND_CLAIM ||
	     file.set.held[0].type == LOCK_TYPE_EXCLUSIVE)) {
		rv = refuse(out, -EBUSY);
	}
	file_fini(&file);
	return rv;
}

/* ---- End of a session ----------------------------------------------- */

static int release_session_on(struct delta *delta, uint64_t session,
			      uint64_t ino)
{
	struct file_locks file;
	int rv = file_get(delta, ino, &file);

	if (rv == 0) {
		lockset_drop_session(&file.set, session);
		grant(&file);
		rv = file_put(delta, &file, session);
	}
	file_fini(&file);
	return rv;
}

int lock_release_session(struct delta *delta, uint64_t session)
{
	struct key prefix;
	uint64_t *inos;
	size_t n;
	int rv;

	key_of(&prefix, KEY_LOCKED, session);
	rv = delta_list(delta, &prefix, &inos, &n);
	if (rv != 0) {
		return rv;
	}
	for (size_t i = 0; rv == 0 && i < n; i++) {
		rv = release_session_on(delta, session, inos[i]);
	}
	free(inos);
	return rv;
}

/* ---- Reading -------------------------------------------------------- */

int store_lock_read(struct store *store, uint64_t ino, struct lockset *out)
{
	struct load l;

	*out = (struct lockset){0};
	key_inode(&l.key, ino);
	return load_begin(&l, store, NULL, FAMILY_LOCK)
		       ? load_end(&l, lockset_decode(out, l.bytes, l.len))
		       : l.fault;
}

int store_lock_test(struct store *store, uint64_t ino,
		    const struct store_lock *want, struct store_lock *out)
{
	struct lockset set;
	int rv = store_lock_read(store, ino, &set);
	const struct store_lock *found =
		rv == 0 ? lockset_conflict(&set, want) : NULL;

	if (found != NULL) {
		*out = *found;
		rv = 1;
	}
	lockset_fini(&set);
	return rv;
}

int store_lock_held_by_others(struct store *store, uint64_t ino,
			      const struct store_lock *range)
{
	struct lockset set;
	int rv = store_lock_read(store, ino, &set);

	for (size_t i = 0; rv == 0 && i < set.n_held; i++) {
		const struct store_lock *held = &set.held[i];

		rv = held->session != range->session &&
		     held->kind == range->kind && held->start <= range->end &&
		     range->start <= held->end;
	}
	lockset_fini(&set);
	return rv;
}

int store_lock_is_waiting(struct store *store, uint64_t ino, uint64_t session,
			  uint64_t seq)
{
	struct lockset set;
	int rv = store_lock_read(store, ino, &set);

	if (rv == 0) {
		rv = lockset_is_waiting(&set, session, seq) ? 1 : 0;
	}
	lockset_fini(&set);
	return rv;
}

int store_lock_list(struct store *store,
		    bool (*cb)(void *ctx, uint64_t ino,
			       const struct store_lock *lock, bool waiting),
		    void *ctx)
{
	struct store_view view;
	struct walk walk;
	bool more = true;
	int rv = 0;

	view_newest(store, &view);
	walk_begin(&walk, store, &view, FAMILY_LOCK, NULL);
	while (more && (rv = walk_next(&walk)) > 0) {
		struct lockset set = {0};
		uint64_t ino = bytes_get_be64(walk.key.bytes);

		if (walk.key_len != 8 ||
		    lockset_decode(&set, walk.value, walk.len) != 0) {
			rv = store_note_corruption(store, FAMILY_LOCK,
						   &walk.key);
			more = false;
		}
		for (size_t i = 0; more && i < set.n_held; i++) {
			more = cb(ctx, ino, &set.held[i], false);
		}
		for (size_t i = 0; more && i < set.n_waiting; i++) {
			more = cb(ctx, ino, &set.waiting[i].lock, true);
		}
		lockset_fini(&set);
	}
	walk_end(&walk);
	view_newest_close(store, &view);
	return rv < 0 ? rv : 0;
}

static bool count_held(void *store, uint64_t, const struct store_lock *,
		       bool waiting)
{
	((struct store *)store)->locks_held += !waiting;
	return true;
}

void lock_count_held(struct store *store)
{
	/* Ignore errors: the command that needs a corrupt record reports it. */
	(void)store_lock_list(store, count_held, store);
}

uint64_t store_locks_held(const struct store *store)
{
	return atomic_load_explicit(&store->locks_held, memory_order_relaxed);
}
