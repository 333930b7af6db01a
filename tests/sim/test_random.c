/*
 * Runs simulated clusters under random faults, one run for each seed; see
 * simulation.h.
 *
 *   test_random [--seed S|now] [--lives N] [--seconds N] [--guards-off MASK]
 *               [--leases] [--uneven] [--swarm] [--rule-off N] [--list]
 *               [--verbose]
 *
 *   --seed        the first seed; `now` takes it from the clock
 *   --lives       the number of runs, with consecutive seeds
 *   --seconds     run for this long instead
 *   --guards-off  disable these guards (enum consensus_guard)
 *   --leases      put all or some nodes into lease mode
 *   --uneven      short runs of small clusters, with some slow links and disks
 *   --swarm       short runs whose faults follow protocol events (swarm.h)
 *   --rule-off    disable this rule of the lease protocol (lease_rules.h)
 *   --list        print a line for each run
 *   --verbose     print the nodes' logs
 *
 * Without options it runs the seeds that once found a bug, and 4 more. A seed
 * gives the same run only while the simulated code is unchanged.
 */
#include <getopt.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "store/base/check.h"
#include "tests/sim/runner.h"
#include "tests/sim/sim.h"

#define SECOND_US UINT64_C(1000000)

/* More than any machine runs, so that `--seed now` repeats no seed. */
enum { SEEDS_PER_SECOND = 1000 };

/* Seeds that failed once. */
static const uint64_t regressions[] = {
	12,      26,         39,         53,         100034,
	100042,  100056,     1795661442, 1795661479, 1797995946,
	9124365, 1798011600, 1798011972, 1798013688, 1798629532,
};

struct arguments {
	uint64_t seed;
	uint64_t runs;
	uint64_t seconds;
	unsigned guards_off;
	bool leases;
	bool uneven;
	bool swarm;
	unsigned rule_off;
	bool list;
	bool verbose;
};

struct totals {
	uint64_t runs;
	uint64_t failed;
	double cpu_s;
	struct simulation_result sum;
};

/* Leases are short, so these runs are shorter and busier. */
static struct simulation_config with_leases(struct simulation_config config)
{
	const unsigned all = (1U << SIM_HOSTS_MAX) - 1;
	const unsigned some = (unsigned)(config.seed * 37 % all) | 2;

	config.lease_hosts = config.seed % 7 < 4 ? all : some;
	config.think_max_us /= 8;
	config.fault_max_us /= 3;
	config.duration_us /= 10;
	return config;
}

/* Mostly two or three voters, which write often but not all the time. */
static struct simulation_config made_uneven(struct simulation_config config)
{
	static const unsigned voters[] = {3, 2, 3, 3, 4};

	config.uneven = true;
	config.voters = voters[config.seed % ARRAY_SIZE(voters)];
	config.think_max_us = 2 * SECOND_US;
	config.fault_max_us = (4 + config.seed % 3 * 8) * SECOND_US;
	config.duration_us = 60 * SECOND_US;
	return config;
}

/* The moduli have no common factor, so that all combinations occur. */
static struct simulation_config as_swarm(struct simulation_config config)
{
	static const unsigned voters[] = {3, 2, 3, 5, 3, 1, 4, 3, 2};

	config.swarm = true;
	config.spares = true;
	config.membership = false;
	config.voters = voters[config.seed % ARRAY_SIZE(voters)];
	config.lease_hosts = config.seed % 5 < 2 ? ~0U : 0;
	config.clients = 2;
	config.think_max_us = 2 * SECOND_US;
	config.fault_max_us = config.seed % 7 == 0 ? 4 * SECOND_US : 0;
	/* In a long run, a fault can outlast the timeouts of a change. */
	config.duration_us = (config.seed % 29 == 0 ? 150 : 12) * SECOND_US;
	return config;
}

