/*
 * The read gate: proof that a local read is fresh.
 *
 *   at the leader     gates of this node, requests of others
 *                        |  readindex_flush()
 *                     one round: index = commit; PING to every voter
 *                        |  PONGs of a majority, this node included
 *                     others: READ_ANSWER {index}
 *   at a follower     READ_REQUEST {term} ... READ_ANSWER {index}
 *   at both           the gate opens when the state has applied `index`
 *
 * All that came before a round began is proved by it together; what comes
 * later waits for the next one. What is under way when leadership moves is
 * asked again. No clock is relied upon, but for giving up.
 *
 * The term in a voter's request is as good as a PONG for the reads that it asks
 * for: they had begun when it was in that term, and the leader still is. Where
 * two are a majority of the voters, nobody else can have been elected before,
 * and the leader answers at once, without a round.
 *
 * A cluster of one needs no messages for it. Its only voter, once it leads and
 * has applied its first own entry, is the only one that can commit anything,
 * and it answers a change after it applied it: what it has applied is fresh.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section
 * 6.4.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "cluster/loop/task.h"
#include "store/base/thread.h"

enum {
	READINDEX_VOTERS_MAX = 16,
	/* Requests of others that wait for a round: one a node, as a rule. */
	READINDEX_REMOTE_MAX = 256,
};

struct node;
struct gate;

/* A read that waits; see node_gate(). */
typedef void (*gate_cb)(struct gate *gate, int status);

struct gate {
	gate_cb cb;
	uint64_t ticket; /* 0, or from node_ticket(). */
	/* The caller needs node_status.uninitialised, and waits for it. */
	bool awaits_uninitialised;

	/* Private. */
	struct loop_task task;
	struct node *node;
	struct gate *prev;
	struct gate *next;
	uint64_t deadline_ms;
	uint64_t index; /* Applied up to here, it opens. */
};

struct readindex_io {
	void *ctx;
	/* To every voter but this node. */
	void (*ping)(void *ctx, uint64_t term, uint64_t id);
	/* To the leader. False: not sent. */
	bool (*request)(void *ctx, uint64_t id);
	void (*answer)(void *ctx, uint64_t peer, uint64_t id, uint64_t index);
};

enum readindex_role {
	READINDEX_WAITING, /* Nobody can be asked. */
	READINDEX_ASKING,  /* The leader is another node. */
	READINDEX_LEADING, /* This node, and it has committed in its term. */
};

struct readindex_leader {
	enum readindex_role role;
	uint64_t term;
	uint64_t id;
	uint64_t epoch; /* Of the connection to it. */
};

struct readindex_remote {
	uint64_t peer;
	uint64_t id;
	uint64_t term; /* The peer's, when it asked. */
};

/* Gates and requests that one proof covers. */
struct readindex_round {
	struct gate *gates; /* Oldest first. */
	struct readindex_remote remotes[READINDEX_REMOTE_MAX];
	unsigned n_remotes;
};

struct readindex {
	/* Constant. */
	unsigned timeout_ms;
	struct readindex_io io;

	/* Owned by the loop. */
	struct readindex_leader leader;
	uint64_t self;
	uint64_t voters[READINDEX_VOTERS_MAX];
	unsigned n_voters;
	struct readindex_round forming;
	struct readindex_round active;
	bool is_active;
	uint64_t active_id;
	uint64_t active_index;
	uint64_t pinged_id;  /* The round that pinged_ms is of. */
	uint64_t pinged_ms;  /* When its PING was sent last. */
	unsigned heard;      /* Bit i: voters[i] has answered. */
	struct gate *proved; /* Wait for their index to be applied. */
	int refuse;          /* Answer of every gate that is not fresh. */
	uint64_t lost_ms;    /* See patience.h; the node keeps it. */

	/* Shared. */
	atomic_bool fresh;
};

/* @self: this node's id. */
void readindex_init(struct readindex *r, const struct readindex_io *io,
		    uint64_t self, unsigned timeout_ms);

/* Whether a read may begin now without asking. Thread: any. */
bool readindex_is_fresh(const struct readindex *r) ANY_THREAD;

/* Answers now or lets it wait for its time. Thread: loop. */
void readindex_add(struct readindex *r, struct gate *gate,
		   uint64_t now_ms) ON_LOOP;

/* Local state is (no longer) known to be fresh. Thread: loop. */
void readindex_set_fresh(struct readindex *r, bool fresh) ON_LOOP;

/* Whom to ask from now on. Nothing happens if all is as before. */
void readindex_set_leader(struct readindex *r,
			  const struct readindex_leader *leader,
			  const uint64_t *voters, unsigned n_voters) ON_LOOP;

/* Begins what can begin. Once a loop iteration. */
void readindex_flush(struct readindex *r, uint64_t commit,
		     uint64_t applied) ON_LOOP;
/* After each flush: the PING of a round that stays open is sent again. */
void readindex_repeat(struct readindex *r, uint64_t now_ms,
		      unsigned every_ms) ON_LOOP;

/* Messages. */
void readindex_requested(struct readindex *r,
			 const struct readindex_remote *remote) ON_LOOP;
void readindex_answered(struct readindex *r, uint64_t id,
			uint64_t index) ON_LOOP;
void readindex_ponged(struct readindex *r, uint64_t peer, uint64_t term,
		      uint64_t id) ON_LOOP;
/* A voter is connected again: the PING it may have missed, or id 0. */
uint64_t readindex_ping_of(const struct readindex *r) ON_LOOP;

/* The state has applied this much: opens the gates that waited for it. */
void readindex_applied(struct readindex *r, uint64_t applied) ON_LOOP;
/* The lowest index that a gate waits for, or 0. */
uint64_t readindex_awaited(const struct readindex *r) ON_LOOP;

/* Every gate is answered so from now on (0: no more). Thread: loop. */
void readindex_refuse(struct readindex *r, int status) ON_LOOP;

void readindex_expire(struct readindex *r, uint64_t now_ms) ON_LOOP;
uint64_t readindex_deadline_ms(const struct readindex *r) ON_LOOP;
void readindex_withdraw(struct readindex *r, uint64_t ticket) ON_LOOP;
