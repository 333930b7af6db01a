/*
 * Power cuts and backups for the files of simulated hosts; see sim_files.c.
 */
#pragma once

#include "tests/sim/sim.h"

/* Starts to track the hosts' directories below `dir`. */
void sim_files_init(const char *dir);
void sim_files_fini(void);

/*
 * Cuts the host's power: decides what survives of its files, and sets
 * host->dying. It may be called in any thread role.
 */
void sim_files_freeze(struct sim_host *host);

/* Replaces the files with the crash image. None of them may be open. */
void sim_files_restore(struct sim_host *host);

/* Erases the files. None of them may be open. */
void sim_files_wipe(struct sim_host *host);

/* Copies the files of a host that is off, or replaces them with that copy. */
void sim_files_back_up(struct sim_host *host);
void sim_files_roll_back(struct sim_host *host);

/* Cuts the power at the nth file operation from now; 0: never. */
void sim_files_arm(struct sim_host *host, unsigned changes);
