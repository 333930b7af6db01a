/*
 * Requests that wait for their turn at a lock.
 *
 * Whoever takes a wait out of the tables ends it: a grant, a cancel, the probe,
 * the tick. It is known by a ticket to those who may come too late. As in
 * request.c two parties must come by before the request is answered: who ends
 * it, and who registers libfuse's interrupt function.
 *
 * Between an interrupt and a grant the state decides, since both are commands:
 * the request is answered when the cancel was applied, with -EINTR if it had
 * been waiting, with success if it had been granted.
 *
 * Failure modes: -ETIMEDOUT: the cluster did not answer, or the mount ends; the
 * lock may be granted until an errand has cancelled it. -ESTALE: the session
 * has ended, and the place in the queue is lost. Thread: any.
 */
#include "fs/lock/waiter.h"

#include <errno.h>
#include <stdlib.h>

#include "fs/lock/cleanup.h"
#include "fs/ops/lock.h"
#include "fs/request/request.h"
#include "store/base/check.h"

/* The command that asked. */
struct wait_command {
	uint64_t session;
	uint64_t seq;
};

struct wait {
	struct request *r;
	uint64_t ticket;
	struct wait_command command;
	uint64_t installs; /* Of checkpoints, when it was last looked for. */
	bool interrupted;  /* Its cancel is under way. */
	int status;
	_Atomic int parties;
	UT_hash_handle hh_ticket;
	UT_hash_handle hh_command;
};

static void probe_done(struct work *work);

static void probe_gate_cb(struct read_barrier *gate, int status)
{
	struct waits *waits = CONTAINER_OF(gate, struct waits, gate);

	waits->status = status;
	sweep_post(&waits->fs->sweep, &waits->work);
}

void waits_init(struct waits *waits, struct fs *fs)
{
	*waits = (struct waits){.fs = fs};
	mutex_init(&waits->lock);
	waits->gate.cb = probe_gate_cb;
	waits->work.run = probe_done;
}

void waits_fini(struct waits *waits)
{
	mutex_fini(&waits->lock);
}

/* ---- One wait ------------------------------------------------------- */

static struct wait *find(struct waits *waits, uint64_t ticket)
	REQUIRES(waits->lock)
{
	struct wait *wait;

	HASH_FIND(hh_ticket, waits->by_ticket, &ticket, sizeof(ticket), wait);
	return wait;
}

/* The analyser takes uthash's links for dangling. NOLINTBEGIN(*-analyzer-*) */
static void take_out(struct waits *waits, struct wait *wait)
	REQUIRES(waits->lock)
{
	HASH_DELETE(hh_ticket, waits->by_ticket, wait);
	HASH_DELETE(hh_command, waits->by_command, wait);
}
/* NOLINTEND(*-analyzer-*) */

static void arrive(struct wait *wait)
{
	if (atomic_fetch_sub(&wait->parties, 1) == 1) {
		lock_end(wait->r, wait->status);
	}
}

/* By whoever has taken it out. */
static void end(struct wait *wait, int status)
{
	wait->status = status;
	arrive(wait);
}

int wait_prepare(struct request *r)
{
	r->wait = calloc(1, sizeof(*r->wait));
	if (r->wait == NULL) {
		return -ENOMEM;
	}
	r->wait->r = r;
	atomic_init(&r->wait->parties, 2);
	return 0;
}

void wait_begin(struct request *r)
{
	const struct command *c = &r->proposal.command;
	struct waits *waits = &r->fs->waits;
	struct wait *wait = r->wait;

	if (r->status != 0 || r->value != LOCK_QUEUED) {
		return;
	}
	wait->ticket = r->ticket;
	wait->command = (struct wait_command){c->session, c->seq};
	wait->installs = store_installs(r->fs->store);
	mutex_lock(&waits->lock);
	HASH_ADD(hh_ticket, waits->by_ticket, ticket, sizeof(wait->ticket),
		 wait);
	HASH_ADD(hh_command, waits->by_command, command, sizeof(wait->command),
		 wait);
	mutex_unlock(&waits->lock);
}

