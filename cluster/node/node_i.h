/*
 * struct node; private to node.c and to the files that have a section below:
 * each does a part of what the node is.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "cluster/client/propose.h"
#include "cluster/client/read_index.h"
#include "cluster/client/session.h"
#include "cluster/client/session_expiry.h"
#include "cluster/disk/ballast.h"
#include "cluster/disk/datadir.h"
#include "cluster/disk/repair_hints.h"
#include "cluster/disk/space.h"
#include "cluster/disk/vote.h"
#include "cluster/log/log.h"
#include "cluster/loop/loop.h"
#include "cluster/membership/change.h"
#include "cluster/net/peer.h"
#include "cluster/node/node.h"
#include "cluster/node/progress.h"
#include "cluster/node/quota.h"
#include "cluster/quarantine/duplicate.h"
#include "cluster/quarantine/quarantine.h"
#include "cluster/quarantine/rollback.h"
#include "cluster/raft/consensus.h"
#include "cluster/replica/throttle.h"
#include "cluster/snapshot/compaction.h"
#include "cluster/snapshot/receive.h"
#include "cluster/snapshot/send.h"
#include "store/fsm/applier.h"

/* What the log writer has to tell the loop. */
struct durable_news {
	uint64_t job;
	uint64_t index;
	bool any;
	bool full;
};

/* Its address is another one than before; see moved.c. */
struct moved {
	bool pending; /* The members do not know it, or it is not saved. */
	bool asking;
	int error; /* What asking said last. */
	uv_timer_t timer;
	struct membership_request asked;
	uv_work_t work;
	struct datadir datadir; /* A copy: others read the node's. */
	int rv;
};

/* Its database comes from the others; see repair.c. */
struct repair {
	bool active; /* There is no core, until it has come. */
	bool begun;  /* The start's checks are over: peers may connect. */
	char damaged_db[DATADIR_PATH_MAX];
	struct repair_hints_members known; /* As of before the start. */
	uint64_t led_ms;                   /* When last somebody led. */
	uint64_t heard_ms;                 /* When last a piece of it came. */
	bool saving;
	uv_work_t work;
	struct repair_hints_members saved; /* Of the pool while `saving`. */
	int rv;
	int save_error; /* What saving said last. */
};

/* The state that was logged last; see events.c. */
struct events {
	uint64_t leader;
	uint64_t term;
	uint64_t quorum_lost_ms; /* 0: no loss was logged. */
	unsigned members;
	unsigned voters;
	bool election;
	bool had_quorum;
	bool stalled;
	bool quota;
};

struct node {
	/* Constant after node_open(). */
	struct node_config config;
	struct logger logger;
	char name[NODE_NAME_MAX];
	char address[NODE_ADDRESS_MAX];
	char *join; /* Or NULL. */
	struct datadir datadir;
	struct vote *vote;
	struct store *store;
	struct log *log;
	struct applier *applier;
	struct loop loop;
	bool loop_open;
	bool loop_ready; /* What lives on the loop was initialised. */
	bool traffic_ready;

	/* Owned by the loop. */
	struct consensus *consensus;
	struct propose propose;
	struct read_index readindex;
	struct session session;
	struct session_expiry liveness;
	struct peers peers;
	struct connection_identity identity;
	struct membership membership;
	struct moved moved;
	struct repair repair;
	struct rollback rollback;
	struct quarantine quarantine;
	struct snapshot_sender sender;
	struct snapshot_receiver receiver;
	bool install_waits;      /* For a flush that is under way. */
	struct install *install; /* Waits for the log; or NULL. */
	uv_timer_t join_timer;
	char join_address[NODE_ADDRESS_MAX];
	const char *join_next; /* Where the next address begins. */
	int join_error;        /* The most informative failure, or 0; */
	char join_error_address[NODE_ADDRESS_MAX]; /* the member asked. */
	uint64_t listening_ms; /* When the port was opened. */
	bool adopting;
	bool removed; /* The cluster does not want this node any more. */
	bool told_removed;
	struct ballast ballast;
	struct compaction compaction;
	struct space space;
	uv_timer_t raft_timer;
	uv_timer_t expire_timer;
	uv_timer_t soon_timer; /* To tell of a commit, or for the pace. */
	struct pace pace;
	struct progress progress;
	struct events events;
	bool saving_vote;  /* The loop is inside loop_offload(). */
	uint64_t fresh_at; /* Applied index from which reads are fresh. */
	bool log_full;
	uint64_t log_job; /* Of the last append. */
	uint64_t fit_job; /* Shows that the log fits, see fit.c; 0: it does. */
	bool fit_saving;
	bool told_full;
	uint64_t relieved_ms; /* When it led, and wanted another to; or 0. */
	/* What the leader said last. */
	struct wire_match told_matches[WIRE_MATCHES_MAX];
	unsigned n_told_matches;
	bool role_changed;
	bool closing;

