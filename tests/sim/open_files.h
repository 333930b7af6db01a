/*
 * Files that simulated clients hold open. Such a file must stay readable after
 * its name is removed, until its node stops or installs a snapshot.
 */
#pragma once

#include <stdint.h>

struct machine;
struct sim_host;

/* Holds the file open on this machine for a while. It must contain `token`. */
void open_files_add(struct machine *m, uint64_t ino, uint64_t token,
		    uint64_t for_us);

/* Implements node_config.is_open_cb. */
bool open_files_contains(const struct sim_host *host, uint64_t ino);

/* Closes the host's files, after its node has stopped. */
void open_files_close_host(const struct sim_host *host);

/* Whether no file is open on any host. */
bool open_files_is_empty(void);

/* Returns the number of files that were read after their removal. */
uint64_t open_files_orphan_reads(void);

void open_files_fini(void);
