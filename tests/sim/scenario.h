/* Scripted scenarios, which a simulation runs in place of random faults. */
#pragma once

struct scenario {
	const char *name;
	unsigned guard; /* The guards under test; enum consensus_guard. */
	unsigned voters;
	unsigned flush_interval_bytes; /* 0: the log is not compacted. */
	void (*run)(void);
	/*
	 * Without the guard, the failure must contain one of these texts,
	 * separated by '|'.
	 */
	const char *expected_failure;
};

extern const struct scenario guard_scenarios[];
extern const unsigned guard_scenarios_n;
extern const struct scenario restore_scenarios[];
extern const unsigned restore_scenarios_n;

/* Assigns the machines their roles, then runs the scenario. */
void scenario_run(const struct scenario *scenario);
