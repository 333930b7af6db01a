/*
 * Measures in simulated time how long writes stop during an election on slow
 * disks; see cluster/raft/candidate.h.
 *
 * Usage: test_elections [SEEDS [PATTERN]]
 */
#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/faults.h"
#include "tests/sim/members.h"
#include "tests/sim/runner.h"
#include "tests/sim/steps.h"

struct disks {
	unsigned sync_ms;
	bool are_mixed; /* Each is fast, half as slow or that slow. */
	unsigned outage_max_ms;
};

struct election {
	const char *name;
	void (*cause)(void);
};

static const struct disks *disks;
static const struct election *election;
static unsigned voters;
static struct machine *const leader = &machines[0];
static struct machine *hung; /* NULL unless a disk hangs. */
static uint64_t term;        /* That of the last leader. */
static uint64_t began_us;
static unsigned results;

/* ---- Steps -------------------------------------------------------------- */

static void crash(struct machine *m, bool silently)
{
	m->off = true;
	m->disconnected = true;
	sim_net_crash(m->host, silently);
	machine_crash(m);
}

static struct machine *find_candidate(void)
{
	for (unsigned i = 0; i < voters; i++) {
		if (sim.hosts[i].vote_term > term) {
			return &machines[i];
		}
	}
	return NULL;
}

static bool has_candidate(void)
{
	return find_candidate() != NULL;
}

static bool has_new_leader(void)
{
	const struct machine *m = machine_leader();

	return m != NULL && m->host->vote_term > term;
}

static void set_delays(uint64_t us)
{
	for (unsigned i = 0; i < voters; i++) {
		for (unsigned j = 0; j < voters; j++) {
			sim_net.delay_max_us[i][j] = us;
		}
	}
}

/* ---- Causes ------------------------------------------------------------- */

static void crash_leader(void)
{
	crash(leader, false);
}

static void silence_leader(void)
{
	crash(leader, true);
}

static void stop_leader(void)
{
	leader->off = true;
	machine_stop(leader);
}

static void transfer(void)
{
	members_request(&machines[2], NODE_TRANSFER, &machines[1]);
	expect(simulation_wait(members_idle, LIMIT_US * UINT64_C(3)),
	       "the request ends");
	if (disks->sync_ms <= 1000) {
		expect(members_status() == 0, "the transfer succeeds");
	} else {
		term--; /* The old leader may remain. */
	}
}

static void restart_all(void)
{
	for (unsigned i = 0; i < voters; i++) {
		crash(&machines[i], false);
	}
	for (unsigned i = 0; i < voters; i++) {
		machine_power_on(&machines[i]);
	}
}

/* All timers expire together, so the pre-votes overlap. */
static void split_votes(void)
{
	crash(leader, true);
	run_for(PROMPT_US);
	set_delays(PROMPT_US);
	for (unsigned i = 1; i < voters; i++) {
		sim_pause(&sim.hosts[i], sim.now_us + UINT64_C(1200) * MS_US);
	}
}

/* The last voter grants pre-votes, and then hangs when it saves its vote. */
static void split_votes_beside_hung_disk(void)
{
	split_votes();
	hung = &machines[voters - 1];
	hung->host->sync_us = LIMIT_US * UINT64_C(3);
}

/* Only the time from the quorum's return counts. */
static void lose_quorum_in_election(void)
{
	struct machine *candidate;

	crash_leader();
	expect(simulation_wait(has_candidate, LIMIT_US), "an election begins");
	candidate = find_candidate();
	for (unsigned i = 1; i < voters; i++) {
		if (&machines[i] != candidate) {
			crash(&machines[i], true);
		}
	}
	run_for(LIMIT_US * UINT64_C(3));
	expect(candidate->host->vote_term == term + 1,
	       "a lone candidate starts no further term");
	for (unsigned i = 1; i < voters; i++) {
		if (&machines[i] != candidate) {
			machine_power_on(&machines[i]);
		}
	}
	began_us = sim.now_us;
}

/* ---- Runs --------------------------------------------------------------- */

