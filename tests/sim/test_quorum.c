/*
 * Runs the checks of quorum.h for every fate of a leader and of the voter that
 * it would choose to follow it. Random runs meet some of these pairs rarely.
 */
#include <stdio.h>

#include "tests/sim/quorum.h"
#include "tests/sim/runner.h"
#include "tests/sim/steps.h"

static struct quorum_plan plan;

static void script(void)
{
	run_for(SECOND_US);
	expect(machine_leads(&machines[0]), "the first machine leads");
	quorum_check(&plan);
}

static bool passes(unsigned number, enum fate leader, enum fate next)
{
	const struct simulation_config config = {
		.seed = number,
		.voters = leader == HEALTHY || next == HEALTHY ? 3 : 5,
		.script = script,
	};
	struct run run;

	plan = (struct quorum_plan){
		.voters = (1U << config.voters) - 1,
		.fates = {leader, next},
		.has_slow_links = number % 2 == 0,
	};
	runner_run(&config, &run);
	printf("%s %u - a quorum serves (leader: %s, next voter: %s)\n",
	       run.status == 0 ? "ok" : "not ok", number, fate_names[leader],
	       fate_names[next]);
	if (run.status != 0) {
		printf("# %s\n", run.last_line);
	}
	return run.status == 0;
}

int main(int, char **argv)
{
	bool all_passed = true;

	runner_init(argv);
	printf("1..%d\n", FATES * FATES);
	for (unsigned i = 0; i < FATES * FATES; i++) {
		all_passed &= passes(i + 1, (enum fate)(i / FATES),
				     (enum fate)(i % FATES));
	}
	runner_fini();
	return all_passed ? 0 : 1;
}
