/*
 * One request of the kernel's, from its arrival to its answer.
 *
 *   FUSE worker    request_new()
 *   FUSE worker    request_read_barrier()  continues at once if it can
 *     loop, apply  request_barrier_cb()    otherwise on the work queue
 *   any            request_propose()       sends a change to the cluster
 *     loop, apply  request_proposal_cb()   receives the result
 *   any            step()                  the next step; the last one replies
 *
 * A request is one allocation with everything embedded. It is owned by whoever
 * runs its step; the last step answers and frees it.
 *
 * Interrupts. The kernel tells of any signal, also of those for which programs
 * have a function: on a local file system these interrupt nothing, and few
 * programs expect it of open(2) or rename(2). So while it waits for the node,
 * or for what is under way with a file (deferred.c), an interrupted request is
 * withdrawn at once only if its process is dying: the answer would reach
 * nobody, and the process cannot end without one. Otherwise it may go on for
 * INTERRUPT_GRACE_MS, and is withdrawn then if it is in no entry yet. The
 * kernel tells of the first signal alone; therefore the tick looks again.
 */
#pragma once

#define FUSE_USE_VERSION 314

#include <stdatomic.h>
#include <string.h>

#include <fuse_lowlevel.h>
#include <uthash.h>

#include "cluster/node/node.h"
#include "fs/control/last_error.h"
#include "fs/request/barrier_reuse.h"
#include "fs/request/workqueue.h"

enum { INTERRUPT_GRACE_MS = 1000 };

struct request;
struct handle;

/*
 * The state that all requests of a mount share. It is the userdata of the FUSE
 * session, because libfuse's interrupt callback has no other way to find it.
 */
struct requests {
	/* Constant once attached. */
	struct node *node;
	struct store *store;
	struct last_errors *last_errors;
	bool reuses_barriers;

	struct workqueue workqueue;
	struct barrier_reuse barrier_reuse;
	_Atomic uint64_t in_flight; /* Allocated and not yet freed. */

	struct mutex lock;
	/* The requests that are waiting and can be interrupted, by ID. */
	struct request *watched GUARDED_BY(lock);
	bool closing GUARDED_BY(lock); /* See requests_shutdown(). */
};

/*
 * status: 0, or a negative errno. After request_propose() refusals (verdicts)
 * count as such, and r->inode and r->value hold the result.
 */
typedef void (*request_step)(struct request *r, int status);

/*
 * Cancels a wait. `cb` receives a request ID and no pointer, because the wait
 * may end on another thread at the same time. `abandon` is as for
 * node_cancel().
 */
struct request_cancel {
	void (*cb)(void *ctx, uint64_t id, bool abandon);
	void *ctx;
};

/* A handler with further arguments embeds this as its first member. */
struct request {
	struct work work; /* Queue of the helpers, or parked. */
	struct read_barrier barrier;
	struct proposal proposal; /* Its command has a change's arguments. */
	struct requests *requests;
	fuse_req_t req; /* NULL: nobody waits for an answer. */
	enum verb verb; /* What the caller does. */
	request_step step;
	request_step resume; /* What a WRITE goes on with, see deferred.c. */
	/*
	 * NULL, or called where the proposal ends, with status and value set,
	 * before the step and before anything that is applied later is told.
	 */
	void (*result_cb)(struct request *r);
	int status;
	bool confirmed;      /* That the state is as new as the call. */
	bool rejected;       /* By the state: it would refuse the same again. */
	_Atomic int parties; /* Who must come by before the step may run. */

	/* Watching for interrupts; under requests->lock. */
	uint64_t id;
	pid_t tid; /* Of the caller; constant. */
	uid_t uid;
	gid_t gid;
	bool is_watched;
	bool uninterruptible;
	struct request_cancel cancel;
	const void *parked_on; /* Identifies what a parked request waits for. */
	uint64_t interrupted_ms;  /* Since when; 0: it was not. */
	uint64_t deadline_ms;     /* Give up waiting then; 0: do not. */
	uint64_t wait_started_ms; /* Start of a wait that has several steps. */
	UT_hash_handle hh;