/* By libfuse, with its lock held: see request.c. */
static void interrupt_cb(fuse_req_t req, void *data)
{
	struct fs *fs = fuse_req_userdata(req);
	uint64_t ticket = (uintptr_t)data;
	struct waits *waits = &fs->waits;
	struct command lock = {0};
	struct wait *wait;

	mutex_lock(&waits->lock);
	wait = find(waits, ticket);
	if (wait != NULL && !wait->interrupted) {
		wait->interrupted = true;
		lock = wait->r->proposal.command;
	}
	mutex_unlock(&waits->lock);
	if (lock.seq != 0) {
		errand_cancel(fs, &lock, ticket);
	}
}

/* Takes out one that nobody else does; NULL: somebody has. */
static struct wait *take(struct waits *waits, uint64_t ticket)
{
	struct wait *wait;

	mutex_lock(&waits->lock);
	wait = find(waits, ticket);
	if (wait != NULL) {
		take_out(waits, wait);
	}
	mutex_unlock(&waits->lock);
	return wait;
}

/* Ends it though its place in the queue is kept, and sees to that. */
static void give_up(struct fs *fs, uint64_t ticket, int status)
{
	struct wait *wait = take(&fs->waits, ticket);

	if (wait != NULL) {
		if (!wait->interrupted) {
			errand_cancel(fs, &wait->r->proposal.command, 0);
		}
		end(wait, status);
	}
}

void wait_watch(struct request *r)
{
	struct waits *waits = &r->fs->waits;
	struct fs *fs = r->fs;
	uint64_t ticket = r->ticket;
	bool closing;

	fuse_req_interrupt_func(r->req, interrupt_cb, fs_pointer(ticket));
	arrive(r->wait); /* r may be gone now. */
	mutex_lock(&waits->lock);
	closing = waits->closing;
	mutex_unlock(&waits->lock);
	if (closing) {
		give_up(fs, ticket, -ETIMEDOUT);
	}
}

/* Both halves of the key are set. NOLINTBEGIN(*-analyzer-core.Undefined*) */
void waits_granted(struct fs *fs, uint64_t session, uint64_t seq)
{
	const struct wait_command command = {session, seq};
	struct waits *waits = &fs->waits;
	struct wait *wait;

	mutex_lock(&waits->lock);
	HASH_FIND(hh_command, waits->by_command, &command, sizeof(command),
		  wait);
	if (wait != NULL) {
		take_out(waits, wait);
	}
	mutex_unlock(&waits->lock);
	if (wait != NULL) {
		end(wait, 0);
	}
}
/* NOLINTEND(*-analyzer-core.Undefined*) */

void waits_cancelled(struct fs *fs, uint64_t ticket, int status, bool waited)
{
	struct wait *wait = take(&fs->waits, ticket);

	if (wait == NULL) {
		return;
	}
	if (status == 0) {
		status = waited ? -EINTR : 0;
	} else if (status != -ESTALE) {
		status = -ETIMEDOUT; /* The errand goes on. */
	}
	end(wait, status);
}

/* ---- All of them ---------------------------------------------------- */

/* What is looked at outside the lock. */
struct waiting {
	uint64_t ticket;
	uint64_t ino;
	struct wait_command command;
	uint64_t installs;
	pid_t tid;
	bool interrupted;
};

/* Those up to this ticket; the caller frees *out. */
static unsigned list(struct waits *waits, uint64_t newest, struct waiting **out)
{
	struct wait *wait;
	struct wait *tmp;
	unsigned n = 0;

	mutex_lock(&waits->lock);
	*out = check_calloc(HASH_CNT(hh_ticket, waits->by_ticket) + 1,
			    sizeof(**out));
	HASH_ITER (hh_ticket, waits->by_ticket, wait, tmp) {
		if (wait->ticket <= newest) {
			(*out)[n++] = (struct waiting){
				.ticket = wait->ticket,
				.ino = wait->r->proposal.command.ino,
				.command = wait->command,
				.installs = wait->installs,
				.tid = wait->r->tid,
				.interrupted = wait->interrupted,
			};
		}
	}
	mutex_unlock(&waits->lock);
	return n;
}

