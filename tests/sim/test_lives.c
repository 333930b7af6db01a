/*
 * Lives of clusters, each of a seed of its own; see world.h. Every life runs in
 * a process of its own, so that one that aborts is a failure like others.
 *
 *   test_lives [--seed S|now] [--lives N] [--seconds N] [--guards-off MASK]
 *              [--list] [--verbose]
 *
 * --seed        the first one; `now`: other ones each time
 * --lives       how many, from seed S on
 * --seconds     for so long, instead
 * --list        a line for each life
 * --guards-off  of enum consensus_guard: to see what they are for
 *
 * Without any of them: seeds that have found something once, and some more. A
 * seed means the same life only as long as nothing changes that takes part in
 * it: what a seed has found is told where it was mended.
 */
#include <getopt.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "store/base/check.h"
#include "tests/sim/lives.h"

#define SECOND_US UINT64_C(1000000)

/* Seeds that failed once. */
static const uint64_t regressions[] = {
	12,      26,         39,         53,         100034,
	100042,  100056,     1795661442, 1795661479, 1797995946,
	9124365, 1798011600, 1798011972, 1798013688,
};

struct arguments {
	uint64_t seed;
	uint64_t lives;
	uint64_t seconds;
	unsigned guards_off;
	bool list;
	bool verbose;
};

struct totals {
	uint64_t lives;
	uint64_t failed;
	double cpu_s;
	struct world_result sum;
};

/* A kind of life for each seed: fault upon fault and a short log, or longer. */
static struct world_config config_of(uint64_t seed, const struct arguments *a)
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

	return (struct world_config){
		.seed = seed,
		.voters = seed % 3 == 0 ? 5 : 3,
		.clients = 4,
		.think_max_us = (2 + seed % 5) * SECOND_US,
		.fault_max_us = kinds[kind].fault_max_us,
		.membership = seed / 4 % 2 == 0,
		.flush_interval_bytes = kinds[kind].flush_interval_bytes,
		.duration_us = kinds[kind].duration_us,
		.guards_off = a->guards_off,
		.verbose = a->verbose,
	};
}

static void add(struct world_result *sum, const struct world_result *r)
{
	sum->simulated_us += r->simulated_us;
	sum->operations += r->operations;
	sum->reads += r->reads;
	sum->unknown += r->unknown;
	sum->faults += r->faults;
	sum->crashes += r->crashes;
	sum->changes += r->changes;
	sum->states += r->states;
	sum->held += r->held;
}

static void live_once(uint64_t seed, const struct arguments *a,
		      struct totals *t)
{
	const struct world_config config = config_of(seed, a);
	struct life life;

	lives_run(&config, &life);
	t->lives++;
	t->cpu_s += life.cpu_s;
	if (life.status == 0) {
		add(&t->sum, &life.result);
	} else {
		t->failed++;
		printf("# seed %llu: status %#x: %s\n",
		       (unsigned long long)seed, (unsigned)life.status,
		       life.said);
	}
	if (a->list) {
		printf("# seed %llu: %.0f s, %.2f s of CPU, %llu events, "
		       "fingerprint %016llx\n",
		       (unsigned long long)seed,
		       (double)life.result.simulated_us / 1e6, life.cpu_s,
		       (unsigned long long)life.result.events,
		       (unsigned long long)life.result.fingerprint);
	}
}

/* The same seed gives the same life, event for event. */
static bool is_repeated(uint64_t seed, const struct arguments *a)
{
	const struct world_config config = config_of(seed, a);
	struct life first;
	struct life second;

	lives_run(&config, &first);
	lives_run(&config, &second);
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
		{"list", no_argument, NULL, 'l'},
		{"verbose", no_argument, NULL, 'v'},
		{NULL, 0, NULL, 0},
	};
	int c;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		switch (c) {
		case 's':
			out->seed = strcmp(optarg, "now") == 0
					    ? (uint64_t)time(NULL)
					    : strtoull(optarg, NULL, 10);
			break;
		case 'n':
			out->lives = strtoull(optarg, NULL, 10);
			break;
		case 't':
			out->seconds = strtoull(optarg, NULL, 10);
			break;
		case 'g':
			out->guards_off = (unsigned)strtoul(optarg, NULL, 0);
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

static void tell(const struct arguments *a, const struct totals *t,
		 double took_s)
{
	const struct world_result *s = &t->sum;

	printf("# %llu lives from seed %llu: %.0f simulated seconds in %.1f, "
	       "%llu operations, %llu reads, %llu unknown, %llu faults, "
	       "%llu crashes, %llu changes of members, %llu states compared, "
	       "%llu files read without a name\n",
	       (unsigned long long)t->lives, (unsigned long long)a->seed,
	       (double)s->simulated_us / 1e6, took_s,
	       (unsigned long long)s->operations, (unsigned long long)s->reads,
	       (unsigned long long)s->unknown, (unsigned long long)s->faults,
	       (unsigned long long)s->crashes, (unsigned long long)s->changes,
	       (unsigned long long)s->states, (unsigned long long)s->held);
	printf("# %.0f times as fast as the clock, by CPU time\n",
	       (double)s->simulated_us / 1e6 / t->cpu_s);
}

int main(int argc, char **argv)
{
	struct arguments a = {.seed = 1, .lives = 20};
	struct totals t = {0};
	double began_s = now_s();
	bool repeated;
	uint64_t i;

	parse(argc, argv, &a);
	lives_init(argv);
	for (i = 0; argc == 1 && i < ARRAY_SIZE(regressions); i++) {
		live_once(regressions[i], &a, &t);
	}
	for (i = 0; a.seconds > 0 ? now_s() - began_s < (double)a.seconds
				  : i < a.lives;
	     i++) {
		live_once(a.seed + i, &a, &t);
	}
	tell(&a, &t, now_s() - began_s);
	repeated = is_repeated(a.seed, &a);
	lives_fini();
	printf("1..2\n%s 1 - nothing is lost, and all see the same\n"
	       "%s 2 - a seed gives the same life again\n",
	       t.failed == 0 && t.sum.operations > 0 ? "ok" : "not ok",
	       repeated ? "ok" : "not ok");
	return t.failed == 0 && repeated ? 0 : 1;
}
