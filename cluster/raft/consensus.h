/*
 * Agreement: libraft's core (raft_step) and the guards without which it loses
 * data, as one deterministic object. Events in, callbacks out; no I/O, no
 * clock, no randomness but the seed it is given. The daemon drives it with a
 * real disk and network, the simulator with fake ones.
 *
 *     received, submitted, persisted, timeout ...      (calls of consensus_*)
 *                         |
 *                     raft_step()
 *                         |
 *        1 save_vote   2 append   3 send   4 commit   5 arm
 *                                              (struct consensus_io)
 *
 * The driver owns the entries (the core keeps terms only): a window of the
 * newest ones stays in memory for sending, older ones are fetched. A peer that
 * lacks what was forgotten gets a checkpoint, which travels beside this;
 * the core's own InstallSnapshot messages are not accepted.
 *
 * Thread: loop. Not re-entrant: a callback of struct consensus_io must not
 * call consensus_*; it posts.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <raft.h>

#include "store/base/logger.h"
#include "store/format/entry.h"

struct consensus;

enum consensus_role {
	CONSENSUS_IDLE, /* No member of any configuration it knows. */
	CONSENSUS_FOLLOWER,
	CONSENSUS_CANDIDATE,
	CONSENSUS_LEADER,
};

enum {
	CONSENSUS_VOTERS_MAX = 9,
	CONSENSUS_MEMBERS_MAX = CONSENSUS_VOTERS_MAX + 6, /* And standbys. */
	CONSENSUS_PEERS_MAX = 32, /* Connected at the same time. */
	/* Messages to one peer that wait for entries; beyond it, lost. */
	CONSENSUS_QUEUE_MAX = 256,
	CONSENSUS_ADDRESS_MAX = 256,
	/* Entries of committed prefix kept in memory for slow followers. */
	CONSENSUS_WINDOW_BYTES = 32 * 1024 * 1024,
	/* One AppendEntries message is cut to about this. */
	CONSENSUS_MESSAGE_BYTES = 1024 * 1024,
};

struct consensus_io {
	void *ctx;
	/*
	 * Durable before it returns. An error is final: the node stops.
	 */
	int (*save_vote)(void *ctx, uint64_t term, uint64_t voted_for);
	/*
	 * Append to the log, replacing everything from entries[0]->index on.
	 * Answer with consensus_persisted() and the job returned here.
	 */
	uint64_t (*append)(void *ctx, struct entry *const *entries, size_t n);
	/*
	 * To one peer, in order. The message and what hangs off it is the
	 * caller's; entries[] are those of an AppendEntries (n_entries of it).
	 * False: so much waits for that peer that the next one has to wait,
	 * too; consensus_has_room() follows.
	 */
	bool (*send)(void *ctx, uint64_t peer, const struct raft_message *m,
		     struct entry *const *entries);
	/*
	 * Entries that a peer needs are not in memory: read them and answer
	 * with consensus_fetched(). Messages to that peer wait meanwhile.
	 */
	void (*fetch)(void *ctx, uint64_t peer, uint64_t first, size_t n);
	/* Committed and durable here: apply it. Every index once, in order. */
	void (*commit)(void *ctx, struct entry *entry);
	/* The peer needs a checkpoint: what it lacks was forgotten. */
	void (*checkpoint)(void *ctx, uint64_t peer);
	/* Call consensus_timeout() at this time, not at an earlier set one. */
	void (*arm)(void *ctx, uint64_t at_ms);
	/* Role, term, leader or members changed. */
	void (*changed)(void *ctx);
};