	/* Owned by the log writer. */
	bool claimed; /* The applier, which is to be helped. */

	/* Shared. */
	_Atomic uint64_t next_ticket;
	_Atomic uint64_t commit;
	/* Since when the log has got no further with what it has; or 0. */
	_Atomic uint64_t log_waits_ms;
	_Atomic uint64_t loop_ms; /* The end of the loop's last round. */
	struct quota quota;
	_Atomic uint64_t awaited; /* Applied index the loop waits for. */
	atomic_bool faulted;
	atomic_bool upgrade_required;
	struct loop_task durable_task;
	struct loop_task fault_task;
	struct loop_task applied_task;
	struct loop_task session_task;
	atomic_bool session_lost;
	_Atomic uint64_t lost_session; /* Which one. */
	struct mutex lock;
	struct cond serving_cond;
	struct durable_news news GUARDED_BY(lock);
	struct node_status status GUARDED_BY(lock); /* As last published. */
	/* As last published; last_contact_ms is the time of it. */
	struct node_member members[NODE_MEMBERS_MAX] GUARDED_BY(lock);
	unsigned n_members GUARDED_BY(lock);
	uint64_t quorum_lost_ms GUARDED_BY(lock);   /* 0: it is not. */
	struct node_delays delays GUARDED_BY(lock); /* Written by the loop. */
	bool session_open GUARDED_BY(lock);
	bool installing GUARDED_BY(lock);
	unsigned fetches GUARDED_BY(lock); /* Reads of the log, for peers. */
	bool fresh GUARDED_BY(lock);
};

/* The callbacks that driver.c gives to the layers; ctx is the node. */
extern const struct consensus_io driver_io_template;

/* traffic.c */
extern const struct propose_io traffic_propose_io;
extern const struct read_index_io traffic_readindex_io;
bool traffic_send(void *ctx, uint64_t peer, const struct raft_message *m,
		  struct entry *const *entries);
void traffic_fetch(void *ctx, uint64_t peer, uint64_t first, size_t n) ON_LOOP;
/* The new core hears of the connections there are. */
void traffic_reconnect(struct node *node) ON_LOOP;
/* Listens, unless address is NULL. Errors: those of peers_start(). */
int traffic_start(struct node *node, const struct sockaddr *address) ON_LOOP;
void traffic_stop(struct node *node) ON_LOOP;
/* Until nobody reads the log; nobody begins after the node is closing. */
void traffic_wait(struct node *node) OFF_LOOP;

/* joining.c */

/* A member invites this node into its cluster; see peers_config. */
void joining_adopt(void *ctx, uint64_t cluster_id) ON_LOOP;
void joining_start(struct node *node) ON_LOOP;
/* Asks to be let in now, then each second. */
void joining_now(struct node *node) ON_LOOP;
void joining_stop(struct node *node) ON_LOOP;
/* The node has no cluster and no --join, and no cluster has dialled it. */
bool joining_looks_new(const struct node *node) ON_LOOP;
/* See node_status.uninitialised. */
bool joining_is_uninitialised(const struct node *node) ON_LOOP;
/* --bootstrap has created a cluster while those in --join were unreachable. */
bool joining_is_second_cluster(const struct node *node,
			       const struct consensus_view *view) ON_LOOP;
/* See node_status.admission. */
void joining_explain(struct node *node, const struct consensus_view *view,
		     char out[NODE_ADMISSION_MAX]) ON_LOOP;
/* The first address of a list that is not empty; returns where it goes on. */
const char *joining_split(const char *list, char address[NODE_ADDRESS_MAX]);

/*
 * The list without the node's own address, as all nodes may be given the same
 * one; NULL: nothing is left. Owns: free() it.
 */
char *joining_others(const char *list, const char *own);

/* founder.c */

/* False: one of those that --join names belongs to a cluster. */
bool founder_is_first(struct node *node) OFF_LOOP;

/* open.c */

struct starting {
	struct node *node;
	struct consensus_start start;
	const struct sockaddr *address; /* To listen on. */
	int rv;
};

/* What log, vote and database hold. Errors: -EBADMSG, -EIO. */
int start_collect(struct node *node, struct starting *starting) OFF_LOOP;
/* Makes the core of it; starting->rv is what consensus_new() said. */
void start_consensus(struct node *node, struct starting *starting) ON_LOOP;
/* Frees what was collected. */
void start_release(struct starting *starting);
int open_applier(struct node *node) OFF_LOOP;
/* The one in `dir` becomes the node's. Errors: those of store_open(). */
int open_store(struct node *node, const char *dir, struct err *err) OFF_LOOP;

/* repair.c */

/*
 * Opens the database; vote and log are open. If it is damaged and others have
 * what was in it, an empty one, and node->repair.active is true: then comes
 * repair_begin(), and the core is not started.
 * Errors: those of store_open().
 */
