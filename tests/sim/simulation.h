/*
 * One complete simulated run: machines, clients and faults, all determined by
 * one seed. simulation_run() either returns or exits through
 * invariant_violated().
 *
 * Throughout a run, the simulator checks:
 *
 * - Raft's safety properties (invariants.h);
 * - at each step, that a committed entry is on a quorum of disks, that a node's
 *   vote is on its disk, and that it uses the last change of members in its
 *   Raft log (raft_checks.h);
 * - at each step, that only a confirmed leader answers a read, and that no node
 *   can show more than its read index or a lease holder covers (read_checks.h);
 * - that the replicas have the same records and events, and that none reports a
 *   difference;
 * - the results that clients receive, including those of transactions and of
 *   truncations, also across a raise of the cluster version (cuts.h);
 * - that no node writes a file that another has claimed (claims.h);
 * - that a read right after a write sees all that any node has applied, also
 *   with --uneven, which slows down some links and disks;
 * - that no session or file expires early;
 * - with --leases, that no node could return an old value while clocks drift as
 *   far as leases allow.
 *
 * With --swarm, runs are short, and each takes a random subset of the faults.
 * Protocol events, such as a new leader's first message, trigger them. Changes
 * of members and transfers overlap, each direction of a link heals separately,
 * nodes join with --join, and databases become corrupt. Clients also compete
 * for a lock, and write under it (locks.h).
 *
 * At the end of the other random runs, the simulator heals only a quorum, and
 * leaves the other nodes dead, full, hung or behind a slow link. Reads, writes
 * and expiry must then complete in time (quorum.h).
 *
 * Every run then heals all faults, except for the slow syncs of a swarm run.
 * Elections must stop, and the members must agree on the files and the members.
 * Each node with --join must have joined, or have been removed after its
 * admission.
 */
#pragma once

#include <stdint.h>

struct scenario;

struct simulation_config {
	uint64_t seed;
	unsigned voters; /* At the start: 1 to SIM_HOSTS_MAX. */
	unsigned clients;
	uint64_t think_max_us;
	uint64_t fault_max_us; /* The longest gap between faults; 0: none. */
	bool membership;       /* Add and remove nodes, transfer leadership. */
	bool uneven;           /* See faults_make_uneven(). */
	bool swarm; /* Add the faults of swarm.h. It needs `spares`. */
	/* Also start the machines that are not members. */
	bool spares;
	uint64_t flush_interval_bytes;
	uint64_t duration_us;
	/* Replaces the random phase, or NULL; see scenario.h. */
	const struct scenario *scenario;
	void (*script)(void);    /* Likewise, but it assigns its own roles. */
	unsigned guards_off;     /* enum consensus_guard */
	unsigned lease_hosts;    /* Bit i: host i is in lease mode. */
	unsigned lease_rule_off; /* See lease_rules.h. */
	/*
	 * The run breaks a rule on purpose, to show the consequences.
	 * raft_checks.h and read_checks.h would end it before them.
	 */
	bool breaks_rules;
	bool verbose; /* Print the nodes' logs to stderr. */
};

struct simulation_result {
	uint64_t simulated_us;
	uint64_t events;
	uint64_t fingerprint; /* A hash of the sequence of events. */
	uint64_t faults;
	uint64_t crashes;
	uint64_t changes; /* Membership changes and transfers. */
	uint64_t repairs; /* Starts with a corrupt database. */
	uint64_t joins;   /* Starts with --join. */
	uint64_t operations;
	uint64_t reads;
	uint64_t lease_reads; /* Of lease_reads.h. */
	uint64_t unknown;
	uint64_t states;       /* Whole states that were compared. */
	uint64_t orphan_reads; /* Reads of open files after their removal. */
	uint64_t transfers;    /* Of transactions.h. */
	uint64_t expired;
	uint64_t cuts;      /* Of cuts.h: those that kept appended numbers. */
	uint64_t refusals;  /* Of claims.h. */
	uint64_t handovers; /* Of locks.h. */
};

void simulation_run(const struct simulation_config *config,
		    struct simulation_result *out);

/*
 * Runs events until the condition holds, testing it after each. Returns false
 * after limit_us. With NULL it runs for the whole time.
 */
bool simulation_wait(bool (*condition)(void), uint64_t limit_us);
