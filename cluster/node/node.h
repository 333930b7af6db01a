/*
 * One node: its data directory, log, database and threads; what the mount and
 * the library are built on. Several nodes may live in one process.
 *
 * A stand-alone node is a cluster of one voter; there is no other code path.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/client/propose.h"
#include "cluster/client/read_index.h"
#include "store/base/err.h"
#include "store/base/logger.h"
#include "store/store.h"

enum {
	NODE_NAME_MAX = 64,
	NODE_ADDRESS_MAX = 256,
	NODE_TOKEN_MIN = 16, /* Bytes; shorter ones can be guessed. */
	NODE_TOKEN_MAX = 4096,
	NODE_ADMISSION_MAX = 768,
};

struct node;

struct node_config {
	const char *data_dir;
	const char *name;      /* 1 to NODE_NAME_MAX - 1 bytes. */
	const char *advertise; /* HOST:PORT that others reach this node at. */
	const char *listen;    /* HOST:PORT; NULL: nobody reaches it. */
	/* Addresses of members, with commas; NULL or "": none. */
	const char *join;
	const uint8_t *token; /* The cluster's secret. */
	size_t token_len;     /* 0: none; at most NODE_TOKEN_MAX. */
	bool bootstrap;       /* Make a cluster of one if there is none. */
	unsigned request_timeout_ms;
	unsigned election_timeout_ms;
	unsigned heartbeat_ms;
	unsigned session_timeout_ms; /* Of a node that nobody hears of. */
	uint64_t value_max_bytes;
	uint64_t quota_bytes; /* Of all files together; 0: no limit. */
	uint64_t inodes_max;  /* The same of their number. */
	/* Free space kept on the data disk, and the ballast's size. */
	uint64_t disk_reserve_bytes;
	const struct logger *logger;
	/* Of the log, after which the database is flushed; 0: the usual. */
	uint64_t checkpoint_bytes;
	unsigned guards_off; /* As in consensus.h: for tests that show why. */

	void *ctx;
	/*
	 * Whether this node's programs have a file open that has no name any
	 * more, see store_config. Runs on the apply thread; must not block.
	 * NULL: they have none.
	 */
	bool (*is_open_cb)(void *ctx, uint64_t ino);
	/*
	 * A LOCK of this node's with the result LOCK_QUEUED was granted: the
	 * one with this number in this session. Not told if a checkpoint took
	 * the place of the entry that did it: store_lock_is_waiting() knows.
	 * Runs on the apply thread; must not block. NULL: nobody asks.
	 */
	void (*grant_cb)(void *ctx, uint64_t session, uint64_t seq);
	/*
	 * Something was changed, see store_config. Runs on the apply thread and
	 * on others, one at a time; must not block. NULL: nobody asks.
	 */
	void (*changed_cb)(void *ctx, const struct store_change *change);
	/*
	 * The cluster has removed this node, or had before it was started.
	 * Called once, on the loop; must not block. NULL: nobody asks.
	 */
	void (*removed_cb)(void *ctx);
	/*
	 * The node cannot go on: the process ends with err->exit_status. What
	 * waits is answered; nothing is proposed or fresh any more. Called
	 * once, on any thread.
	 */
	void (*fault_cb)(void *ctx, const struct err *err);
};

/*
 * Opens everything, recovers, and starts the threads; returns when the state
 * of before is readable. Errors, with `err` filled: see err_exit.
 * Owns: node_close() it. Thread: any but the loop.
 */
int node_open(struct node **out, const struct node_config *config,
	      struct err *err) OFF_LOOP;

/*
 * Lets another voter lead, if this node does and one is connected, so that the
 * others go on without a gap when this one is closed. Returns when it is done,
 * or after two election timeouts. All else goes on; it may come to lead again.
 * But calls that wait for room on a full disk are answered.
 */
void node_leave(struct node *node) OFF_LOOP;

/*
 * Hands over, too. Answers what is under way (or lets it run into -EROFS and
 * -ETIMEDOUT), stops the threads, makes the state durable. NULL is accepted.
 */
void node_close(struct node *node) OFF_LOOP;

/*
 * Waits until the node serves: it has a session, and for a lone voter, is the
 * leader and has applied its log. Returns at once (0) for a node that is no
 * member of a cluster and was not told to bootstrap one, and when the log has
 * commands of a newer version, or the database comes from the others: such a
 * node can be asked for its status only.
 * Errors: -ETIMEDOUT; -EIO: a fault came first, see fault_cb.
 */
int node_wait_serving(struct node *node, unsigned timeout_ms) OFF_LOOP;

/* For reads (store.h); never for store_apply(). */
struct store *node_store(struct node *node) ANY_THREAD;

/*
 * A read of the store met damage (-EBADMSG): the node must not go on serving,
 * see fault_cb.
 */
void node_damaged(struct node *node) ANY_THREAD;

/*
 * A number for node_withdraw() to know a proposal or gate by; to be put into
 * p->ticket or gate->ticket before it is handed in. Never 0, never used again.
 */
uint64_t node_ticket(struct node *node) ANY_THREAD;

/*
 * Proposes p->command. p->cb comes exactly once, perhaps on another thread
 * before this returns, but never from inside this call. p->ticket is 0 or from
 * node_ticket().
 */
void node_propose(struct node *node, struct proposal *p) ANY_THREAD;

/*
 * Saves waking another thread: what this one proposes or asks between these two
 * is sent off by the second, if nobody else is about to. Callbacks may come
 * from inside that one: of anything, so it is to be called without a lock that
 * they take. Nothing may be waited for in between. Thread: see
 * loop_run_inline().
 */
void node_gather(struct node *node) OFF_LOOP;
void node_help(struct node *node) OFF_LOOP;

