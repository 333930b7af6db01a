/*
 * Starts, stops and crashes the node of each simulated host.
 *
 * A machine is off, up, or busy opening or closing its node. Opening and
 * closing take simulated time, during which the other machines keep running.
 */
#pragma once

#include <stdint.h>

#include "cluster/node/node_i.h"
#include "tests/sim/core_hooks.h"
#include "tests/sim/sim.h"

enum { MACHINE_SESSION_TIMEOUT_MS = 10000 };

enum machine_state { MACHINE_OFF, MACHINE_BUSY, MACHINE_UP };

struct machine {
	struct sim_host *host;
	enum machine_state state;
	struct node *node;
	uint64_t id;            /* Of its last node. */
	struct node *closing;   /* The node while node_close() runs. */
	struct sim_event event; /* The next start or crash. */
	bool bootstrap;         /* Its next start bootstraps. */
	bool wipe;              /* Erase its disk before the next start. */
	bool off;               /* It stays off until machine_power_on(). */
	bool restored;          /* Its disk is an older copy. */
	bool disconnected;      /* The network has seen its crash. */
	/* The options of its next start. */
	bool joins; /* --join, with the addresses of all hosts. */
	bool is_learner;
	bool is_witness;
	bool avoids_leadership;
};

extern struct machine machines[SIM_HOSTS_MAX];

struct machines_config {
	const struct logger *logger;
	uint64_t flush_interval_bytes;
	bool first_keeps_log; /* Machine 0 uses the default flush interval. */
	unsigned guards_off;
	unsigned lease_hosts; /* Bit i: host i is in lease mode. */
	/* Power cuts per 1,000 starts. */
	unsigned crash_at_start;
};

struct machines_count {
	uint64_t crashes;
	uint64_t repairs; /* Starts with a corrupt database. */
	uint64_t joins;   /* Starts with --join. */
};

void machines_init(const struct machines_config *config);
/* Crashes all machines without restarting them. */
void machines_fini(void);
/* Cancels the armed power cuts, and arms none at later starts. */
void machines_end_power_cuts(void);
/* Restarts each node with a broken disk, which an idle one does not notice. */
void machines_replace_broken_disks(void);
const struct machines_count *machines_count(void);

void machine_schedule_start(struct machine *m, uint64_t delay_us);
/* Cuts the power now and restarts later. sim.nested must be 0. */
void machine_crash(struct machine *m);
/* Closes the node cleanly and restarts later. sim.nested must be 0. */
void machine_stop(struct machine *m);
/*
 * Restarts the node with its database marked corrupt, if another member could
 * replace that. sim.nested must be 0.
 */
void machine_corrupt(struct machine *m);
void machine_power_on(struct machine *m);

/* Whether the node is open and the power is on. */
bool machine_is_up(const struct machine *m);
/* Returns a random machine that is up, or NULL. */
struct machine *machine_pick(void);

/* Returns NULL without a working consensus core. A closing node has one. */
const struct replica *machine_replica(const struct machine *m);
/* Returns false if the machine has no consensus core just now. */
bool machine_view(const struct machine *m, struct consensus_view *out);
/* Whether it is the leader and has committed an entry in its term. */
bool machine_leads(const struct machine *m);
struct machine *machine_leader(void);
/* Whether the node is a member according to its own configuration. */
bool machine_is_member(const struct machine *m);
/* Whether `other` is a member according to m's configuration. */
bool machine_lists_member(const struct machine *m, const struct machine *other);
/* Whether a running former member has not yet learnt of its removal. */
bool machine_missed_removal(const struct machine *m,
			    const struct consensus_view *members);

/* A set of hosts has this bit for each. */
static inline unsigned machine_bit(const struct machine *m)
{
	return 1U << m->host->number;
}

bool machines_are_majority(unsigned hosts,
			   const struct raft_configuration *members);
/*
 * Whether the hosts are a majority of m's newest or committed configuration.
 * One event can count with the old members, and then append a CHANGE.
 */
bool machine_has_quorum(const struct machine *m, unsigned hosts);

/*
 * Calls `fn` on the node's loop with the node id of `about`, or 0 for NULL.
 * Returns its result, or -EAGAIN if the node has no consensus core just now.
 */
int machine_call(struct machine *m, core_fn fn, const struct machine *about);

/* Requests a change of members, or a transfer, at a machine that is up. */
void machine_change(struct machine *m, enum node_change_op op,
		    const struct machine *target,
		    void (*cb)(void *ctx, int status), void *ctx);

/* Prints the state of all machines to stderr, to explain a failure. */
void machines_describe(void);
/* Unless `holds`, ends the run with the message "host N <violation>". */
void machine_require(const struct machine *m, bool holds,
		     const char *violation);