/* Derives the workload from the seed: short runs have more frequent faults. */
static struct simulation_config config_of(uint64_t seed,
					  const struct arguments *a)
{
	static const struct {
		uint64_t fault_max_us;
		uint64_t duration_us;
		uint64_t flush_interval_bytes;
	} kinds[] = {
		{2 * SECOND_US, 120 * SECOND_US, 2000},
		{8 * SECOND_US, 300 * SECOND_US, 10000},
		{30 * SECOND_US, 900 * SECOND_US, 20000},
		{30 * SECOND_US, 900 * SECOND_US, 0},
	};
	uint64_t kind = seed % ARRAY_SIZE(kinds);
	struct simulation_config config = {
		.seed = seed,
		.voters = seed % 3 == 0 ? 5 : 3,
		.clients = 4,
		.think_max_us = (2 + seed % 5) * SECOND_US,
		.fault_max_us = kinds[kind].fault_max_us,
		.membership = seed / 4 % 2 == 0,
		.flush_interval_bytes = kinds[kind].flush_interval_bytes,
		.duration_us = kinds[kind].duration_us,
		.guards_off = a->guards_off,
		.lease_rule_off = a->rule_off,
		.verbose = a->verbose,
	};

	if (a->swarm) {
		return as_swarm(config);
	}
	if (a->leases) {
		config = with_leases(config);
	}
	return a->uneven ? made_uneven(config) : config;
}

static void add(struct simulation_result *sum,
		const struct simulation_result *r)
{
	sum->simulated_us += r->simulated_us;
	sum->operations += r->operations;
	sum->reads += r->reads;
	sum->lease_reads += r->lease_reads;
	sum->unknown += r->unknown;
	sum->faults += r->faults;
	sum->crashes += r->crashes;
	sum->changes += r->changes;
	sum->repairs += r->repairs;
	sum->joins += r->joins;
	sum->states += r->states;
	sum->orphan_reads += r->orphan_reads;
	sum->transfers += r->transfers;
	sum->expired += r->expired;
	sum->cuts += r->cuts;
	sum->refusals += r->refusals;
	sum->handovers += r->handovers;
}

static void run_seed(uint64_t seed, const struct arguments *a, struct totals *t)
{
	const struct simulation_config config = config_of(seed, a);
	struct run run;

	runner_run(&config, &run);
	t->runs++;
	t->cpu_s += run.cpu_s;
	if (run.status == 0) {
		add(&t->sum, &run.result);
	} else {
		t->failed++;
		printf("# seed %llu: status %#x: %s\n",
		       (unsigned long long)seed, (unsigned)run.status,
		       run.last_line);
	}
	if (a->list) {
		printf("# seed %llu: %.0f s, %.2f s of CPU, %llu events, "
		       "fingerprint %016llx\n",
		       (unsigned long long)seed,
		       (double)run.result.simulated_us / 1e6, run.cpu_s,
		       (unsigned long long)run.result.events,
		       (unsigned long long)run.result.fingerprint);
	}
}

/* Whether two runs of the seed are identical, event for event. */
static bool is_reproducible(uint64_t seed, const struct arguments *a)
{
	const struct simulation_config config = config_of(seed, a);
	struct run first;
	struct run second;

	runner_run(&config, &first);
	runner_run(&config, &second);
	return first.status == 0 && second.status == 0 &&
	       memcmp(&first.result, &second.result, sizeof(first.result)) == 0;
}

