/*
 * struct consensus; private to consensus.c (the steps of the core), start.c
 * (what was on disk), change.c (members), receive.c (messages of peers) and
 * outbox.c (messages to peers).
 */
#pragma once

#include "cluster/raft/configuration.h"
#include "cluster/raft/consensus.h"
#include "cluster/raft/entry_cache.h"

/* An append that the log has not reported yet. */
struct appended {
	uint64_t job;
	uint64_t last; /* Of its entries, the last that still stands. */
};

/* A message that waits for entries, or behind one that does. */
struct outgoing {
	struct raft_message message;
	struct outgoing *prev;
	struct outgoing *next;
};

struct peer {
	uint64_t id; /* 0: the slot is free. */
	uint64_t epoch;
	/* What the last AppendEntries on this connection ended with. */
	uint64_t sent_last;
	uint64_t sent_term;
	uint64_t sent_by; /* The term that this node led in then. */
	uint64_t sent_commit;
	uint64_t late_ms; /* Since when it lacks a newer one; 0: it does not. */
	uint64_t asked_ms; /* See consensus_asked(). */
	struct outgoing *queue;
	unsigned queue_n;
	bool fetching;
	bool full;   /* The line to it is; nothing is sent. */
	bool warned; /* Of a message that was dropped. */
	/* A standby is to have what was committed then; see change.c. */
	uint64_t round_end;
	uint64_t round_ms;
};

struct consensus {
	struct consensus_config config;
	struct raft raft;
	int failed; /* save_vote's error; nothing is done any more. */

	struct window window;
	/* The entries that the event under way brought. */
	struct entry *const *incoming;
	struct raft_entry *incoming_raft;

	struct appended *appended; /* Oldest first. */
	unsigned appended_n;
	unsigned appended_size;

	uint64_t applied; /* Given to io.commit. */
	uint64_t applied_term;
	uint64_t configured; /* CHANGEs up to here: told to be committed. */
	/* The AppendEntries that the core looks at is of an older term. */
	bool outdated;
	bool diverged; /* See consensus_has_diverged(). */
	/* Asked by the leader to take its place, less than a timeout ago. */
	bool invited;
	/* The leader's own first entry of its term. */
	uint64_t own_term;
	uint64_t own_index;

	/* Who is to lead as soon as it has all entries, or 0: until then. */
	uint64_t heir;
	uint64_t heir_until_ms;

	uint64_t armed_at_ms;   /* 0: not armed. */
	uint64_t barrier_index; /* Of the barrier the core submitted, or 0. */
	/* What io.changed was told last. */
	unsigned short told_state;
	uint64_t told_term;
	uint64_t told_leader;
	uint64_t told_configuration;
	bool told_established;

	struct peer peers[CONSENSUS_PEERS_MAX];
};

static inline bool consensus_guard_on(const struct consensus *c,
				      enum consensus_guard guard)
{
	return (c->config.guards_off & (unsigned)guard) == 0;
}

/* consensus.c */

/*
 * Gives one event to the core and does what it asks for. `entries` are those
 * of a SUBMIT or an AppendEntries, and stand in `raft_entries` in the same
 * order; otherwise NULL. *took says whether the core took them.
 * Returns 0, RAFT_* (the core refused, nothing changed), or -EIO.
 */
int consensus_step(struct consensus *c, struct raft_event *event,
		   struct entry *const *entries,
		   struct raft_entry *raft_entries, bool *took);

/* This node's, in the newest configuration; NULL: it is not in it. */
int *consensus_own_role(struct consensus *c);

/* Tells the core that this CHANGE is committed. Returns 0 or -EIO. */
int consensus_configure(struct consensus *c, const struct entry *entry,
			uint64_t now_ms);

/*
 * What follows from an event: the leader's first entry, committed CHANGEs,
 * commits, the timer, news. Returns 0 or -EIO.
 */
int consensus_settle(struct consensus *c, uint64_t now_ms);

/* change.c */

/* Proposes these members, and frees them. Errors: as consensus_submit(). */
int change_members(struct consensus *c, struct raft_configuration *wanted,
		   uint64_t now_ms);

/* Hands over to the heir if it is ready. Returns 0 or -EIO. */
int change_leader(struct consensus *c, uint64_t now_ms);

/* outbox.c */

struct peer *outbox_peer(struct consensus *c, uint64_t id);
void outbox_send(struct consensus *c, const struct raft_message *m);
void outbox_close(struct consensus *c);
