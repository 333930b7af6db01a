/*
 * Shows Raft at work in the daemon's log, at the level debug;
 * docs/internals/raft.md explains the lines. libraft's own tracer is not
 * thread-safe.
 *
 * Only changes are logged, so heartbeats and their answers never appear. The
 * data of an entry is never read. At other levels each function returns after
 * one comparison. No function changes what the protocol does.
 *
 * Thread: loop, unless a prototype says otherwise.
 */
#pragma once

#include "cluster/raft/consensus.h"
#include "store/store.h"

/* The state that was logged last. */
struct trace {
	unsigned short state;
	uint64_t term;
	uint64_t leader;
	uint64_t commit;
};

/* The answers of one peer that were logged last. */
struct trace_peer {
	uint64_t match;
	uint64_t rejected;
};

/* Logs what libraft has learnt from an event, and then a change of role. */
void trace_event(struct consensus *c, const struct raft_event *event);

/* Logs new entries, and those that they replace. Call it before the append. */
void trace_append(const struct consensus *c, struct entry *const *entries,
		  size_t n);

/* Logs a message from libraft if it asks for a vote or answers that request. */
void trace_message(const struct consensus *c, const struct raft_message *m);

/* Logs a change of the role, the term, the leader or the commit index. */
void trace_state(struct consensus *c);

/* Logs an applied change. Call it from store_config.event_cb. */
void trace_change(const struct logger *logger, const struct store *store,
		  const struct event *event);
