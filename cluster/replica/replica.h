/*
 * One Raft replica: runs the consensus core (raft/consensus.h) on the real
 * vote file, log, network and store, and serves this node's proposals and read
 * barriers. The path of a write:
 *
 *   loop        replica_poll() -> propose_flush()
 *                 leader:    submit() -> consensus_submit() -> log_append()
 *                 follower:  rpc_forward() sends it to the leader
 *   log writer  log_reported() -> report_task() -> consensus_persisted()
 *   loop        io_commit() -> applier_push()
 *   apply       entry_applied() -> propose_applied() -> the proposal's callback
 *
 * "Loop" and "apply" are roles, not fixed threads (loop.h, applier.h). The
 * proposing thread and the log writer enter the loop themselves if it is free.
 * A loop thread writes the log or applies after its round, if that role is
 * free. In a cluster of one the log writer also applies, so that a write wakes
 * only one thread.
 *
 * The quorum sets the pace: followers can commit entries, apply them and answer
 * their own requests before the leader's disk has them. The leader, like every
 * node, applies and answers only what is on its own disk. It stops submitting
 * while REPLICA_AHEAD_BYTES wait for that disk, which bounds its memory, or
 * when the disk has completed nothing for REPLICA_AHEAD_MS. Without that second
 * limit, it would lead for ever with an old database, and no new TTL or session
 * would expire.
 *
 * A fault (an I/O error or corruption) is final. The replica reports it once,
 * fails all waiting requests, and accepts no new ones.
 *
 * After replica_init(), only this folder assigns the fields of the struct.
 */
#pragma once

#include <stdatomic.h>

#include "cluster/client/file_expiry.h"
#include "cluster/client/propose.h"
#include "cluster/client/read_index.h"
#include "cluster/client/session.h"
#include "cluster/client/session_expiry.h"
#include "cluster/disk/datadir.h"
#include "cluster/disk/vote.h"
#include "cluster/log/log.h"
#include "cluster/loop/loop.h"
#include "cluster/net/peer.h"
#include "cluster/raft/consensus.h"
#include "cluster/replica/lease.h"
#include "cluster/replica/pair_commit.h"
#include "cluster/replica/service_time.h"
#include "cluster/replica/throttle.h"
#include "store/base/check.h"
#include "store/fsm/applier.h"

enum {
	REPLICA_AHEAD_BYTES = 8 * 1024 * 1024,
	REPLICA_AHEAD_MS = 1000,
};

/*
 *   STARTING -----> RUNNING <--> INSTALLING
 *      |               ^
 *      +-> REPAIRING --+           any phase -> CLOSING
 *
 * The consensus core may be used only in RUNNING.
 */
enum replica_phase {
	REPLICA_STARTING,
	REPLICA_RUNNING,
	REPLICA_INSTALLING, /* A snapshot replaces the database. */
	REPLICA_REPAIRING, /* The database is corrupt; see snapshot/repair.h. */
	REPLICA_CLOSING,
};

/* Events for the node. They run on the loop unless stated otherwise. */
struct replica_callbacks {
	/* A new consensus core is running. */
	void (*started)(void *ctx);
	/* See replica_mark_changed(). */
	void (*state_changed)(void *ctx);
	/* All appends up to this log job are durable. */
	void (*persisted)(void *ctx, uint64_t job);
	void (*committed)(void *ctx, const struct entry *entry);
	/* Thread: apply; before the entry's proposals are answered. */
	void (*applied)(void *ctx, const struct entry *entry,
			const struct command_result *results, uint32_t n);
	/* A queued lock of this node's session was granted. Thread: apply. */
	void (*lock_granted)(void *ctx, uint64_t session, uint64_t seq);
	/* Thread: apply. */
	void (*session_opened)(void *ctx);
	/* The peer needs entries that were compacted. */
	void (*snapshot_needed)(void *ctx, uint64_t peer);
	void (*log_full_changed)(void *ctx, bool full);
	/* Called repeatedly while `saving_vote`. It must not call the core. */
	void (*blocked)(void *ctx);
	/* Called once; `fault` has the reason. Thread: any. */
	void (*failed)(void *ctx, bool database_corrupt);
};

