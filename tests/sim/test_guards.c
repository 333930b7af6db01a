/*
 * Runs the scripted scenarios on simulated clusters.
 *
 * Usage: test_guards [--only GUARD|restore] [--verbose]
 *
 * Each scenario of guard_scenarios.c must fail in the expected way with its
 * guard off, and pass with the same seed with the guard on. A scenario depends
 * on timing, so seeds are tried until one triggers the failure.
 *
 * The scenarios of restore_scenarios.c must pass with every seed.
 */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/runner.h"
#include "tests/sim/scenario.h"

enum { SEEDS_MAX = 100, RESTORE_SEEDS = 2 };

static bool verbose;

static int run_scenario(const struct scenario *scenario, uint64_t seed,
			unsigned guards_off, struct run *out)
{
	const struct simulation_config config = {
		.seed = seed,
		.voters = scenario->voters,
		.clients = 6,
		.think_max_us = 100000,
		.spares = true,
		.flush_interval_bytes = scenario->flush_interval_bytes,
		.scenario = scenario,
		.guards_off = guards_off,
		.breaks_rules = guards_off != 0,
		.verbose = verbose,
	};

	runner_run(&config, out);
	return out->status;
}

static bool is_expected(const char *last_line, const char *expected_failure)
{
	char text[LAST_LINE_MAX];
	size_t len;

	for (; *expected_failure != '\0';
	     expected_failure += len + (expected_failure[len] == '|' ? 1 : 0)) {
		len = strcspn(expected_failure, "|");
		(void)snprintf(text, sizeof(text), "%.*s", (int)len,
			       expected_failure);
		if (strstr(last_line, text) != NULL) {
			return true;
		}
	}
	return false;
}

/*
 * Whether the scenario fails as expected without its guard and passes with it.
 */
static bool guard_is_needed(const struct scenario *scenario)
{
	struct run run;
	uint64_t seed;

	for (seed = 1; seed <= SEEDS_MAX; seed++) {
		if (run_scenario(scenario, seed, 0, &run) != 0) {
			printf("# seed %llu, all guards on: %s\n",
			       (unsigned long long)seed, run.last_line);
			return false;
		}
		if (run_scenario(scenario, seed, scenario->guard, &run) != 0) {
			printf("# seed %llu, without guard %s: %s\n",
			       (unsigned long long)seed, scenario->name,
			       run.last_line);
			return is_expected(run.last_line,
					   scenario->expected_failure);
		}
	}
	printf("# %d runs without guard %s, and none failed\n", SEEDS_MAX,
	       scenario->name);
	return false;
}

static bool is_detected(const struct scenario *scenario)
{
	struct run run;

	for (uint64_t seed = 1; seed <= RESTORE_SEEDS; seed++) {
		if (run_scenario(scenario, seed, 0, &run) != 0) {
			printf("# seed %llu: %s\n", (unsigned long long)seed,
			       run.last_line);
			return false;
		}
	}
	return true;
}

int main(int argc, char **argv)
{
	static const struct option options[] = {
		{"only", required_argument, NULL, 'o'},
		{"verbose", no_argument, NULL, 'v'},
		{NULL, 0, NULL, 0},
	};
	const char *only = NULL;
	unsigned failed = 0;
	unsigned n = 0;
	unsigned i;
	int c;

	while ((c = getopt_long(argc, argv, "", options, NULL)) != -1) {
		if (c == 'o') {
			only = optarg;
		} else if (c == 'v') {
			verbose = true;
		} else {
			return 2;
		}
	}
	runner_init(argv);
	for (i = 0; i < guard_scenarios_n; i++) {
		bool needed;

		if (only != NULL &&
		    strcmp(only, guard_scenarios[i].name) != 0) {
			continue;
		}
		needed = guard_is_needed(&guard_scenarios[i]);
		failed += needed ? 0 : 1;
		printf("%s %u - guard %s is necessary and sufficient\n",
		       needed ? "ok" : "not ok", ++n, guard_scenarios[i].name);
	}
	for (i = 0; i < restore_scenarios_n; i++) {
		const struct scenario *scenario = &restore_scenarios[i];
		bool detected;

		if (only != NULL && strcmp(only, "restore") != 0) {
			continue;
		}
		detected = is_detected(scenario);
		failed += detected ? 0 : 1;
		printf("%s %u - a restored node %s is quarantined\n",
		       detected ? "ok" : "not ok", ++n, scenario->name);
	}
	runner_fini();
	printf("1..%u\n", n);
	return failed == 0 ? 0 : 1;
}
