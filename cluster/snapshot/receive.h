/*
 * Receives a snapshot into the next database directory, verifies it, and
 * passes it on for installation. send.h shows the exchange of messages.
 *
 * Frame checksums only protect the bytes in transit. The receiver therefore
 * reads the whole database and checks RocksDB's checksums, so that corruption
 * on one node's disk cannot spread to the others.
 *
 * One snapshot is received at a time. The directory of a failed transfer is
 * removed.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/disk/datadir.h"
#include "cluster/disk/space.h"
#include "cluster/loop/job.h"
#include "cluster/net/peer.h"
#include "store/base/logger.h"
#include "store/base/problem.h"
#include "store/fsck/verify.h"

struct snapshot_receiver_config {
	struct loop *loop;
	const struct datadir *datadir;
	const struct space *space;
	struct peers *peers;
	const struct logger *logger;
	void *ctx;
	/* Returns whether a snapshot at this index would be useful. */
	bool (*wanted_cb)(void *ctx, uint64_t index);
	/*
	 * Called when a verified snapshot is durable in datadir_next_db(). The
	 * callee installs it and then calls snapshot_receiver_installed().
	 */
	void (*received_cb)(void *ctx);
};

struct snapshot_frame;

struct snapshot_receiver {
	struct snapshot_receiver_config config;
	bool closing;

	/* The last snapshot that did not fit, and how many of its bytes did. */
	uint64_t unfit_index; /* 0: none. */
	uint64_t unfit_bytes;

	/* The snapshots that failed here since this node fell behind. */
	unsigned rejections;
	uint64_t rejected_index; /* The index of the last of them. */
	struct problem rejection;

	/* The current transfer, from BEGIN until installed or removed. */
	bool active;
	uint64_t peer;
	uint64_t epoch;
	uint64_t stream;
	uint64_t index;
	uint64_t size; /* 0 if the sender has not announced it. */
	struct snapshot_frame *queue; /* Frames that wait for the worker. */
	size_t queue_bytes;
	struct job job;
	bool aborted;    /* Remove the directory when the worker returns. */
	bool ended;      /* END has arrived, so later frames are ignored. */
	bool installing; /* The owner has the files. */

	/* Owned by the worker thread while the job runs. */
	struct snapshot_frame *batch; /* The frames being written. */
	char dir[DATADIR_PATH_MAX];
	int fd;
	uint64_t offset;  /* In the current file. */
	uint64_t written; /* Bytes written, over all files. */
	bool complete;    /* All files are written and synced. */
	struct store_verify *verify;
	bool verified;
	struct err err; /* Why verification failed. */
};

void snapshot_receiver_init(
	struct snapshot_receiver *r,
	const struct snapshot_receiver_config *config) ON_LOOP;

/*
 * Aborts the current transfer, unless its snapshot is being installed. The
 * cleanup keeps the loop alive until it is done.
 */
void snapshot_receiver_stop(struct snapshot_receiver *r) ON_LOOP;

/*
 * Handles SNAPSHOT_OFFER, BEGIN, FILE, CHUNK and END.
 * Errors: -EPROTO if a file name is invalid or the sender ignores the window.
 * The caller should then close the connection.
 */
int snapshot_receiver_on_message(struct snapshot_receiver *r,
				 const struct peer *peer,
				 const struct wire_message *m) ON_LOOP;

/* Aborts a transfer from a disconnected peer, unless END has arrived. */
void snapshot_receiver_peer_lost(struct snapshot_receiver *r,
				 uint64_t peer) ON_LOOP;

/* Completes received_cb. On a negative errno, the snapshot is removed. */
void snapshot_receiver_installed(struct snapshot_receiver *r, int rv) ON_LOOP;

/* Whether this node needs a snapshot, and the last one did not fit its disk. */
bool snapshot_receiver_lacks_space(const struct snapshot_receiver *r) ON_LOOP;

/* Returns the free space needed after a snapshot did not fit, or 0. */
uint64_t
snapshot_receiver_wanted_bytes(const struct snapshot_receiver *r) ON_LOOP;

/*
 * Describes why snapshots are rejected repeatedly, while this node still needs
 * one. Otherwise sets out->kind to PROBLEM_NONE.
 */
void snapshot_receiver_explain(const struct snapshot_receiver *r,
			       struct problem *out) ON_LOOP;