static const struct election elections[] = {
	{"a crash", crash_leader},
	{"a silent leader", silence_leader},
	{"a clean stop", stop_leader},
	{"a transfer", transfer},
	{"a restart of all", restart_all},
	{"split votes", split_votes},
	{"a lost quorum", lose_quorum_in_election},
};

/*
 * With syncs of 3 s, each save of a vote breaks the connections. After a
 * transfer, one run in ten then needs another round, and one in 600 takes two
 * minutes.
 */
static const struct disks speeds[] = {
	{0, false, 3000},    {300, false, 6000},    {1000, false, 13000},
	{1000, true, 16000}, {3000, false, 180000},
};

static void script(void)
{
	const uint64_t sync_us = (uint64_t)disks->sync_ms * MS_US;
	const struct machine *elected;
	uint64_t outage_ms;

	run_for(SECOND_US);
	for (unsigned i = 0; i < voters; i++) {
		const uint64_t halves =
			disks->are_mixed ? sim_random_below(3) : 2;

		/* No two disks are exactly alike. */
		sim.hosts[i].sync_us = sync_us * halves / 2 *
				       (90 + sim_random_below(11)) / 100;
	}
	run_for(3 * sync_us + sim_random_below(SECOND_US));
	expect(machine_leads(leader), "slow disks depose no leader");
	term = leader->host->vote_term;
	began_us = sim.now_us;
	election->cause();
	do {
		expect(simulation_wait(has_new_leader, LIMIT_US * UINT64_C(18)),
		       "an election ends");
		elected = machine_leader();
		term = elected->host->vote_term;
		outage_ms = (sim.now_us - began_us) / MS_US;
		expect(outage_ms <= disks->outage_max_ms,
		       "a lasting leader is elected in time");
		run_for(3 * sync_us + SECOND_US);
	} while (!machine_leads(elected) || elected->host->vote_term != term);
	printf(" %" PRIu64, outage_ms);
	(void)fflush(stdout);
	faults_heal_syncs();
	if (hung != NULL) {
		run_for(LIMIT_US * UINT64_C(6)); /* Its two syncs end. */
		hung = NULL;
	}
	if (leader->off) {
		machine_power_on(leader);
	}
}

static bool passes(uint64_t seeds)
{
	const struct simulation_config config = {
		.voters = voters,
		.clients = 4,
		.think_max_us = SECOND_US / 2,
		.script = script,
	};
	bool passed;

	printf("# ms:");
	passed = runner_passes(&config, seeds);
	printf("\n");
	return passed;
}

/* Prints one result, unless the pattern excludes it. Returns false if it fails.
 */
static bool run(uint64_t seeds, const char *pattern)
{
	char name[128];
	bool passed;

	(void)snprintf(
		name, sizeof(name),
		"%u voters with syncs of %s%u ms elect a leader after %s",
		voters, disks->are_mixed ? "up to " : "", disks->sync_ms,
		election->name);
	if (fnmatch(pattern, name, 0) != 0) {
		return true;
	}
	passed = passes(seeds);
	printf("%s %u - %s\n", passed ? "ok" : "not ok", ++results, name);
	return passed;
}

int main(int argc, char **argv)
{
	const uint64_t seeds = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
	const char *pattern = argc > 2 ? argv[2] : "*";
	bool all_passed = true;

	runner_init(argv);
	for (size_t i = 0; i < 2 * ARRAY_SIZE(speeds) * ARRAY_SIZE(elections);
	     i++) {
		voters = i % 2 == 0 ? 3 : 5;
		election = &elections[i / 2 % ARRAY_SIZE(elections)];
		disks = &speeds[i / 2 / ARRAY_SIZE(elections)];
		all_passed = run(seeds, pattern) && all_passed;
	}
	/* Three voters would have no quorum. Not each seed splits the votes. */
	voters = 5;
	election = &(struct election){"split votes beside a hung disk",
				      split_votes_beside_hung_disk};
	disks = &(struct disks){300, false, 10000};
	all_passed = run(5 * seeds, pattern) && all_passed;
	runner_fini();
	printf("1..%u\n", results);
	return all_passed ? 0 : 1;
}
