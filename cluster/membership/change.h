/*
 * Members: joining, leaving, handing over leadership.
 *
 *   asker    member_ask()       this node's users, or a client's connection
 *               | MEMBER_REQUEST (nothing, if this node leads)
 *   leader   member_requested() one operation at a time
 *               |
 *            ADD      invite the address -> CHANGE(+standby) -> it catches up
 *                     -> CHANGE(voter)
 *            REMOVE   CHANGE(-id); a leader that shall go hands over first,
 *                     and the asker asks the next one
 *            TRANSFER
 *            MOVE     CHANGE(the asker's address); not of a client
 *               | MEMBER_ANSWER
 *   asker    cb
 *
 * The configuration is touched only after the node that shall join has
 * answered: a typing error cannot cost the quorum. A standby that was left
 * behind by a leader that failed is made a voter by the next one; or removed,
 * if its data is gone by then.
 *
 * Source: Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 4.
 *
 * Thread: loop.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/loop/loop.h"
#include "cluster/net/peer.h"
#include "cluster/raft/consensus.h"

enum {
	MEMBER_TICK_MS = 50, /* While an operation is under way. */
	/* A node that joins and makes no progress for so long has failed. */
	MEMBER_STALLED_MS = 30000,
	/*
	 * So long the voters that a removal leaves have to be connected to the
	 * leader: one that does not dial does so after PEERS_PATIENCE_MS.
	 */
	MEMBER_GATHER_MS = 1000,
	MEMBER_ASKED_MAX = 64,
};

struct member_asked;
/*
 * 0, or a negative errno: -EEXIST, -ENOENT, -EBUSY (another operation, or the
 * quorum would be lost), -EINVAL (also: the name of several), -EAGAIN (a
 * transfer: the other one lags), the errors of peers_invite(), -EROFS (not
 * done), -ETIMEDOUT (unknown), -EMLINK (there are CONSENSUS_VOTERS_MAX).
 */
typedef void (*member_cb)(struct member_asked *asked, int status);

/* One request; the caller's memory until cb. */
struct member_asked {
	struct wire_member request; /* op and argument are the caller's. */
	member_cb cb;
	uint64_t ticket; /* 0, or a number to withdraw it by. */

	/* Private. */
	struct member_asked *prev;
	struct member_asked *next;
	bool sent;
	bool done;            /* It only waits to see it, too. */
	bool refused;         /* By whom it asks: that one leads no longer. */
	uint64_t unserved_ms; /* Since when no leader has it; 0: one has. */
};

struct member_config {
	struct loop *loop;
	struct consensus **consensus;
	struct peers *peers;
	const struct logger *logger;
	uint64_t node_id;
	unsigned request_timeout_ms;
	unsigned election_timeout_ms;
	void *ctx;
	/* See transfer_sent(). */
	uint64_t (*streamed_cb)(void *ctx);
	void (*fault_cb)(void *ctx, int rv);
};

enum member_phase {
	MEMBER_IDLE,
	MEMBER_INVITING,
	MEMBER_ADDING,    /* Invited; not yet in the configuration. */
	MEMBER_CATCHING,  /* A standby. */
	MEMBER_REPLACING, /* It was wiped, and is removed: then again. */
	MEMBER_GATHERING, /* May this one go? The others have to be here. */
	MEMBER_REMOVING,
	MEMBER_LEAVING, /* This leader has to hand over. */
	MEMBER_HANDING_OVER,
};

struct member {
	struct member_config config;
	uv_timer_t timer;
	bool closing;

	/* At the leader: the operation under way. */
	enum member_phase phase;
	struct wire_member request;
	uint64_t origin; /* The peer that asked; 0: this node. */
	uint64_t target;
	uint64_t progress; /* A number that grows while there is some. */
	uint64_t progress_ms;

	/* At the asker. */
	struct member_asked *asked; /* Oldest first. */
	unsigned asked_n;
	uint64_t next_id;
	uint64_t target_key[3]; /* Term, leader, epoch: as asked last. */
};

void member_init(struct member *member,
		 const struct member_config *config) ON_LOOP;
/* Answers what waits. */
void member_stop(struct member *member) ON_LOOP;

/* Asks; asked->cb comes later, once. */
void member_ask(struct member *member, struct member_asked *asked) ON_LOOP;

/* It is answered -EINTR; it may be done all the same. */
void member_withdraw(struct member *member, uint64_t ticket) ON_LOOP;

/* Messages. */
void member_requested(struct member *member, uint64_t peer,
		      const struct wire_member *request) ON_LOOP;
void member_answered(struct member *member,
		     const struct wire_member *answer) ON_LOOP;

/*
 * Role, members, leader or connections have changed. `leader` is 0 when none
 * is connected; this node's id when it leads.
 */
void member_changed(struct member *member, uint64_t term, uint64_t leader,
		    uint64_t epoch) ON_LOOP;
