/*
 * What each guard of the consensus core is for, shown by whole nodes: with the
 * guard off a life ends badly and the checks say how; with it, the same life is
 * fine. See story.c for the lives, consensus.h for the guards.
 *
 *   test_guards [--only GUARD|restore] [--verbose]
 *
 * A story needs some luck: seeds are tried until one of them does harm.
 *
 * The scenarios of restore.h run here too; they must pass with every seed.
 */
#include <getopt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/lives.h"
#include "tests/sim/restore.h"
#include "tests/sim/story.h"

enum { SEEDS_MAX = 100, RESTORE_SEEDS = 2 };

static bool verbose;

static int live(const struct story *story, uint64_t seed, unsigned guards_off,
		struct life *out)
{
	const struct world_config config = {
		.seed = seed,
		.voters = story->voters,
		.clients = 6,
		.think_max_us = 100000,
		.spares = true,
		.flush_interval_bytes = story->flush_interval_bytes,
		.story = story,
		.guards_off = guards_off,
		.verbose = verbose,
	};

	lives_run(&config, out);
	return out->status;
}

static bool is_expected(const char *said, const char *harm)
{
	char one[SAID_MAX];
	size_t len;

	for (; *harm != '\0'; harm += len + (harm[len] == '|' ? 1 : 0)) {
		len = strcspn(harm, "|");
		(void)snprintf(one, sizeof(one), "%.*s", (int)len, harm);
		if (strstr(said, one) != NULL) {
			return true;
		}
	}
	return false;
}

/* True: the guard is needed, and is enough. */
static bool is_shown(const struct story *story)
{
	struct life life;
	uint64_t seed;

	for (seed = 1; seed <= SEEDS_MAX; seed++) {
		if (live(story, seed, 0, &life) != 0) {
			printf("# seed %llu, all guards on: %s\n",
			       (unsigned long long)seed, life.said);
			return false;
		}
		if (live(story, seed, story->guard, &life) != 0) {
			printf("# seed %llu, without guard %s: %s\n",
			       (unsigned long long)seed, story->name,
			       life.said);
			return is_expected(life.said, story->harm);
		}
	}
	printf("# %d lives without guard %s, and no harm\n", SEEDS_MAX,
	       story->name);
	return false;
}

static bool is_detected(const struct story *scenario)
{
	struct life life;

	for (uint64_t seed = 1; seed <= RESTORE_SEEDS; seed++) {
		if (live(scenario, seed, 0, &life) != 0) {
			printf("# seed %llu: %s\n", (unsigned long long)seed,
			       life.said);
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
	lives_init(argv);
	for (i = 0; i < stories_n; i++) {
		bool shown;

		if (only != NULL && strcmp(only, stories[i].name) != 0) {
			continue;
		}
		shown = is_shown(&stories[i]);
		failed += shown ? 0 : 1;
		printf("%s %u - guard %s is needed, and is enough\n",
		       shown ? "ok" : "not ok", ++n, stories[i].name);
	}
	for (i = 0; i < restore_scenarios_n; i++) {
		const struct story *scenario = &restore_scenarios[i];
		bool detected;

		if (only != NULL && strcmp(only, "restore") != 0) {
			continue;
		}
		detected = is_detected(scenario);
		failed += detected ? 0 : 1;
		printf("%s %u - a restored node %s is quarantined\n",
		       detected ? "ok" : "not ok", ++n, scenario->name);
	}
	lives_fini();
	printf("1..%u\n", n);
	return failed == 0 ? 0 : 1;
}
