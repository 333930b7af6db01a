/*
 * Checks Raft's safety properties throughout a simulated run. Every append,
 * commit, applied entry and leader is compared with all that came before, on
 * any host. So is the event of each revision.
 *
 * Source: Ongaro, Ousterhout, "In Search of an Understandable Consensus
 * Algorithm" (2014), figure 3: election safety, log matching, leader
 * completeness, state machine safety.
 */
#pragma once

#include <stdint.h>

struct consensus;
struct sim_host;
struct store;

/* Installs the hooks of sim_disk.h and sim_apply.h. */
void invariants_init(uint64_t seed);
void invariants_fini(void);

/* Checks election safety. Call it after each event of the host. */
void invariants_check_leader(const struct sim_host *host,
			     const struct consensus *c);

/*
 * Checks that a node that reports its removal was removed. A new addition may
 * have begun while the notice was on its way, so the node may be a standby. It
 * must not be a voter, now or in any later configuration.
 */
void invariants_check_removed(const struct sim_host *host, uint64_t id);

/*
 * Compares all records with those of other nodes at the same applied index. It
 * runs by itself at some indexes, the same on all hosts.
 */
void invariants_check_state(const struct sim_host *host, struct store *store);
/* Returns the number of whole states that were compared. */
uint64_t invariants_states_compared(void);

/* Returns the highest index that any node has ever applied. */
uint64_t invariants_applied_index(void);

/* A violation prints its message and exits with this status. */
enum { INVARIANT_EXIT_STATUS = 3 };
[[noreturn]] void invariant_violated(const char *format, ...)
	__attribute__((format(printf, 1, 2)));
