/*
 * Machines with a node each: on, off, crashed.
 *
 * A machine is off, or its node is up; a node that starts or stops takes its
 * time, during which the world goes on.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "cluster/node/node_i.h"
#include "tests/sim/core.h"
#include "tests/sim/sim.h"

enum machine_state { MACHINE_OFF, MACHINE_BUSY, MACHINE_UP };

struct machine {
	struct sim_host *host;
	enum machine_state state;
	struct node *node;
	struct node *ending;    /* It is being closed, and still runs. */
	struct sim_event event; /* Start, or what ends it. */
	bool founder;           /* Its next start bootstraps. */
	bool wipe;              /* Before it starts again. */
	bool off;               /* It stays off until machine_let_go(). */
	bool restored;          /* Its disk is an older copy. */
	bool unplugged;         /* It died, and the network heard of it. */
};

extern struct machine machines[SIM_HOSTS_MAX];

struct machines_config {
	const struct logger *logger;
	uint64_t flush_interval_bytes;
	bool founder_keeps_log; /* It never makes a checkpoint. */
	unsigned guards_off;
	/* Of 1,000 starts, so many in which the power goes. */
	unsigned die_at_start;
};

void machines_init(const struct machines_config *config);
/* All of them lose their power, for good. */
void machines_fini(void);
/* Crashes so far. */
uint64_t machines_crashes(void);

void machine_plan_start(struct machine *m, uint64_t delay_us);
/* Power off, now; and on again after a while. Not while sim.nested. */
void machine_crash(struct machine *m);
/* Ends in order, and starts again after a while. Not while sim.nested. */
void machine_stop(struct machine *m);
void machine_let_go(struct machine *m);

/* Up, and so is its power. */
bool machine_is_up(const struct machine *m);
/* One of those that are up, or NULL. */
struct machine *machine_pick(void);

/* False: it has no consensus core just now. */
bool machine_view(const struct machine *m, struct consensus_view *out);
/* It leads, and has committed something in its term. */
bool machine_leads(const struct machine *m);
struct machine *machine_leader(void);
/* Whether the node is a member as far as it knows. */
bool machine_is_member(const struct machine *m);
/* Whether the node there is a member as far as this one knows. */
bool machine_knows(const struct machine *m, const struct machine *other);
/* It is up, was a member, is not among these any more, and does not know it. */
bool machine_is_ignorant(const struct machine *m,
			 const struct consensus_view *members);

/*
 * The call, as from a callback of the node's loop, about the member that
 * `about` is (NULL: none). -EAGAIN: it has no core just now.
 */
int machine_call(struct machine *m, core_fn fn, const struct machine *about);

/* For whoever has to find out why: all of them, on stderr. */
void machines_describe(void);