struct replica_config {
	const char *name;
	const char *address;
	unsigned request_timeout_ms;
	unsigned election_timeout_ms;
	unsigned heartbeat_ms;
	unsigned session_timeout_ms;
	struct settings modes;
	unsigned guards_off; /* See consensus_config. */
	struct command_limits limits;
	struct store_config store; /* replica_open_store() sets `dir`. */
	/* A session to continue, unless its id is 0. */
	struct session_state session;
	const struct replica_callbacks *on;
	void *ctx;
};

/* The log writer's latest report to the loop. */
struct log_report {
	bool advanced; /* `job` and `index` are new. */
	uint64_t job;
	uint64_t index;
	bool full;
};

struct replica {
	/* Constant; the caller sets them before replica_init(). */
	struct replica_config config;
	struct loop *loop;
	struct datadir *datadir;
	struct peers *peers;
	const struct logger *logger;

	/* Set while the node opens. */
	struct vote *vote;
	struct log *log;
	struct store *store;
	struct applier *applier;

	/* Owned by the loop. */
	enum replica_phase phase;
	struct consensus *consensus;
	struct propose propose;
	struct read_index read_index;
	struct lease lease;
	struct pair_commit pair;
	struct session session;
	struct service_time service_time;
	struct session_expiry session_expiry;
	struct file_expiry file_expiry;
	struct apply_throttle throttle;
	uv_timer_t raft_timer;
	uv_timer_t expire_timer;
	uv_timer_t poll_timer;
	bool changed;
	bool removed; /* The cluster has removed this node. */
	bool log_full;
	uint64_t log_job;            /* The job number of the last append. */
	uint64_t log_write_ms;       /* The duration of the last write. */
	uint64_t awaited_commits_ms; /* See rpc_await_commits(). */
	/* A lone voter reads locally once it has applied this; or 0. */
	uint64_t local_reads_at;

	/* Owned by the log writer: it has borrowed the applier. */
	bool applier_borrowed;

	/* Owned by the apply thread: the cluster version of the last entry. */
	unsigned applied_version;

	/* Shared. */
	_Atomic uint64_t commit;
	/* Since when the log has had work without progress; or 0. */
	_Atomic uint64_t log_busy_ms;
	_Atomic uint64_t awaited; /* Applying this index wakes the loop. */
	_Atomic uint64_t lost_session;
	_Atomic uint64_t sessions_lost;
	struct histogram apply_durations;
	atomic_bool saving_vote;      /* The loop is inside loop_offload(). */
	atomic_bool upgrade_required; /* The log has an unknown command. */
	atomic_bool faulted;
	struct err fault; /* Constant once `faulted` is set. */
	struct loop_task report_task;
	struct loop_task abort_task;
	struct loop_task wake_task;
	struct loop_task session_task;
	struct loop_task version_task;
	struct mutex lock;
	struct cond cond;
	struct log_report report GUARDED_BY(lock);
	unsigned fetches GUARDED_BY(lock); /* Log reads in flight for peers. */
};

/* ---- Opening and closing, in this order -------------------------------- */

/* The data directory must be open. */
void replica_init(struct replica *r);
/* Errors: those of vote_open(), log_open(), store_open() and applier_open(). */
int replica_open_vote(struct replica *r, struct err *err) OFF_LOOP;
int replica_open_log(struct replica *r, struct err *err) OFF_LOOP;
int replica_open_store(struct replica *r, const char *dir,
		       struct err *err) OFF_LOOP;
