/*
 * Simulated clients that read and write through random nodes and check that the
 * results are linearizable. They use four kinds of object:
 *
 *   lists      files that clients append numbers to and read whole
 *   registers  files that are replaced
 *   cells      parts of one file, which is written at offsets and truncated
 *   slots      names whose files are created, renamed, removed and held open;
 *              some are in directories that are created and removed too
 *
 * Every read of a list must be a prefix of the same sequence, without
 * duplicates. It must contain each append that completed before the read began,
 * and none that was rejected. The other objects are the variables of history.h.
 *
 * A write's position is the index of its log entry. An operation that begins
 * after a write has completed must get a later position or, if it is a read,
 * see a state that includes that index.
 *
 * Source: Kingsbury, Alvaro, "Elle: Inferring Isolation Anomalies from
 * Experimental Observations" (VLDB 2020), for the use of append-only lists.
 */
#pragma once

#include <stdint.h>

struct node;

struct clients_config {
	unsigned n;
	uint64_t think_max_us;
	void (*written_cb)(void); /* After each acknowledged write, or NULL. */
};

struct clients_count {
	uint64_t begun;
	uint64_t done;
	uint64_t refused; /* Known not to have taken effect. */
	uint64_t unknown;
	uint64_t reads;
	uint64_t reads_failed;
	uint64_t orphan_reads; /* Reads of open files after their removal. */
};

void clients_init(const struct clients_config *config);
/* Stops the clients from starting new operations. */
void clients_stop(void);
/* Whether no operation is in flight and no file is open. */
bool clients_idle(void);
const struct clients_count *clients_count(void);

/* Whether the node has no orphan inodes. */
bool clients_no_orphans(struct node *node);
/* Reads every object from this node, then checks the whole history. */
void clients_check_end(struct node *node);
void clients_fini(void);
