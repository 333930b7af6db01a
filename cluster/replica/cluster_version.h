/*
 * Follows the cluster version (store/format/version.h) on this node.
 *
 *   leader      cluster_version_raise()   appends COMMAND_RAISE_VERSION
 *   every node  store_apply()             records the version in the database
 *               cluster_version_update()  saves it in the identity file, and
 *                                         then refuses older peers
 *
 * The identity file keeps the version when the database is lost, and it stops
 * an older program before that program changes any file.
 *
 * A new cluster takes these steps in reverse: its first node saves the version,
 * and a leader that has saved a higher version than its database holds appends
 * the command ahead of all proposals. No crash can therefore leave a new
 * cluster at an old version. A leader raises a cluster of an old release to
 * CLUSTER_VERSION_OLDEST in the same way; see replica_may_serve().
 */
#pragma once

#include "cluster/loop/job.h"
#include "cluster/replica/replica.h"

struct cluster_version {
	/* Constant; the caller sets them. */
	struct replica *replica;
	struct connection_identity *identity;

	/* Owned by the loop. */
	/* The last term in which cluster_version_update() raised it. */
	uint64_t raised_term;
	int save_error;
	struct job save_job;
	/* Owned by the job while it runs. */
	struct datadir datadir;
	unsigned saving;
};

/* Sets identity->cluster_version. The store must be open. */
void cluster_version_start(struct cluster_version *v) ON_LOOP;

/*
 * Saves the newest version if this node has just created a cluster. It must
 * precede replica_start(). Errors, with `err` filled: -EIO, -ENOSPC.
 */
int cluster_version_bootstrap(struct cluster_version *v,
			      struct err *err) OFF_LOOP;

/* Call it after each change of the replica, before replica_set_leader(). */
void cluster_version_update(struct cluster_version *v,
			    const struct consensus_view *view) ON_LOOP;

/* Appends the command. Errors: those of consensus_submit(). */
int cluster_version_raise(struct cluster_version *v, unsigned version) ON_LOOP;