void waits_end(struct fs *fs)
{
	struct waits *waits = &fs->waits;
	struct waiting *waiting;
	unsigned n;

	mutex_lock(&waits->lock);
	waits->closing = true;
	mutex_unlock(&waits->lock);
	n = list(waits, UINT64_MAX, &waiting);
	while (n > 0) {
		n--;
		give_up(fs, waiting[n].ticket, -ETIMEDOUT);
	}
	free(waiting);
}

/* A process that is being killed does not wait for its cancel either. */
static void end_dying(struct fs *fs)
{
	struct waiting *waiting;
	unsigned n = list(&fs->waits, UINT64_MAX, &waiting);
	unsigned i;

	for (i = 0; i < n; i++) {
		if (waiting[i].interrupted && caller_is_dying(waiting[i].tid)) {
			give_up(fs, waiting[i].ticket, -EINTR);
		}
	}
	free(waiting);
}

/* ---- The probe ------------------------------------------------------ */

/* Sees whether it waits still; it did when checkpoints were `installs`. */
static void look_for(struct fs *fs, const struct waiting *w, uint64_t installs)
{
	struct waits *waits = &fs->waits;
	struct wait *wait = NULL;
	int rv = store_lock_waits(fs->store, w->ino, w->command.session,
				  w->command.seq);

	if (rv < 0) {
		node_damaged(fs->node);
		return;
	}
	mutex_lock(&waits->lock);
	wait = find(waits, w->ticket);
	if (wait != NULL && rv == 1) {
		wait->installs = installs;
		wait = NULL;
	}
	if (wait != NULL && wait->interrupted) {
		wait = NULL; /* Its cancel may be why; that will tell. */
	}
	if (wait != NULL) {
		take_out(waits, wait);
	}
	mutex_unlock(&waits->lock);
	if (wait != NULL) {
		end(wait, 0);
	}
}

/* Behind the gate: what this node has applied is as new as it must be. */
static void look_at_all(struct fs *fs, const struct waiting *waiting,
			unsigned n)
{
	uint64_t installs = store_installs(fs->store);
	uint64_t session = 0;
	uint64_t seq;
	int rv = 0;
	unsigned i;

	for (i = 0; i < n; i++) {
		const struct waiting *w = &waiting[i];

		if (w->command.session != session) {
			session = w->command.session;
			rv = store_session(fs->store, session, &seq);
		}
		if (rv == -ENOENT) {
			give_up(fs, w->ticket, -ESTALE);
		} else if (rv != 0) {
			node_damaged(fs->node);
			return;
		} else if (w->installs != installs) {
			look_for(fs, w, installs);
		}
	}
}

static void probe_done(struct work *work)
{
	struct waits *waits = CONTAINER_OF(work, struct waits, work);
	struct fs *fs = waits->fs;
	struct waiting *waiting;
	unsigned n = list(waits, waits->newest, &waiting);
	unsigned i;

	if (waits->status == 0) {
		look_at_all(fs, waiting, n);
	}
	for (i = 0; i < n && waits->status != 0; i++) {
		give_up(fs, waiting[i].ticket, -ETIMEDOUT);
	}
	free(waiting);
	mutex_lock(&waits->lock);
	waits->probing = false;
	waits->next_probe_ms = clock_ms() + WAITS_PROBE_MS;
	mutex_unlock(&waits->lock);
}

void waits_tick(struct fs *fs)
{
	struct waits *waits = &fs->waits;
	uint64_t now_ms = clock_ms();
	bool probe;
	bool any;

	mutex_lock(&waits->lock);
	any = waits->by_ticket != NULL;
	probe = any && !waits->closing && !waits->probing &&
		now_ms >= waits->next_probe_ms;
	waits->probing = waits->probing || probe;
	mutex_unlock(&waits->lock);
	if (any) {
		end_dying(fs);
	}
	if (!probe) {
		return;
	}
	waits->newest = node_ticket(fs->node);
	waits->gate.request_id = 0;
	if (node_gate(fs->node, &waits->gate)) {
		waits->status = 0;
		probe_done(&waits->work);
	}
}
