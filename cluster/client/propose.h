/*
 * The write path of a node: takes commands, gets them into the Raft log through
 * the current leader, and completes each one with its result.
 *
 *    loop    propose_add()       queues the command
 *    loop    propose_flush()     gives queued commands sequence numbers and
 *                                submits them: a leader as one log entry, a
 *                                follower as one message to the leader, which
 *                                passes it to propose_forwarded()
 *    apply   propose_applied()   completes them when the entry is applied
 *
 * Each proposal completes exactly once, either on the apply thread with its
 * result or on the loop with an error. While it is still queued it can be
 * cancelled, and a timeout means that it was not applied (-EROFS). Once it has
 * been submitted, a timeout leaves the outcome unknown (-ETIMEDOUT).
 *
 * Submitted commands that have not completed are resent whenever the leader or
 * the connection to it changes. A command may therefore be in the log more than
 * once. The state machine recognises duplicates by session and sequence number,
 * and applies the command only once.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section
 * 6.3.
 */
#pragma once

#include <stdint.h>

#include "cluster/loop/task.h"
#include "store/base/histogram.h"
#include "store/store.h"

struct node;
struct proposal;

/*
 * Completes a proposal and returns it to the caller. `status` is:
 *
 *    0            Applied. The result code in `result` is 0, or a negative
 *                 errno if the state machine refused the command.
 *    -EROFS       Never applied: no leader or no queue space was available in
 *                 time, or the node is not a member of a cluster.
 *    -ENOSPC      Never applied: the disk is full.
 *    -ESTALE      Never applied: the session in `fence` has ended.
 *    -ETIMEDOUT   Outcome unknown: it may be applied, at most once.
 *    -EINTR       Cancelled. Never applied, unless it was cancelled with
 *                 `abandon`, which leaves the outcome unknown.
 *
 * `result` is NULL unless status is 0, and is valid only during the call.
 * Thread: apply or loop. Must not block.
 */
typedef void (*proposal_cb)(struct proposal *proposal, int status,
			    const struct command_result *result);

struct proposal {
	/*
	 * Set by the caller. The data that the command points to must stay
	 * valid until the callback. The loop fills in its session, seq and
	 * floor.
	 */
	struct command command;
	proposal_cb cb;
	uint64_t request_id; /* Identifies it to propose_cancel(), or 0. */
	/*
	 * If not 0, the only session in which the command may be applied. Locks
	 * are lost with their session, and so must be the writes that they
	 * protect. The state machine refuses every command of a session that
	 * has ended, so this also covers commands that are already in flight.
	 */
	uint64_t fence;

	/* Private. */
	struct loop_task task;
	struct node *node;
	struct proposal *prev; /* In the list `queue` or `submitted`. */
	struct proposal *next;
	uint64_t added_ms;
	uint64_t began_us;
	uint64_t deadline_ms;
	bool submitted;     /* It was put in an entry or sent to the leader. */
	bool resent;        /* It was submitted more than once. */
	bool maybe_applied; /* It may be part of an installed snapshot. */
};

enum {
	/* Limits on uncommitted entries. At a limit, commands are batched. */
	PROPOSE_ENTRIES_MAX = 16,
	PROPOSE_UNCOMMITTED_BYTES_MAX = 2 * 1024 * 1024,
	/* Bytes submitted and not completed. Further commands stay queued. */
	PROPOSE_BYTES_MAX = 64 * 1024 * 1024,
	/*
	 * Bytes queued. Further proposals are refused. A thread that writes to
	 * a mount queues at most 1 MiB, so it takes a thousand threads to reach
	 * this, or a user of the library that does not wait for results.
	 */
	PROPOSE_WAITING_BYTES_MAX = 1024 * 1024 * 1024,
	/* A follower stops forwarding while this many bytes are in flight. */
	PROPOSE_FLIGHT_BYTES_MAX = 16 * 1024 * 1024,
	/* Forwarded bytes queued at the leader. Further batches are dropped. */
	PROPOSE_FORWARDED_BYTES_MAX = 256 * 1024 * 1024,
	/* See propose_should_hold(). */
	PROPOSE_HOLD_FLIGHT_MIN = 8,
	PROPOSE_HOLD_MS = 4,
	PROPOSE_HOLD_BYTES = 64 * 1024,
};

