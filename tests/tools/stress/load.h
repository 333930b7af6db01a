/*
 * The workload of loadcheck: seeded random operations, all journalled.
 */
#pragma once

#include <stdint.h>

enum { LOAD_THREADS_MAX = 256, LOAD_DIRS_MAX = 16 };

struct load_config {
	/*
	 * The same existing directory on one or more mounts. Thread i uses
	 * dirs[i % dirs_n].
	 */
	char *const *dirs;
	unsigned dirs_n;
	const char *journal; /* Created, or appended to. */
	uint64_t seed;       /* Must not be 0. */
	unsigned threads;
	unsigned duration_ms;
	bool sync_journal;
	bool wait; /* Wait for a disconnected mount to return. */
};

/*
 * Runs the workload and prints counts. Stops after the duration, on SIGTERM or,
 * unless `wait` is set, when a mount disconnects (ENOTCONN). Returns 0, or 1 if
 * a call failed with an unexpected error.
 */
int load_run(const struct load_config *config);

/*
 * What an errno implies about a change: it was applied, it was not and never
 * will be, or either is possible.
 */
enum outcome { OUTCOME_APPLIED, OUTCOME_REFUSED, OUTCOME_UNKNOWN };

enum outcome load_outcome(int error);
