/* Waits for claims by reading this node's store at each tick; see claimed.h. */
#include "fs/ops/claimed.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "fs/control/locks.h"
#include "fs/file/lock_owner.h"
#include "fs/file/park.h"
#include "fs/file/refs.h"
#include "store/format/lockset.h"
#include "store/format/transaction.h"

enum { SHORT_WAIT_MS = 1000 };

static const char lost_reason[] =
	"a file that is mapped here may have lost stores; end the programs "
	"that have it open for writing";

/* A claim in a request's way. */
struct obstacle {
	struct store_lock claim; /* Zeros if there is none. */
	/*
	 * Its session has an exclusive lock on the file's start too, which a
	 * standby would wait for. Locks elsewhere only mark a file's users.
	 */
	bool is_locked;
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
				   set.held[i].start == 0 &&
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

static bool is_lost(struct request *r)
{
	return claim_is_lost(claims_state(&fs_of(r)->claims, r->ino));
}

/* All waits of a request share one time limit. */
static void begin_wait(struct request *r)
{
	if (r->claim.since_ms == 0) {
		r->claim.since_ms = clock_ms();
	}
}

static bool is_overdue(struct request *r, bool is_short)
{
	const unsigned limit_ms =
		is_short ? SHORT_WAIT_MS
			 : fs_of(r)->options->request_timeout_ms;

	return clock_ms() >= r->claim.since_ms + limit_ms ||
	       atomic_load(&r->requests->closing) ||
	       (r->interrupted_ms != 0 && caller_is_dying(r->tid));
}

/* The step gets -EINTR, and must reset r->deadline_ms. */
static void sleep_for_a_tick(struct request *r, request_step step)
{
	r->deadline_ms = clock_ms();
	park_sleep(&fs_of(r)->files, r, step);
}

/*
 * Fails an open that has waited for a node whose session has ended. Its program
 * may have seen that node's locks, and would then skip its recovery.
 */
static int check_awaited(struct request *r)
{
	if (r->verb != VERB_OPEN ||
	    lock_owner_check_fence(&fs_of(r)->files, r->claim.awaited) == 0) {
		return 0;
	}
	r->reason = CLAIMED_GONE_REASON;
	return -ETXTBSY;
}

/* `status` is -EINTR after a sleep, and 0 at first. */
static void poll_claim(struct request *r, int status)
{
	const struct store_lock claim = find_obstacle(r, r->inode.ino).claim;
	const bool opens_lost = r->verb == VERB_OPEN && is_lost(r);
	const bool takes_name =
		r->verb == VERB_UNLINK || r->verb == VERB_RENAME;
	const bool is_short = opens_lost || takes_name ||
			      r->verb == VERB_LOCK ||
			      claim.type == LOCK_TYPE_SHARED;

	r->deadline_ms = 0;
	if (claim.type == LOCK_TYPE_EXCLUSIVE) {
		r->claim.awaited = claim.session;
	}
	if (claim.session == 0 && !opens_lost && status != 0) {
		r->resume(r, check_awaited(r));
	} else if (is_overdue(r, is_short)) {
		if (takes_name) {
			refusals_add(&fs_of(r)->refusals, r, r->inode.ino);
		}
		r->reason = opens_lost ? lost_reason : NULL;
		claimed_explain(r, r->inode.ino);
		r->resume(r, -ETXTBSY);
	} else {
		sleep_for_a_tick(r, poll_claim);
	}
}

/*
 * Runs the step when the file r->inode.ino has no claim in r's way, but not
 * before the next tick. Thread: any.
 */
static void await_claim(struct request *r, request_step step)
{
	begin_wait(r);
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
	const bool passes = found.claim.session == 0 ||
			    (found.claim.type == LOCK_TYPE_EXCLUSIVE &&
			     found.is_locked && !truncates) ||
			    refs_is_wal_index(files, r->ino);

	if (refusals_take(&fs_of(r)->refusals, r, ino)) {
		r->reason =
			"this program could not remove the file while another "
			"node had mapped it; start the program again";
		request_post(r, step, -ETXTBSY);
		return true;
	}
	if (passes && !is_lost(r)) {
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

	if (claim_has_pages(claims_state(&fs->claims, r->ino))) {
		return true;
	}
	mutex_lock(&fs->files.lock);
	maps = r->handle->maps;
	mutex_unlock(&fs->files.lock);
	rv = caller_maps_for_writing(r->tid, fs->device, inos, 2, &maps);
	mutex_lock(&fs->files.lock);
	r->handle->maps = maps;
	mutex_unlock(&fs->files.lock);
	return rv >= 0 ? rv > 0 : if_unknown && maps.pages == 0;
}

int claimed_check_page(struct request *r)
{
	if (!fs_of(r)->page_cache.is_closed && !is_lost(r)) {
		return 0;
	}
	r->reason = lost_reason;
	return -ESTALE;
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
		r->reason = lost_reason;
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

/* ---- Telling mappers apart ------------------------------------------ */

static bool is_write_back(const struct request *r)
{
	return (r->proposal.command.flags & COMMAND_NO_EXTEND) != 0;
}

/* Like caller_maps_for_writing(), for r's caller and its ancestors. */
static int find_in_ancestry(struct request *r, const uint64_t *inos, size_t n)
{
	const dev_t device = fs_of(r)->device;
	struct caller_ancestry ancestry = {};
	int rv = caller_maps_for_writing(r->tid, device, inos, n,
					 &(struct caller_maps){});

	if (rv == 0) {
		caller_get_ancestry(r->tid, &ancestry);
	}
	for (size_t i = 1; rv == 0 && i < ancestry.n; i++) {
		rv = caller_maps_for_writing(ancestry.processes[i], device,
					     inos, n, &(struct caller_maps){});
		rv = MAX(rv, 0);
	}
	return rv;
}

/*
 * Sets *ino to a file in doubt of which r's caller is a mapper, or leaves it.
 * Returns false if that is only a guess, because the inspection has timed out.
 */
static bool find_mapping(struct request *r, const struct claim_doubt *doubts,
			 size_t n, uint64_t *ino)
{
	uint64_t *inos;
	int rv;

	for (size_t i = 0; i < n; i++) {
		if (doubts[i].ino == r->ino && r->handle != NULL &&
		    !r->handle->keeps_view) {
			*ino = r->ino;
			return true;
		}
	}
	if (n == 0 || is_write_back(r)) {
		return true; /* A write-back names no caller. */
	}
	inos = check_calloc(2 * n, sizeof(*inos));
	for (size_t i = 0; i < n; i++) {
		inos[2 * i] = doubts[i].ino;
		inos[2 * i + 1] = doubts[i].store_ino;
	}
	rv = find_in_ancestry(r, inos, 2 * n);
	free(inos);
	for (size_t i = 0; i < n; i++) {
		if (rv < 0 ? doubts[i].uid == r->uid
			   : rv > 0 && (size_t)(rv - 1) / 2 == i) {
			*ino = doubts[i].ino;
		}
	}
	return rv != -ETIMEDOUT;
}

static void admit_in_doubt(struct request *r, int);

static void doubt_resolved(struct request *r, int status)
{
	if (status == 0) {
		request_post(r, admit_in_doubt, 0);
		return;
	}
	if (status == -ESTALE) {
		r->reason = lost_reason;
		/* After -ESTALE, the kernel would repeat a call on a path. */
		status = r->handle != NULL ? -ESTALE : -EIO;
	}
	r->claim.admitted(r, status);
}

/* Thread: the work queue, because an inspection blocks. */
static void admit_in_doubt(struct request *r, int)
{
	struct claims *claims = &fs_of(r)->claims;
	struct claim_doubt *doubts;
	const size_t n = claims_list_doubts(claims, &doubts, &r->claim.session);
	uint64_t ino = 0;
	const bool is_sure = find_mapping(r, doubts, n, &ino);

	free(doubts);
	r->deadline_ms = 0;
	begin_wait(r);
	/* Other users wait only briefly for an inspection that times out. */
	if (!is_sure && !is_overdue(r, ino == 0)) {
		sleep_for_a_tick(r, admit_in_doubt);
	} else if (ino != 0) {
		claims_resolve(claims, ino, r, doubt_resolved);
	} else {
		r->claim.admitted(r, 0);
	}
}

void claimed_admit(struct request *r, request_step step)
{
	struct claim_doubt *doubts;

	if (claims_list_doubts(&fs_of(r)->claims, &doubts, &r->claim.session) ==
	    0) {
		step(r, 0);
		return;
	}
	free(doubts);
	r->claim.admitted = step;
	request_post(r, admit_in_doubt, 0);
}

/* ---- Changes -------------------------------------------------------- */

static void propose(struct request *r, int status);

static void proposed(struct request *r, int status)
{
	const bool has_expired =
		status == -ESTALE && !r->rejected && r->claim.session != 0;

	if (r->claim.session != 0) {
		r->claim.session = r->proposal.fence = 0;
	}
	if (has_expired) {
		request_post(r, propose, 0); /* Only a mapper is refused. */
	} else if (status == -ETXTBSY) {
		await_claim(r, propose);
	} else {
		r->claim.step(r, status);
	}
}

static void propose_admitted(struct request *r, int status)
{
	if (status != 0) {
		r->rejected = false;
		r->claim.step(r, status);
		return;
	}
	if (r->proposal.fence == 0) {
		r->proposal.fence = r->claim.session;
	} else {
		r->claim.session = 0; /* A lost lock allows no retry. */
	}
	request_propose(r, proposed);
}

/* Returns true, and sets r->inode.ino, if another node maps that file. */
static bool look_up_mapped(struct request *r, uint64_t dir, const char *path,
			   size_t len)
{
	const struct transaction_step step = {.path = path, .path_len = len};
	struct inode inode = {.ino = dir};
	struct store_lock claim;

	for (size_t at = 0, n; at < len; at += n + 1) {
		n = transaction_name_len(&step, at);
		if (store_lookup(fs_of(r)->store, NULL, inode.ino, path + at, n,
				 &inode) != 0) {
			return false;
		}
	}
	claim = find_obstacle(r, inode.ino).claim;
	if (claim.type != LOCK_TYPE_EXCLUSIVE ||
	    node_is_own_session(fs_of(r)->node, claim.session)) {
		return false;
	}
	r->inode.ino = inode.ino;
	return true;
}

static bool look_up_mapped_step(struct request *r, const struct command *c)
{
	struct transaction *t = check_malloc(sizeof(*t));
	const int rv = transaction_decode(t, c->data, c->data_len);
	bool found = false;

	for (size_t i = 0; rv == 0 && !found && i < t->n; i++) {
		const struct transaction_step *s = &t->steps[i];
		const bool moves = s->op == TRANSACTION_MOVE;

		found = ((moves || s->op == TRANSACTION_DELETE ||
			  s->op == TRANSACTION_REMOVE) &&
			 look_up_mapped(r, STORE_ROOT_INO, s->path,
					s->path_len)) ||
			(moves &&
			 look_up_mapped(r, STORE_ROOT_INO,
					(const char *)s->value, s->value_len));
	}
	free(t);
	return found;
}

/*
 * Returns true, and sets r->inode.ino, if the command takes a name from a file
 * that another node maps. A database's recovery would then make new files, and
 * run beside the user of the old ones.
 */
static bool look_up_mapped_name(struct request *r)
{
	const struct command *c = &r->proposal.command;

	if (store_locks_held(fs_of(r)->store) == 0) {
		return false;
	}
	switch (c->type) {
	case COMMAND_UNLINK:
		return look_up_mapped(r, c->parent, c->name, c->name_len);
	case COMMAND_RENAME:
		return look_up_mapped(r, c->parent, c->name, c->name_len) ||
		       look_up_mapped(r, c->new_parent, c->new_name,
				      c->new_name_len);
	case COMMAND_TRANSACTION:
		return look_up_mapped_step(r, c);
	default:
		return false;
	}
}

static void propose(struct request *r, int status)
{
	if (status != 0) {
		r->claim.step(r, status);
	} else if (look_up_mapped_name(r)) {
		r->rejected = false;
		await_claim(r, propose);
	} else {
		claimed_admit(r, propose_admitted);
	}
}

void claimed_propose(struct request *r, request_step step)
{
	if (is_write_back(r)) {
		claims_note_write_back(&fs_of(r)->claims, r);
	}
	r->claim.step = step;
	propose(r, 0);
}