struct propose_io {
	void *ctx;
	/* Submits an entry and sets its index, as consensus_submit() does. */
	int (*submit)(void *ctx, struct entry *entry);
	/* Sends a batch to the leader. Returns false if it was not sent. */
	bool (*forward)(void *ctx, const uint8_t *batch, size_t len);
	/* Refuses a forwarded command. `error` is a positive errno. */
	void (*refuse)(void *ctx, uint64_t peer, uint64_t session, uint64_t seq,
		       int error);
	/* Reports that the session has ended. Thread: apply. */
	void (*session_lost)(void *ctx, uint64_t session);
};

enum propose_target {
	PROPOSE_NO_LEADER, /* No leader is known, or it is not connected. */
	PROPOSE_LOCAL,     /* This node is the leader. */
	PROPOSE_FORWARD,   /* Another node leads and is connected. */
};

/* A batch of encoded commands that waits at the leader to enter the log. */
struct forwarded {
	struct forwarded *prev;
	struct forwarded *next;
	uint64_t peer; /* 0: this node's own commands, being resent. */
	struct command_reader reader; /* The commands not yet in an entry. */
	uint8_t batch[];
};

/* An entry that the leader has built from commands. */
struct uncommitted {
	uint64_t index;
	uint32_t len;
};

struct propose {
	/* Constant. */
	struct propose_io io;
	struct command_limits limits;
	unsigned timeout_ms;

	/* Owned by the loop. */
	enum propose_target target;
	/* These three identify the leader and the connection to it. */
	uint64_t target_term;
	uint64_t target_leader;
	uint64_t target_epoch;
	struct proposal *queue;      /* Not yet submitted; oldest first. */
	struct forwarded *forwarded; /* Oldest first; only on the leader. */
	size_t forwarded_bytes;
	bool queue_skipped; /* The last entry took nothing from `queue`. */
	uint64_t next_seq;
	unsigned uncommitted_n;
	struct uncommitted uncommitted[PROPOSE_ENTRIES_MAX];
	int refuse;          /* Error for every new proposal, or 0. */
	uint64_t lost_ms;    /* See propose_set_leader_lost(). */
	uint64_t expired_ms; /* When a proposal last timed out, or 0. */
	bool closed;
	bool session_open;
	bool disk_full;     /* See propose_set_disk_full(). */
	bool releases_only; /* See propose_set_releases_only(). */

	/* Shared. */
	_Atomic uint64_t session;      /* Written by the loop. */
	_Atomic uint64_t n;            /* Proposals queued or submitted. */
	_Atomic uint64_t bytes;        /* Their total size. */
	_Atomic uint64_t flight_bytes; /* Size of the submitted ones. */
	_Atomic uint64_t failures;     /* Not counting cancellations. */
	_Atomic uint64_t waited_us;    /* Total wait of the applied ones. */
	struct mutex lock;
	/* In flight, ordered by sequence number. */
	struct proposal *submitted GUARDED_BY(lock);
};

/*
 * `session` is the random, non-zero id of the session that this node will open.
 * `limits` are written into each entry that it builds. All proposals must have
 * completed before propose_fini(). Thread: loop.
 */
void propose_init(struct propose *propose, const struct propose_io *io,
		  uint64_t session, const struct command_limits *limits,
		  unsigned timeout_ms);
void propose_fini(struct propose *propose);

/*
 * Queues a proposal for propose_flush(). Until the session is open, only
 * COMMAND_SESSION_OPEN is submitted, ahead of the rest of the queue.
 *
 * The proposal fails during this call if the queue is full, propose_refuse() is
 * in effect, its `fence` has ended, the disk is full, or its deadline has
 * already passed.
 */
void propose_add(struct propose *propose, struct proposal *p,
		 uint64_t now_ms) ON_LOOP;

/*
 * Sets where commands go. If any argument has changed, resends the commands in
 * flight and drops the forwarded ones, which their own nodes will resend to the
 * new leader. COMMAND_SESSION_EXPIRE and COMMAND_EXPIRE fail instead, as on a
 * timeout.
 */
