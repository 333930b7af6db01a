/*
 * One request of the kernel's, from its arrival to its answer.
 *
 * Whoever hands a request to the node may not touch it afterwards, since the
 * answer may come at once on another thread; but libfuse's interrupt function
 * can be registered only then (before, an interrupt would find nothing to
 * withdraw). So two parties must come by, the callback and the thread that
 * registers, and the second one goes on.
 *
 * libfuse calls the interrupt function with its own lock held, perhaps while
 * another thread answers the request: the function gets a ticket, not a
 * pointer. No lock of ours is held when libfuse is called.
 *
 * Failure modes: every wait ends by the node's request timeout.
 * Thread: any.
 */
#include "fs/request/request.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/file/park.h"
#include "fs/proc/caller.h"
#include "store/base/check.h"

static void run_step(struct work *work);
static void request_gate_cb(struct read_barrier *gate, int status);
static void request_proposal_cb(struct proposal *proposal, int status,
				const struct command_result *result);

struct request *request_new(struct fs *fs, fuse_req_t req, enum verb verb,
			    size_t room)
{
	struct request *r = malloc(sizeof(*r) + room);

	if (r == NULL) {
		if (req != NULL) {
			(void)fuse_reply_err(req, ENOMEM);
		}
		return NULL;
	}
	memset(r, 0, sizeof(*r));
	r->fs = fs;
	r->req = req;
	r->verb = verb;
	r->room = room;
	r->gate.cb = request_gate_cb;
	r->gate.awaits_uninitialised = true;
	r->proposal.cb = request_proposal_cb;
	if (req != NULL) {
		const struct fuse_ctx *ctx = fuse_req_ctx(req);

		r->tid = ctx->pid;
		r->uid = ctx->uid;
		r->gid = ctx->gid;
	}
	atomic_fetch_add(&fs->requests_n, 1);
	return r;
}

void request_free(struct request *r)
{
	struct fs *fs = r->fs;

	free(r);
	atomic_fetch_sub(&fs->requests_n, 1);
}

void *request_copy(struct request *r, const void *src, size_t len)
{
	uint8_t *copy = r->bytes + r->used;

	CHECK(len <= r->room - r->used);
	if (len > 0) {
		memcpy(copy, src, len);
	}
	r->used += len;
	return copy;
}

void request_set_name(struct request *r, uint64_t parent, const char *name)
{
	struct command *c = &r->proposal.command;
	size_t len = strlen(name);

	c->parent = parent;
	c->name = request_copy(r, name, len + 1);
	c->name_len = (uint16_t)len;
}

/* ---- Interrupts ----------------------------------------------------- */

static void withdraw(struct fs *fs, uint64_t ticket, bool abandon)
{
	if (!park_withdraw(fs, ticket)) {
		node_withdraw(fs->node, ticket, abandon);
	}
}

static void interrupt_cb(fuse_req_t req, void *data)
{
	struct fs *fs = fuse_req_userdata(req);
	uint64_t ticket = (uintptr_t)data;
	struct request *r;
	pid_t tid = 0;
	bool flying = false;

	mutex_lock(&fs->flights_lock);
	HASH_FIND(hh, fs->flights, &ticket, sizeof(ticket), r);
	if (r != NULL) {
		r->interrupted_ms = clock_ms();
		tid = r->tid;
		flying = true;
	}
	mutex_unlock(&fs->flights_lock);
	if (flying && caller_is_dying(tid)) {
		withdraw(fs, ticket, true);
	}
}

/* True for the party that comes second: it goes on. */
static bool arrive(struct request *r)
{
	return atomic_fetch_sub(&r->parties, 1) == 1;
}

static void take_off(struct request *r)
{
	r->ticket = node_ticket(r->fs->node);
	r->gate.request_id = r->ticket;
	r->proposal.request_id = r->ticket;
	atomic_store(&r->parties, 2);
}

static void watch(struct request *r)
{
	struct fs *fs = r->fs;

	if (r->req == NULL || r->uninterruptible) {
		return;
	}
	mutex_lock(&fs->flights_lock);
	HASH_ADD(hh, fs->flights, ticket, sizeof(r->ticket), r);
	r->flying = true;
	mutex_unlock(&fs->flights_lock);
	fuse_req_interrupt_func(r->req, interrupt_cb, fs_pointer(r->ticket));
}

static void land(struct request *r)
{
	struct fs *fs = r->fs;

	mutex_lock(&fs->flights_lock);
	if (r->flying) {
		HASH_DELETE(hh, fs->flights, r);
		r->flying = false;
	}
	mutex_unlock(&fs->flights_lock);
}