/* Guards that a test may switch off to show what they are for. Never else. */
enum consensus_guard {
	CONSENSUS_GUARD_A = 1 << 0,  /* Own entry committed before a CHANGE. */
	CONSENSUS_GUARD_B = 1 << 1,  /* One member at a time, order kept. */
	CONSENSUS_GUARD_C = 1 << 2,  /* A CHANGE is first in its message. */
	CONSENSUS_GUARD_D = 1 << 3,  /* Re-anchor before the compacted log. */
	CONSENSUS_GUARD_D2 = 1 << 4, /* Nothing of an old connection. */
	CONSENSUS_GUARD_E = 1 << 5,  /* CHANGE alone in its SUBMIT. */
	CONSENSUS_GUARD_F = 1 << 6,  /* No SPARE, clamped timers. */
	CONSENSUS_GUARD_G = 1 << 7,  /* A leader never removes itself. */
	/*
	 * A lone voter, which leads as soon as it starts, begins a new term by
	 * that: in the old one it may have sent entries that it lost.
	 */
	CONSENSUS_GUARD_I = 1 << 8,
	/*
	 * Whoever is a member votes when asked, and forgets a silent leader
	 * (dissertation, section 4.2.1 and 4.1: the candidate's configuration
	 * decides). A standby that did not hear yet that it was made a voter
	 * would refuse its vote for ever, and if the others need it, there is
	 * never a leader again.
	 */
	CONSENSUS_GUARD_J = 1 << 9,
	/*
	 * A CHANGE is known to be committed before the next one is taken in: a
	 * follower that takes in CHANGE 20 before it heard that CHANGE 10 is
	 * committed forgets 10 for good, and goes back to the members before 10
	 * when 20 is truncated.
	 */
	CONSENSUS_GUARD_K = 1 << 10,
	/*
	 * Whoever refuses a pre-vote tells its own term. The core answers with
	 * the candidate's: one with the longer log and the lower term would ask
	 * for ever, and if the others need it, there is never a leader again.
	 */
	CONSENSUS_GUARD_L = 1 << 11,
	/*
	 * Whoever hears a leader of an older term refuses. To the very first
	 * entries the core's answer reads as "I have all"; if that leader has
	 * been elected anew meanwhile, it would believe it.
	 */
	CONSENSUS_GUARD_M = 1 << 12,
	/* A commit index never goes back. */
	CONSENSUS_GUARD_P = 1 << 13,
	/*
	 * A lone voter that was made a follower by a higher term leads in a
	 * term of its own: it may have no vote in that one.
	 */
	CONSENSUS_GUARD_Q = 1 << 14,
	/*
	 * Votes are asked for "although there is a leader" only right after the
	 * leader wished it. One that is cut off then, and comes back, would
	 * depose every leader for ever.
	 */
	CONSENSUS_GUARD_X = 1 << 15,
};

struct consensus_config {
	uint64_t id;
	const char *address;
	unsigned seed; /* The node's own: equal seeds elect in step. */
	unsigned election_timeout_ms;
	unsigned heartbeat_ms;
	const struct logger *logger;
	struct consensus_io io;
	unsigned guards_off; /* enum consensus_guard; 0 outside tests. */
};

/* What was on disk. */
struct consensus_start {
	uint64_t term;
	uint64_t voted_for;
	uint64_t log_first;       /* First index of the log; 1 for a new one. */
	struct entry *const *log; /* log_n entries from log_first on. */
	size_t log_n;
	/* The state machine as opened: everything up to here is applied. */
	uint64_t applied_index; /* 0: nothing. */
	uint64_t applied_term;
	uint64_t members_index; /* Configuration as of applied_index. */
	const void *members;    /* Encoded; NULL when members_index is 0. */
	size_t members_len;
};

/*
 * Makes the core and feeds it START; callbacks come already (a lone voter
 * becomes leader here). CHECKs the library's version first.
 * Errors: -EBADMSG what was on disk cannot be (say, members do not decode),
 * -EIO save_vote failed. Owns: consensus_free() it.
 */
int consensus_new(struct consensus **out, const struct consensus_config *config,
		  const struct consensus_start *start, uint64_t now_ms);
void consensus_free(struct consensus *c); /* NULL is accepted. */

/* The first entry of a new cluster's log: one voter. Owns: the caller. */
struct entry *consensus_bootstrap_entry(uint64_t id, const char *address);

/*
 * Proposes n entries: sets their index and term, takes a reference to each.
 * A CHANGE must be alone and differ from the newest configuration by one
 * member: consensus_add() and its like make such.
 * Errors, after which nothing was proposed: -EAGAIN not the leader, or handing
 * leadership over; -EINVAL, -EBUSY a CHANGE that may not be; -EIO save_vote
 * failed earlier.
 */
int consensus_submit(struct consensus *c, struct entry *const *entries,
		     size_t n, uint64_t now_ms);

/* Appends up to the io.append job are durable, and the log up to index. */
int consensus_persisted(struct consensus *c, uint64_t job, uint64_t index,
			uint64_t now_ms);

