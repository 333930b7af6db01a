/*
 * Sends a snapshot to a member that needs entries which the log no longer has,
 * or whose database is corrupt. A snapshot is a RocksDB checkpoint, sent file
 * by file.
 *
 *   sender                                receiver (receive.h)
 *   OFFER index          --------------->
 *                        <---------------  ACK the size that would fit well
 *   creates a checkpoint, and shrinks its history to that size
 *   BEGIN index, size    --------------->  creates a directory
 *   FILE name, CHUNK...  --------------->  writes the files
 *                        <---------------  ACK bytes written
 *   END                  --------------->  syncs, verifies and installs
 *                        <---------------  ACK end, or ACK corrupt
 *
 * If the receiver reports corruption, the sender verifies its own checkpoint.
 * If that is corrupt too, this node must not continue: see corrupt_cb.
 *
 * The sender pauses when WIRE_SNAPSHOT_WINDOW_BYTES are unacknowledged. That
 * bounds the memory on both sides and the delay of Raft messages on the same
 * connection. The rate is limited to SNAPSHOT_SEND_RATE. Losing the connection
 * ends the transfer, and Raft then asks for a new one.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "cluster/loop/job.h"
#include "cluster/net/peer.h"
#include "store/base/histogram.h"
#include "store/base/logger.h"
#include "store/history/fit.h"
#include "store/store.h"

enum {
	SNAPSHOT_SEND_RATE = 200 * 1024 * 1024, /* Bytes per second. */
	/* Minimum time between two transfers on one connection. */
	SNAPSHOT_PAUSE_MS = 10000,
	SNAPSHOT_PAUSES_MAX = 16,
	SNAPSHOT_FILES_MAX = 65536,
	/*
	 * History up to this size is always sent, unless the peer has declined
	 * a snapshot.
	 */
	SNAPSHOT_HISTORY_MIN = 16 * 1024 * 1024,
};

struct snapshot_sender_config {
	struct loop *loop;
	struct store *store;
	struct peers *peers;
	const struct logger *logger;
	void *ctx;
	/* Called when this node's database is corrupt; see store_fault(). */
	void (*corrupt_cb)(void *ctx, int rv);
};

enum sender_phase {
	SENDER_IDLE,
	SENDER_OFFERING,
	SENDER_CHECKPOINTING,
	SENDER_SHRINKING,
	SENDER_STREAMING,
	SENDER_AWAITING_ACK, /* END has been sent. */
	SENDER_VERIFYING,    /* The receiver has reported corruption. */
	SENDER_CLEANING,
};

struct snapshot_file {
	char name[WIRE_SNAPSHOT_NAME_MAX];
	uint64_t size;
};

/* Delays the next transfer on one connection. */
struct snapshot_pause {
	uint64_t peer;
	uint64_t epoch;
	uint64_t until_ms;
	uint64_t declined_at; /* The largest declined_at on this connection. */
	bool has_shrunk;      /* A snapshot on this connection was shrunk. */
};

struct snapshot_sender {
	struct snapshot_sender_config config;
	bool closing;
	uv_timer_t timer; /* For the rate limit and the timeout. */
	struct snapshot_pause pauses[SNAPSHOT_PAUSES_MAX];
	/* The peer that got the last snapshot, until it catches up, or 0. */
	uint64_t follower;
	uint64_t follower_index; /* The last index that it has. */

	/* The current transfer. */
	enum sender_phase phase;
	uint64_t peer;
	uint64_t epoch;
	uint64_t stream;      /* Increases with each transfer. */
	uint64_t start_index; /* The applied index before the checkpoint. */
	uint64_t index;       /* The index of the checkpoint. */
	uint64_t room;        /* The size that it should not exceed. */
	uint64_t history_min;
	struct history_fit fit;
	uint64_t shrink_ms;  /* How long the shrinking took, or 0 without it. */
	struct job stop_job; /* Runs beside `job`, to end the shrinking. */
	int dir_fd;
	struct snapshot_file *files;
	size_t n_files;
	uint64_t size; /* Of all files. */
	size_t next_file;
	int fd;        /* The file being sent, or -1. */
	uint64_t left; /* Unsent bytes of that file. */
	uint64_t sent; /* Bytes sent, over all files. */
	uint64_t acked;
	uint64_t acks;
	uint64_t declined_at;  /* `sent` when the receiver declined, or 0. */
	uint64_t requested_ms; /* When the transfer was started. */
	uint64_t began_ms;     /* The same, until the streaming begins. */
	uint64_t last_ack_ms;
	struct job job;
	bool aborted; /* End the transfer when the worker returns. */

	/* Owned by the worker thread while the job runs. */
	uint8_t *chunk;
	size_t chunk_len;

	struct histogram durations; /* Of completed transfers; shared. */
};

void snapshot_sender_init(struct snapshot_sender *s,
			  const struct snapshot_sender_config *config) ON_LOOP;

/* Aborts the current transfer. Its cleanup keeps the loop alive until done. */
void snapshot_sender_stop(struct snapshot_sender *s) ON_LOOP;

/*
 * Starts sending a snapshot to a connected peer. Does nothing while any
 * transfer is running, or within SNAPSHOT_PAUSE_MS of the last one on this
 * connection: the peer may have declined it or lack the space, and Raft asks
 * again with every heartbeat.
 */
void snapshot_sender_start(struct snapshot_sender *s, uint64_t peer) ON_LOOP;

/* Handles a SNAPSHOT_ACK. */
void snapshot_sender_on_ack(struct snapshot_sender *s, const struct peer *peer,
			    const struct wire_snapshot *ack) ON_LOOP;

/* Aborts a transfer to a disconnected peer and stops retaining log for it. */
void snapshot_sender_peer_lost(struct snapshot_sender *s,
			       uint64_t peer) ON_LOOP;

/*
 * Returns the index after which the log must be retained for the receiver of
 * the current transfer and for `follower`, or 0 if neither needs it.
 */
uint64_t
snapshot_sender_retained_index(const struct snapshot_sender *s) ON_LOOP;

/* Records that `follower` has acknowledged the log up to `index`. */
void snapshot_sender_follower_matched(struct snapshot_sender *s,
				      uint64_t index) ON_LOOP;

/* Stops retaining log for `follower`, which has caught up or was removed. */
void snapshot_sender_release_follower(struct snapshot_sender *s) ON_LOOP;

/*
 * Returns a number that grows while the current transfer makes progress, for
 * callers that time out a stalled member. Returns 0 if there is no transfer, or
 * if it has not yet got further than an earlier one that the peer declined. The
 * first transfer with a shrunken history always counts as progress, and so does
 * the time spent shrinking it.
 */
uint64_t snapshot_sender_progress(const struct snapshot_sender *s) ON_LOOP;