/* What is looked at outside the lock. */
struct flight {
	uint64_t ticket;
	pid_t tid;
	bool impatient; /* Whatever became of it. */
	bool tired;     /* Of waiting after a signal. */
};

/* A change of members takes as long as it needs, all else has a time limit. */
static bool is_endless(const struct request *r)
{
	return r->verb == VERB_JOIN || r->verb == VERB_LEAVE ||
	       r->verb == VERB_HAND_OVER;
}

/* Those that were interrupted or wait too long; the caller frees *out. */
static unsigned list(struct fs *fs, struct flight **out)
{
	uint64_t now_ms = clock_ms();
	struct request *r;
	struct request *tmp;
	unsigned n = 0;

	mutex_lock(&fs->flights_lock);
	*out = check_calloc(HASH_COUNT(fs->flights) + 1, sizeof(**out));
	HASH_ITER (hh, fs->flights, r, tmp) {
		bool impatient =
			(r->patience_ms != 0 && now_ms >= r->patience_ms) ||
			(fs->ending && is_endless(r));

		if (r->interrupted_ms != 0 || impatient) {
			(*out)[n++] = (struct flight){
				.ticket = r->ticket,
				.tid = r->tid,
				.impatient = impatient,
				.tired =
					now_ms >= r->interrupted_ms +
							  INTERRUPT_PATIENCE_MS,
			};
		}
	}
	mutex_unlock(&fs->flights_lock);
	return n;
}

void requests_tick(struct fs *fs)
{
	struct flight *found;
	unsigned n = list(fs, &found);
	unsigned i;

	for (i = 0; i < n; i++) {
		bool abandon =
			found[i].impatient || caller_is_dying(found[i].tid);

		if (abandon || found[i].tired) {
			withdraw(fs, found[i].ticket, abandon);
		}
	}
	free(found);
}

void requests_end(struct fs *fs)
{
	mutex_lock(&fs->flights_lock);
	fs->ending = true;
	mutex_unlock(&fs->flights_lock);
}

/* ---- Several requests of one call ------------------------------------ */

void request_take_proof(struct request *r, uint64_t ino)
{
	r->proved = r->fs->options->cache_s == 0 &&
		    proof_take(&r->fs->proofs, r->tid, ino);
}

void request_keep_proof(struct request *r, uint64_t found)
{
	if (r->proved && r->fs->options->cache_s == 0) {
		proof_keep(&r->fs->proofs, r->tid, found);
	}
}

/* ---- Waiting for the node ------------------------------------------- */

/*
 * Every path to a control file needs the attributes of the root, so a node
 * outside a cluster reports its own without waiting.
 */
static bool is_unjoined_root(const struct request *r)
{
	return r->verb == VERB_STAT && r->ino == STORE_ROOT_INO &&
	       fs_has_no_cluster(r->fs);
}

void request_gate(struct request *r, request_step step)
{
	r->step = step;
	r->work.run = run_step;
	take_off(r);
	if (r->proved || node_gate(r->fs->node, &r->gate)) {
		step(r, 0);
		return;
	}
	watch(r);
	if (is_unjoined_root(r)) {
		node_withdraw(r->fs->node, r->ticket, true);
	}
	if (arrive(r)) {
		run_step(&r->work);
	}
}

static void request_gate_cb(struct read_barrier *gate, int status)
{
	struct request *r = CONTAINER_OF(gate, struct request, gate);

	r->status = status;
	r->proved = status == 0;
	if (arrive(r)) {
		/* This thread must not read the database. */
		sweep_post(&r->fs->sweep, &r->work);
	}
}

static void run_step(struct work *work)
{
	struct request *r = CONTAINER_OF(work, struct request, work);

	land(r);
	r->step(r, r->status);
}

static bool is_uninitialised(struct fs *fs)
{
	struct node_status status;

	node_status(fs->node, &status);
	return status.uninitialised;
}

int request_read_status(const struct request *r, int status)
{
	if (status != 0 && (is_unjoined_root(r) || is_uninitialised(r->fs))) {
		return 0;
	}
	if (status == -ETIMEDOUT && caller_is_modifying(r->tid)) {
		return -EROFS;
	}
	return status;
}

void request_propose(struct request *r, request_step step)
{
	r->step = step;
	take_off(r);
	node_propose(r->fs->node, &r->proposal);
	watch(r);
	if (arrive(r)) {
		run_step(&r->work);
	}
}