void propose_set_target(struct propose *propose, enum propose_target target,
			uint64_t term, uint64_t leader, uint64_t epoch) ON_LOOP;

/* While set, commands that need disk space fail with -ENOSPC. */
void propose_set_disk_full(struct propose *propose, bool full) ON_LOOP;

/*
 * While set, new commands fail with -EROFS, except those that release locks. A
 * connected node keeps its session, so nothing else would free its locks.
 */
void propose_set_releases_only(struct propose *propose,
			       bool releases_only) ON_LOOP;

/*
 * Sets the time since which writes have been unable to make progress, or 0 if
 * they can. It shortens the deadline of new proposals (deadline.h).
 */
void propose_set_leader_lost(struct propose *propose, uint64_t ms) ON_LOOP;

/*
 * Queues commands that a follower has forwarded. Ignores them unless this node
 * is the leader.
 * Errors: -EBADMSG or -EOPNOTSUPP if the batch does not decode; none of it is
 * then queued.
 */
int propose_forwarded(struct propose *propose, uint64_t peer,
		      const uint8_t *batch, size_t len) ON_LOOP;

/*
 * Fails a command that the leader has refused; `error` is a positive errno. If
 * the command was resent, an earlier copy may still be applied, so it fails
 * with -ETIMEDOUT instead.
 */
void propose_refused(struct propose *propose, uint64_t session, uint64_t seq,
		     int error) ON_LOOP;

/*
 * Must be called before a snapshot is installed. The snapshot may contain
 * commands that are in flight, and this node will not apply those entries.
 */
void propose_entries_skipped(struct propose *propose) ON_LOOP;

/*
 * Switches to a new session after io.session_lost. Commands in flight are
 * queued again for the new session, with two exceptions: those that a snapshot
 * may contain fail with -ETIMEDOUT, and those bound to the old session, queued
 * or in flight, fail with -ESTALE.
 */
void propose_new_session(struct propose *propose, uint64_t session) ON_LOOP;

/*
 * Submits queued commands as far as the limits allow. `time_ns` is the
 * wall-clock time for new entries. Call it once per loop iteration.
 */
void propose_flush(struct propose *propose, int64_t time_ns) ON_LOOP;

/*
 * Returns true if propose_flush() should wait for more commands. An entry costs
 * each member a sync and several messages, however little it holds. So the
 * queue is held while at least PROPOSE_HOLD_FLIGHT_MIN of this node's commands
 * are in flight, which takes more than eight concurrent writers. The hold ends:
 *
 *   - when the oldest queued command has waited for PROPOSE_HOLD_MS;
 *   - when the queue has PROPOSE_HOLD_BYTES;
 *   - when a lock or session command, or a forwarded command, is waiting.
 */
bool propose_should_hold(const struct propose *propose,
			 uint64_t now_ms) ON_LOOP;

/* Returns the bytes waiting for propose_flush(), forwarded ones included. */
uint64_t propose_queued_bytes(const struct propose *propose) ON_LOOP;

/*
 * Reports that the log is committed up to `index`. This node's own disk need
 * not have those entries yet.
 */
void propose_committed(struct propose *propose, uint64_t index) ON_LOOP;

/* Completes this session's proposals among the results of an applied entry. */
void propose_applied(struct propose *propose,
		     const struct command_result *results, uint32_t n) ON_APPLY;

/* Fails the proposals whose deadline has passed. */
void propose_expire(struct propose *propose, uint64_t now_ms) ON_LOOP;

/* Returns when propose_expire() is next needed, or 0 for never. */
uint64_t propose_deadline_ms(struct propose *propose) ON_LOOP;

/*
 * Fails the proposal with this request ID with -EINTR if it is still queued.
 * With `abandon` it does so even if the proposal is in flight.
 */
void propose_cancel(struct propose *propose, uint64_t request_id,
		    bool abandon) ON_LOOP;

/* Fails queued and future proposals with `status`; 0 accepts them again. */
void propose_refuse(struct propose *propose, int status) ON_LOOP;

/*
 * Fails all proposals for good: those in flight with -ETIMEDOUT, and queued and
 * future ones with -EROFS.
 */
void propose_close(struct propose *propose) ON_LOOP;
