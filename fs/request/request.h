/*
 * One request of the kernel's, from its arrival to its answer.
 *
 *   FUSE worker     request_new()
 *   FUSE worker     request_gate()      freshness is proved: go on at once
 *     loop, apply     gate_cb()           or later: a helper thread goes on
 *   any             request_propose()   a change: leave it to the cluster
 *     loop, apply     proposal_cb()       its end
 *   any             step()              the next step; the last one answers
 *
 * A request is one allocation with everything embedded. It is owned by whoever
 * runs its step; the last step answers and frees it.
 *
 * Interrupts. The kernel tells of any signal, also of those for which programs
 * have a function: on a local file system these interrupt nothing, and few
 * programs expect it of open(2) or rename(2). So while it waits for the node,
 * or for what is under way with a file (park.h), an interrupted request is
 * withdrawn at once only if its process is dying: the answer would reach
 * nobody, and the process cannot end without one. Otherwise it may go on for
 * INTERRUPT_PATIENCE_MS, and is withdrawn then if it is in no entry yet. The
 * kernel tells of the first signal alone; therefore the tick looks again.
 */
#pragma once

#include "fs/ops/context.h"

enum { INTERRUPT_PATIENCE_MS = 1000 };

struct request;
struct file;
struct handle;

/*
 * status: 0, or a negative errno. After request_propose() refusals (verdicts)
 * count as such, and r->inode and r->value hold the result.
 */
typedef void (*request_step)(struct request *r, int status);

struct request {
	struct work work; /* Queue of the helpers, or parked. */
	struct read_barrier gate;
	struct proposal proposal; /* Its command has a change's arguments. */
	struct fs *fs;
	fuse_req_t req; /* NULL: nobody waits for an answer. */
	enum verb verb; /* What the caller does. */
	request_step step;
	request_step after; /* What a WRITE goes on with, see fold.c. */
	/*
	 * NULL, or called where the proposal ends, with status and value set,
	 * before the step and before anything that is applied later is told.
	 */
	void (*ended)(struct request *r);
	int status;
	bool proved;         /* That the state is as new as the call. */
	bool refused;        /* By the state: it would refuse the same again. */
	_Atomic int parties; /* Who must come by before the step may run. */

	/* Watching for interrupts; under fs->flights_lock. */
	uint64_t ticket;
	pid_t tid; /* Of the caller; constant. */
	uid_t uid;
	gid_t gid;
	bool flying;
	uint64_t interrupted_ms; /* Since when; 0: it was not. */
	uint64_t patience_ms;    /* Give up waiting then; 0: do not. */
	uint64_t first_look_ms;  /* Start of a wait that has several steps. */
	UT_hash_handle hh;

	/* Arguments. */
	uint64_t ino;
	uint64_t offset;
	size_t size;
	int open_flags;
	unsigned view_epoch; /* Of a READ: see handle_read_begin(). */
	bool uninterruptible;
	bool to_create; /* Answer with fuse_reply_create(). */
	bool page;      /* READ or WRITE of a mapping's pages. */
	bool held;      /* CREATE by time: who truncates may still write. */
	struct file *file;
	const struct file *waits_for; /* While it is parked. */
	struct handle *handle;
	void *dir;
	struct keep keep;     /* Of the name that is removed or renamed. */
	struct keep new_keep; /* Of the new one. */
	uint64_t believed; /* What goes, as the kernel sees it; see dead.h. */

	/* Locks. */
	uint64_t owner; /* Of a read or write: who the kernel says it is. */
	uint64_t fence; /* Of a read, see locker.h. */
	int published;  /* Of a close: what came before the locks. */
	struct locker *locker;
	struct wait *wait;    /* NULL: it does not wait for its turn. */
	uint64_t wait_ticket; /* Of a cancel: whom to tell, or 0. */

	/* Results. */
	struct inode inode;
	uint64_t value;

	/* Copies of names and data. */
	size_t used;
	size_t room;
	uint8_t bytes[];
};

/*
 * room: bytes for request_copy(). NULL: there is no memory, and `req` was told
 * so. req may be NULL.
 */
struct request *request_new(struct fs *fs, fuse_req_t req, enum verb verb,
			    size_t room);
void request_free(struct request *r);

/* Copies into the request; the copy lives as long as it does. */
void *request_copy(struct request *r, const void *src, size_t len);

/* Sets parent and name of the command, a copy of it. */
void request_set_name(struct request *r, uint64_t parent, const char *name);

/* Passes the read gate, then step(r, status). Not from a callback's thread. */
void request_gate(struct request *r, request_step step);

/*
 * See proof.h. A LOOKUP (ino 0) or a GETATTR of `ino` begins: it may pass the
 * gate by the proof of the thread's request before.
 */
void request_take_proof(struct request *r, uint64_t ino);
/*
 * It is about to be answered. `found`: what a LOOKUP found, if that is no
 * directory; else 0.
 */
void request_keep_proof(struct request *r, uint64_t found);

/*
 * What a gate's status means for a read: an uninitialised node answers from its
 * empty tree. To a call that would have changed something, not even the
 * look-up before it being possible means that it was not applied.
 */
int request_read_status(const struct request *r, int status);

/* Proposes r->proposal.command, then step(r, status or verdict). */
void request_propose(struct request *r, request_step step);

/* Asks for a change of the members, then step(r, status). */
void request_change(struct request *r, enum node_change_op op,
		    const char *argument, request_step step);

/* Runs step(r, status) on a helper thread. */
void request_post(struct request *r, request_step step, int status);

/*
 * For park.c: makes r wait with this ticket. It goes on, on a helper thread,
 * when both request_watch() and request_wake() have come by; neither caller has
 * it afterwards.
 */
void request_park(struct request *r, request_step step, uint64_t ticket);
void request_watch(struct request *r);
void request_wake(struct request *r, int status);

/*
 * Answers a call that gets no request with an error. `ino` is the file, or with
 * a name, its directory.
 */
void request_refuse(fuse_req_t req, enum verb verb, uint64_t ino,
		    const char *name, int status);

/*
 * The error of a call on a number, not on a name: there is no such inode any
 * more. For ESTALE the kernel looks for the name again, for ENOENT it does not.
 */
int request_ino_status(int status);

/*
 * The same of a call on a name: that there is none is ENOENT, unless it is the
 * directory that is gone.
 */
int request_name_status(struct fs *fs, uint64_t parent, int status);

/* Answers with an error (0: plain success) and frees. */
void request_reply(struct request *r, int status);

/* What waits and was interrupted, or waited too long. Thread: the tick. */
void requests_tick(struct fs *fs);

/*
 * The mount ends: from now on the tick sends those away who wait for a change
 * of members. That goes on without them.
 */
void requests_end(struct fs *fs);
