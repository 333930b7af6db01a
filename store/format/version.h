/*
 * The cluster version selects the commands, records and protocol that a cluster
 * uses. It is replicated, and only rises, once every member supports the new
 * one. Each feature that an older program cannot handle names its version here.
 */
#pragma once

enum {
	CLUSTER_VERSION_FIRST = 1,
	/* Nodes with credentials refuse connections in plain text. */
	CLUSTER_VERSION_ENCRYPTION = 2,
	CLUSTER_VERSION_LEARNERS = 2,
	CLUSTER_VERSION_LEASES = 3,
	/* Revisions, events, fences and the name index. */
	CLUSTER_VERSION_EVENTS = 4,
	CLUSTER_VERSION_EXPIRY = 4,
	CLUSTER_VERSION_TRANSACTIONS = 4,
	CLUSTER_VERSION_DEPTH_LIMIT = 5, /* See TREE_DEPTH_MAX. */
	/* Directory permissions and limits for the files that users expire. */
	CLUSTER_VERSION_USER_EXPIRY = 5,
	CLUSTER_VERSION_SETTINGS = 5, /* Peers tell each other theirs. */
	CLUSTER_VERSION_LOCK_USERS = 5,
	CLUSTER_VERSION_EDITS = 5, /* In transactions. */
	CLUSTER_VERSION_CHECK = 5,
	CLUSTER_VERSION_HISTORY = 5,
	/* The history keeps removed files in place, and thins by path. */
	CLUSTER_VERSION_REMOVED_FILES = 6,
	/* Transactions have guards, claims, and edits at any depth. */
	CLUSTER_VERSION_GUARDS = 6,
	CLUSTER_VERSION_CONFIGURE = 6, /* The cluster stores settings. */
	CLUSTER_VERSION_PAIR_COMMIT = 6,
	/* The cluster stores read-mode and without-quorum. */
	CLUSTER_VERSION_MODES = 7,
	CLUSTER_VERSION_LOCK_RECORDS = 7, /* See event.is_lock_record. */
	/* The history drops single changes, and counts no holes. */
	CLUSTER_VERSION_HISTORY_GAPS = 7,
	/* The highest version that this program supports. */
	CLUSTER_VERSION_NEWEST = 7,
};
