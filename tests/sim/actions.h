/* The requests and faults from which swarm.h composes its runs. */
#pragma once

#include "tests/sim/machine.h"

/* Each happens at one machine, and some concern another. */
enum action {
	ACTION_WRITE,
	ACTION_READ,
	ACTION_CHANGE,   /* Request a change of members. */
	ACTION_TRANSFER, /* Request that the other machine leads. */
	ACTION_JOIN,     /* Restart a node that is no member with --join. */
	ACTION_GUARDED,  /* Submit a CHANGE that a guard must reject. */
	ACTION_HOLD,     /* Delay its data for the other machine. */
	ACTION_HOLD_OUT, /* Delay all that it sends. */
	ACTION_HOLD_IN,  /* Delay all that it receives. */
	ACTION_ISOLATE,  /* Delay both directions. */
	ACTION_SPLIT,    /* Isolate it together with the other machine. */
	ACTION_DELIVER,  /* End the delay of all that it receives. */
	ACTION_RESET,    /* Reset its connections to the other machine. */
	ACTION_DROP,     /* Lose its data for all but the other machine. */
	ACTION_HANG_LOG,
	ACTION_SLOW, /* Draw new speeds for its disk and for one link. */
	ACTION_PAUSE,
	ACTION_CRASH, /* Crash, and restart within moments. */
	ACTION_DIE,   /* Stay off until the end, unless another machine does. */
	ACTION_CORRUPT, /* Restart with a corrupt database. */
};

enum { ACTIONS = ACTION_CORRUPT + 1 };

/* Changes keep the number of members near `members`. */
void actions_begin(unsigned members);
/* faults_end() then heals what is left. */
void actions_end(void);

/*
 * A fault lasts for about `duration_us`. Each direction of each link heals at a
 * time of its own. Does nothing unless `m` is up and no node opens or closes.
 */
void action_run(enum action action, struct machine *m, struct machine *other,
		uint64_t duration_us);