	/* The inode as the kernel knows it; 0 for a call on a name. */
	uint64_t ino;
	struct handle *handle; /* The open file, or NULL. Opaque here. */

	/* Results. */
	struct inode inode;
	uint64_t value;

	/* Copies of names and data. */
	size_t used;
	size_t capacity;
	uint8_t *bytes;
};

/* Converts a file handle or request ID to the pointer that carries it. */
static inline void *pointer_from_u64(uint64_t number)
{
	uintptr_t value = (uintptr_t)number;
	void *pointer;

	memcpy(&pointer, &value, sizeof(pointer));
	return pointer;
}

/*
 * `reuses_barriers` must be false if the kernel caches attributes. The work
 * queue calls tick(ctx) periodically.
 */
void requests_init(struct requests *requests, struct last_errors *last_errors,
		   bool reuses_barriers, void (*tick)(void *ctx), void *ctx);
void requests_fini(struct requests *requests);

/* Sets the node. Must precede the first request. */
void requests_attach(struct requests *requests, struct node *node);

/* Returns true if this node is not a member of any cluster yet. */
bool requests_node_is_unjoined(struct requests *requests);

/*
 * Allocates a request with `capacity` bytes for request_copy(). Without memory
 * it answers `req` with ENOMEM and returns NULL. `req` may be NULL.
 */
struct request *request_new(struct requests *requests, fuse_req_t req,
			    enum verb verb, size_t capacity);
/*
 * Like request_new(), but returns a zeroed struct of `size` bytes whose first
 * member is the request. request_free() frees all of it.
 */
void *request_new_embedded(struct requests *requests, fuse_req_t req,
			   enum verb verb, size_t size, size_t capacity);
void request_free(struct request *r);

/* Copies into the request; the copy lives as long as it does. */
void *request_copy(struct request *r, const void *src, size_t len);

/* Sets parent and name of the command, a copy of it. */
void request_set_name(struct request *r, uint64_t parent, const char *name);

/* Passes the read gate, then step(r, status). Not from a callback's thread. */
void request_read_barrier(struct request *r, request_step step);

/*
 * See barrier_reuse.h. A LOOKUP (ino 0) or a GETATTR of `ino` begins: it may
 * pass the gate by the proof of the thread's request before.
 */
void request_reuse_barrier(struct request *r, uint64_t ino);
/*
 * It is about to be answered. `found`: what a LOOKUP found, if that is no
 * directory; else 0.
 */
void request_record_barrier(struct request *r, uint64_t found);

/*
 * What a gate's status means for a read: an uninitialised node answers from its
 * empty tree. To a call that would have changed something, not even the
 * look-up before it being possible means that it was not applied.
 */
int request_read_status(const struct request *r, int status);

/* Proposes r->proposal.command, then step(r, status or verdict). */
void request_propose(struct request *r, request_step step);

/* Asks for a change of the members, then step(r, status). */
void request_change_members(struct request *r, enum node_change_op op,
			    const char *argument, request_step step);

/* Runs step(r, status) on a helper thread. */
void request_post(struct request *r, request_step step, int status);

/*
 * Makes r wait with this ticket. It goes on, on a helper thread,
 * when both request_watch() and request_wake() have come by; neither caller has
 * it afterwards.
 */
void request_park(struct request *r, request_step step, uint64_t id,
		  struct request_cancel cancel);
void request_watch(struct request *r);
void request_wake(struct request *r, int status);

/*
 * Answers a call that gets no request with an error. `ino` is the file, or with
 * a name, its directory.
 */
void request_reject(fuse_req_t req, enum verb verb, uint64_t ino,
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
int request_name_status(const struct request *r, uint64_t parent, int status);

/* Answers with an error (0: plain success) and frees. */
void request_reply(struct request *r, int status);

/* What waits and was interrupted, or waited too long. Thread: the tick. */
void requests_tick(struct requests *requests);

/*
 * The mount ends: from now on the tick sends those away who wait for a change
 * of members. That goes on without them.
 */
void requests_shutdown(struct requests *requests);
