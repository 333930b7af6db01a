/* Waits for claims by reading this node's store at each tick; see claimed.h. */
#include "fs/ops/claimed.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/control/locks.h"
#include "fs/file/park.h"
#include "fs/file/refs.h"
#include "store/format/lockset.h"

enum { SHORT_WAIT_MS = 1000 };

/* A claim in a request's way. */
struct obstacle {
	struct store_lock claim; /* Zeros if there is none. */
	bool is_locked; /* Its session has an exclusive lock on the file too. */
};

/* Ignores errors, because the command that follows meets them too. */
static struct obstacle find_obstacle(struct request *r, uint64_t store_ino)
{
	struct fs *fs = fs_of(r);
	struct obstacle found = {0};
	const struct store_lock *claim = NULL;
	struct lockset set = {0};

	if (store_locks_held(fs->store) > 0 &&
	    store_lock_read(fs->store, store_ino, &set) == 0) {
		claim = lockset_find_claim(&set, 0);
	}
	if (claim != NULL && r->proposal.command.type != COMMAND_TRANSACTION &&
	    node_is_own_session(fs->node, claim->session)) {
		claim = lockset_find_claim(&set, claim->session);
	}
	for (size_t i = 0; claim != NULL && i < set.n_held; i++) {
		found.claim = *claim;
		found.is_locked |= set.held[i].kind != LOCK_KIND_CLAIM &&
				   set.held[i].type == LOCK_TYPE_EXCLUSIVE &&
				   set.held[i].session == claim->session;
	}
	lockset_fini(&set);
	return found;
}

void claimed_explain(struct request *r, uint64_t store_ino)
{
	const struct store_lock claim = find_obstacle(r, store_ino).claim;

	if (claim.session != 0) {
		free(r->claim.reason);
		r->claim.reason = locks_explain_claim(fs_of(r)->node, &claim);
		r->reason = r->claim.reason;
	}
}

/* ---- Waiting -------------------------------------------------------- */

static bool is_overdue(struct request *r, const struct store_lock *claim)
{
	const bool is_short =
		claim->type == LOCK_TYPE_SHARED || r->verb == VERB_LOCK;
	const unsigned limit_ms =
		is_short ? SHORT_WAIT_MS
			 : fs_of(r)->options->request_timeout_ms;

	return clock_ms() >= r->claim.since_ms + limit_ms ||
	       atomic_load(&r->requests->closing) ||
	       (r->interrupted_ms != 0 && caller_is_dying(r->tid));
}

/* `status` is -EINTR after a sleep, and 0 at first. */
static void poll_claim(struct request *r, int status)
{
	const struct store_lock claim = find_obstacle(r, r->inode.ino).claim;

	r->deadline_ms = 0;
	if (claim.session == 0 && status != 0) {
		r->resume(r, 0);
	} else if (is_overdue(r, &claim)) {
		claimed_explain(r, r->inode.ino);
		r->resume(r, -ETXTBSY);
	} else {
		r->deadline_ms = clock_ms();
		park_sleep(&fs_of(r)->files, r, poll_claim);
	}
}

/*
 * Runs the step when the file r->inode.ino has no claim in r's way, but not
 * before the next tick. All waits of a request share one time limit.
 * Thread: any.
 */
static void await_claim(struct request *r, request_step step)
{
	if (r->claim.since_ms == 0) {
		r->claim.since_ms = clock_ms();
	}
	r->resume = step;
	request_post(r, poll_claim, 0);
}

bool claimed_delay_open(struct request *r, bool truncates, request_step step)
{
	struct files *files = &fs_of(r)->files;
	const uint64_t ino = files_real_ino(files, r->ino);
	const struct obstacle found = find_obstacle(r, ino);

	/*
	 * A standby opens the file to wait for the holder's lock. SQLite gets
	 * its error from the lock of its WAL index, at once.
	 */
	if (found.claim.session == 0 ||
	    (found.claim.type == LOCK_TYPE_EXCLUSIVE && found.is_locked &&
	     !truncates) ||
	    refs_is_wal_index(files, r->ino)) {
		return false;
	}
	r->inode.ino = ino;
	await_claim(r, step);
	return true;
}

