/*
 * Many processes on several mounts of one directory.
 *
 *   storm.c        starts the processes, each on one of the mounts
 *   storm_model.c  what they do is known: a model in shared memory
 *   storm_names.c  what they do is not: names made, moved and removed at once
 *   storm_tree.c   what is there afterwards, and whether it fits together
 *
 * Thread: main, of each process.
 */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { PROCESSES_MAX = 64, MOUNTS_MAX = 8 };

/* What all processes share; made before they are. */
struct storm {
	unsigned processes;
	unsigned mounts_n;
	const char *mounts[MOUNTS_MAX];
	uint64_t seed;
	uint64_t end_ns;
	atomic_bool failed;
	atomic_ullong calls; /* That succeeded. */
	atomic_ullong refused;
};

/* One of the processes. */
struct runner {
	struct storm *storm;
	unsigned number;
	const char *dir; /* Of its mount. */
	uint64_t random;
};

/* A number below `limit`. */
uint64_t runner_below(struct runner *r, uint64_t limit);
/* False: the time is over, or somebody failed. */
bool runner_goes_on(const struct runner *r);
/* Says what is wrong and ends the process; all others stop, too. */
_Noreturn void runner_fail(const struct runner *r, const char *format, ...)
	__attribute__((format(printf, 2, 3)));

/* Memory that processes share, zeroed. */
void *storm_share(size_t size);
/*
 * Starts the processes, waits for them. Returns 0, or 1: one of them failed.
 */
int storm_run(struct storm *storm, void (*run)(struct runner *r));

/* The subcommands. The mounts are empty directories. Exit status. */
int storm_model(struct storm *storm);
int storm_names(struct storm *storm);
int storm_tree(const char *dir);