static void request_proposal_cb(struct proposal *proposal, int status,
				const struct command_result *result)
{
	struct request *r = CONTAINER_OF(proposal, struct request, proposal);

	r->status = status;
	r->refused = status == 0 && result->verdict != 0;
	if (status == 0) {
		r->status = result->verdict;
		r->inode = result->inode;
		r->value = result->value;
	}
	if (r->ended != NULL) {
		r->ended(r);
	}
	if (arrive(r)) {
		run_step(&r->work);
	}
}

static void request_change_cb(void *ctx, int status)
{
	struct request *r = ctx;

	r->status = status;
	if (arrive(r)) {
		sweep_post(&r->fs->sweep, &r->work);
	}
}

void request_change(struct request *r, enum node_change_op op,
		    const char *argument, request_step step)
{
	struct node_change change = {
		.op = op,
		.argument = argument,
		.cb = request_change_cb,
		.ctx = r,
	};

	r->step = step;
	r->work.run = run_step;
	take_off(r);
	change.ticket = r->ticket;
	node_change(r->fs->node, &change);
	watch(r);
	if (arrive(r)) {
		run_step(&r->work);
	}
}

void request_post(struct request *r, request_step step, int status)
{
	r->step = step;
	r->status = status;
	r->work.run = run_step;
	sweep_post(&r->fs->sweep, &r->work);
}

/* ---- Waiting for others ---------------------------------------------- */

void request_park(struct request *r, request_step step, uint64_t ticket)
{
	r->step = step;
	r->work.run = run_step;
	r->ticket = ticket;
	atomic_store(&r->parties, 2);
}

void request_watch(struct request *r)
{
	watch(r);
	if (arrive(r)) {
		sweep_post(&r->fs->sweep, &r->work);
	}
}

void request_wake(struct request *r, int status)
{
	r->status = status;
	if (arrive(r)) {
		sweep_post(&r->fs->sweep, &r->work);
	}
}

/* ---- Answers --------------------------------------------------------- */

int request_ino_status(int status)
{
	return status == -ENOENT ? -ESTALE : status;
}

int request_name_status(struct fs *fs, uint64_t parent, int status)
{
	struct inode dir;

	return status == -ENOENT && store_getattr(fs->store, NULL, parent,
						  &dir) == -ENOENT
		       ? -ESTALE
		       : status;
}

/* A damaged record is an I/O error to programs; the node must know of it. */
static int tell_damage(struct fs *fs, int status)
{
	if (status != -EBADMSG) {
		return status;
	}
	node_damaged(fs->node);
	return -EIO;
}

void request_refuse(fuse_req_t req, enum verb verb, uint64_t ino,
		    const char *name, int status)
{
	struct fs *fs = fuse_req_userdata(req);
	const struct refused refused = {
		.verb = verb,
		.uid = fuse_req_ctx(req)->uid,
		.ino = ino,
		.name = name,
		.status = tell_damage(fs, status),
	};

	if (refused.status != -ESTALE) { /* See is_repeated(). */
		refusals_note(fs, &refused);
	}
	(void)fuse_reply_err(req, -refused.status);
}

/*
 * The kernel looks for the name again, repeats the call, and the program hears
 * nothing of it. Of an open file it can look for nothing.
 */
static bool is_repeated(const struct request *r, int status)
{
	return status == -ESTALE && (r->handle == NULL || r->verb == VERB_OPEN);
}

static void note_refusal(struct request *r, int status)
{
	const struct command *c = &r->proposal.command;
	struct refused refused = {
		.verb = r->verb,
		.uid = r->uid,
		.ino = r->ino,
		.status = status,
	};

	if (status == -EROFS && r->verb < VERB_CHANGE) {
		/* The look-up before it: request_read_status() knew. */
		refused.verb = VERB_CHANGE;
	}
	if (c->name_len > 0 && r->ino == 0) {
		refused.ino = c->parent;
		refused.name = c->name;
	} else if (r->ino == 0 && r->handle != NULL) {
		refused.ino = handle_ino(r->fs, r->handle);
	}
	refusals_note(r->fs, &refused);
}

void request_reply(struct request *r, int status)
{
	status = tell_damage(r->fs, status);
	if (r->req != NULL) {
		if (status != 0 && !is_repeated(r, status)) {
			note_refusal(r, status);
		}
		(void)fuse_reply_err(r->req, -status);
	}
	request_free(r);
}
