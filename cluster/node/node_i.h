/*
 * struct node, private to this folder. A node owns one instance of each module
 * and connects their callbacks; code in other folders does not see it.
 */
#pragma once

#include "cluster/disk/space.h"
#include "cluster/membership/address_change.h"
#include "cluster/membership/change.h"
#include "cluster/membership/formation.h"
#include "cluster/membership/join.h"
#include "cluster/membership/other_cluster.h"
#include "cluster/net/credential_watch.h"
#include "cluster/node/applied_file.h"
#include "cluster/node/comparison.h"
#include "cluster/node/disk_full.h"
#include "cluster/node/events.h"
#include "cluster/node/hung_disk.h"
#include "cluster/node/node.h"
#include "cluster/node/pruning.h"
#include "cluster/node/quota.h"
#include "cluster/node/stale_reads.h"
#include "cluster/node/status.h"
#include "cluster/node/tree_check.h"
#include "cluster/node/witness.h"
#include "cluster/quarantine/missing_address.h"
#include "cluster/quarantine/missing_data.h"
#include "cluster/quarantine/quarantine.h"
#include "cluster/quarantine/rollback.h"
#include "cluster/quarantine/superseded.h"
#include "cluster/replica/cluster_version.h"
#include "cluster/replica/replica.h"
#include "cluster/snapshot/compaction.h"
#include "cluster/snapshot/install.h"
#include "cluster/snapshot/receive.h"
#include "cluster/snapshot/repair.h"
#include "cluster/snapshot/send.h"

/* How far node_open() has come, and so what node_close() has to undo. */
enum open_stage {
	OPENED_NOTHING,
	OPENED_DATADIR,
	OPENED_LOOP,
	OPENED_MODULES,
	OPENED_PORT,
};

struct node {
	/* Constant after node_open(). */
	struct node_config config; /* Its strings last only while opening. */
	struct logger logger;
	struct connection_identity identity; /* The loop sets cluster_id. */
	enum open_stage stage;

	/* The modules, from the lowest layer up. */
	struct loop loop;
	struct datadir datadir;
	struct ballast ballast;
	struct space space;
	struct credential_watch credentials;
	struct peers peers;
	struct replica replica;
	struct watch *watch;
	struct applied_file applied_file;
	struct cluster_version cluster_version;
	struct compaction compaction;
	struct snapshot_sender sender;
	struct snapshot_receiver receiver;
	struct install install;
	struct repair repair;
	struct membership membership;
	struct join join;
	struct formation formation;
	struct other_cluster other_cluster;
	struct address_change address_change;
	struct quarantine quarantine;
	struct rollback rollback;
	struct superseded superseded;
	struct missing_address missing_address;
	struct missing_data missing_data;
	struct disk_full disk_full;
	struct hung_disk hung_disk;
	struct hung_database hung_database;
	struct pruning pruning;
	struct witness witness;
	struct quota quota;
	struct tree_check tree_check;
	struct comparison comparison;
	struct events events;
	struct status status;
	struct stale_reads stale_reads;

	uv_timer_t reconcile_timer;
	pthread_t creator; /* Creates the cluster for `formation`. */
	bool has_creator;
	bool removal_notified;
	uint64_t give_up_ms; /* When all requests fail; see node_leave(). */
	_Atomic uint64_t next_request_id;
	_Atomic uint64_t read_barriers; /* See struct node_metrics. */
	/* For local_tree.c. */
	atomic_bool has_caught_up;
	atomic_bool is_second_cluster; /* See other_cluster_refuses(). */
};

/* In wiring.c, in the order of use. The data directory must be open. */
void wiring_init(struct node *node);
/* The loop's idle callback. */
void wiring_end_round(void *ctx);
/* Starts watching the free space; for loop_call(). */
void wiring_start_space(void *arg);
/* Starts the other modules. The log and the store must be open. */
void wiring_start(struct node *node) ON_LOOP;
void wiring_fini(struct node *node) OFF_LOOP;

/* dispatch.c: see peers_start(). */
int dispatch_start(struct node *node, const struct sockaddr *address) ON_LOOP;

/* reconcile.c: adapts all modules to the replica's state. */
void reconcile(struct node *node) ON_LOOP;

/* node.c: admits and cancels posted requests from inside loop_offload(). */
void node_run_requests(struct node *node) ON_LOOP;
