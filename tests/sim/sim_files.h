/* What the machines know of their files; see sim_files.c. */
#pragma once

#include "tests/sim/sim.h"

/* Begins to follow what happens below `dir`, where the machines' are. */
void sim_files_init(const char *dir);
void sim_files_fini(void);

/*
 * The power of the machine goes: what a crash leaves of its files now is what
 * they will be, and host->dying is set. Thread: any, see sim_files.c.
 */
void sim_files_freeze(struct sim_host *host);

/* Nothing is open any more: the files are what the crash left. */
void sim_files_restore(struct sim_host *host);

/* A new disk. Nothing is open. */
void sim_files_wipe(struct sim_host *host);

/* Copies the files of a host that is off, or replaces them with that copy. */
void sim_files_back_up(struct sim_host *host);
void sim_files_roll_back(struct sim_host *host);

/* The power goes at this change of a file, counted from 1; 0: it stays. */
void sim_files_arm(struct sim_host *host, unsigned changes);
