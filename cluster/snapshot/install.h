/*
 * Installs a received snapshot: replaces the database, aligns the log with it,
 * and restarts the consensus core.
 *
 *   loop  install_received()  suspend the replica: no append, apply or send
 *   pool  inspect_work()      open the snapshot, read its index and term
 *   loop  inspect_done()      check the term against the vote
 *   pool  swap_work()         finish applying, point `current` at the snapshot,
 *                             and make it the store
 *   loop  swap_done()         compact or reset the log
 *   loop  install_poll()      wait until the log is durable: the new core
 *                             takes every entry to be durable
 *   pool  load_work()         read the stored state
 *   loop  load_done()         start the replica, as after a restart
 *
 * Reads continue throughout, from the old database until the swap.
 *
 * No acknowledged entry is lost. If the log has the snapshot's last entry, the
 * later entries stay. Otherwise they were never committed, and the log is
 * reset.
 *
 * A crash leaves either the old or the new database, and the log may not be
 * aligned with the new one yet. The file `current` therefore records when the
 * alignment is durable. Until then a start resets a log that does not match.
 * Afterwards a mismatch is corruption: an empty log must not silently replace
 * acknowledged entries.
 *
 * A follower needs a snapshot, which log events call a checkpoint, if the
 * leader has compacted the entries that it lacks (compaction.h), or if its
 * database is corrupt (repair.c). These steps precede the installation:
 *
 *   store/history/fit.h  the leader omits history for which there is no room
 *   send.c, retention.c  it streams its database, and retains later entries
 *   receive.c            the follower saves the files, and verifies them
 */
#pragma once

#include "cluster/loop/job.h"
#include "cluster/replica/replica.h"
#include "cluster/snapshot/compaction.h"
#include "cluster/snapshot/receive.h"
#include "store/base/histogram.h"

/* The state of one installation. */
struct install_attempt {
	struct datadir datadir; /* A copy that the pool may change. */
	char dir[DATADIR_PATH_MAX];
	uint64_t index;
	uint64_t term;
	uint64_t began_us;
	bool is_repair;
	bool switched;   /* `current` names the new database. */
	bool no_applier; /* The applier did not restart, which is a fault. */
	bool awaits_log;
	struct consensus_start stored;
	int rv;
};

struct install {
	/* Constant. */
	struct replica *replica;
	struct compaction *compaction;
	struct snapshot_receiver *receiver;

	/* Owned by the loop, or by a job while it runs. */
	bool pending; /* A received snapshot waits for a flush to end. */
	struct job job;
	struct install_attempt attempt;
	/* The log job that makes the alignment durable; 0 once recorded. */
	uint64_t aligned_at;
	struct job record_job;
	struct datadir record; /* A copy that record_job may change. */

	struct histogram durations; /* Of completed installations; shared. */

	/* The lock also guards the writes to replica->datadir->db. */
	struct mutex lock;
	struct cond idle;
	bool active GUARDED_BY(lock);
};

void install_init(struct install *install, struct replica *replica,
		  struct compaction *compaction,
		  struct snapshot_receiver *receiver);
void install_fini(struct install *install);

/* Completes an alignment that a crash interrupted. Call it before the start. */
void install_recover(struct install *install) OFF_LOOP;

/* Returns the lowest snapshot index that can repair the database. */
uint64_t install_repair_index(const struct replica *replica);

/* Whether a snapshot that ends at `index` is worth receiving. */
bool install_wants(const struct install *install, uint64_t index) ON_LOOP;

/* Installs the durable snapshot in datadir_next_db(), now or when possible. */
void install_received(struct install *install) ON_LOOP;

/* Continues what waits for a flush or the log. Call it in each loop round. */
void install_poll(struct install *install) ON_LOOP;

/* All appends up to this log job are durable. */
void install_persisted(struct install *install, uint64_t job) ON_LOOP;

bool install_is_active(struct install *install) ANY_THREAD;

/* Copies the path of the database that is in use. */
void install_database_path(struct install *install,
			   char path[DATADIR_PATH_MAX]) ANY_THREAD;

/* Waits for the end of an installation. None begins in the phase CLOSING. */
void install_wait(struct install *install) OFF_LOOP;
