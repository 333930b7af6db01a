/*
 * Proposing: from a command to its result, exactly once.
 *
 *   in the loop    propose_add()      queue it
 *   in the loop    propose_flush()    number what is queued in the session;
 *                                     at the leader it becomes one entry,
 *                                     elsewhere one message to the leader,
 *                                     which does propose_forwarded()
 *   apply thread   propose_applied()  the entry was applied: answer
 *
 * A command is answered once: by the apply thread with its result, or by the
 * loop when its time is up. Until it was sent off it can be withdrawn and a
 * time-out means "not applied" (-EROFS); from then on the outcome of a time-out
 * is unknown (-ETIMEDOUT).
 *
 * What was sent off and not answered is sent again whenever there is a new
 * leader or a new connection to it: propose_set_target(). The session's
 * numbers see to it that it is applied once.
 *
 * Source of the session numbers: Ongaro, "Consensus: Bridging Theory and
 * Practice" (2014), section 6.3.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/loop/task.h"
#include "store/store.h"

struct node;
struct proposal;

/*
 * The end of a proposal. `status`:
 *   0            the command was applied; result->verdict says whether it did
 *                anything (0) or was refused (a negative errno).
 *   -EROFS       not applied, and never will be: no leader, or no room, in
 *                time; or the node is no member of a cluster.
 *   -ENOSPC      not applied, never will be: the disk is full.
 *   -ESTALE      not applied, never will be: the session that the proposal is
 *                bound to (`fence`) has ended.
 *   -ETIMEDOUT   unknown: it may be applied later, once.
 *   -EINTR       withdrawn by node_withdraw(): not applied, or, if that said
 *                `abandon`, unknown.
 * `result` is NULL unless status is 0, and is valid during the call only.
 * Runs while applying or in the loop, and must not block. The proposal is the
 * caller's again.
 */
typedef void (*proposal_cb)(struct proposal *proposal, int status,
			    const struct command_result *result);

struct proposal {
	/*
	 * Set by the caller; what the command points to must live until the
	 * callback. session, seq and floor are filled in by the loop.
	 */
	struct command command;
	proposal_cb cb;
	uint64_t ticket; /* 0, or a number to withdraw it by. */
	/*
	 * 0, or a session: the command is sent in this one and in no later
	 * one. What was locked in a session is lost with it, and so must be
	 * what was going to be written under the lock. The state refuses the
	 * commands of a session that has ended, wherever they are then.
	 */
	uint64_t fence;

	/* Private. */
	struct loop_task task;
	struct node *node;
	struct proposal *prev; /* In the queue, or among the submitted. */
	struct proposal *next;
	uint64_t deadline_ms;
	bool submitted; /* It was sent off: in an entry, or to the leader. */
	bool again;     /* More than once. */
	bool unseen;    /* It may have been applied without our seeing it. */
};

enum {
	/* Entries offered and not committed; the rest waits and is batched. */
	PROPOSE_ENTRIES_MAX = 2,
	/*
	 * Bytes sent off and not answered. The rest waits, as long as its
	 * time-out allows.
	 */
	PROPOSE_BYTES_MAX = 64 * 1024 * 1024,
	/*
	 * Bytes that wait; beyond it a proposal is refused. Of a mount each
	 * thread that writes waits with 1 MiB at most, so it takes a thousand
	 * of them; or a program that uses the library and does not wait.
	 */
	PROPOSE_WAITING_BYTES_MAX = 1024 * 1024 * 1024,
	/* Bytes on their way to the leader; the rest waits. */
	PROPOSE_FLIGHT_BYTES_MAX = 16 * 1024 * 1024,
	/* Bytes of others that wait at the leader. Beyond it they are lost. */
	PROPOSE_FORWARDED_BYTES_MAX = 256 * 1024 * 1024,
};

struct propose_io {
	void *ctx;
	/* consensus_submit(): sets the entry's index. */
	int (*submit)(void *ctx, struct entry *entry);
	/* To the leader: a batch of commands. False: it was not sent. */
	bool (*forward)(void *ctx, const uint8_t *batch, size_t len);
	/* To a node that forwarded: never applied. error: positive errno. */
	void (*refuse)(void *ctx, uint64_t peer, uint64_t session, uint64_t seq,
		       int error);
	/* This session is no more: open another one. On the apply thread. */
	void (*session_lost)(void *ctx, uint64_t session);
};

enum propose_target {
	PROPOSE_NOWHERE, /* No leader is known, or not connected. */
	PROPOSE_HERE,    /* This node leads. */
	PROPOSE_THERE,   /* The leader is connected. */
};

/* Commands of another node, not in an entry yet. */
struct forwarded {
	struct forwarded *prev;
	struct forwarded *next;
	uint64_t peer;
	struct command_reader reader; /* What is left of them. */
	size_t len;
	uint8_t batch[];
};

struct propose {
	/* Constant. */
	struct propose_io io;
	struct command_limits limits;
	unsigned timeout_ms;