/* ---- Mappings ------------------------------------------------------- */

bool claimed_is_mapper(struct request *r, bool if_unknown)
{
	struct fs *fs = fs_of(r);
	const uint64_t inos[2] = {r->ino, handle_ino(&fs->files, r->handle)};
	struct caller_maps maps;
	int rv;

	if (claims_is_mapped(&fs->claims, r->ino)) {
		return true;
	}
	mutex_lock(&fs->files.lock);
	maps = r->handle->maps;
	mutex_unlock(&fs->files.lock);
	rv = caller_maps_for_writing(r->tid, fs->device, inos, &maps);
	mutex_lock(&fs->files.lock);
	r->handle->maps = maps;
	mutex_unlock(&fs->files.lock);
	return rv >= 0 ? rv == 1 : if_unknown && maps.pages == 0;
}

static void take(struct request *r, int status);

static void taken(struct request *r, int status)
{
	if (status == -ETXTBSY) {
		r->inode.ino = handle_ino(&fs_of(r)->files, r->handle);
		await_claim(r, take);
		return;
	}
	if (status == -ESTALE) {
		r->reason = "another node has used this file while this node "
			    "had mapped it without a claim; end the programs "
			    "that have it open for writing here";
	}
	r->claim.step(r, status);
}

static void take(struct request *r, int status)
{
	if (status == 0) {
		claims_take(&fs_of(r)->claims, r, taken);
	} else {
		r->claim.step(r, status);
	}
}

void claimed_take(struct request *r, request_step step)
{
	r->claim.step = step;
	take(r, 0);
}

/* ---- Changes -------------------------------------------------------- */

static void propose(struct request *r, int status);

static void proposed(struct request *r, int status)
{
	const bool lacks_claim = status == -ESTALE && r->claim.session != 0;

	if (r->claim.session != 0) {
		r->claim.session = r->proposal.fence = 0;
	}
	if (status == -ETXTBSY || lacks_claim) {
		await_claim(r, propose);
	} else {
		r->claim.step(r, status);
	}
}

/*
 * Fences the change with the claim. In a new session, it would otherwise pass
 * for another node's change, and the claim would be lost.
 */
static void propose_mapped(struct request *r, int status)
{
	const bool is_page =
		(r->proposal.command.flags & COMMAND_NO_EXTEND) != 0;

	if (status != 0 && (status != -ESTALE || is_page)) {
		r->rejected = false;
		taken(r, status);
		return;
	}
	if (r->proposal.fence == 0) {
		r->proposal.fence = r->claim.session;
	} else {
		r->claim.session = 0; /* A lost lock allows no retry. */
	}
	request_propose(r, proposed);
}

static void propose(struct request *r, int status)
{
	struct claims *claims = &fs_of(r)->claims;

	if (status != 0) {
		r->claim.step(r, status);
	} else if (r->verb != VERB_LOCK && r->handle != NULL &&
		   claims_is_mapped(claims, r->ino)) {
		claims_take(claims, r, propose_mapped);
	} else {
		request_propose(r, proposed);
	}
}

/*
 * Records a mapping that has caused no page READ of its own. If its page may
 * predate another node's change, the write-back must not erase that.
 */
static void note_write_back(struct request *r)
{
	struct fs *fs = fs_of(r);
	struct inode inode = {0}; /* After an error, the claim is lost. */
	uint64_t since;

	(void)store_getattr(fs->store, NULL, r->proposal.command.ino, &inode);
	since = page_cache_use(&fs->page_cache, r->ino).old_written;
	claims_note_mapping(&fs->claims, r, since != 0 ? since : inode.written);
}

void claimed_propose(struct request *r, request_step step)
{
	if ((r->proposal.command.flags & COMMAND_NO_EXTEND) != 0 &&
	    !claims_is_mapped(&fs_of(r)->claims, r->ino)) {
		note_write_back(r);
	}
	r->claim.step = step;
	propose(r, 0);
}
