/* A seeded load of changes and reads on a directory, kept in a journal. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { LOAD_THREADS_MAX = 256, LOAD_DIRS_MAX = 16 };

struct load_config {
	/*
	 * They exist: the same directory, as different mounts show it. Thread i
	 * is in the i-th of them, and so on.
	 */
	char *const *dirs;
	unsigned dirs_n;
	const char *journal; /* Made, or continued. */
	uint64_t seed;       /* Not 0. */
	unsigned threads;
	unsigned duration_ms;
	bool sync_journal;
	bool wait; /* For a file system that has gone to come back. */
};

/*
 * Runs until the time is over, SIGTERM or, unless it waits, the file system has
 * gone (ENOTCONN); prints counts. Returns 0, or 1 if a call failed in a way
 * that none should.
 */
int load_run(const struct load_config *config);

/*
 * What an errno of the mount says about the change: it was made, it was not
 * (and never will be), or either.
 */
enum outcome { OUTCOME_MADE, OUTCOME_REFUSED, OUTCOME_UNKNOWN };

enum outcome load_outcome(int error);