int replica_open_applier(struct replica *r) OFF_LOOP;
/* A repair or a snapshot closes these in order to open them again. */
void replica_close_store(struct replica *r) OFF_LOOP;
void replica_close_applier(struct replica *r) OFF_LOOP;
/* Creates the timers. Owns: replica_stop() closes them. */
void replica_attach(struct replica *r) ON_LOOP;

/*
 * Writes the first entry of a new cluster, whose only voter is this node, to
 * the empty log, and waits until it is durable. Errors: -EIO, `err` is filled.
 */
int replica_bootstrap(struct replica *r, struct err *err) OFF_LOOP;

/* Enters REPAIRING, in which all requests are refused. */
void replica_begin_repair(struct replica *r) ON_LOOP;

/*
 * Creates the consensus core from the state on disk (stored_state.h) and enters
 * RUNNING. Errors: those of consensus_new().
 */
int replica_start(struct replica *r,
		  const struct consensus_start *stored) ON_LOOP;

/*
 * Frees the core so that a snapshot can be installed. Requests wait, or time
 * out, until the next replica_start().
 */
void replica_suspend(struct replica *r) ON_LOOP;

/* Enters CLOSING, before any module stops. */
void replica_begin_close(struct replica *r) ON_LOOP;
/* Fails all requests and closes the timers. */
void replica_stop(struct replica *r) ON_LOOP;
/* Ends the log writer and the apply thread. The loop must still run. */
void replica_close(struct replica *r) OFF_LOOP;
/* Closes the store and the vote, after the loop has ended. */
void replica_fini(struct replica *r) OFF_LOOP;

/* ---- Running ----------------------------------------------------------- */

/* Sends what is queued and arms the timers. Call it after each loop round. */
void replica_poll(struct replica *r) ON_LOOP;

/*
 * Notes that the role, the members, a connection or the disk state has changed.
 * The state_changed callback follows at the end of the loop round, once for all
 * changes, or in replica_flush_changes().
 */
static inline void replica_mark_changed(struct replica *r)
{
	r->changed = true;
}

static inline void replica_mark_removed(struct replica *r)
{
	r->removed = true;
	replica_mark_changed(r);
}

static inline void replica_flush_changes(struct replica *r)
{
	if (r->changed) {
		r->changed = false;
		r->config.on->state_changed(r->config.ctx);
	}
}

/* Checks a result of the core: it may fail only after a reported fault. */
static inline void replica_check(struct replica *r, int rv)
{
	CHECK(rv == 0 || atomic_load(&r->faulted));
}

/* Whether a fault or an unknown command has stopped the applying of entries. */
static inline bool replica_is_halted(const struct replica *r)
{
	return atomic_load(&r->faulted) || atomic_load(&r->upgrade_required);
}

/*
 * Whether the store has reached CLUSTER_VERSION_OLDEST. Until then the node
 * opens no session, so it submits no proposal, and completes no read barrier.
 */
bool replica_may_serve(const struct replica *r) ANY_THREAD;

/* Directs proposals and read barriers to the leader in `view`. */
void replica_set_leader(struct replica *r,
			const struct consensus_view *view) ON_LOOP;

/*
 * Lets a lone voter that may serve skip the read barrier, as soon as it has
 * applied everything that is committed now; see read_index.h.
 */
void replica_allow_local_reads(struct replica *r, bool allowed) ON_LOOP;

/*
 * Appends a command without a session as an entry of its own.
 * Errors: those of consensus_submit().
 */
int replica_submit_command(struct replica *r,
			   const struct command *command) ON_LOOP;

/* See consensus_transfer(). Errors: also -EAGAIN outside RUNNING. */
int replica_transfer_leadership(struct replica *r, uint64_t id) ON_LOOP;

/* Returns when the vote is durable. An error is a fault. */
int replica_save_vote(struct replica *r, uint64_t term,
		      uint64_t voted_for) ON_LOOP;

/* Raises a fault because a call of the store returned `rv`. */
void replica_fail_database(struct replica *r, int rv) ANY_THREAD;
