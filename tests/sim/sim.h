/*
 * The machine room of the simulator: time, chance, events, and the machines
 * that nodes run on. Everything happens on one thread; one seed decides all of
 * it, so a run can be repeated bit for bit.
 *
 * A node is the real one: cluster/ and store/ as the daemon links them. What it
 * stands on is replaced when the test program is linked:
 *
 *   store/base/thread.h, random.h   sim.c      clocks and waiting
 *   cluster/loop/loop.h                  sim_loop.c
 *   libuv                           sim_uv.c   timers, pool
 *                                   sim_net.c  connections
 *   cluster/log/log.h, vote.h           sim_disk.c
 *   store/fsm/applier.h                 sim_apply.c
 *   store/db/db.h                      tests/lib/fakes/db_map.c
 *   files                           sim_files.c
 *
 * Where a node would wait for a thread of its own, the simulator runs what
 * happens meanwhile: cond_wait() takes a step.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "store/base/thread.h"

struct sim_host;
struct sim_event;
struct sim_log_disk;
struct sim_timer;
struct loop;
struct node;

typedef void (*sim_event_fn)(struct sim_event *event);

/* Embedded in what it is about. All zeros: not planned. */
struct sim_event {
	uint64_t at_us;
	uint64_t order; /* Among those of the same time. */
	sim_event_fn run;
	struct sim_host *host; /* On whose machine it runs; NULL: on none. */
	bool off_loop;         /* On another of its threads. */
	size_t place;          /* In the heap, from 1; 0: not planned. */
};

enum { SIM_HOSTS_MAX = 6, SIM_DIR_MAX = 256, SIM_PATH_MAX = 512 };

/* What a disk and a clock of this machine are like just now. */
struct sim_host {
	unsigned number; /* From 0. */
	char dir[SIM_DIR_MAX];
	char address[32];
	uint64_t clock_offset_us;
	uint64_t clock_rate; /* Local microseconds in 1,000 true ones. */
	int64_t realtime_offset_ns;
	uint64_t disk_max_us; /* A write takes up to so long. */
	uint64_t apply_max_us;
	uint64_t hung_until_us; /* No sync of the log ends before. */
	bool disk_full;
	bool disk_broken; /* EIO; the next node that starts has a new one. */
	bool paused;
	uint64_t resume_us;

	struct loop *loop; /* While a node's loop is open. */
	struct sim_event woken;
	unsigned handles; /* Of the loop: open handles and requests. */
	struct sim_timer *timers;
	/*
	 * The power is off. What still runs has no effect; no event of the
	 * machine's comes but while its node is taken apart.
	 */
	bool dying;

	/* What outlives a crash. */
	struct sim_log_disk *log;
	uint64_t vote_term;
	uint64_t voted_for;
	/* Connections and listeners; see sim_net.c. */
	struct sim_tcp *tcps;
};

struct sim {
	uint64_t now_us;
	uint64_t events; /* Run so far. */
	uint64_t random[4];
	struct sim_host *host; /* Whose code runs, or NULL. */
	unsigned nested;       /* Steps that wait for a step. */
	struct sim_host hosts[SIM_HOSTS_MAX];
	/* After each event of a host, when it was idle. */
	void (*stepped_cb)(struct sim_host *host);
	/* After the event of a host in which its power went. */
	void (*died_cb)(struct sim_host *host);
	/* After a piece of work of its pool. */
	void (*worked_cb)(struct sim_host *host);
};

/* The one there is: the functions it replaces have no room for a pointer. */
extern struct sim sim;

/* Begins a run; `dir` is where the hosts keep their files. */
void sim_init(uint64_t seed, const char *dir);
void sim_fini(void);

/* 0 <= n < below; below > 0. */
uint64_t sim_below(uint64_t below);
bool sim_chance(unsigned in_1000);

/* Plans it, or plans it anew. */
void sim_plan(struct sim_event *event, uint64_t delay_us, sim_event_fn run,
	      struct sim_host *host);
/* On a thread of the host's that is not its loop. */
void sim_plan_off_loop(struct sim_event *event, uint64_t delay_us,
		       sim_event_fn run, struct sim_host *host);
void sim_cancel(struct sim_event *event);

/* Runs the next event. False: there is none until until_us. */
bool sim_step(uint64_t until_us);
/* The next event of this host alone, whenever that is. False: none. */
bool sim_step_host(struct sim_host *host);

/* Makes it the one whose code runs; returns the one before. */
struct sim_host *sim_enter(struct sim_host *host);

/* What a host's clocks say at this moment. */
uint64_t sim_host_ms(const struct sim_host *host);
/* From now on, in local microseconds in 1,000 true ones. */
void sim_set_clock_rate(struct sim_host *host, uint64_t rate);
/* sim_uv.c: its timers are due at other moments. */
void sim_clock_changed(struct sim_host *host);
/* Until the host's clock has reached this. */
uint64_t sim_until_host_ms(const struct sim_host *host, uint64_t at_ms);

/* ---- Faults -------------------------------------------------------------- */

/* The links between machines; both directions apart. */
struct sim_net {
	bool cut[SIM_HOSTS_MAX][SIM_HOSTS_MAX]; /* From, to. */
	uint64_t delay_max_us[SIM_HOSTS_MAX][SIM_HOSTS_MAX];
};
extern struct sim_net sim_net;

void sim_net_init(void);
/* What was held up by a cut goes on. */
void sim_net_healed(void);
/* Some connection breaks, if there is one. */
void sim_net_break_one(void);
/* All of this host; what is on its way is lost. */
void sim_net_break_all_of(const struct sim_host *host);
/* The host is gone: with a word to the others (its kernel lives), or without.
 */
void sim_net_crash(struct sim_host *host, bool silently);

/* A new disk. */
void sim_disk_wipe(struct sim_host *host);

/* sim_loop.c: the tasks that wait run now. */
void sim_loop_woken(struct sim_event *event);