	/* Owned by the loop. */
	enum propose_target target;
	uint64_t target_term; /* With the next two: which leader, how. */
	uint64_t target_leader;
	uint64_t target_epoch;
	struct proposal *queue;      /* Oldest first; not sent off yet. */
	struct forwarded *forwarded; /* Oldest first; HERE only. */
	size_t forwarded_bytes;
	bool passed_over; /* The queue, by the last entry. */
	uint64_t next_seq;
	unsigned offered_n; /* Entries offered and not committed. */
	uint64_t offered[PROPOSE_ENTRIES_MAX]; /* Their indexes. */
	int refuse;          /* Answer of everything new; 0: none. */
	uint64_t lost_ms;    /* See patience.h; the node keeps it. */
	uint64_t expired_ms; /* When a proposal last timed out; or 0. */
	bool closed;
	bool session_open;
	bool disk_full; /* Commands that need room are refused. */

	/* Shared. */
	_Atomic uint64_t session;      /* Written by the loop. */
	_Atomic uint64_t bytes;        /* Of all that are not answered. */
	_Atomic uint64_t flight_bytes; /* Of the submitted ones. */
	_Atomic uint64_t n;
	struct mutex lock;
	/* Sent off, in the order of their seq. */
	struct proposal *submitted GUARDED_BY(lock);
};

/*
 * @session    random, not 0: the session that this node opens.
 * @limits     of its entries.
 * Owns: propose_fini() it, with nothing unanswered. Thread: loop.
 */
void propose_init(struct propose *propose, const struct propose_io *io,
		  uint64_t session, const struct command_limits *limits,
		  unsigned timeout_ms);
void propose_fini(struct propose *propose);

/*
 * Takes a proposal in: it waits until propose_flush() puts it into an entry.
 * Before the session is open only COMMAND_SESSION_OPEN is sent, ahead of all
 * others. Answers at once when `refuse` is set, when there is no room for it,
 * when too much waits already, or when `lost_ms` leaves it no time.
 * Thread: loop.
 */
void propose_add(struct propose *propose, struct proposal *p,
		 uint64_t now_ms) ON_LOOP;

/*
 * Where commands go from now on. Nothing happens if all is as before; else what
 * is not answered is sent again, and what others forwarded is forgotten: they
 * send it again, too, to whom it concerns. Thread: loop.
 */
void propose_set_target(struct propose *propose, enum propose_target target,
			uint64_t term, uint64_t leader, uint64_t epoch) ON_LOOP;

/*
 * Commands of another node; ignored unless this one leads. Errors: -EBADMSG,
 * -EOPNOTSUPP: nothing of it was taken. Thread: loop.
 */
int propose_forwarded(struct propose *propose, uint64_t peer,
		      const uint8_t *batch, size_t len) ON_LOOP;

/* The leader will not have this one: a positive errno. Thread: loop. */
void propose_refused(struct propose *propose, uint64_t session, uint64_t seq,
		     int error) ON_LOOP;

/*
 * A checkpoint takes the place of entries that will not be seen here: what was
 * sent off may be in them. Thread: loop, before it is installed.
 */
void propose_skipped(struct propose *propose) ON_LOOP;

/*
 * Begins another session, after session_lost(). What was sent off in the old
 * one is sent again in this one; but what is bound to the old one is answered,
 * and what may have been applied unseen. Thread: loop.
 */
void propose_new_session(struct propose *propose, uint64_t session) ON_LOOP;

/*
 * Sends off what waits, as far as the limits allow. @time_ns: the wall clock,
 * for the entry. Thread: loop, once an iteration.
 */
void propose_flush(struct propose *propose, int64_t time_ns) ON_LOOP;

/* Bytes that wait for that, those of others, too. Thread: loop. */
uint64_t propose_waiting(const struct propose *propose) ON_LOOP;

/* The entry with this index is committed, whoever offered it. Thread: loop. */
void propose_committed(struct propose *propose, uint64_t index) ON_LOOP;

/*
 * Commands of an entry were applied with these results: answers those of this
 * session that still wait. Thread: apply.
 */
void propose_applied(struct propose *propose,
		     const struct command_result *results, uint32_t n) ON_APPLY;

/* Answers those whose time is up. Thread: loop. */
void propose_expire(struct propose *propose, uint64_t now_ms) ON_LOOP;

/* The next time propose_expire() has something to do, or 0. Thread: loop. */
uint64_t propose_deadline_ms(struct propose *propose) ON_LOOP;

/* See node_withdraw(). Thread: loop. */
void propose_withdraw(struct propose *propose, uint64_t ticket,
		      bool abandon) ON_LOOP;

/*
 * Answers every new proposal so from now on, and what waits in the queue;
 * 0: no more. Thread: loop.
 */
void propose_refuse(struct propose *propose, int status) ON_LOOP;

/*
 * Answers everything and from now on every new proposal: -EROFS what is not in
 * an entry, -ETIMEDOUT what is. Thread: loop.
 */
void propose_close(struct propose *propose) ON_LOOP;