/*
 * Withdraws the proposal or gate of this ticket, if it is not in an entry yet:
 * its callback comes with -EINTR. With `abandon` it comes in any case, and the
 * outcome is unknown. Nothing happens if it was answered already: that is why
 * it goes by number.
 */
void node_withdraw(struct node *node, uint64_t ticket, bool abandon) ANY_THREAD;

/* Whether commands of this node are sent in this session now. */
bool node_is_own_session(struct node *node, uint64_t session) ANY_THREAD;

/*
 * A block of inode numbers that only this node may give to new files, for
 * COMMAND_CREATE. Taken from a stock that is refilled ahead of need.
 * Returns a number, or 0: the stock is empty just now (let the command choose:
 * ino 0).
 */
uint64_t node_take_ino(struct node *node) ANY_THREAD;

/*
 * The read gate. A read that begins after node_gate() said yes sees every
 * change that returned anywhere before the call.
 *
 * true: now, go on. False: gate->cb comes exactly once, later: status 0, or
 * -ETIMEDOUT: freshness could not be proved in time; -EINTR: withdrawn.
 * The callback runs on the loop or the apply thread: it must not block.
 */
bool node_gate(struct node *node, struct read_barrier *gate) ANY_THREAD;

enum node_change_op {
	NODE_ADD = 1,      /* argument: HOST:PORT of a blank node. */
	NODE_REMOVE = 2,   /* An address, id or name of a member. */
	NODE_TRANSFER = 3, /* Leadership to that member. */
};

/*
 * A change of the members. Done (status 0) when this node knows the members
 * that it has led to. Errors: see membership_cb in member.h, and -EINTR:
 * withdrawn, it may go on all the same.
 */
struct node_change {
	enum node_change_op op;
	const char *argument;
	uint64_t ticket; /* 0, or from node_ticket(). */
	/* Once, later, on the loop; must not block. */
	void (*cb)(void *ctx, int status);
	void *ctx;
};

/* Asks the leader for it. What it points to is copied. */
void node_change(struct node *node,
		 const struct node_change *change) ANY_THREAD;

enum node_state {
	NODE_STARTING,
	NODE_UNJOINED,
	NODE_FOLLOWER,
	NODE_CANDIDATE,
	NODE_LEADER,
	NODE_REMOVED,
	NODE_UPGRADE_REQUIRED, /* The log has commands newer than we are. */
	NODE_REPAIRING, /* Its database is damaged; it waits for another. */
	NODE_FAILED,
	NODE_QUARANTINED, /* Its data directory is a copy; see `reason`. */
};

/* What the state is called in .status: "leader", "upgrade-required"... */
const char *node_state_name(enum node_state state);

/*
 * Conditions that delay requests although there is a quorum; 0: none. In a
 * node_status they are durations, inside the node they are start times.
 */
struct node_delays {
	uint64_t read_ms;       /* Committed entries are not applied. */
	uint64_t write_ms;      /* New entries are not applied. */
	uint64_t lag_ms;        /* This node is behind the leader. */
	uint64_t leader_log_ms; /* The leader's log does not become durable. */
	uint64_t session_ms;    /* This node has no session. */
};

struct node_quota {
	uint64_t bytes;
	uint64_t bytes_max; /* The leader's limits; 0: none. */
	uint64_t inodes;
	uint64_t inodes_max;
	bool bytes_exhausted;
	bool inodes_exhausted;
};

struct node_status {
	uint64_t id;
	uint64_t cluster_id;
	char name[NODE_NAME_MAX];
	char address[NODE_ADDRESS_MAX];
	enum node_state state;
	uint64_t leader_id; /* 0: unknown. */
	char leader_address[NODE_ADDRESS_MAX];
	uint64_t term;
	uint64_t commit;
	uint64_t applied;
	uint64_t log_first;
	uint64_t log_last;
	unsigned voters;
	unsigned voters_reachable; /* This node included. */
	bool has_quorum;
	uint64_t no_quorum_ms; /* For how long; 0: there is one. */
	bool disk_full;
	char reason[256]; /* Of the last trouble, or "". */
	bool damaged;     /* It failed, since its data is damaged. */
	uint64_t db_bytes;
	uint64_t log_bytes;
	uint64_t disk_free_bytes;
	uint64_t pending;      /* Proposals not answered yet. */
	uint64_t log_waits_ms; /* For its disk, for how long; or 0. */
	unsigned request_timeout_ms;
	uint64_t loop_idle_ms; /* Since the event loop's last round. */
	struct node_delays delays;
	struct node_quota quota;
	bool in_snapshot;  /* It receives or installs a snapshot. */
	bool cluster_full; /* The disks of other members block writes. */
	/*
	 * The node has no data, and nothing indicates that it should have any.
	 * Only then is its empty tree true without a read barrier.
	 */
	bool uninitialised;
	/* A problem with joining a cluster, and its remedy; or "". */
	char admission[NODE_ADMISSION_MAX];
};

enum { NODE_MEMBERS_MAX = 15 };

struct node_member {
	uint64_t id;
	char name[NODE_NAME_MAX]; /* "" until it was connected. */
	char address[NODE_ADDRESS_MAX];
	bool voter; /* Else a standby that catches up. */
	bool leader;
	bool reachable;
	int error;      /* Of the last try to reach it: negative errno, or 0. */
	uint64_t match; /* Index that the leader knows it to have; 0: none. */
	int64_t last_contact_ms; /* Ago; -1: never. */
};

/* The members as of a second ago at most. Never blocks. Returns how many. */
unsigned node_members(struct node *node,
		      struct node_member out[NODE_MEMBERS_MAX]) ANY_THREAD;

/* Never blocks. */
void node_status(struct node *node, struct node_status *out) ANY_THREAD;