int repair_open_store(struct node *node, struct err *err) OFF_LOOP;
void repair_begin(void *node) ON_LOOP;
/* The least index of a database that is of use. Thread: loop. */
uint64_t repair_least(const struct node *node);
/* NEWS of a peer. */
void repair_told(struct node *node, const struct peer *peer,
		 const struct wire_status *news) ON_LOOP;
/* A peer's CHECKPOINT_REQUEST. */
void repair_asked(struct node *node, const struct peer *peer,
		  uint64_t index) ON_LOOP;
/* Any message, while there is no core. */
void repair_heard(struct node *node, const struct peer *peer,
		  const struct wire_message *m) ON_LOOP;
/* While there is no core: a peer says that this node is no member. */
void repair_removed(struct node *node, uint64_t by, uint64_t term) ON_LOOP;
/* What is to be installed is of this term. Errors: -EIO, the node has failed.
 */
int repair_raise_vote(struct node *node, uint64_t term) ON_LOOP;
/* There is a core. */
void repair_done(struct node *node) ON_LOOP;
/* Members have changed. */
void repair_note_members(struct node *node,
			 const struct consensus_view *view) ON_LOOP;
/* The database is damaged; the next start shall know. */
void repair_mark(struct node *node, const struct err *err) ANY_THREAD;

/* moved.c */

/* After datadir_open(). Errors: those of datadir_set_address(). */
int moved_begin(struct node *node, struct err *err) OFF_LOOP;
void moved_init(struct node *node) ON_LOOP;
void moved_stop(struct node *node) ON_LOOP;
/* Members or leader have changed. */
void moved_look(struct node *node, const struct consensus_view *view) ON_LOOP;

/* fit.c */

/* Before what the log has is read for the core. */
void fit_at_start(struct node *node) OFF_LOOP;
/* The database is another one; the log goes on where it ends. */
void fit_installed(struct node *node, bool repaired) ON_LOOP;
/* Appends up to this job are durable. */
void fit_durable(struct node *node, uint64_t job) ON_LOOP;

/* install.c */

/* The transfer's callbacks; ctx is the node. */
bool install_wanted(void *ctx, uint64_t index);
void install_arrived(void *ctx);
/* Begins, if it waited for a flush. */
void install_tick(struct node *node) ON_LOOP;
/* Goes on with one that waited until the log is on disk. */
void install_collect(struct node *node) ON_LOOP;
/* Until none is under way; none begins after the node is closing. */
void install_wait(struct node *node) OFF_LOOP;

/* hold.c */

/* The log may become this large for that, or as large as all values. */
enum { HOLD_BYTES = 1024 * 1024 * 1024 };

/*
 * Who gets a checkpoint, or got one, has so much of the log; 0: there is
 * nobody, or the log has become too large to wait.
 */
uint64_t hold_log(void *ctx);

/* driver.c */

/* What a call of consensus_*() has returned. */
void driver_handle(struct node *node, int rv) ON_LOOP;
void driver_session_lost(void *ctx, uint64_t session);
/* The node cannot go on; because of damage in its database? */
void driver_fault(struct node *node, const struct err *err, bool of_database);
void driver_database_fault(struct node *node, int rv) ANY_THREAD;
void driver_flush_fault(void *ctx, int rv);
/* Errors: -EIO, the node has failed. */
int driver_save_vote(void *ctx, uint64_t term, uint64_t voted_for);
/* See snapshot_sender_progress(). */
uint64_t driver_streamed(void *ctx);

int driver_submit(void *ctx, struct entry *entry);
void driver_log_durable(void *ctx, uint64_t job, uint64_t index);
void driver_log_told(void *ctx);
void driver_log_full(void *ctx, bool full);
void driver_log_fault(void *ctx, const struct err *err);
void driver_applied(void *ctx, const struct entry *entry,
		    const struct command_result *results, uint32_t n);
void driver_apply_fault(void *ctx, const struct entry *entry, int rv);
void driver_session_opened(void *ctx);
void driver_space_looked(void *ctx);
void driver_wake(struct loop_task *applied_task);
/* What has changed holds from now on, not only when the loop comes round. */
void driver_catch_up(struct node *node) ON_LOOP;
/* Before the loop waits. */
void driver_idle(void *ctx);

/* full.c: the disk of this node, or of another one, is full, or no more. */
void full_look(struct node *node, const struct consensus_view *view) ON_LOOP;

/* publish.c */

/* Works out what this node may do now, and tells .status. */
void driver_publish(struct node *node) ON_LOOP;
/* Updates the delays in the status and the deadlines of new requests. */
void driver_publish_delays(struct node *node) ON_LOOP;

/* events.c */

/* Logs what has changed in the published status. */
void events_log(struct node *node, const struct consensus_view *view) ON_LOOP;

/* node.c */

/* Admits and cancels posted requests, from inside loop_offload(). */
void node_run_requests(struct node *node) ON_LOOP;
