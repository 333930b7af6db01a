/*
 * Frames between nodes: bytes to structs and back, no I/O.
 *
 *   0   4  bytes of the body
 *   4   1  type
 *   5   3  zero
 *   8   8  XXH3-64 of the body; the eight bytes before are the seed
 *   16     the body
 *
 * huffleraft-protocol(7) has every byte. Decoding trusts nothing: a length is
 * looked at before anything is allocated, and every field before it is used.
 *
 * Thread: any.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/format/entry.h"

enum {
	WIRE_VERSION = 1,
	WIRE_HEADER = 16,
	WIRE_BODY_MAX = 2 * 1024 * 1024,
	WIRE_STRANGER_MAX = 1024, /* Of a body, from anybody but a peer. */
	WIRE_NONCE = 16,
	WIRE_MAC = 32,
	WIRE_TEXT = 256, /* An address, a name; with its NUL. */
	WIRE_ENTRIES_MAX = 4096,
	WIRE_CHUNK_MAX = 256 * 1024,
	WIRE_MATCHES_MAX = 16,
};

/* These numbers are never used for anything else. */
enum wire_type {
	/* Who is there, and the proof. */
	WIRE_HELLO = 1,
	WIRE_PROOF = 2,
	WIRE_REFUSED = 3,
	WIRE_ADOPTED = 4,
	/* Raft. */
	WIRE_VOTE = 16,
	WIRE_VOTE_RESULT = 17,
	WIRE_APPEND = 18,
	WIRE_APPEND_RESULT = 19,
	WIRE_TIMEOUT_NOW = 20,
	/* Commands on their way to the leader: data is a batch (command.h). */
	WIRE_FORWARD = 32,
	WIRE_FORWARD_REFUSED = 33,
	/* Reads. */
	WIRE_READ_REQUEST = 40,
	WIRE_READ_ANSWER = 41,
	WIRE_PING = 42,
	WIRE_PONG = 43,
	/* Members. */
	WIRE_MEMBER_REQUEST = 48,
	WIRE_MEMBER_ANSWER = 49,
	/* A sign of life. */
	WIRE_NEWS = 56,
	/* The database, for one that lacks what the log has forgotten. */
	WIRE_CHECKPOINT_BEGIN = 64,
	WIRE_CHECKPOINT_FILE = 65,
	WIRE_CHECKPOINT_CHUNK = 66,
	WIRE_CHECKPOINT_END = 67,
	WIRE_CHECKPOINT_ACK = 68,
	WIRE_CHECKPOINT_REQUEST = 69,
};

/* What a connection is made for. */
enum wire_purpose {
	WIRE_PEER = 1,   /* Two nodes of one cluster. */
	WIRE_INVITE = 2, /* A cluster calls on a node to join it. */
	WIRE_CLIENT = 3, /* Member requests only. */
};

struct wire_hello {
	uint16_t version;
	uint8_t purpose; /* enum wire_purpose; of the side that dialled. */
	uint64_t cluster_id;
	uint64_t node_id;
	uint8_t nonce[WIRE_NONCE];
	char address[WIRE_TEXT]; /* Where the sender can be dialled. */
	char name[WIRE_TEXT];
};

struct wire_vote {
	uint64_t term;
	uint64_t candidate;
	uint64_t last_index;
	uint64_t last_term;
	bool disrupt_leader;
	bool pre_vote;
};

struct wire_vote_result {
	uint64_t term;
	bool granted;
	bool pre_vote;
};

struct wire_append {
	uint64_t term;
	uint64_t prev_index;
	uint64_t prev_term;
	uint64_t commit;
	uint32_t n; /* Entries that follow, see wire_append_next(). */
};

struct wire_append_result {
	uint64_t term;
	uint64_t rejected;
	uint64_t last_index;
};

struct wire_timeout_now {
	uint64_t term;
	uint64_t last_index;
	uint64_t last_term;
};

struct wire_forward_refused {
	uint64_t session;
	uint64_t seq;
	uint32_t error; /* A positive errno. */
};

/* Of a read: `id` is the asker's; of a PING: a count of the leader's. */
struct wire_read_request {
	uint64_t id;
	uint64_t term; /* The sender's. */
};

struct wire_read {
	uint64_t id;
	uint64_t index;
};

struct wire_ping {
	uint64_t term;
	uint64_t id;
};

enum wire_member_op {
	WIRE_MEMBER_ADD = 1,
	WIRE_MEMBER_REMOVE = 2,
	WIRE_MEMBER_TRANSFER = 3,
	WIRE_MEMBER_MOVE = 4, /* The asker itself has another address. */
};

struct wire_member {
	uint64_t id;    /* The asker's number for it. */
	uint8_t op;     /* enum wire_member_op; of a request. */
	bool again;     /* It was asked before: done already is success. */
	uint32_t error; /* A positive errno or 0; of an answer. */
	char argument[WIRE_TEXT];
};

struct wire_match {
	uint64_t id;
	uint64_t index;
};

struct wire_news {
	bool disk_full;
	/* Of a leader: how much of the log it knows each member to have. */
	uint8_t n_matches;
	struct wire_match matches[WIRE_MATCHES_MAX];
};

/*
 * In the place of the bytes that were written: it is installed, or not wanted;
 * it is damaged.
 */
#define WIRE_ACK_END     UINT64_MAX
#define WIRE_ACK_DAMAGED (UINT64_MAX - 1)

/*
 * BEGIN: stream, index; FILE: size, name; ACK: stream, size; END: stream;
 * REQUEST: the least index that is of use.
 */
struct wire_checkpoint {
	uint64_t stream;
	uint64_t index;
	uint64_t size; /* Of the file; or bytes of the stream written so far. */
	char name[WIRE_TEXT];
};

struct wire_message {
	enum wire_type type;
	union {
		struct wire_hello hello;
		uint8_t mac[WIRE_MAC]; /* PROOF; zeros: there is no token. */
		uint32_t refused;      /* A positive errno. */
		struct wire_vote vote;
		struct wire_vote_result vote_result;
		struct wire_append append;
		struct wire_append_result append_result;
		struct wire_timeout_now timeout_now;
		struct wire_forward_refused forward_refused;
		struct wire_read_request read_request;
		struct wire_read read;
		struct wire_ping ping;
		struct wire_member member;
		struct wire_news news;
		struct wire_checkpoint checkpoint;
	};
	/* What follows the fields: commands, a chunk, the bytes of entries. */
	const uint8_t *data;
	size_t data_len;
};

/* A frame to be sent. Owns: free() the bytes. */
struct wire_frame {
	uint8_t *bytes;
	size_t len;
};

/*
 * Makes a frame. `entries`: m->append.n of them, for WIRE_APPEND; else NULL.
 * That it fits WIRE_BODY_MAX is the caller's business (CHECK).
 */
struct wire_frame wire_encode(const struct wire_message *m,
			      struct entry *const *entries);

/*
 * Reads the frame at the beginning of buf, if all of it is there; out->data
 * points into buf. Returns the bytes it took, 0: more are needed (*wanted in
 * all, at least), or -EBADMSG: no frame of this protocol, or a body longer
 * than body_max.
 */
ptrdiff_t wire_decode(const uint8_t *buf, size_t len, size_t body_max,
		      struct wire_message *out, size_t *wanted);

/*
 * The next entry behind a WIRE_APPEND: advances m->data. Called append.n times.
 * `index` is what the entry is given. Errors: -EBADMSG. Owns: the caller.
 */
int wire_append_next(struct wire_message *m, uint64_t index,
		     struct entry **out);
