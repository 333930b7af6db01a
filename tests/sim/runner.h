/*
 * Runs each simulation in a child process, so that an abort or an endless loop
 * is reported as an ordinary failure of that seed.
 */
#pragma once

#include "tests/sim/simulation.h"

enum { LAST_LINE_MAX = 256 };

struct run {
	int status; /* From waitpid(2); 0: the run passed. */
	struct simulation_result result;
	double cpu_s;
	char last_line[LAST_LINE_MAX]; /* The last line on stderr. */
};

/*
 * Prepares the state that all runs share. Call it before any thread starts. It
 * may re-execute the program with `argv`.
 */
void runner_init(char **argv);
void runner_fini(void);

void runner_run(const struct simulation_config *config, struct run *out);
/* Runs the seeds from 1 to `seeds`, and prints each failure as a TAP comment.
 */
bool runner_passes(const struct simulation_config *config, uint64_t seeds);