int consensus_timeout(struct consensus *c, uint64_t now_ms);

/*
 * A connection to a peer was made (or lost: epoch 0). Messages of any other
 * epoch than the newest are discarded.
 */
void consensus_connected(struct consensus *c, uint64_t peer, uint64_t epoch);

/*
 * A message of a peer. entries[] of an AppendEntries: takes a reference to
 * each that it keeps. Unknown peers, old epochs, impossible numbers are
 * answered by silence. Errors: -EIO save_vote failed.
 */
int consensus_receive(struct consensus *c, uint64_t peer, uint64_t epoch,
		      const struct raft_message *m,
		      struct entry *const *entries, uint64_t now_ms);

/*
 * Whether a member has sent entries that conflict with committed ones. This
 * happens only after some member has lost entries that it had acknowledged.
 */
bool consensus_has_diverged(const struct consensus *c);

/* What io.fetch asked for; n may be less (0: forgotten meanwhile). */
int consensus_fetched(struct consensus *c, uint64_t peer, uint64_t first,
		      struct entry *const *entries, size_t n);

/* After io.send said false: what waits for this peer may go. */
void consensus_has_room(struct consensus *c, uint64_t peer);

/*
 * The state machine has durably reached `index` (> the last one said): the log
 * before index - trailing may go. *forget is the index up to which the driver
 * must then forget its own log (0: none). Errors: -EBUSY installing.
 */
int consensus_compact(struct consensus *c, uint64_t index, unsigned trailing,
		      uint64_t *forget, uint64_t now_ms);

/*
 * Proposes a CHANGE (a lone call each, guards A, B, E, F, G): adds a standby,
 * makes a standby a voter, or removes a member.
 * Errors: -EAGAIN not the leader; -EBUSY another change is under way, nothing
 * of this term is committed yet, the standby has not caught up, or removal of
 * the leader itself (transfer first); -EEXIST, -ENOENT; -EMLINK too many
 * members, or voters; -EINVAL an address that is too long.
 */
int consensus_add(struct consensus *c, uint64_t id, const char *address,
		  uint64_t now_ms);
int consensus_promote(struct consensus *c, uint64_t id, uint64_t now_ms);
int consensus_remove(struct consensus *c, uint64_t id, uint64_t now_ms);
/*
 * Changes addresses, and nothing else, in the same way: addresses[i] is that of
 * the i-th member of the view. Errors, besides: -EEXIST two are the same.
 */
int consensus_readdress(struct consensus *c, const char *const *addresses,
			uint64_t now_ms);

/*
 * Hands leadership to a voter (0: to the one that has most of the log, of those
 * who are connected), as soon as it has all of the log; nothing is taken in
 * until then. Given up after an election timeout. Errors: -EAGAIN, -ENOENT.
 */
int consensus_transfer(struct consensus *c, uint64_t id, uint64_t now_ms);

/*
 * Sends the commit index to followers that were not told (the core itself
 * would wait for the next heartbeat). Call it once a loop iteration. True: some
 * are left until the next millisecond, since the next entries may tell them; it
 * has to be called again then.
 */
bool consensus_flush(struct consensus *c, uint64_t now_ms);
/* This member has asked for something: for a while it is told at once. */
void consensus_asked(struct consensus *c, uint64_t id, uint64_t now_ms);

struct consensus_member {
	uint64_t id;
	uint64_t match; /* Known by the leader only; else 0. */
	bool voter;
	char address[CONSENSUS_ADDRESS_MAX];
};

struct consensus_view {
	enum consensus_role role;
	uint64_t term;
	uint64_t leader; /* Hint; 0: unknown. */
	uint64_t commit;
	uint64_t last; /* Of the log, in memory. */
	uint64_t last_term;
	uint64_t stored; /* Of the log, durable. */
	/* Leader: index of its own first entry of this term is committed. */
	bool established;
	/* Leader, and the newest configuration has no other member at all. */
	bool alone;
	bool changing; /* The newest configuration is not committed yet. */
	bool admitted; /* This node is in the newest one that is. */
	unsigned n_members;
	struct consensus_member members[CONSENSUS_MEMBERS_MAX];
};

void consensus_view(const struct consensus *c, struct consensus_view *out);

/* Of the view, alone. */
uint64_t consensus_term(const struct consensus *c);
uint64_t consensus_commit(const struct consensus *c);
