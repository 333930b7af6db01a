/*
 * A life: machines with nodes, programs that use them, and what befalls them,
 * all of it from one seed. It ends well, or with check_violated().
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct story;

struct world_config {
	uint64_t seed;
	unsigned voters; /* To begin with: 1 to SIM_HOSTS_MAX. */
	unsigned clients;
	uint64_t think_max_us;
	uint64_t fault_max_us; /* Between one fault and the next; 0: none. */
	bool membership;       /* Nodes join, are removed, hand over. */
	bool spares;           /* Machines that are no members are up, too. */
	uint64_t flush_interval_bytes;
	uint64_t duration_us;
	/* What happens instead of chance, or NULL; see story.h. */
	const struct story *story;
	unsigned guards_off; /* enum consensus_guard */
	bool verbose;        /* Logs of the nodes, on stderr. */
};

struct world_result {
	uint64_t simulated_us;
	uint64_t events;
	uint64_t fingerprint; /* Of all that happened. */
	uint64_t faults;
	uint64_t crashes;
	uint64_t changes; /* Of members. */
	uint64_t operations;
	uint64_t reads;
	uint64_t unknown;
	uint64_t states; /* Whole ones, compared. */
	uint64_t held;   /* Files read that had no name any more. */
};

void world_live(const struct world_config *config, struct world_result *out);

/*
 * For stories. Time passes until it is so, looked at after each event; false:
 * it was not, for so long. NULL: never.
 */
bool world_wait(bool (*is_so)(void), uint64_t limit_us);