static double now_s(void)
{
	struct timespec now;

	CHECK(clock_gettime(CLOCK_MONOTONIC, &now) == 0);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void parse(int argc, char **argv, struct arguments *out)
{
	static const struct option options[] = {
		{"seed", required_argument, NULL, 's'},
		{"lives", required_argument, NULL, 'n'},
		{"seconds", required_argument, NULL, 't'},
		{"guards-off", required_argument, NULL, 'g'},
		{"leases", no_argument, NULL, 'L'},
		{"uneven", no_argument, NULL, 'u'},
		{"swarm", no_argument, NULL, 'w'},
		{"rule-off", required_argument, NULL, 'r'},
		{"list", no_argument, NULL, 'l'},
		{"verbose", no_argument, NULL, 'v'},
		{NULL, 0, NULL, 0},
	};
	int c;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		switch (c) {
		case 's':
			out->seed = strcmp(optarg, "now") == 0
					    ? (uint64_t)time(NULL) *
						      SEEDS_PER_SECOND
					    : strtoull(optarg, NULL, 10);
			break;
		case 'n':
			out->runs = strtoull(optarg, NULL, 10);
			break;
		case 't':
			out->seconds = strtoull(optarg, NULL, 10);
			break;
		case 'g':
			out->guards_off = (unsigned)strtoul(optarg, NULL, 0);
			break;
		case 'L':
			out->leases = true;
			break;
		case 'u':
			out->uneven = true;
			break;
		case 'w':
			out->swarm = true;
			break;
		case 'r':
			out->rule_off = (unsigned)strtoul(optarg, NULL, 10);
			break;
		case 'l':
			out->list = true;
			break;
		case 'v':
			out->verbose = true;
			break;
		default:
			exit(2);
		}
	}
}

static void print_totals(const struct arguments *a, const struct totals *t,
			 double took_s)
{
	const struct simulation_result *s = &t->sum;

	printf("# %llu runs from seed %llu: %.1f simulated hours in %.0f s, "
	       "%llu operations, %llu reads, %llu unknown, %llu faults, "
	       "%llu crashes, %llu membership changes, %llu states compared, "
	       "%llu reads of removed files, %llu under a lease, "
	       "%llu transfers, %llu expiries, %llu repairs, %llu joins, "
	       "%llu lock handovers\n",
	       (unsigned long long)t->runs, (unsigned long long)a->seed,
	       (double)s->simulated_us / 1e6 / 3600, took_s,
	       (unsigned long long)s->operations, (unsigned long long)s->reads,
	       (unsigned long long)s->unknown, (unsigned long long)s->faults,
	       (unsigned long long)s->crashes, (unsigned long long)s->changes,
	       (unsigned long long)s->states,
	       (unsigned long long)s->orphan_reads,
	       (unsigned long long)s->lease_reads,
	       (unsigned long long)s->transfers, (unsigned long long)s->expired,
	       (unsigned long long)s->repairs, (unsigned long long)s->joins,
	       (unsigned long long)s->handovers);
	printf("# %.0f times as fast as real time, by CPU time\n",
	       (double)s->simulated_us / 1e6 / t->cpu_s);
}

/* Runs in which nothing happens would keep the invariants too. */
static bool did_work(const struct arguments *a,
		     const struct simulation_result *sum)
{
	if (a->swarm) {
		return sum->operations > 0 && sum->lease_reads > 0 &&
		       sum->changes > 0 && sum->repairs > 0 && sum->joins > 0 &&
		       sum->handovers > 0;
	}
	return sum->operations > 0 && sum->transfers > 0 && sum->expired > 0 &&
	       sum->cuts > 0 && sum->refusals > 0 &&
	       (sum->lease_reads > 0) == a->leases;
}

int main(int argc, char **argv)
{
	struct arguments a = {.seed = 1, .runs = argc == 1 ? 4 : 20};
	struct totals t = {0};
	double began_s = now_s();
	bool repeated;
	uint64_t i;

	parse(argc, argv, &a);
	runner_init(argv);
	for (i = 0; argc == 1 && i < ARRAY_SIZE(regressions); i++) {
		run_seed(regressions[i], &a, &t);
	}
	for (i = 0;
	     a.seconds > 0 ? now_s() - began_s < (double)a.seconds : i < a.runs;
	     i++) {
		run_seed(a.seed + i, &a, &t);
	}
	print_totals(&a, &t, now_s() - began_s);
	repeated = is_reproducible(a.seed, &a);
	runner_fini();
	printf("1..2\n%s 1 - all runs keep the invariants\n"
	       "%s 2 - a seed reproduces its run\n",
	       t.failed == 0 && did_work(&a, &t.sum) ? "ok" : "not ok",
	       repeated ? "ok" : "not ok");
	return t.failed == 0 && repeated ? 0 : 1;
}
