/*
 * A checkpoint on its way: the database of one node, file by file, to another
 * that lacks what the log has forgotten.
 *
 *   sender                               receiver
 *   store_checkpoint() (pool)
 *   BEGIN index        ----------------> a new directory
 *   FILE name, CHUNK.. ----------------> written by the pool, in order
 *                      <---------------- ACK bytes
 *   END                ----------------> synced, and read as a whole: if it is
 *                                        what was written once, installed
 *                      <---------------- ACK end, or damaged
 *   damaged: is it so here? Then this
 *   node must not go on
 *
 * The frames' checksums tell what happens on the way, not what a table was
 * before: a block that has rotted on one disk must not come to the others.
 *
 * No more than TRANSFER_WINDOW_BYTES are under way, so neither side holds more
 * of it in memory, and messages of raft are never behind much of it. It goes no
 * faster than TRANSFER_RATE. A connection that is lost ends it, on both sides;
 * the core asks for another one.
 *
 * Thread: loop; the pool for the files.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/disk/datadir.h"
#include "cluster/loop/loop.h"
#include "cluster/net/peer.h"
#include "store/base/logger.h"
#include "store/fsck/verify.h"
#include "store/store.h"

enum {
	TRANSFER_WINDOW_BYTES = 2 * 1024 * 1024,
	TRANSFER_RATE = 200 * 1024 * 1024, /* Bytes a second. */
	TRANSFER_STALLED_MS = 30000,
	/* After a stream: before another one on the same connection. */
	TRANSFER_PAUSE_MS = 10000,
	TRANSFER_PAUSES_MAX = 16,
	TRANSFER_FILES_MAX = 65536,
};

struct transfer_config {
	struct loop *loop;
	struct store *store;
	const struct datadir *datadir;
	struct peers *peers;
	const struct logger *logger;
	void *ctx;
	/* May a stream of this index be of use? */
	bool (*wanted_cb)(void *ctx, uint64_t index);
	/* All is in datadir_next_db(), durable: install it. */
	void (*arrived_cb)(void *ctx);
	/* This node's database is damaged: see store_fault(). */
	void (*damaged_cb)(void *ctx, int rv);
};

enum sending_phase {
	SENDING_IDLE,
	SENDING_COPYING, /* The pool has the store make a checkpoint. */
	SENDING_FILES,
	SENDING_ENDING,   /* END was sent; its ACK is awaited. */
	SENDING_CHECKING, /* The pool reads what was said to be damaged. */
	SENDING_CLEANING,
};

struct sending_file {
	char name[64];
	uint64_t size;
};

struct sending {
	enum sending_phase phase;
	uint64_t peer;
	uint64_t epoch;
	uint64_t stream;
	uint64_t begun_at; /* What was applied before the copy was made. */
	uint64_t index;    /* What the copy goes to. */
	int dir_fd;
	struct sending_file *files;
	size_t n_files;
	size_t next_file;
	int fd;        /* Of the file being sent; -1: none. */
	uint64_t left; /* Bytes of it that are not sent. */
	uint64_t sent; /* Bytes of all. */
	uint64_t acked;
	uint64_t acks;
	uint64_t refused_at; /* The receiver gave it up after so much; or 0. */
	uint64_t began_ms;
	uint64_t heard_ms;
	uv_work_t work;
	uv_timer_t timer; /* For the rate, and for one that stalls. */
	bool working;
	bool doomed; /* To be given up when the pool is done. */

	/* Of the pool while `working`. */
	uint8_t *chunk;
	size_t chunk_len;
	int rv;
};

/* What the pool is to do with the receiver's files. */
struct arriving {
	struct arriving *next;
	enum wire_type type;
	char name[64];
	size_t len;
	uint8_t bytes[];
};

struct receiving {
	bool active;
	uint64_t peer;
	uint64_t epoch;
	uint64_t stream;
	struct arriving *queue; /* Not given to the pool yet. */
	struct arriving **queue_end;
	size_t queue_bytes;
	uv_work_t work;
	bool working;
	bool doomed;
	bool ended; /* END came: what follows is of another one. */
	bool given; /* To be installed. */

	/* Of the pool while `working`. */
	struct arriving *taken;
	char dir[DATADIR_PATH_MAX];
	int fd;
	uint64_t offset;  /* In the file. */
	uint64_t written; /* Of all. */
	bool complete;
	struct store_verify *verify; /* What was received is being read. */
	bool verified;
	struct err err; /* What is wrong with it. */
	int rv;
};

/* Nothing is sent on this connection for a while. */
struct pause {
	uint64_t peer;
	uint64_t epoch;
	uint64_t until_ms;
	uint64_t refused_at; /* As of the stream that got furthest. */
};

struct transfer {
	struct transfer_config config;
	bool closing;
	uint64_t next_stream;
	struct sending sending;
	struct receiving receiving;
	struct pause pauses[TRANSFER_PAUSES_MAX];
	/* Who was sent one last, until it has the log behind it; or 0. */
	uint64_t follower;
	uint64_t follower_index; /* So much it has. */
};

void transfer_init(struct transfer *transfer,
		   const struct transfer_config *config) ON_LOOP;
/* The loop ends after what the pool has in hand. */
void transfer_stop(struct transfer *transfer) ON_LOOP;

/*
 * This peer needs a checkpoint. Nothing, if one is being sent to anybody, or
 * was to this one on the same connection, just now: it may have no room for it,
 * or no use, and the core asks again with each heartbeat.
 */
void transfer_send(struct transfer *transfer, uint64_t peer) ON_LOOP;

/* CHECKPOINT_*. Errors: -EPROTO: it makes no sense. */
int transfer_message(struct transfer *transfer, const struct peer *peer,
		     const struct wire_message *m) ON_LOOP;

/* The connection is gone. */
void transfer_lost(struct transfer *transfer, uint64_t peer) ON_LOOP;

/* What arrived_cb was told of was installed (0), or was not. */
void transfer_installed(struct transfer *transfer, int rv) ON_LOOP;

/*
 * The log from here on is needed by one that a checkpoint is sent to, or was
 * sent to last; or 0.
 */
uint64_t transfer_holds(const struct transfer *transfer) ON_LOOP;

/* The follower has told that it has this much of the log. */
void transfer_followed(struct transfer *transfer, uint64_t index) ON_LOOP;
/* The follower needs no more of the log than others, or is none any more. */
void transfer_left(struct transfer *transfer) ON_LOOP;

/*
 * A number that grows while the stream to a peer gets on: that one, and whoever
 * needs the next one, wait for it. 0: there is none, or it has not got further
 * yet than one that the peer has given up.
 */
uint64_t transfer_sent(const struct transfer *transfer) ON_LOOP;
